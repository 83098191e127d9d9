package login

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/millrace-io/millrace/config"
	provider "github.com/millrace-io/millrace/internal/network/oauth"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// HandlerKey is the setting that names the class that checks tokens.
const HandlerKey = "sasl.server.callback.handler.class"

// oauthHandlers are Kafka's classes that check signed tokens, in its several releases.
var oauthHandlers = []string{"org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler", "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler"}

// oauthKeys returns the settings of OAUTHBEARER (KIP-255, KIP-768).
func oauthKeys() []config.Key {
	text := func(name, value, doc string) config.Key {
		k := config.Key{Name: name, Type: config.String, Importance: config.Medium, Doc: doc}
		if value != "" {
			k.Default = config.Value(value)
		}
		return k
	}
	return []config.Key{
		text("sasl.oauthbearer.jwks.endpoint.url", "", "Where the keys are that tokens are signed with, as a JSON Web Key Set: "+
			"https://…, or file:///…. "+
			"Without it, OAUTHBEARER refuses all logins, unless an option of its login module begins with \"unsecured\". "+
			"Tokens are then not signed, which is only for development."),
		{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Type: config.Long, Default: config.Value("3600000"), Valid: config.AtLeast(1), Importance: config.Low,
			Doc: "How often the JSON Web Key Set is refreshed. It is also refreshed when a token names an unknown key."},
		{Name: "sasl.oauthbearer.expected.audience", Type: config.List, Default: config.Value(""), Valid: config.Distinct(), Importance: config.High, Doc: "The audience of a token must include one of these."},
		text("sasl.oauthbearer.expected.issuer", "", "The issuer that a token must name."),
		{Name: "sasl.oauthbearer.allow.unverified.audience", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium, Doc: "Accepts " +
			"tokens for any audience where sasl.oauthbearer.expected.audience is not set."},
		{Name: "sasl.oauthbearer.allow.unverified.issuer", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium, Doc: "Accepts " +
			"tokens of any issuer where sasl.oauthbearer.expected.issuer is not set."},
		{Name: "sasl.oauthbearer.clock.skew.seconds", Type: config.Int, Default: config.Value("30"), Valid: config.AtLeast(0), Importance: config.Low, Doc: "By how much the clocks of the issuer and of this node may differ."},
		text("sasl.oauthbearer.scope.claim.name", "scope", "The claim of a token that has its scope."),
		text("sasl.oauthbearer.sub.claim.name", "sub", "The claim of a token that names the user."),
	}
}

// oauth checks tokens.
type oauth struct {
	set            *provider.KeySet // nil: tokens are not signed
	issuer         string
	audience       []string
	skew           time.Duration
	subject, scope string
	requiredScope  []string
	// disabled is errUnverifiable if there are no keys, and the login module does not ask for unsigned tokens.
	disabled error
}

var errUnverifiable = errors.New("the listener cannot verify tokens, because sasl.oauthbearer.jwks.endpoint.url is not set; " +
	"it accepts unsigned tokens only if its login module has an option such as unsecuredLoginStringClaim_sub")

// newOAuth reads the settings for the validation of tokens.
func newOAuth(get Get) (*oauth, error) {
	text := func(key string) string { value, _ := get(key); return strings.TrimSpace(value) }
	handler, source := text(HandlerKey), text("sasl.oauthbearer.jwks.endpoint.url")
	seconds, _ := config.ParseInt64(text("sasl.oauthbearer.clock.skew.seconds"))
	o := &oauth{issuer: text("sasl.oauthbearer.expected.issuer"), audience: config.ParseList(text("sasl.oauthbearer.expected.audience")), skew: time.Duration(seconds) * time.Second,
		subject: text("sasl.oauthbearer.sub.claim.name"), scope: text("sasl.oauthbearer.scope.claim.name")}
	switch {
	case handler != "" && !slices.Contains(oauthHandlers, handler):
		return nil, fmt.Errorf("%s is %s, which is Java code; %s is what this node does itself", HandlerKey, handler, oauthHandlers[0])
	case handler == "" && source == "":
		return o, o.unsecured(text(jaasKey))
	case source == "":
		return nil, errors.New("sasl.oauthbearer.jwks.endpoint.url is not set; OAUTHBEARER needs the keys that tokens are signed with")
	case o.issuer == "" && text("sasl.oauthbearer.allow.unverified.issuer") != "true":
		return nil, errors.New("sasl.oauthbearer.expected.issuer is not set; where tokens of any issuer are good, set sasl.oauthbearer.allow.unverified.issuer=true")
	case len(o.audience) == 0 && text("sasl.oauthbearer.allow.unverified.audience") != "true":
		return nil, errors.New("sasl.oauthbearer.expected.audience is not set; where tokens for others are good as well, set sasl.oauthbearer.allow.unverified.audience=true")
	}
	u, err := url.Parse(source)
	if err != nil || !slices.Contains([]string{"https", "http", "file"}, u.Scheme) {
		return nil, fmt.Errorf("sasl.oauthbearer.jwks.endpoint.url is %q; want https://…, or file:///… for a file", source)
	}
	refresh, _ := config.ParseInt64(text("sasl.oauthbearer.jwks.endpoint.refresh.ms"))
	if o.set, err = newKeySet(u, amount.Millis(refresh), text(jaasKey)); err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	if u.Scheme == "file" { // one that is missing is missing for good; a server may come later
		if _, err := o.set.Find(context.Background(), ""); err != nil {
			return nil, fmt.Errorf("sasl.oauthbearer.jwks.endpoint.url: %w", err)
		}
	}
	return o, nil
}

// unsecured reads Kafka's options for tokens without a signature, which any client can write (KIP-255).
func (o *oauth) unsecured(module string) error {
	_, options, err := loginModule(module)
	if err != nil {
		return fmt.Errorf("%s: %w; OAUTHBEARER takes signed tokens where sasl.oauthbearer.jwks.endpoint.url is set", jaasKey, err)
	}
	o.disabled = errUnverifiable
	for name := range options {
		if strings.HasPrefix(name, "unsecured") {
			o.disabled = nil
		}
	}
	if claim := options["unsecuredValidatorPrincipalClaimName"]; claim != "" {
		o.subject = claim
	}
	if claim := options["unsecuredValidatorScopeClaimName"]; claim != "" {
		o.scope = claim
	}
	ms, _ := config.ParseInt64(options["unsecuredValidatorAllowableClockSkewMs"])
	o.requiredScope, o.skew = strings.Fields(options["unsecuredValidatorRequiredScope"]), amount.Millis(ms)
	return nil
}

// Unsigned reports whether the listener accepts tokens without a signature.
func (s *SASL) Unsigned() bool {
	if !slices.Contains(s.Mechanisms(), oauthBearer) {
		return false
	}
	o, err := s.bearer()
	return err == nil && o.set == nil && o.disabled == nil
}

// BearerDisabled returns why the listener refuses all logins by OAUTHBEARER although that mechanism is enabled, or nil.
func (s *SASL) BearerDisabled() error {
	if !slices.Contains(s.Mechanisms(), oauthBearer) {
		return nil
	}
	o, err := s.bearer()
	if err != nil {
		return err
	}
	return o.disabled
}

// check returns whose a token is, and until when it is good.
func (o *oauth) check(ctx context.Context, token string) (user string, until time.Time, err error) {
	var known jwt.Claims
	all := make(map[string]any)
	if o.set == nil {
		parts := strings.Split(token, ".")
		var header struct{ Alg string }
		if len(parts) != 3 || decode(parts[0], &header) != nil || header.Alg != "none" || parts[2] != "" || decode(parts[1], &known) != nil || decode(parts[1], &all) != nil {
			return "", until, errors.New("the token is not an unsecured one")
		}
	} else if err := o.set.Verify(ctx, token, &known, &all); err != nil {
		return "", until, err
	}
	if known.Expiry == nil {
		return "", until, errors.New("the token does not say when it expires")
	}
	expected := jwt.Expected{Issuer: o.issuer, Time: time.Now()}
	if len(o.audience) > 0 {
		expected.AnyAudience = o.audience
	}
	if err := known.ValidateWithLeeway(expected, o.skew); err != nil {
		return "", until, fmt.Errorf("the token is not valid: %w", err)
	}
	scope := scopes(all[o.scope])
	for _, required := range o.requiredScope {
		if !slices.Contains(scope, required) {
			return "", until, fmt.Errorf("the token has no scope %q", required)
		}
	}
	if user, _ = all[o.subject].(string); strings.TrimSpace(user) == "" {
		return "", until, fmt.Errorf("the token has no claim %q", o.subject)
	}
	return user, known.Expiry.Time(), nil
}

func decode(part string, into any) error {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(part, "="))
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

// scopes reads a scope, which is a text with blanks or a list.
func scopes(claim any) (all []string) {
	switch c := claim.(type) {
	case string:
		return strings.Fields(c)
	case []any:
		for _, one := range c {
			if s, ok := one.(string); ok {
				all = append(all, s)
			}
		}
	}
	return all
}

// bearerExchange is the server's side of RFC 7628. A token that is no good is answered with why, and the client's next message ends it.
type bearerExchange struct {
	by      *oauth
	refused error
	until   time.Time
}

// bearerMessage is what a client says: n,a=USER,^Aauth=Bearer TOKEN^Akey=value^A^A
var bearerMessage = regexp.MustCompile(`(?s)\An,(?:a=([^,]*))?,\x01(?:[A-Za-z]+=[^\x01]*\x01)*?[Aa][Uu][Tt][Hh]=[Bb][Ee][Aa][Rr][Ee][Rr] +([-_~+/.A-Za-z0-9]+=*)\x01(?:[A-Za-z]+=[^\x01]*\x01)*\x01\z`)

// Next implements Exchange.
func (e *bearerExchange) Next(message []byte) ([]byte, string, error) {
	if e.refused != nil {
		return nil, "", e.refused
	}
	m := bearerMessage.FindStringSubmatch(string(message))
	if m == nil {
		return nil, "", errors.New("the message of OAUTHBEARER is not understood")
	}
	user, until, err := e.by.check(context.Background(), m[2])
	if as, _ := saslName(m[1]); err == nil && m[1] != "" && as != user {
		return nil, "", errors.New("a client cannot be another user than the one of its token")
	}
	if err != nil {
		e.refused = err
		return []byte(`{"status":"invalid_token"}`), "", nil
	}
	e.until = until
	return nil, user, nil
}

// Session implements Exchange.
func (e *bearerExchange) Session() Session { return Session{Until: e.until} }

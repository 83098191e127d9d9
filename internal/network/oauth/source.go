// Package oauth is the client of identity providers: it gets the tokens that clients log in with by SASL/OAUTHBEARER, verifies signed
// tokens, and signs people on by OpenID Connect.
package oauth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Get returns a setting, and whether it is set.
type Get func(key string) (string, bool)

func (get Get) text(key string) string {
	value, _ := get(key)
	return strings.TrimSpace(value)
}

// The keys that say where tokens come from.
const (
	HandlerKey   = "sasl.login.callback.handler.class"
	EndpointKey  = "sasl.oauthbearer.token.endpoint.url"
	retrieverKey = "sasl.oauthbearer.jwt.retriever.class"
)

// Kafka's classes that get tokens, in its several releases.
const (
	javaPackage      = "org.apache.kafka.common.security.oauthbearer."
	handler          = javaPackage + "OAuthBearerLoginCallbackHandler"
	handlerBefore40  = javaPackage + "secured.OAuthBearerLoginCallbackHandler"
	unsecuredHandler = javaPackage + "internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler"
)

// Source gets OAuth tokens, and caches each while it is valid.
type Source struct {
	fetch      func(context.Context) (string, error)
	expiry     func(token string) (time.Time, error) // of the token that fetch has just returned
	fromFile   bool                                  // fetch has its own copy of the token, and notices a new one
	extensions string                                // encoded for the client's message

	mu      sync.Mutex
	token   string
	renew   time.Time     // when to request the next token
	until   time.Time     // when token may no longer be used
	pending *tokenRequest // the request in progress; nil if there is none
	failure error         // why the last request brought no token
}

// tokenRequest is a request for a token. token and err are set when done is closed.
type tokenRequest struct {
	done  chan struct{}
	token string
	err   error
}

// New reads the sasl.oauthbearer.* keys of a client and the options of its login module. Without sasl.oauthbearer.token.endpoint.url and without
// sasl.login.callback.handler.class the client writes tokens itself, without a signature (KIP-255).
func New(get Get, options map[string]string) (*Source, error) {
	class, endpoint := get.text(HandlerKey), get.text(EndpointKey)
	s := &Source{expiry: expiry}
	prefix := "extension_"
	var err error
	switch {
	case class == unsecuredHandler, class == "" && endpoint == "":
		prefix = "unsecuredLoginExtension_"
		s.fetch, err = unsecured(options)
	case class != "" && class != handler && class != handlerBefore40:
		err = fmt.Errorf("%s is %s, which is Java code; %s is what this client does itself", HandlerKey, class, handler)
	case endpoint == "":
		err = fmt.Errorf("%s is not set; it is where tokens come from: https://…, or file:///… for a file", EndpointKey)
	default:
		s.fetch, err = retriever(get, endpoint, options)
		s.fromFile = strings.HasPrefix(strings.ToLower(endpoint), "file:")
	}
	if err == nil {
		s.extensions, err = extensions(options, prefix)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// retriever returns how tokens are got from an endpoint.
func retriever(get Get, endpoint string, options map[string]string) (func(context.Context) (string, error), error) {
	at, err := url.Parse(endpoint)
	if err != nil || !slices.Contains([]string{"https", "http", "file"}, at.Scheme) {
		return nil, fmt.Errorf("%s is %q; want https://…, or file:///… for a file", EndpointKey, endpoint)
	}
	class := get.text(retrieverKey)
	kind, ours := strings.CutPrefix(class, javaPackage)
	if kind == "DefaultJwtRetriever" || class == "" {
		ours, kind = true, "ClientCredentialsJwtRetriever"
		if at.Scheme == "file" {
			kind = "FileJwtRetriever"
		}
	}
	switch {
	case ours && kind == "FileJwtRetriever" && at.Scheme == "file":
		token := smallfile.WatchLater(at.Path, readToken)
		return func(context.Context) (string, error) { return token() }, nil
	case ours && slices.Contains([]string{"FileJwtRetriever", "ClientCredentialsJwtRetriever", "JwtBearerJwtRetriever"}, kind) && (kind == "FileJwtRetriever") != (at.Scheme == "file"):
		return nil, fmt.Errorf("%s is %s, and %s is %q: the two do not go together", retrieverKey, class, EndpointKey, endpoint)
	case ours && kind == "ClientCredentialsJwtRetriever":
		return clientCredentials(get, at, options)
	case ours && kind == "JwtBearerJwtRetriever":
		return jwtBearer(get, at, options)
	}
	return nil, fmt.Errorf("%s is %s, which is Java code; this client has DefaultJwtRetriever, ClientCredentialsJwtRetriever, FileJwtRetriever and JwtBearerJwtRetriever of Kafka", retrieverKey, class)
}

// Message returns the client's first message, with a token that is good (RFC 7628, 3.1).
func (s *Source) Message(ctx context.Context) ([]byte, error) {
	token, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	return []byte("n,,\x01auth=Bearer " + token + "\x01" + s.extensions + "\x01"), nil
}

// Hear is the client's answer to a server that says why it refuses a token. The server ends the login after it (RFC 7628, 3.2.3).
var Hear = []byte{1}

// current returns a valid token. If the identity provider takes longer than a login may, the request continues in the background
// and the next login uses its token. No login waits while the previous token is valid.
func (s *Source) current(ctx context.Context) (string, error) {
	if s.fromFile {
		return s.fetch(ctx)
	}
	s.mu.Lock()
	if time.Now().Before(s.renew) {
		defer s.mu.Unlock()
		return s.token, nil
	}
	a, failure, good := s.pending, s.failure, time.Now().Before(s.until)
	if a == nil {
		a = &tokenRequest{done: make(chan struct{})}
		s.pending = a
		within, cancel := context.WithCancel(context.WithoutCancel(ctx))
		stop := context.AfterFunc(ctx, func() {
			if ctx.Err() == context.Canceled && !good { // the client ends: no login comes after this one
				cancel()
			}
		})
		go func() {
			defer cancel()
			defer stop()
			s.refresh(within, a)
		}()
	}
	if good {
		defer s.mu.Unlock()
		return s.token, nil
	}
	s.mu.Unlock()
	select {
	case <-a.done:
		return a.token, a.err
	case <-ctx.Done():
		return "", cmp.Or(failure, fmt.Errorf("the identity provider has not answered yet: %w", context.Cause(ctx)))
	}
}

// refresh gets another token.
func (s *Source) refresh(ctx context.Context, a *tokenRequest) {
	now := time.Now()
	token, err := s.fetch(ctx)
	var until time.Time
	if err == nil {
		until, err = s.expiry(token)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		// Kafka's clients renew a token after 80 % of its time as well.
		s.token, s.renew, s.until = token, now.Add(until.Sub(now)/10*8), now.Add(until.Sub(now)/100*95)
		a.token = token
	}
	a.err, s.failure, s.pending = err, err, nil
	close(a.done)
}

// expiry returns when a token runs out. Its signature is for the broker to check.
func expiry(token string) (until time.Time, err error) {
	parts := strings.Split(token, ".")
	var claims struct {
		Exp *float64 `json:"exp"`
	}
	if len(parts) != 3 {
		return until, errors.New("the token is no JSON Web Token: that has three parts with dots between them")
	}
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "="))
	if err == nil {
		err = json.Unmarshal(b, &claims)
	}
	switch {
	case err != nil:
		return until, errors.New("the token is no JSON Web Token: its claims cannot be read")
	case claims.Exp == nil:
		return until, errors.New("the token does not say when it expires")
	}
	return time.UnixMilli(int64(*claims.Exp * 1000)), nil
}

func readToken(path string) (string, error) {
	b, err := smallfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", EndpointKey, err)
	}
	token := strings.TrimSpace(string(b))
	if _, err := expiry(token); err != nil {
		return "", fmt.Errorf("%s: %s: %w", EndpointKey, path, err)
	}
	return token, nil
}

var (
	extensionName  = regexp.MustCompile(`^[A-Za-z]+$`)
	extensionValue = regexp.MustCompile("^[\x21-\x7e \t\r\n]+$")
)

// extensions reads what the login module has for the broker besides the token (KIP-342).
func extensions(options map[string]string, prefix string) (string, error) {
	var b strings.Builder
	for _, option := range slices.Sorted(maps.Keys(options)) {
		name, is := strings.CutPrefix(option, prefix)
		if !is {
			continue
		}
		if !extensionName.MatchString(name) || name == "auth" || !extensionValue.MatchString(options[option]) {
			return "", fmt.Errorf("the login module has the option %s; an extension has a name of letters, which is not auth, and a value of printed characters", option)
		}
		b.WriteString(name + "=" + options[option] + "\x01")
	}
	return b.String(), nil
}

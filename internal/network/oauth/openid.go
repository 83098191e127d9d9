package oauth

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
)

// clockSkew is by how much the clock of a provider may differ.
const clockSkew = time.Minute

// ErrRefused marks a failure that another try would not change: the provider has refused, or its token is invalid.
var ErrRefused = errors.New("the sign-on is refused")

// Registration has the settings under which a client is registered with an OpenID Connect provider.
type Registration struct {
	Issuer      string
	ID, Secret  string // of the client; a public client has no secret
	RedirectURL string
	Scopes      []string
	Claims      []string     // that the client needs; where the ID token lacks one, the userinfo endpoint is asked
	HTTP        *http.Client // nil for one with Go's defaults
}

// Provider signs people on by the authorization code flow of OpenID Connect, with PKCE (RFC 7636).
type Provider struct {
	Registration
	keys atomic.Pointer[KeySet]

	mu    sync.Mutex
	known *discovery // nil until the provider has answered
	fresh time.Time  // when the discovery document is fetched again
	err   error
}

// NewProvider checks a registration. It does not contact the provider yet.
func NewProvider(r Registration) (*Provider, error) {
	if !confidential(r.Issuer) {
		return nil, fmt.Errorf("the issuer is %q; it is an https:// URL, or an http:// URL of this machine", r.Issuer)
	}
	client := http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	if r.HTTP != nil {
		client = *r.HTTP
	}
	client.Timeout = providerTimeout
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // secrets are for one address
	r.HTTP = &client
	return &Provider{Registration: r}, nil
}

// Attempt holds the three secrets of one sign-on. The caller compares the state that the browser brings back.
type Attempt struct{ State, Nonce, Verifier string }

// Proof is a provider's verified statement about a person.
type Proof struct {
	Claims  Claims
	Expiry  time.Time // of the ID token
	Token   string    // the ID token
	Denied  error     // why the userinfo endpoint refused to add the claims that the ID token lacks; nil if it did not
	refresh string
}

// Renewable reports whether the provider gave a refresh token.
func (p Proof) Renewable() bool { return p.refresh != "" }

func (p Proof) subject() string {
	subject, _ := p.Claims["sub"].(string)
	return subject
}

// Claims are those of an ID token and of the userinfo endpoint.
type Claims map[string]any

// Get returns a claim, or nil. A name with dots that is no claim itself is a path, such as realm_access.roles.
func (c Claims) Get(name string) any {
	if value, found := c[name]; found {
		return value
	}
	first, rest, _ := strings.Cut(name, ".")
	if inner, found := c[first].(map[string]any); found {
		return Claims(inner).Get(rest)
	}
	return nil
}

// Begin returns the address at which a browser signs on. With again, the provider asks for the password even if it knows the browser.
func (p *Provider) Begin(ctx context.Context, a Attempt, again bool) (string, error) {
	d, err := p.discover(ctx)
	if err != nil {
		return "", err
	}
	challenge := sha256.Sum256([]byte(a.Verifier))
	query := url.Values{
		"response_type": {"code"}, "client_id": {p.ID}, "redirect_uri": {p.RedirectURL}, "scope": {strings.Join(p.Scopes, " ")},
		"state": {a.State}, "nonce": {a.Nonce},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}
	if again {
		query.Set("prompt", "login")
	}
	// Google refuses the standard scope for refresh tokens. It has a parameter instead, which acts only when the user consents.
	if i := slices.Index(p.Scopes, "offline_access"); i >= 0 && p.Issuer == "https://accounts.google.com" {
		query.Set("scope", strings.Join(slices.Delete(slices.Clone(p.Scopes), i, i+1), " "))
		query.Set("access_type", "offline")
		query.Set("prompt", "consent")
	}
	return withQuery(d.Authorization, query), nil
}

func withQuery(address string, query url.Values) string {
	if strings.Contains(address, "?") {
		return address + "&" + query.Encode()
	}
	return address + "?" + query.Encode()
}

// Finish exchanges the code in the query that a browser has brought back.
func (p *Provider) Finish(ctx context.Context, a Attempt, query url.Values) (Proof, error) {
	switch {
	case query.Has("iss") && query.Get("iss") != p.Issuer: // RFC 9207
		return Proof{}, fmt.Errorf("%w: the answer comes from the issuer %.200q", ErrRefused, query.Get("iss"))
	case query.Has("error"):
		return Proof{}, fmt.Errorf("%w: the identity provider says %.100s %.300s", ErrRefused, query.Get("error"), query.Get("error_description"))
	}
	d, response, err := p.exchange(ctx, url.Values{
		"grant_type": {"authorization_code"}, "code": {query.Get("code")}, "redirect_uri": {p.RedirectURL}, "code_verifier": {a.Verifier},
	})
	if err != nil {
		return Proof{}, err
	}
	return p.prove(ctx, d, response, "nonce", a.Nonce)
}

// Renew asks whether a proof still holds, and for the claims of today.
func (p *Provider) Renew(ctx context.Context, old Proof) (Proof, error) {
	d, response, err := p.exchange(ctx, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {old.refresh}})
	if err != nil {
		return old, err
	}
	if response.Refresh == "" {
		response.Refresh = old.refresh
	}
	old.refresh = response.Refresh // the former one may be void now
	if response.ID == "" {         // which OpenID Connect allows
		return p.update(ctx, d, response.Access, old)
	}
	proof, err := p.prove(ctx, d, response, "sub", old.subject())
	if err != nil {
		return old, err
	}
	return proof, nil
}

// update replaces the claims of a proof with those of the userinfo endpoint. They stay if the provider has no such endpoint for this
// client. If the endpoint omits a needed claim, the user may have lost it, or only ID tokens may have it: another sign-on decides.
func (p *Provider) update(ctx context.Context, d *discovery, accessToken string, proof Proof) (Proof, error) {
	if d.UserInfo == "" {
		return proof, nil
	}
	now, err := p.userInfo(ctx, d, accessToken, proof.subject())
	if _, is := errors.AsType[denied](err); is {
		return proof, nil
	}
	if err != nil {
		return proof, err
	}
	for _, name := range p.Claims {
		if now.Get(name) == nil && proof.Claims.Get(name) != nil {
			return proof, fmt.Errorf("%w: the identity provider no longer confirms the claim %q", ErrRefused, name)
		}
	}
	proof.Claims = maps.Clone(proof.Claims)
	maps.Copy(proof.Claims, now)
	return proof, nil
}

// userInfo returns what the userinfo endpoint says about a subject.
func (p *Provider) userInfo(ctx context.Context, d *discovery, accessToken, subject string) (Claims, error) {
	claims := Claims{}
	if err := p.get(ctx, d.UserInfo, accessToken, &claims); err != nil {
		return nil, err
	}
	if claims["sub"] != subject {
		return nil, fmt.Errorf("%w: the userinfo endpoint describes another user", ErrRefused)
	}
	return claims, nil
}

// End returns the address at which a browser signs out of the provider, which sends it on to then. It is "" if the provider has none.
func (p *Provider) End(ctx context.Context, proof Proof, then string) string {
	d, err := p.discover(ctx)
	if err != nil || d.EndSession == "" {
		return ""
	}
	const maxAddress = 2000 // Entra ID refuses a longer one, and a token with many groups makes it so
	query := url.Values{"client_id": {p.ID}, "id_token_hint": {proof.Token}, "post_logout_redirect_uri": {then}}
	if len(withQuery(d.EndSession, query)) > maxAddress {
		query.Del("id_token_hint")
	}
	return withQuery(d.EndSession, query)
}

// exchange sends a grant to the token endpoint, with the login of the client.
func (p *Provider) exchange(ctx context.Context, form url.Values) (*discovery, tokens, error) {
	d, err := p.discover(ctx)
	if err != nil {
		return nil, tokens{}, err
	}
	authorization := ""
	switch {
	case p.Secret == "":
		form.Set("client_id", p.ID)
	case slices.Contains(d.Logins, "client_secret_post") && !slices.Contains(d.Logins, "client_secret_basic"):
		form.Set("client_id", p.ID)
		form.Set("client_secret", p.Secret)
	default:
		authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(p.ID)+":"+url.QueryEscape(p.Secret)))
	}
	response, err := (&endpoint{url: d.Token, client: p.HTTP}).post(ctx, form.Encode(), authorization)
	if _, refused := errors.AsType[final](err); refused {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return d, response, err
}

// prove validates an ID token (OpenID Connect Core, 3.1.3.7). One claim binds it to the request: the nonce, or the subject of a renewal.
func (p *Provider) prove(ctx context.Context, d *discovery, response tokens, claim, want string) (Proof, error) {
	var known jwt.Claims
	all := Claims{}
	err := p.verify(ctx, d, response.ID, &known, &all)
	if err == nil {
		err = known.ValidateWithLeeway(jwt.Expected{Issuer: p.Issuer, AnyAudience: []string{p.ID}, Time: time.Now()}, clockSkew)
	}
	switch {
	case response.ID == "":
		err = errors.New("the identity provider gave none")
	case err != nil:
	case known.Expiry == nil || known.Subject == "":
		err = errors.New("it lacks the claim exp or sub")
	case all["azp"] != nil && all["azp"] != p.ID:
		err = errors.New("it was issued to another client (azp)")
	case all[claim] != want:
		err = fmt.Errorf("its %s is not that of this sign-on", claim)
	}
	if err != nil {
		return Proof{}, fmt.Errorf("%w: the ID token is invalid: %w", ErrRefused, err)
	}
	proof := Proof{Claims: all, Expiry: known.Expiry.Time(), Token: response.ID, refresh: response.Refresh}
	if d.UserInfo != "" && slices.ContainsFunc(p.Claims, func(name string) bool { return all.Get(name) == nil }) {
		more, err := p.userInfo(ctx, d, response.Access, known.Subject)
		if _, is := errors.AsType[denied](err); is { // as AD FS does with every token for an application
			proof.Denied = err
			return proof, nil
		}
		if err != nil {
			return Proof{}, err
		}
		maps.Copy(more, all)
		proof.Claims = more
	}
	return proof, nil
}

// verify checks a signature. The token comes from the provider and not from a browser, so a failure is reason enough to read the keys
// again at once: they may have been rotated.
func (p *Provider) verify(ctx context.Context, d *discovery, token string, claims ...any) error {
	if set := p.keys.Load(); set != nil && set.from.String() == d.Keys && set.Verify(ctx, token, claims...) == nil {
		return nil
	}
	from, err := url.Parse(d.Keys)
	if err != nil {
		return err
	}
	set := NewKeySet(from, discoveryFresh, p.HTTP)
	if err := set.Verify(ctx, token, claims...); err != nil {
		return err
	}
	p.keys.Store(set)
	return nil
}

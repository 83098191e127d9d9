// Package signon signs browsers on to the console by OpenID Connect or by a password (password.go), and keeps their sessions.
//
//	GET any page ─▶ provider ─▶ GET /signon/callback ─▶ the page, with the cookie of a session
//
// A sign-on that is under way is stored in a cookie alone (attempt.go), so anonymous requests cost no memory. Sessions live in the memory of the
// process (session.go); browsers hold a random id and never a token, except for the hint that they take to the provider to sign out.
package signon

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/network/oauth"
)

// Config names the identity provider. Issuer and ClientID have no default.
type Config struct {
	Issuer       string
	ClientID     string
	ClientSecret string        // "" for a public client
	Scopes       []string      // besides openid; nil: email and profile
	UserClaim    string        // "": email
	GroupsClaim  string        // "": groups
	Session      time.Duration // how long a session lasts at most; 0: 8 hours
	Client       *http.Client  // reaches the provider; nil for one with Go's defaults
}

// Site is the server that a gate protects.
type Site struct {
	URL *url.URL // as browsers see it, without a slash at the end of its path
	// Admits reports whether a user has any permission. Other users get no session.
	Admits func(name string, groups []string) bool
	// Notice writes a page of one message, with a link to a path of the site.
	Notice func(w http.ResponseWriter, status int, title, message, link, path string)
	// Expired answers a request without a session that is not for a page.
	Expired http.HandlerFunc
	Log     *slog.Logger
}

// The paths of a gate, below that of the site.
const (
	callbackPath = "/signon/callback"
	endedPath    = "/signon/ended"
	againPath    = "/signon/again"
)

// Gate is the authentication middleware. It admits browsers that have a session, and redirects the others to the identity provider.
type Gate struct {
	cfg      Config
	site     Site
	provider *oauth.Provider
	secret   []byte // from which the secrets of attempts are derived
	cookie   string // the name of a session's cookie
	sessions sessions
}

// New returns a gate. It first contacts the identity provider when a browser signs on.
func New(cfg Config, site Site) (*Gate, error) {
	if cfg.ClientID == "" {
		return nil, errors.New("the id of the client is not set")
	}
	cfg.UserClaim, cfg.GroupsClaim = cmp.Or(cfg.UserClaim, "email"), cmp.Or(cfg.GroupsClaim, "groups")
	cfg.Session = cmp.Or(cfg.Session, 8*time.Hour)
	if cfg.Scopes == nil {
		cfg.Scopes = []string{"email", "profile"}
	}
	if !slices.Contains(cfg.Scopes, "openid") {
		cfg.Scopes = append([]string{"openid"}, cfg.Scopes...)
	}
	provider, err := oauth.NewProvider(oauth.Registration{Issuer: cfg.Issuer, ID: cfg.ClientID, Secret: cfg.ClientSecret, Scopes: cfg.Scopes,
		RedirectURL: site.URL.String() + callbackPath, Claims: []string{cfg.UserClaim, cfg.GroupsClaim}, HTTP: cfg.Client})
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(site.URL.String())) // consoles on different ports of one host share their cookies
	g := &Gate{cfg: cfg, site: site, provider: provider, secret: []byte(rand.Text()), cookie: fmt.Sprintf("millrace-%x", sum[:4])}
	if site.URL.Scheme == "https" && site.URL.Path == "" {
		g.cookie = "__Host-" + g.cookie // which no other host of the domain can set
	}
	return g, nil
}

// Guard wraps a handler with the gate. Request paths are relative to the site's path. A request that another handler has authenticated is
// admitted.
func (g *Gate) Guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html")
		user, _ := httpserver.IdentityOf(r)
		if user.Name == "" {
			user, _ = g.identify(g.sessionID(r))
		}
		switch {
		case r.Method == http.MethodGet && r.URL.Path == callbackPath:
			g.finish(w, r)
		case r.Method == http.MethodGet && r.URL.Path == endedPath:
			g.site.Notice(w, http.StatusOK, "Signed out", "Your session of this console has ended.", "Sign in", againPath)
		case page && r.URL.Path == againPath:
			g.begin(w, r, "/", true)
		case user.Name != "":
			next.ServeHTTP(w, httpserver.WithIdentity(r, user))
		case page:
			g.begin(w, r, r.URL.RequestURI(), false)
		default:
			g.site.Expired(w, r)
		}
	})
}

// begin sends a browser to the provider. It comes back to the path then.
func (g *Gate) begin(w http.ResponseWriter, r *http.Request, then string, again bool) {
	ticket := newTicket(then)
	a := g.attempt(ticket)
	address, err := g.provider.Begin(r.Context(), a, again)
	if err != nil {
		g.fail(w, r, err)
		return
	}
	g.dropOldAttempts(w, r)
	g.setCookie(w, g.attemptCookie(a.State), ticket, attemptTime)
	redirect(w, address)
}

// finish makes a session for a browser that comes back from the provider.
func (g *Gate) finish(w http.ResponseWriter, r *http.Request) {
	a, then, err := g.takeAttempt(w, r)
	if err != nil {
		g.fail(w, r, err)
		return
	}
	proof, err := g.provider.Finish(r.Context(), a, r.URL.Query())
	if err != nil {
		g.fail(w, r, err)
		return
	}
	name, groups, err := g.userOf(proof.Claims)
	why := g.whyMissing(proof)
	if why != "" {
		// Verdict: harmless.
		g.site.Log.Warn("a user is signing in to the console with an OpenID Connect token that lacks expected claims, so the sign-in "+
			"may fail or the user may lack permissions. Check which claims the identity provider sends", "user", name, "reason", why)
	}
	if err != nil {
		g.fail(w, r, err)
		return
	}
	if !g.site.Admits(name, groups) {
		// Verdict: harmless.
		g.site.Log.Warn("a user without rights signed on to the console: no role applies to this user or these groups. Assign a role if "+
			"the user needs access", "user", name, "groups", strings.Join(groups, ","), "client", r.RemoteAddr)
		message := strings.TrimSpace(fmt.Sprintf("The user %s has no permissions in this console. %s", name, why))
		g.site.Notice(w, http.StatusForbidden, "No access", message, "Sign in as another user", againPath)
		return
	}
	g.sessions.take(g.sessionID(r))
	s := &session{name: name, until: time.Now().Add(g.cfg.Session)}
	s.confirm(proof, groups)
	g.setCookie(w, g.cookie, g.sessions.add(s), g.cfg.Session)
	g.site.Log.Info("a user signed on to the console", "user", name, "groups", strings.Join(groups, ","), "client", r.RemoteAddr)
	redirect(w, g.site.URL.String()+then)
}

// userOf reads the name and the groups of a user.
func (g *Gate) userOf(claims oauth.Claims) (name string, groups []string, err error) {
	if name, _ = claims.Get(g.cfg.UserClaim).(string); strings.TrimSpace(name) == "" {
		return "", nil, fmt.Errorf("%w: the identity provider sends no claim %q, which names the user", oauth.ErrRefused, g.cfg.UserClaim)
	}
	if verified := claims["email_verified"]; g.cfg.UserClaim == "email" && (verified == false || verified == "false") {
		return "", nil, fmt.Errorf("%w: the identity provider has not verified the address %s", oauth.ErrRefused, name)
	}
	switch claim := claims.Get(g.cfg.GroupsClaim).(type) {
	case string:
		groups = []string{claim}
	case []any:
		for _, one := range claim {
			if group, isText := one.(string); isText {
				groups = append(groups, group)
			}
		}
	}
	return name, groups, nil
}

// whyMissing explains claims that the provider has and did not send; "" if there are none.
func (g *Gate) whyMissing(proof oauth.Proof) string {
	elsewhere, _ := proof.Claims["_claim_names"].(map[string]any)
	switch {
	case proof.Claims.Get(g.cfg.GroupsClaim) == nil && elsewhere[g.cfg.GroupsClaim] != nil:
		return "The identity provider has left out the groups, as Entra ID does for a user with too many groups. " +
			"Let it send only the groups that are assigned to the application, or use app roles with oidc.groups.claim=roles."
	case proof.Denied != nil:
		return fmt.Sprintf("Only the claims of the ID token count, because %v.", proof.Denied)
	}
	return ""
}

// Has reports whether a request has a session.
func (g *Gate) Has(r *http.Request) bool { return g.sessions.find(g.sessionID(r)) != nil }

// End ends the session of a request, and returns the address that the browser goes to.
func (g *Gate) End(w http.ResponseWriter, r *http.Request) string {
	ended := g.site.URL.String() + endedPath
	g.setCookie(w, g.cookie, "", -time.Second)
	s := g.sessions.take(g.sessionID(r))
	if s == nil {
		return ended
	}
	g.site.Log.Info("a user signed out of the console", "user", s.name, "client", r.RemoteAddr)
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(g.provider.End(r.Context(), s.proof, ended), ended)
}

func (g *Gate) fail(w http.ResponseWriter, r *http.Request, err error) {
	// Verdict: harmless.
	g.site.Log.Warn("a sign-on failed: the console could not complete OpenID Connect authentication", "client", r.RemoteAddr, "err", err)
	status, path := http.StatusBadGateway, "/"
	if errors.Is(err, oauth.ErrRefused) {
		status, path = http.StatusForbidden, againPath
	}
	message := err.Error()
	g.site.Notice(w, status, "Not signed in", strings.ToUpper(message[:1])+strings.TrimSpace(message[1:])+".", "Try again", path)
}

func (g *Gate) sessionID(r *http.Request) string {
	if c, err := r.Cookie(g.cookie); err == nil {
		return c.Value
	}
	return ""
}

// setCookie sets a cookie, or deletes it for a negative age. It is Lax, since the browser comes back from another site.
func (g *Gate) setCookie(w http.ResponseWriter, name, value string, age time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: cmp.Or(g.site.URL.Path, "/"), MaxAge: int(age / time.Second),
		Secure: g.site.URL.Scheme == "https", HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func redirect(w http.ResponseWriter, address string) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Location", address)
	w.WriteHeader(http.StatusSeeOther)
}

package signon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

const (
	passwordSession = 8 * time.Hour
	maxFormBytes    = 16 << 10
	// signedOut is the cookie value for a browser without a session. It distinguishes the requests of pages from those of scripts. Scripts may
	// need the challenge for Basic authentication, which would open the browser's own password dialog.
	signedOut = "none"
)

// Passwords puts a sign-in page in front of a login by Basic authentication. A session keeps the password in the memory of the process,
// and hands it to the login at each request, so a changed password or a removed user ends the session as it would end a script's access:
// at once with a password file, and within a minute with Kafka's users, whose logins are cached.
//
// The page is the response at whatever address the browser has asked for, and its form posts to that address. So it works below any
// prefix, and returns to the page that the user wanted.
type Passwords struct {
	login    *httpserver.Login
	server   httpserver.Config
	public   *url.URL
	next     http.Handler
	origins  http.CrossOriginProtection
	sessions sessions
}

// NewPasswords returns a handler that applies a login as the server would. publicURL is where browsers find the console, or "".
func NewPasswords(login *httpserver.Login, server httpserver.Config, publicURL string, next http.Handler) *Passwords {
	p := &Passwords{login: login, server: server, public: &url.URL{}, next: next}
	if u, err := url.Parse(publicURL); err == nil && u.Host != "" { // the console refuses an invalid one
		p.public = u
		_ = p.origins.AddTrustedOrigin(u.Scheme + "://" + u.Host)
	}
	return p
}

type passwordKey struct{}

// SignOut returns what ends the password session of a request, or nil if it has none.
func SignOut(r *http.Request) func(http.ResponseWriter) {
	end, _ := r.Context().Value(passwordKey{}).(func(http.ResponseWriter))
	return end
}

// ServeHTTP implements http.Handler.
func (p *Passwords) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "" {
		p.login.Guard(p.server, p.next).ServeHTTP(w, r)
		return
	}
	navigates := strings.Contains(r.Header.Get("Accept"), "text/html")
	if navigates && r.Method == http.MethodPost && r.Header.Get("Content-Type") == "application/x-www-form-urlencoded" {
		p.signIn(w, r)
		return
	}
	id, next := "", p.next
	if cookie, err := r.Cookie(p.cookieName(r)); err == nil {
		id = cookie.Value
	}
	if s := p.sessions.find(id); s != nil {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", s.authorization)
		next = p.inSession(id)
	}
	server := p.server
	server.Refuse = func(w http.ResponseWriter, r *http.Request, why httpserver.Refusal) {
		unauthorized := why.Status == http.StatusUnauthorized
		if unauthorized {
			p.sessions.take(id)
		}
		switch {
		case navigates && r.Method == http.MethodGet && unauthorized:
			p.page(w, r, why.Status, "", "")
		case navigates && r.Method == http.MethodGet:
			p.page(w, r, why.Status, "", messageOf(why))
		case id == "":
			p.server.Refuse(w, r, why)
		case unauthorized:
			refusePage(w, why.Status, "SIGN_IN", "You are not signed in, or your session has ended. Reload the page.")
		default:
			refusePage(w, why.Status, why.Code, messageOf(why))
		}
	}
	p.login.Guard(server, next).ServeHTTP(w, r)
}

// inSession hands on a request whose password the login has accepted.
func (p *Passwords) inSession(id string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _ := httpserver.IdentityOf(r)
		verify := user.Again
		user.Again = func() (httpserver.Identity, bool) { // signing out ends the user's live tails
			if verify == nil || p.sessions.find(id) == nil {
				return user, p.sessions.find(id) != nil
			}
			return verify()
		}
		end := func(w http.ResponseWriter) {
			p.sessions.take(id)
			p.setCookie(w, r, signedOut)
			p.server.Log.Info("a user signed out of the console", "user", user.Name, "client", r.RemoteAddr)
		}
		p.next.ServeHTTP(w, httpserver.WithIdentity(r.WithContext(context.WithValue(r.Context(), passwordKey{}, end)), user))
	})
}

// signIn answers the form. The login checks the password, and so also delays and counts the failures.
func (p *Passwords) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if p.origins.Check(r) != nil {
		p.page(w, r, http.StatusForbidden, "", "Another site has sent this form. Sign in here instead.")
		return
	}
	name, check := r.PostFormValue("name"), r.Clone(r.Context())
	if strings.Contains(name, ":") { // Basic authentication would take the rest of the name for a part of the password
		p.page(w, r, http.StatusUnauthorized, name, "A user whose name has a colon cannot sign in. Leave out a prefix such as User:.")
		return
	}
	check.SetBasicAuth(name, r.PostFormValue("password"))
	check.URL.Path = "/api/session" // the address of the form may be one that needs no login
	server := p.server
	server.Refuse = func(w http.ResponseWriter, _ *http.Request, why httpserver.Refusal) {
		p.page(w, r, why.Status, name, messageOf(why))
	}
	p.login.Guard(server, http.HandlerFunc(func(w http.ResponseWriter, checked *http.Request) {
		if user, _ := httpserver.IdentityOf(checked); user.Name == "" {
			p.page(w, r, http.StatusUnauthorized, name, "The console checks no password, because authentication.skip.paths covers its API.")
			return
		}
		if cookie, err := r.Cookie(p.cookieName(r)); err == nil {
			p.sessions.take(cookie.Value)
		}
		s := &session{name: name, until: time.Now().Add(passwordSession), authorization: check.Header.Get("Authorization")}
		p.setCookie(w, r, p.sessions.add(s))
		p.server.Log.Info("a user signed on to the console", "user", name, "client", r.RemoteAddr)
		path := r.URL.EscapedPath()
		back := "./" + path[strings.LastIndex(path, "/")+1:] // relative, because a proxy may have removed a prefix
		if r.URL.RawQuery != "" {
			back += "?" + r.URL.RawQuery
		}
		redirect(w, back)
	})).ServeHTTP(w, check)
}

func messageOf(why httpserver.Refusal) string {
	switch why.Status {
	case http.StatusUnauthorized:
		return "The user name or the password is wrong."
	case http.StatusForbidden:
		return "This user has no role that may use the console."
	}
	return why.Message
}

// cookieName differs between the consoles of one host, which share their cookies.
func (p *Passwords) cookieName(r *http.Request) string {
	sum := sha256.Sum256([]byte(cmp.Or(p.public.String(), r.Host)))
	return fmt.Sprintf("millrace-%x", sum[:4])
}

func (p *Passwords) setCookie(w http.ResponseWriter, r *http.Request, value string) {
	http.SetCookie(w, &http.Cookie{Name: p.cookieName(r), Value: value, Path: cmp.Or(strings.TrimSuffix(p.public.Path, "/"), "/"),
		Secure: r.TLS != nil || p.public.Scheme == "https", HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

// refusePage writes an error as the console's API does.
func refusePage(w http.ResponseWriter, status int, code, message string) {
	text, _ := httpserver.Encode(map[string]map[string]string{"error": {"code": code, "message": message}}) // strings can be encoded
	w.Header().Del("WWW-Authenticate")
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(text)
}

const (
	signInStyle = `:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
main { max-width: 20rem; margin: 16vh auto 0; padding: 0 1rem; overflow-wrap: anywhere }
h1 { font-size: 1.5rem }
form, label { display: grid; gap: .25rem }
form { gap: 1rem }
input, button { font: inherit; min-width: 0; padding: .4rem .6rem; border: 1px solid #8889; border-radius: 6px }
button { background: light-dark(#0b6b74, #62c3cb); border: 0; color: light-dark(#fff, #0d2225); font-weight: 600; cursor: pointer }
p { margin: 0; color: light-dark(#b3261e, #ff8a80) }
p:empty { display: none }`
	signInPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Sign in · Millrace</title>
<link rel="icon" href="data:,">
<style>%s</style>
<main id="main"><h1>Sign in to Millrace</h1>
<form method="post"><p role="alert">%s</p>
<label><span>User name</span><input name="name" value="%s" required autofocus autocomplete="username" autocapitalize="none"></label>
<label><span>Password</span><input name="password" type="password" required autocomplete="current-password"></label>
<button>Sign in</button></form></main>
`
)

// page writes the sign-in page.
func (p *Passwords) page(w http.ResponseWriter, r *http.Request, status int, name, message string) {
	if _, err := r.Cookie(p.cookieName(r)); err != nil && r.Method == http.MethodGet {
		p.setCookie(w, r, signedOut)
	}
	style, h := sha256.Sum256([]byte(signInStyle)), w.Header()
	h.Del("WWW-Authenticate")
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", fmt.Sprintf("default-src 'none'; style-src 'sha256-%s'; img-src data:; form-action 'self'; "+
		"base-uri 'none'; frame-ancestors 'none'", base64.StdEncoding.EncodeToString(style[:])))
	w.WriteHeader(status)
	fmt.Fprintf(w, signInPage, signInStyle, html.EscapeString(message), html.EscapeString(name))
}

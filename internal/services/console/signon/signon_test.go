package signon_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/console/signon"
)

func (p *provider) config() signon.Config {
	return signon.Config{Issuer: p.url, ClientID: "console", ClientSecret: clientSecret}
}

// startConsole returns the URL of a console of two clusters below /kafka. With strip, a proxy removes that prefix. No test reaches a broker.
func startConsole(t *testing.T, cfg signon.Config, strip bool) string {
	rights := filepath.Join(t.TempDir(), "rights")
	if err := os.WriteFile(rights, []byte("role.shop.user.groups=shop\nrole.shop.clusters=us\nrole.shop.read=topic:shop-*\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil)
	address := "http://" + server.Listener.Addr().String() + "/kafka"
	c, err := console.New(console.Config{URL: address, SignOn: &cfg, RightsFile: rights, Clusters: []console.Cluster{{ID: "eu"}, {ID: "us"}},
		UI: fstest.MapFS{"index.html": {Data: []byte(`<script src="/app.js">`)}, "app.js": {Data: []byte("open()")}}})
	if err != nil {
		t.Fatal(err)
	}
	if server.Config.Handler = c.Handler(); strip {
		server.Config.Handler = http.StripPrefix("/kafka", c.Handler())
	}
	server.Start()
	t.Cleanup(func() { server.Close(); c.Close() })
	return address
}

// browser keeps cookies. It follows redirects within this machine, but for those to an address that contains stop.
type browser struct {
	t    *testing.T
	jar  *cookiejar.Jar
	stop string
}

func newBrowser(t *testing.T) *browser {
	jar, _ := cookiejar.New(nil)
	return &browser{t: t, jar: jar}
}

// send returns the last answer, and its text.
func (b *browser) send(method, address string, headers ...string) (*http.Response, string) {
	b.t.Helper()
	request, err := http.NewRequest(method, address, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	if !strings.Contains(address, "/api/") {
		request.Header.Set("Accept", "text/html")
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	client := http.Client{Jar: b.jar, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if next.URL.Hostname() != "127.0.0.1" || len(via) > 10 {
			return fmt.Errorf("a redirect to %s", next.URL)
		}
		if b.stop != "" && strings.Contains(next.URL.Path, b.stop) {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	answer, err := client.Do(request)
	if err != nil {
		b.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer, string(text)
}

func (b *browser) gets(address string, status int, want string) *http.Response {
	b.t.Helper()
	answer, text := b.send("GET", address)
	if answer.StatusCode != status || !strings.Contains(html.UnescapeString(text), want) {
		b.t.Errorf("%s: %s %s, want %d %s", address, answer.Status, text, status, want)
	}
	return answer
}

// until follows redirects, and returns the first address that contains a path.
func (b *browser) until(address, path string) *url.URL {
	b.t.Helper()
	b.stop = path
	answer, text := b.send("GET", address)
	b.stop = ""
	next, err := answer.Location()
	if err != nil {
		b.t.Fatalf("%s: %s %s", address, answer.Status, text)
	}
	return next
}

func TestSignOnAndOutBehindAProxy(t *testing.T) {
	for _, strip := range []bool{false, true} {
		p := startProvider(t)
		site, b := startConsole(t, p.config(), strip), newBrowser(t)
		session := site + "/clusters/us/api/session"
		b.gets(session, 401, "SIGN_IN")
		if answer, _ := b.send("GET", session, "Authorization", "Basic YWRhQGV4YW1wbGUuY29tOg=="); answer.StatusCode != 401 {
			t.Errorf("a name without a password gets %s", answer.Status)
		}
		page := b.gets(site+"/topics/a%2Fb?q=x+y", 200, `<script src="/kafka/clusters/us/app.js">`)
		if got := page.Request.URL.String(); got != site+"/clusters/us/topics/a%2Fb?q=x+y" {
			t.Errorf("the browser is at %s", got)
		}
		b.gets(site+"/clusters/us/app.js", 200, "open()")
		b.gets(session, 200, `{"user":"ada@example.com","signOut":true,"cluster":"us",`+
			`"clusters":[{"id":"us","name":"us","url":"/kafka/clusters/us/"}],`)
		b.gets(site+"/clusters/eu/api/session", 404, "no cluster")
		b.gets(site+"/api/topics", 403, "no permissions in this cluster")

		if answer, _ := b.send("POST", session+"/end", "Sec-Fetch-Site", "cross-site"); answer.StatusCode != 403 {
			t.Errorf("another site signs the user out: %s", answer.Status)
		}
		copied := newBrowser(t)
		copied.jar.SetCookies(&url.URL{Scheme: "http", Host: page.Request.URL.Host}, b.jar.Cookies(page.Request.URL))
		copied.gets(session, 200, "ada")
		var end struct{ URL string }
		if _, text := b.send("POST", session+"/end"); json.Unmarshal([]byte(text), &end) != nil || !strings.HasPrefix(end.URL, p.url+"/end?") {
			t.Fatalf("sign-out answers %s", text)
		}
		b.gets(end.URL, 200, "Signed out")
		copied.gets(session, 401, "SIGN_IN")
		if next := b.until(site+"/signon/again", "/authorize"); next.Query().Get("prompt") != "login" || next.Query().Get("tenant") != "1" {
			t.Errorf("after sign-out the browser goes to %s", next)
		}
	}
}

func TestWrongTokensAreRefused(t *testing.T) {
	p := startProvider(t)
	site, good := startConsole(t, p.config(), false), p.user
	unsigned := func(claims map[string]any) string {
		text, _ := json.Marshal(claims)
		return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(text) + "."
	}
	foreign := newKey(t, "1")
	for _, c := range []struct {
		claim string
		value any
		sign  func(map[string]any) string
		want  string
	}{
		{"nonce", "other", nil, "its nonce is not"},
		{"nonce", nil, nil, "its nonce is not"},
		{"aud", "other", nil, "(aud)"},
		{"aud", nil, nil, "(aud)"},
		{"azp", "other", nil, "(azp)"},
		{"iss", p.url + "/other", nil, "(iss)"},
		{"exp", time.Now().Add(-time.Hour).Unix(), nil, "(exp)"},
		{"exp", nil, nil, "lacks the claim"},
		{"nbf", time.Now().Add(time.Hour).Unix(), nil, "(nbf)"},
		{"sub", nil, nil, "lacks the claim"},
		{"email", nil, nil, `no claim "email"`},
		{"email_verified", false, nil, "has not verified"},
		{"groups", []string{"guests"}, nil, "ada@example.com has no permissions"},
		{"", nil, unsigned, "cannot be read"},
		{"", nil, func(map[string]any) string { return "" }, "gave none"},
		{"", nil, func(c map[string]any) string { return signed(t, jose.ES256, foreign, c) }, "not signed with a key of the set"},
		{"", nil, func(c map[string]any) string {
			return signed(t, jose.HS256, []byte(strings.Repeat(clientSecret, 4)), c)
		}, "cannot be read"},
	} {
		p.set(func() {
			p.user, p.sign = maps.Clone(good), c.sign
			p.user[c.claim] = c.value
		})
		b := newBrowser(t)
		b.gets(site+"/", 403, c.want)
		b.gets(site+"/clusters/us/api/session", 401, "SIGN_IN")
	}
}

func TestWrongCallbacksAreRefused(t *testing.T) {
	p := startProvider(t)
	site := startConsole(t, p.config(), false)
	const stale = "did not begin in this browser"
	foreign := newBrowser(t).until(site+"/", "/callback")
	for _, c := range []struct {
		change func(url.Values)
		want   string
	}{
		{func(q url.Values) { q.Set("state", q.Get("state")+"x") }, stale},
		{func(q url.Values) { q.Del("state") }, stale},
		{func(q url.Values) { maps.Copy(q, foreign.Query()) }, stale},
		{func(q url.Values) { q["code"] = foreign.Query()["code"] }, "invalid_grant"}, // by PKCE
		{func(q url.Values) { q.Set("iss", p.url+"/other") }, "comes from the issuer"},
		{func(q url.Values) { q.Set("error", "<b>denied") }, "says <b>denied"},
	} {
		b := newBrowser(t)
		back := b.until(site+"/", "/callback")
		q := back.Query()
		c.change(q)
		back.RawQuery = q.Encode()
		if answer, text := b.send("GET", back.String()); answer.StatusCode != 403 || !strings.Contains(text, html.EscapeString(c.want)) {
			t.Errorf("%s: %s %s, want %s", back, answer.Status, text, c.want)
		}
		b.gets(site+"/clusters/us/api/session", 401, "SIGN_IN")
	}

	b := newBrowser(t) // two tabs sign on at once, and each answer counts once
	one, two := b.until(site+"/a", "/callback"), b.until(site+"/b", "/callback")
	for tab, path := range map[*url.URL]string{one: "/us/a", two: "/us/b"} {
		if at := b.gets(tab.String(), 200, "app.js").Request.URL; !strings.HasSuffix(at.Path, path) {
			t.Errorf("the tab of %s is at %s", path, at)
		}
	}
	b.gets(one.String(), 403, stale)

	b = newBrowser(t)
	for range 10 {
		b.until(site+"/"+strings.Repeat("x", 1400), "/authorize")
	}
	if size := len(fmt.Sprint(b.jar.Cookies(one))); size > 7000 {
		t.Errorf("attempts that were given up leave %d bytes of cookies", size)
	}
}

// startGate returns a gate at the root of a server, before a handler that writes the user.
func startGate(t *testing.T, cfg signon.Config, scheme string) (*signon.Gate, string) {
	server := httptest.NewUnstartedServer(nil)
	g, err := signon.New(cfg, signon.Site{URL: &url.URL{Scheme: scheme, Host: server.Listener.Addr().String()},
		Log:     slog.New(slog.DiscardHandler),
		Admits:  func(string, []string) bool { return true },
		Notice:  func(w http.ResponseWriter, status int, _, message, _, _ string) { http.Error(w, message, status) },
		Expired: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }})
	if err != nil {
		t.Fatal(err)
	}
	server.Config.Handler = g.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _ := httpserver.IdentityOf(r)
		fmt.Fprint(w, user.Name, user.Groups)
	}))
	server.Start()
	t.Cleanup(server.Close)
	return g, server.URL
}

func TestABrowserReturnsToTheConsoleOnly(t *testing.T) {
	_, site := startGate(t, startProvider(t).config(), "http")
	for _, path := range []string{"//other.invalid/", `/\other.invalid`, "/%2Fother.invalid", "/@other.invalid", "/?next=//other.invalid", "/%0d%0aX:1"} {
		if at := newBrowser(t).gets(site+path, 200, "ada").Request.URL; "http://"+at.Host != site {
			t.Errorf("%s leads to %s", path, at)
		}
	}
}

func TestCookiesAreProtected(t *testing.T) {
	_, site := startGate(t, startProvider(t).config(), "https")
	b := newBrowser(t)
	b.stop = "/authorize"
	c := b.gets(site, 303, "").Cookies()[0]
	if !c.Secure || !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || !strings.HasPrefix(c.Name, "__Host-") {
		t.Errorf("the cookie is %s", c)
	}
}

func TestKeysRotate(t *testing.T) {
	p := startProvider(t)
	_, site := startGate(t, p.config(), "http")
	for _, id := range []string{"1", "2", "", ""} {
		p.set(func() { p.key = newKey(t, id) })
		newBrowser(t).gets(site, 200, "ada")
	}
}

func TestProvidersDiffer(t *testing.T) {
	p := startProvider(t)
	cfg := p.config()
	cfg.UserClaim, cfg.GroupsClaim = "preferred_username", "realm_access.roles"
	_, site := startGate(t, cfg, "http")
	p.set(func() {
		p.discovery = map[string]any{"token_endpoint_auth_methods_supported": []string{"client_secret_post"}}
		p.info = map[string]any{"sub": "7", "preferred_username": "ada", "realm_access": map[string]any{"roles": []string{"a", "b"}}}
	})
	newBrowser(t).gets(site, 200, "ada[a b]")
	p.set(func() { p.info["sub"] = "8" })
	newBrowser(t).gets(site, 403, "another user")

	for member, want := range map[string]string{"issuer": "calls itself", "token_endpoint": "must be an https:// URL"} {
		p.set(func() { p.discovery = map[string]any{member: "http://other.invalid"} })
		_, site := startGate(t, cfg, "http")
		newBrowser(t).gets(site, 502, want)
	}
}

func TestSessionsFollowTheProviderAndEnd(t *testing.T) {
	p := startProvider(t)
	g, site := startGate(t, p.config(), "http")
	b, api := newBrowser(t), site+"/api/"
	b.gets(site, 200, "ada@example.com[shop]")
	p.set(func() { p.user["groups"] = "ops" })
	b.gets(api, 200, "[shop]")
	for range 2 { // each refresh token is good once
		g.Pass(time.Hour)
		b.gets(api, 200, "[ops]")
	}
	p.set(func() { p.status = http.StatusServiceUnavailable })
	g.Pass(time.Hour)
	b.gets(api, 200, "[ops]")
	p.set(func() { p.status, p.refresh = 0, "revoked" })
	g.Pass(time.Minute)
	b.gets(api, 401, "")

	b.gets(site, 200, "ada")
	g.Pass(7 * time.Hour)
	b.gets(api, 200, "ada")
	g.Pass(time.Hour)
	b.gets(api, 401, "")
}

func TestARefreshWithoutAnIDTokenAsksTheUserinfoEndpoint(t *testing.T) {
	const ada = "ada@example.com"
	for name, c := range map[string]struct {
		info   map[string]any
		status int
		want   string
	}{
		"other groups":     {map[string]any{"sub": "7", "email": ada, "groups": []string{"ops"}}, 200, ada + "[ops]"},
		"no group":         {map[string]any{"sub": "7", "email": ada, "groups": []string{}}, 200, ada + "[]"},
		"an omitted claim": {map[string]any{"sub": "7", "email": ada}, 401, ""},
		"another user":     {map[string]any{"sub": "8", "email": ada, "groups": []string{"shop"}}, 401, ""},
		"a refusal":        {nil, 200, ada + "[shop]"},
	} {
		t.Run(name, func(t *testing.T) {
			p := startProvider(t)
			g, site := startGate(t, p.config(), "http")
			b := newBrowser(t)
			b.gets(site, 200, ada+"[shop]")
			p.set(func() { p.info, p.sign = c.info, func(map[string]any) string { return "" } })
			for range 2 {
				g.Pass(time.Hour)
				b.gets(site+"/api/", c.status, c.want)
			}
		})
	}
}

func TestMicrosoftsProviders(t *testing.T) {
	p := startProvider(t)
	_, site := startGate(t, p.config(), "http")
	p.set(func() { p.user["groups"], p.info = nil, nil })
	newBrowser(t).gets(site, 200, "ada@example.com[]")

	console := startConsole(t, p.config(), false)
	p.set(func() {
		p.user = map[string]any{"email": "eve@example.com", "_claim_names": map[string]any{"groups": "src1"}}
	})
	newBrowser(t).gets(console+"/", 403, "has left out the groups")
}

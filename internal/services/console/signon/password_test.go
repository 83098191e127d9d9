package signon_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/console/signon"
)

func TestSigningInAndOutWithAPassword(t *testing.T) {
	c, err := console.New(console.Config{Login: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var removed atomic.Bool
	login := &httpserver.Login{Check: func(_ *http.Request, name, password string) bool {
		return name == "ada" && password == "tea" && !removed.Load()
	}}
	refuse := func(w http.ResponseWriter, _ *http.Request, why httpserver.Refusal) { w.WriteHeader(why.Status) }
	server := httptest.NewServer(signon.NewPasswords(login, httpserver.Config{Refuse: refuse, Log: slog.New(slog.DiscardHandler)}, "", c.Handler()))
	defer server.Close()
	jar, _ := cookiejar.New(nil)
	client := &http.Client{Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer client.CloseIdleConnections()
	expect := func(status int, text, request, body string, headers ...string) http.Header {
		t.Helper()
		method, path, _ := strings.Cut(request, " ")
		r, _ := http.NewRequest(method, server.URL+path, strings.NewReader(body))
		for i := 0; i < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if answer, _ := io.ReadAll(response.Body); response.StatusCode != status || !strings.Contains(string(answer), text) {
			t.Fatalf("%s: %d %s, want %d with %s", request, response.StatusCode, answer, status, text)
		}
		return response.Header
	}
	const challenge, right = "WWW-Authenticate", "name=ada&password=tea"
	form := []string{"Accept", "text/html", "Content-Type", "application/x-www-form-urlencoded"}

	if expect(401, "", "GET /api/session", "").Get(challenge) == "" {
		t.Error("a script gets no challenge")
	}
	expect(200, `"user":"ada","signOut":false`, "GET /api/session", "", "Authorization", "Basic YWRhOnRlYQ==")
	page := expect(401, "<form", "GET /topics/t", "", "Accept", "text/html")
	expect(401, "has a colon", "POST /topics/t", "name=a:b&password=tea", form...)
	if page.Get(challenge)+expect(401, "SIGN_IN", "GET /api/session", "").Get(challenge) != "" {
		t.Error("a browser would open its own dialog")
	}
	expect(401, "the password is wrong", "POST /topics/t", "name=ada&password=coffee", form...)
	expect(403, "Another site", "POST /topics/t", right, append(form, "Sec-Fetch-Site", "cross-site")...)
	h := expect(303, "", "POST /topics/t?text=a", right, form...)
	cookie, _, _ := strings.Cut(h.Get("Set-Cookie"), ";")
	if h.Get("Location") != "./t?text=a" || !strings.Contains(h.Get("Set-Cookie"), "HttpOnly") {
		t.Errorf("the response to a sign-in has %v", h)
	}
	expect(200, `"user":"ada","signOut":true`, "GET /api/session", "")
	expect(200, `"url":"/"`, "POST /api/session/end", "")
	expect(401, "SIGN_IN", "GET /api/session", "", "Cookie", cookie)

	expect(303, "", "POST /", right, form...)
	removed.Store(true)
	expect(401, "SIGN_IN", "GET /api/session", "")
	removed.Store(false)
	expect(401, "SIGN_IN", "GET /api/session", "")
}

package httpserver

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// askProfile hands a handler a request from loopback, after a change. No socket is opened.
func askProfile(h http.Handler, path string, change func(*http.Request)) (int, string) {
	r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:9644"+path, nil)
	r.RemoteAddr = "127.0.0.1:50000"
	if change != nil {
		change(r)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

const stacksPath = ProfilesPath + "goroutine?debug=1"

func withHeader(name, value string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set(name, value) }
}

func TestProfilesWithoutALoginAreForThisMachine(t *testing.T) {
	h := (*Login)(nil).Administrators().Guard(http.NotFoundHandler())
	for name, test := range map[string]struct {
		change func(*http.Request)
		status int
	}{
		"loopback":                   {nil, 200},
		"localhost":                  {func(r *http.Request) { r.Host = "localhost:9644" }, 200},
		"IPv6":                       {func(r *http.Request) { r.Host, r.RemoteAddr = "[::1]:9644", "[::1]:50000" }, 200},
		"an address that was typed":  {withHeader("Sec-Fetch-Site", "none"), 200},
		"another machine":            {func(r *http.Request) { r.RemoteAddr = "192.0.2.1:50000" }, 403},
		"a rebound or proxied name":  {func(r *http.Request) { r.Host = "kafka.internal" }, 403},
		"the address of the machine": {func(r *http.Request) { r.Host = "192.0.2.7:9644" }, 403},
		"X-Forwarded-For":            {withHeader("X-Forwarded-For", "127.0.0.1"), 403},
		"X-Forwarded-Proto":          {withHeader("X-Forwarded-Proto", "http"), 403},
		"Forwarded":                  {withHeader("Forwarded", "for=192.0.2.1"), 403},
		"X-Real-IP":                  {withHeader("X-Real-IP", "192.0.2.1"), 403},
		"a proxy with HTTP/1.0":      {func(r *http.Request) { r.ProtoMinor = 0 }, 403},
		"a page of another site":     {withHeader("Sec-Fetch-Site", "cross-site"), 403},
		"a page on another port":     {withHeader("Sec-Fetch-Site", "same-site"), 403},
		"a page in an old browser":   {withHeader("Origin", "https://example.com"), 403},
	} {
		status, body := askProfile(h, stacksPath, test.change)
		if status != test.status || strings.Contains(body, "goroutine profile") != (status == 200) {
			t.Errorf("%s: %d %.100s", name, status, body)
		}
	}
}

func TestProfilesWithALoginAreForAdministrators(t *testing.T) {
	login := &Login{Users: map[string]User{"root": {Password: "p", Roles: []string{AdminRole}}, "ada": {Password: "p", Roles: []string{"user"}}}}
	h := login.Guard(Config{}, login.Administrators().Guard(http.NotFoundHandler()))
	as := func(user string) func(*http.Request) {
		return func(r *http.Request) {
			r.SetBasicAuth(user, "p")
			r.RemoteAddr = "192.0.2.1:50000"
			r.Header.Set("X-Forwarded-For", "192.0.2.2")
		}
	}
	if status, body := askProfile(h, stacksPath, as("root")); status != 200 {
		t.Errorf("an administrator behind a proxy: %d %s", status, body)
	}
	if status, body := askProfile(h, stacksPath, as("ada")); status != 403 || !strings.Contains(body, "the role admin") {
		t.Errorf("another user: %d %.100s", status, body)
	}
	if status, body := askProfile(h, stacksPath, nil); status != 401 {
		t.Errorf("no user, on this machine: %d %.100s", status, body)
	}
	login.Skip = []string{"/*"}
	if status, body := askProfile(h, stacksPath, nil); status != 403 {
		t.Errorf("no user, on a path that skips the login: %d %.100s", status, body)
	}
}

func TestProfilesRefuseWhatTheyDoNotHave(t *testing.T) {
	h := new(Administrators).Guard(http.NotFoundHandler())
	for path, want := range map[string]int{
		"": 200, "heap": 200, "goroutine": 200, "mutex?seconds=1": 200, "block?seconds=1": 200,
		"mutex?seconds=0": 400, "block?seconds=121": 400, "mutex?debug=1": 400,
		"cmdline": 404, "trace": 404, "goroutine?debug=2": 400, "heap?debug=1": 400, "heap?seconds=5": 400,
		"profile?seconds=0": 400, "profile?seconds=-1": 400, "profile?seconds=121": 400, "profile?seconds=99999999999": 400,
	} {
		if status, body := askProfile(h, ProfilesPath+path, nil); status != want {
			t.Errorf("%s: %d %.100q, want %d", path, status, body, want)
		}
	}
}

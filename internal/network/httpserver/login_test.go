package httpserver

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// The users' file and the JAAS file are those that Confluent's registry takes.
func TestLoginOfConfluentsServers(t *testing.T) {
	dir := t.TempDir()
	users, jaas := filepath.Join(dir, "users"), filepath.Join(dir, "jaas.conf")
	write := func(file, text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(users, "\ufefffred: OBF:1w8t1tvf1w261w8v1w1c1tvn1w8x,user,admin\r\nharry: changeme,user\r\ntom: MD5:164c88b302622e17050af52c89945d44,guest\r\n")
	write(jaas, "Other {\n x required file=\"nowhere\";\n};\nSchemaRegistry-Props {\n  org.eclipse.jetty.jaas.spi.PropertyFileLoginModule required\n  file=\""+users+"\"\n  debug=\"false\";\n};\n")
	t.Setenv("SCHEMA_REGISTRY_OPTS", "-Xmx1g -Djava.security.auth.login.config="+jaas)
	p := map[string]string{"authentication.method": "BASIC", "authentication.realm": "SchemaRegistry-Props", "authentication.roles": "admin,user", "authentication.skip.paths": "/health,/open/*"}
	l, err := ReadLogin(p)
	if err != nil {
		t.Fatal(err)
	}
	c := Config{Name: "registry"}
	api := l.Guard(c, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, one := range []struct {
		path, name, password string
		status               int
	}{
		{"/subjects", "fred", "letmein", 200}, {"/subjects", "harry", "changeme", 200}, {"/subjects", "tom", "secret", 401},
		{"/subjects", "harry", "letmein", 401}, {"/subjects", "ada", "", 401}, {"/subjects", "", "", 401},
		{"/health", "", "", 200}, {"/open/x", "", "", 200}, {"/opened", "", "", 401},
	} {
		r := httptest.NewRequest("GET", one.path, nil)
		if one.name != "" {
			r.SetBasicAuth(one.name, one.password)
		}
		w := httptest.NewRecorder()
		if api.ServeHTTP(w, r); w.Code != one.status || w.Code == 401 && w.Header().Get("WWW-Authenticate") != `Basic realm="SchemaRegistry-Props"` {
			t.Errorf("%+v: %d %v", one, w.Code, w.Header())
		}
	}

	write(users, "tom: MD5:5ebe2294ecd0e0f08eab7690d2a6ee69,guest\n") // secret
	if l, err = ReadLogin(p); err != nil {
		t.Fatal(err)
	}
	r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
	r.SetBasicAuth("tom", "secret")
	if l.Guard(c, api).ServeHTTP(w, r); w.Code != 403 || !strings.Contains(w.Body.String(), "Forbidden") {
		t.Errorf("a user without a role gets %d %s", w.Code, w.Body)
	}

	for text, want := range map[string]string{"": "no user", "a:": "no password", "a: CRYPT:xx": "MD5:", "a: OBF:1w8": "too early", "a: OBF:!!!!": "Jetty"} {
		write(users, text)
		if _, err := ReadLogin(p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("users %q: %v, want %s", text, err, want)
		}
	}
	p["authentication.realm"] = "Nobody"
	if _, err := ReadLogin(p); err == nil || !strings.Contains(err.Error(), `no section "Nobody"`) {
		t.Errorf("the error of an unknown realm is %v", err)
	}
	p["authentication.method"] = "BEARER"
	if _, err := ReadLogin(p); err == nil || !strings.Contains(err.Error(), "NONE or BASIC") {
		t.Errorf("the error of another method is %v", err)
	}
}

func TestWrongPasswordsOfOneUserDoNotLockOutAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Login{Users: map[string]User{"ada": {Password: "tea"}, "bob": {Password: "new"}}}
		api := l.Guard(Config{Name: "proxied"}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		status := func(name, password string) int {
			r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
			r.SetBasicAuth(name, password)
			api.ServeHTTP(w, r)
			return w.Code
		}
		var stale sync.WaitGroup
		for range maxWaiting {
			stale.Go(func() { status("bob", "old") })
		}
		synctest.Wait()
		if ada, bob := status("ada", "tea"), status("bob", "new"); ada != 200 || bob != 429 {
			t.Errorf("ada gets %d, and bob %d", ada, bob)
		}
		if stale.Wait(); status("bob", "new") != 200 || len(l.wrong.waiting) > 0 {
			t.Error("bob stays locked out")
		}
	})
}

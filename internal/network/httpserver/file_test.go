package httpserver

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAChangedFileOfUsersActs(t *testing.T) {
	file, age := filepath.Join(t.TempDir(), "users"), time.Hour
	write := func(text string) {
		t.Helper()
		age -= time.Second
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	write("ada: tea,admin\n")
	l, err := ReadLogin(map[string]string{"authentication.method": "BASIC", AuthenticationFile: file, "authentication.skip.paths": "/open"})
	if err != nil {
		t.Fatal(err)
	}
	var (
		log  bytes.Buffer
		user Identity
	)
	api := l.Guard(Config{Log: slog.New(slog.NewTextHandler(&log, nil))}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		user, _ = IdentityOf(r)
	}))
	gets := func(path, password string, status int) {
		t.Helper()
		r, w := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
		r.SetBasicAuth("ada", password)
		if api.ServeHTTP(w, r); w.Code != status {
			t.Errorf("with %s the status is %d, want %d", password, w.Code, status)
		}
	}
	if gets("/open", "guess", 200); user.Name != "" {
		t.Errorf("a path without a login has the user %s", user.Name)
	}
	gets("/", "tea", 200)
	write("ada: pie,guest\n")
	if _, valid := user.Again(); valid {
		t.Error("the old password still holds for an answer that lasts")
	}
	if gets("/", "pie", 200); user.Name != "ada" || user.Groups[0] != "guest" {
		t.Errorf("the user is %+v", user)
	}
	write("ada: CRYPT:x\n")
	gets("/", "pie", 200)
	gets("/", "pie", 200)
	os.Remove(file)
	gets("/", "pie", 200)
	if gets("/", "pie", 200); strings.Count(log.String(), "level=ERROR") != 2 {
		t.Errorf("want one error for the invalid file and one for the missing file:\n%s", &log)
	}
	write("# nobody\n")
	gets("/", "pie", 401)
}

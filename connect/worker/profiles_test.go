package worker

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/reporter"
)

func TestProfilesAreOnTheAdminListenerBehindTheLogin(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("ada=right\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := map[string]string{"listeners": "http://127.0.0.1:0", "admin.listeners": "http://127.0.0.1:0",
		"rest.extension.classes": "BasicAuthSecurityRestExtension", "rest.basic.auth.file": users}
	f, err := listen(p)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w := &Worker{props: p, log: slog.New(slog.DiscardHandler), handler: http.NotFoundHandler(), reporter: reporter.New(reporter.Config{})}
	if w.settings, err = settings.Parse(map[string]string{"bootstrap.servers": "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	if w.profiles, err = w.profileHandler(); err != nil {
		t.Fatal(err)
	}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	defer w.cancel()
	f.serve(w)
	defer f.finish()
	admin, others := f.admins[0].Listener.Addr().String(), f.users[0].Listener.Addr().String()
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for at, want := range map[string]int{"ada:right@" + admin: 200, admin: 401, "ada:right@" + others: 404} {
		response, err := web.Get("http://" + at + "/debug/pprof/goroutine")
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: %d, want %d", at, response.StatusCode, want)
		}
	}
}

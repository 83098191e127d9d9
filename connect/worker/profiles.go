package worker

import (
	"log/slog"
	"net/http"
	"strings"

	"github.com/millrace-io/millrace/internal/front"
)

// profiles returns the handler of Go's profiles. A worker's login has no roles: every user can create connectors, and so administers it.
func profiles(p map[string]string, log *slog.Logger) (http.Handler, error) {
	admins := &front.Administrators{Login: len(fields(p["rest.extension.classes"])) > 0}
	return guard(p, log, admins.Guard(http.NotFoundHandler()))
}

// withProfiles adds the profiles to a listener of the worker's own process. Handler lacks them, since its process may be a node's.
func (w *Worker) withProfiles(api http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, front.ProfilesPath) {
			w.profiles.ServeHTTP(rw, r)
			return
		}
		api.ServeHTTP(rw, r)
	})
}

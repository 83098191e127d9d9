package worker

import (
	"net/http"
	"strings"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// profileHandler serves Go's profiles. A password file has no roles: every user can create connectors, and so administers it.
func (w *Worker) profileHandler() (http.Handler, error) {
	admins := &httpserver.Administrators{Login: len(fields(w.props["rest.extension.classes"])) > 0}
	return w.guard(admins.Guard(http.NotFoundHandler()))
}

// withProfiles adds the profiles to a listener of the worker's own process. Handler lacks them, since its process may be a node's.
func (w *Worker) withProfiles(api http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, httpserver.ProfilesPath) {
			w.profiles.ServeHTTP(rw, r)
			return
		}
		api.ServeHTTP(rw, r)
	})
}

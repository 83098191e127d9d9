package console

import (
	"net/http"
	"slices"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// guardProfiles answers the requests for Go's profiles. The process serves all clusters, so a user must manage them all.
func (s *site) guardProfiles(next http.Handler) http.Handler {
	admins := &httpserver.Administrators{Login: s.cfg.Login || s.gate != nil, Needs: "the right to manage every cluster of the console",
		Is: func(_ *http.Request, user httpserver.Identity) bool {
			return !slices.ContainsFunc(s.clusters, func(c *Console) bool { return !c.permit(user).has(manageCluster, "") })
		}}
	guarded := admins.Guard(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		guarded.ServeHTTP(w, httpserver.WithIdentity(r, s.identity(r)))
	})
}

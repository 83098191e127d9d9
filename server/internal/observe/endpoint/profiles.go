package endpoint

import (
	"net"
	"net/http"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// profiles answers below httpserver.ProfilesPath. Where the node has users, the caller logs in as one with Alter on the cluster.
func (s *Server) profiles(users *httpserver.Login) http.Handler {
	admins := &httpserver.Administrators{Login: users != nil, Is: s.altersCluster, Needs: "Alter on the cluster"}
	handler := admins.Guard(http.NotFoundHandler())
	if users == nil {
		return handler
	}
	refuse := func(w http.ResponseWriter, _ *http.Request, why httpserver.Refusal) {
		if why.Status == http.StatusUnauthorized {
			why.Message = "Profiles need a login: that of a Kafka user with a password and Alter on the cluster."
		}
		httpserver.WriteError(w, why.Status, why.Status, why.Message)
	}
	return users.Guard(httpserver.Config{Name: observerName, Log: s.Log, Refuse: refuse}, handler)
}

func (s *Server) altersCluster(r *http.Request, user httpserver.Identity) bool {
	by := s.Node.Parts().Authorizer
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return by == nil || by.Allowed(controller.Caller{Principal: "User:" + user.Name, Host: host}, api.OpAlter, api.ResCluster, auth.ClusterName)
}

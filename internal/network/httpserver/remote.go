package httpserver

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
)

// IsAnonymousRemote reports whether a request has come from another machine, with neither a user nor a client certificate. A caller that
// reaches this machine by one of its own addresses is not remote, and neither is a request that has come over no TCP connection.
func IsAnonymousRemote(r *http.Request) bool {
	if isAuthenticated(r) {
		return false
	}
	local, overTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !overTCP {
		return false
	}
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return true
	}
	address := peer.Addr().Unmap().WithZone("")
	return !address.IsLoopback() && address != local.AddrPort().Addr().Unmap().WithZone("")
}

func isAuthenticated(r *http.Request) bool {
	user, _ := IdentityOf(r)
	return user.Name != "" || r.TLS != nil && len(r.TLS.PeerCertificates) > 0
}

// AnonymousHeader marks a request that a service makes for an anonymous caller on another machine. It only takes permissions away, so it
// needs no signature.
const AnonymousHeader = "X-Millrace-Anonymous"

// IsRelayedAnonymous reports whether a console or a reverse proxy has made a request for a caller who may be anonymous and remote.
func IsRelayedAnonymous(r *http.Request) bool {
	return r.Header.Get(AnonymousHeader) != "" || !isAuthenticated(r) && isProxied(r)
}

// refuseRemote answers the anonymous requests of other machines with Config.LocalOnly, except for probes.
func (c Config) refuseRemote(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isProbe := (r.Method == http.MethodGet || r.Method == http.MethodHead) && slices.Contains(c.Probes, r.URL.Path)
		if !isProbe && IsAnonymousRemote(r) {
			c.Refuse(w, r, Refusal{http.StatusForbidden, "FORBIDDEN", c.LocalOnly})
			return
		}
		next.ServeHTTP(w, r)
	})
}

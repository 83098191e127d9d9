package httpserver

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
)

func TestLocalOnlyRefusesAnonymousCallersOnOtherMachines(t *testing.T) {
	server := New(Config{Name: "service", LocalOnly: "set listeners", Probes: []string{"/health"}}, http.NotFoundHandler())
	handler := server.refuseRemote(http.NotFoundHandler())
	for _, row := range []struct {
		method, path, peer, user string
		certified, refused       bool
	}{
		{method: "GET", path: "/topics", peer: "192.0.2.7:1", refused: true},
		{method: "GET", path: "/topics", peer: "[2001:db8::7]:1", refused: true},
		{method: "POST", path: "/health", peer: "192.0.2.7:1", refused: true},
		{method: "GET", path: "/health", peer: "192.0.2.7:1"},
		{method: "GET", path: "/topics", peer: "127.0.0.1:1"},
		{method: "GET", path: "/topics", peer: "[::1]:1"},
		{method: "GET", path: "/topics", peer: "192.0.2.1:1"}, // the machine's own address
		{method: "GET", path: "/topics", peer: "192.0.2.7:1", user: "ada"},
		{method: "GET", path: "/topics", peer: "192.0.2.7:1", certified: true},
	} {
		local := net.TCPAddrFromAddrPort(netip.MustParseAddrPort("[::ffff:192.0.2.1]:8082"))
		r := httptest.NewRequestWithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, local), row.method, row.path, nil)
		r.RemoteAddr = row.peer
		if row.certified {
			r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, WithIdentity(r, Identity{Name: row.user}))
		if refused := w.Code == http.StatusForbidden; refused != row.refused {
			t.Errorf("%+v: %d %s", row, w.Code, w.Body)
		}
	}
}

func TestAnAnonymousRequestInHTTP10CountsAsRelayed(t *testing.T) {
	r := httptest.NewRequest("PUT", "/connectors/c/config", nil)
	direct := IsRelayedAnonymous(r)
	r.Proto, r.ProtoMinor = "HTTP/1.0", 0
	if direct || !IsRelayedAnonymous(r) || IsRelayedAnonymous(WithIdentity(r, Identity{Name: "ada"})) {
		t.Error("only the anonymous request in HTTP/1.0 must count as relayed")
	}
}

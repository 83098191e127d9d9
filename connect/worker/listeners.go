package worker

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

// restServers are the HTTP servers of a worker's REST API. If admin.listeners is set, those listeners serve only /admin, and the others serve the
// rest.
type restServers struct {
	users, admins []*httpserver.Address
	separateAdmin bool   // admin.listeners is set
	address       string // by which other workers reach it
	servers       []*httpserver.Server
}

// listen binds listeners and admin.listeners. An empty list binds nothing.
func listen(p map[string]string) (*restServers, error) {
	f, get := &restServers{}, getter(restTLS(p))
	text, set := p["listeners"]
	if !set {
		text = "http://:8083"
	}
	var err error
	if f.users, err = httpserver.Addresses("listeners", text, get); err != nil {
		return nil, err
	}
	admin, separateAdmin := p["admin.listeners"]
	f.separateAdmin = separateAdmin
	if f.admins, err = httpserver.Addresses("admin.listeners", admin, get); err != nil {
		return nil, err
	}
	if err := httpserver.Bind(slices.Concat(f.users, f.admins)); err != nil {
		return nil, err
	}
	for _, a := range f.users {
		if f.address == "" || a.Scheme == restScheme(p) {
			_, port, _ := net.SplitHostPort(a.Listener.Addr().String())
			host := a.Hostname()
			if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
				if host, err = os.Hostname(); err != nil {
					host = "127.0.0.1"
				}
			}
			f.address = net.JoinHostPort(host, port)
		}
	}
	return f, nil
}

// first returns the listener that is shown to users, or nil.
func (f *restServers) first() net.Listener {
	for _, a := range slices.Concat(f.users, f.admins) {
		return a.Listener
	}
	return nil
}

// serve serves the REST API until finish is called. If a listener fails, the returned channel receives its error.
func (f *restServers) serve(w *Worker) <-chan error {
	w.checkListeners(slices.Concat(f.users, f.admins))
	failed := make(chan error, 2)
	for _, part := range []struct {
		addresses []*httpserver.Address
		admin     bool
	}{{f.users, false}, {f.admins, true}} {
		if len(part.addresses) == 0 {
			continue
		}
		h := w.Handler()
		if f.separateAdmin {
			h = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				if strings.HasPrefix(r.URL.Path, "/admin") != part.admin {
					httpserver.WriteError(rw, http.StatusNotFound, http.StatusNotFound, "HTTP 404 Not Found")
					return
				}
				w.Handler().ServeHTTP(rw, r)
			})
		}
		if part.admin == f.separateAdmin {
			h = w.withProfiles(h)
		}
		server := httpserver.New(w.front(), h)
		f.servers = append(f.servers, server)
		for _, a := range part.addresses {
			server.Serve(a.Listener, a.TLS)
		}
		go func() { failed <- server.Wait(w.ctx.Done()) }()
	}
	return failed
}

// front says how the REST API meets its clients. Their logins are checked by the handler.
func (w *Worker) front() httpserver.Config {
	host, _, _ := net.SplitHostPort(w.id())
	return httpserver.Config{Name: "worker for connectors", JSON: true, Hosts: []string{host}, HostKey: keyAdvertisedHost.Info().Name, AnyHost: w.props["rest.extension.classes"] != "",
		Origins: fields(w.props["access.control.allow.origin"]), Probes: []string{"/health"}, Log: w.log}
}

// finish lets requests end that are under way.
func (f *restServers) finish() {
	for _, server := range f.servers {
		server.Close(time.Second)
	}
}

// Close frees the addresses.
func (f *restServers) Close() {
	httpserver.Unbind(slices.Concat(f.users, f.admins))
}

// restTLS returns the ssl.* settings of the REST API: those after listeners.https., or where there are none, those of the worker.
func restTLS(p map[string]string) map[string]string {
	if own := under(p, "listeners.https."); len(own) > 0 {
		return own
	}
	return p
}

func getter(p map[string]string) keystore.Get {
	return func(key string) (string, bool) { text, set := p[key]; return text, set }
}

// restScheme is that by which workers reach each other.
func restScheme(p map[string]string) string {
	otherwise := "http"
	if text := strings.ToLower(p["listeners"]); !strings.Contains(text, "http://") && strings.Contains(text, "https://") {
		otherwise = "https"
	}
	return cmp.Or(strings.ToLower(strings.TrimSpace(p["rest.advertised.listener"])), otherwise)
}

// peerClient returns what reaches the other workers.
func peerClient(p map[string]string) (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.Proxy = nil
	if restScheme(p) != "https" {
		return &http.Client{Transport: transport}, nil
	}
	secure, err := client.Properties(restTLS(p)).TLS()
	if err != nil {
		return nil, fmt.Errorf("listeners.https.*: %w", err)
	}
	return &http.Client{Transport: secure.Transport(transport)}, nil
}

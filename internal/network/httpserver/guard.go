package httpserver

import (
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// Guard lets those requests through whose host, origin and media type the configuration allows.
func (c Config) Guard(next http.Handler) http.Handler {
	if c.Refuse == nil {
		c.Refuse = refuse
	}
	names := map[string]bool{}
	own, _ := os.Hostname()
	for _, name := range append([]string{own}, c.Hosts...) {
		names[strings.ToLower(strings.Trim(name, "[]"))] = true
	}
	var origins http.CrossOriginProtection
	for _, origin := range c.Origins {
		origins.AddTrustedOrigin(origin) // an invalid origin can be ignored, because no page has it
	}
	add := "."
	if c.HostKey != "" {
		add = ", or add the name to " + c.HostKey + "."
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		switch {
		case !c.servesHost(r, names):
			c.Refuse(w, r, Refusal{http.StatusForbidden, "UNKNOWN_HOST", fmt.Sprintf("The %s has no login, and refuses the host name %.100q. Use its IP address%s", c.Name, r.Host, add)})
		case !slices.Contains(c.Origins, "*") && origins.Check(r) != nil:
			c.Refuse(w, r, Refusal{http.StatusForbidden, "CROSS_ORIGIN", "Cross-origin requests may not change anything."})
		case c.JSON && !isJSON(r):
			c.Refuse(w, r, Refusal{http.StatusUnsupportedMediaType, "MEDIA_TYPE", "HTTP 415 Unsupported Media Type: send the body with Content-Type: application/json"})
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// admit rejects the requests of connections that get no connection slot, except for the health probes in Config.Probes.
func (s *Server) admit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(s.Probes, r.URL.Path) && !limitedConnIn(r.Context()).awaitSlot(r.Context()) {
			w.Header().Set("Connection", "close")
			w.Header().Set("Retry-After", "1")
			s.Refuse(w, r, Refusal{http.StatusServiceUnavailable, "BUSY", "The " + s.Name + " has too many connections; try again soon."})
			return
		}
		next.ServeHTTP(w, r)
	})
}

// refuse writes an error in the format of most REST APIs in Kafka's ecosystem.
func refuse(w http.ResponseWriter, _ *http.Request, why Refusal) {
	WriteError(w, why.Status, why.Status, why.Message)
}

// WriteError writes {"error_code": code, "message": message}.
func WriteError(w http.ResponseWriter, status, code int, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	text, _ := Encode(map[string]any{"error_code": code, "message": message})
	w.Write(text)
}

// private has the domain suffixes that no public web page can have.
var private = []string{".localhost", ".local", ".internal", ".test", ".home.arpa"}

// servesHost reports whether the Host header of a request is allowed. The check protects against DNS rebinding.
func (c Config) servesHost(r *http.Request, names map[string]bool) bool {
	user, _ := IdentityOf(r)
	if c.AnyHost || c.Login != nil || user.Name != "" || r.TLS != nil && !c.OnlyHosts { // another site has neither the password nor the certificate
		return true
	}
	name, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		name = r.Host
	}
	name = strings.ToLower(strings.TrimSuffix(strings.Trim(name, "[]"), "."))
	_, err = netip.ParseAddr(name)
	if err == nil || name == "localhost" || strings.HasSuffix(name, ".localhost") || names[name] {
		return true
	}
	if c.OnlyHosts {
		return false
	}
	if !strings.Contains(name, ".") || slices.ContainsFunc(private, func(end string) bool { return strings.HasSuffix(name, end) }) {
		return true
	}
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return local == nil || !local.IP.IsLoopback() || hosts.has(name)
}

// isJSON reports whether a request has no body, or one that may be JSON. Pages can send forms and text to other origins without being
// asked whether they may. Curl calls its bodies forms as well, unless it is told otherwise.
func isJSON(r *http.Request) bool {
	if r.Method == http.MethodGet || r.Method == http.MethodHead || r.ContentLength == 0 {
		return true
	}
	text := r.Header.Get("Content-Type")
	switch kind, _, _ := mime.ParseMediaType(text); kind {
	case "application/x-www-form-urlencoded":
		return strings.HasPrefix(r.UserAgent(), "curl/")
	case "", "text/plain", "multipart/form-data":
		return text == ""
	}
	return true
}

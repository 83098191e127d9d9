package httpserver

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/profile"
)

// ProfilesPath is where a server has Go's profiles, under the names that `go tool pprof` expects.
const ProfilesPath = "/debug/pprof/"

// Administrators says which users may take the profiles of a process.
type Administrators struct {
	// Login says that the server has users. Every caller must then be one, also on this machine: a proxy next to the server makes all
	// callers look local. Without users, only a caller on this machine gets profiles.
	Login bool
	// Is reports whether a user is an administrator; nil: every user is. Needs names what such a user has, for the refusal.
	Is    func(*http.Request, Identity) bool
	Needs string
}

// AdminRole is the role of administrators in a file of users.
const AdminRole = "admin"

// Administrators returns the users with AdminRole. The login may be nil.
func (l *Login) Administrators() *Administrators {
	return &Administrators{Login: l != nil, Needs: "the role " + AdminRole, Is: func(_ *http.Request, user Identity) bool {
		return user.Principal != nil || slices.Contains(user.Groups, AdminRole)
	}}
}

// Guard answers the requests below ProfilesPath, and passes the others on. It belongs behind the login.
func (a *Administrators) Guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, found := strings.CutPrefix(r.URL.Path, ProfilesPath)
		if !found {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		if why := a.refusal(r); why != "" {
			WriteError(w, http.StatusForbidden, http.StatusForbidden, why)
			return
		}
		serveProfile(w, r, name)
	})
}

// refusal says why a request gets no profile; "" if it gets one.
func (a *Administrators) refusal(r *http.Request) string {
	user, _ := IdentityOf(r)
	switch {
	case fromAnotherPage(r): // it cannot read the answer, but it could keep the profiler running
		return "Pages of other origins may not ask for profiles."
	case !a.Login && !fromThisMachine(r):
		return "Without a login, profiles are only for callers on this machine that use localhost or a loopback address, and no proxy."
	case !a.Login:
		return ""
	case user.Name == "": // the path skips the login
		return "Profiles need a login."
	case user.Principal != nil && !user.Principal.Administers(r.Context()):
		return "Profiles need Alter on the cluster."
	case a.Is != nil && !a.Is(r, user):
		return "Profiles need " + a.Needs + "."
	}
	return ""
}

func fromAnotherPage(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "none", "same-origin":
		return false
	case "":
		return r.Header.Get("Origin") != ""
	}
	return true
}

// proxyHeaders begin the names of headers that proxies add.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-", "X-Real-Ip", "X-Client-Ip", "X-Envoy-", "True-Client-Ip", "Cf-Connecting-Ip"}

// isProxied reports whether a request shows signs of a proxy. An unconfigured nginx adds no header, but it speaks HTTP/1.0.
func isProxied(r *http.Request) bool {
	if !r.ProtoAtLeast(1, 1) {
		return true
	}
	for header := range r.Header {
		if slices.ContainsFunc(proxyHeaders, func(begin string) bool { return strings.HasPrefix(header, begin) }) {
			return true
		}
	}
	return false
}

// fromThisMachine reports whether a request has come over loopback, with no sign of a proxy. The name of the host must be loopback's,
// too: a proxy passes on the name that its client used, and a page whose name was rebound to loopback sends its own.
func fromThisMachine(r *http.Request) bool {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !peer.Addr().Unmap().IsLoopback() || isProxied(r) {
		return false
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

const profilesIndex = `profile?seconds=30   where the CPU is used
mutex?seconds=30     which holders of mutexes make other goroutines wait
block?seconds=30     where goroutines wait for mutexes and channels, and for how long
heap                 where memory is held and allocated
goroutine            where goroutines wait; with ?debug=1 as text

go tool pprof reads these addresses.
`

var profileKinds = map[string]profile.Kind{
	"profile": profile.CPU, "mutex": profile.Mutex, "block": profile.Block, "heap": profile.Heap, "goroutine": profile.Goroutines,
}

func serveProfile(w http.ResponseWriter, r *http.Request, name string) {
	fail := func(status int, message string) { WriteError(w, status, status, message) }
	query := r.URL.Query()
	seconds, wrong := strconv.ParseInt(cmp.Or(query.Get("seconds"), "30"), 10, 16)
	kind, known := profileKinds[name]
	debug := cmp.Or(query.Get("debug"), "0")
	switch {
	case r.Method != http.MethodGet:
		w.Header().Set("Allow", http.MethodGet)
		fail(http.StatusMethodNotAllowed, "Profiles are read with GET.")
		return
	case name == "":
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Write([]byte(profilesIndex))
		return
	case !known:
		fail(http.StatusNotFound, "The profiles are profile, mutex, block, heap and goroutine.")
		return
	case wrong != nil || query.Has("seconds") && !kind.Timed():
		fail(http.StatusBadRequest, "seconds is a whole number, and only for profile, mutex and block.")
		return
	case debug == "1" && kind == profile.Goroutines:
		kind = profile.Stacks
	case debug != "0":
		fail(http.StatusBadRequest, "debug is 1, and only for goroutine: the other forms show the arguments of calls, which can be secret.")
		return
	}
	data, err := profile.Take(r.Context(), kind, time.Duration(seconds)*time.Second)
	switch {
	case errors.Is(err, profile.ErrInvalid):
		fail(http.StatusBadRequest, err.Error())
		return
	case err != nil:
		fail(http.StatusServiceUnavailable, err.Error())
		return
	case kind == profile.Stacks:
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.Write(data)
}

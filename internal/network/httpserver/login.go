package httpserver

import (
	"crypto/md5"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Login configures how a server authenticates requests, usually by user name and password.
type Login struct {
	Realm string
	Users map[string]User
	Roles []string // a user needs one of them; none: every user gets in
	Skip  []string // paths that need no login; /* at the end stands for all below
	// Free reports whether a request needs no login, besides Skip. May be nil.
	Free func(*http.Request) bool
	// Check replaces Users where the users are elsewhere. May be nil.
	Check func(r *http.Request, name, password string) bool
	// Authenticator replaces all of the above but Realm. May be nil.
	Authenticator Authenticator
	// Message is the error message for a request without valid credentials. The default is Unauthorized.
	Message string
	// File replaces Users. May be nil.
	File *UserFile

	wrong failures
}

// Authenticator verifies credentials with another system.
type Authenticator interface {
	// Authenticate may add headers to the response. Any error but ErrNoCredentials and ErrWrongCredentials means that the
	// other system is unavailable: the client gets 503, since it would not retry after 401.
	Authenticate(response http.Header, r *http.Request) (Identity, error)
}

// The errors of authentication.
var (
	ErrNoCredentials    = errors.New("the request has no credentials")
	ErrWrongCredentials = errors.New("the credentials are wrong")
	errTooManyFailures  = errors.New("too many attempts have failed")
)

// User is a user of a Login.
type User struct {
	Password string
	MD5      bool // Password is the MD5 of the real one, in hexadecimal digits
	Roles    []string
}

func (u User) matches(password string) bool {
	if u.MD5 {
		sum := md5.Sum([]byte(password))
		password = hex.EncodeToString(sum[:])
	}
	a, b := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(u.Password)) // of one length, whatever the passwords are
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}

// identify returns the user of a name and a password, and false if they are wrong.
func (l *Login) identify(r *http.Request, log *slog.Logger, name, password string) (Identity, bool) {
	users := l.Users
	if l.File != nil {
		users = l.File.Current(log)
	}
	user, known := users[name]
	id := Identity{Name: name, Groups: user.Roles, Again: func() (Identity, bool) {
		id, right := l.identify(r, log, name, password)
		return id, right && l.admits(id)
	}}
	if l.Check != nil {
		return id, l.Check(r, name, password)
	}
	// An unknown user takes as long as a known one, so that the timing reveals no user names.
	return id, user.matches(password) && known
}

func (l *Login) admits(id Identity) bool {
	return len(l.Roles) == 0 || slices.ContainsFunc(l.Roles, func(role string) bool { return slices.Contains(id.Groups, role) })
}

// Guard puts the login before a handler. Of the configuration it uses the name of the server, the form of errors and the log.
func (l *Login) Guard(c Config, next http.Handler) http.Handler {
	if c.Refuse == nil {
		c.Refuse = refuse
	}
	refused := l.Message
	if refused == "" {
		refused = "Unauthorized"
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.ContainsFunc(l.Skip, func(spec string) bool { return pathMatches(spec, r.URL.Path) }) || l.Free != nil && l.Free(r) {
			if _, known := IdentityOf(r); !known {
				r = WithIdentity(r, Identity{})
			}
			next.ServeHTTP(w, r)
			return
		}
		id, err := l.authenticate(c, w, r)
		switch {
		case errors.Is(err, errTooManyFailures):
			w.Header().Set("Retry-After", "5")
			c.Refuse(w, r, Refusal{http.StatusTooManyRequests, "BUSY", "Too many logins of this user have failed; try again soon."})
		case errors.Is(err, ErrNoCredentials), errors.Is(err, ErrWrongCredentials):
			w.Header().Set("WWW-Authenticate", fmt.Sprintf("Basic realm=%q", l.Realm))
			c.Refuse(w, r, Refusal{http.StatusUnauthorized, "UNAUTHORIZED", refused})
		case err != nil:
			w.Header().Set("Retry-After", "1")
			c.Refuse(w, r, Refusal{http.StatusServiceUnavailable, "BUSY", err.Error()})
		case !l.admits(id):
			Audit(c.Log, WithIdentity(r, id), c.Name, "", http.StatusForbidden)
			c.Refuse(w, r, Refusal{http.StatusForbidden, "FORBIDDEN", "Forbidden"})
		default:
			next.ServeHTTP(w, WithIdentity(r, id))
		}
	})
}

// authenticate verifies the credentials of a request, and delays the answer to wrong ones.
func (l *Login) authenticate(c Config, w http.ResponseWriter, r *http.Request) (id Identity, err error) {
	name, password, given := r.BasicAuth()
	client, _, _ := net.SplitHostPort(r.RemoteAddr)
	by := attempt{client, sha256.Sum256([]byte(name))}
	switch {
	case given && !l.wrong.admits(by):
		return id, errTooManyFailures
	case l.Authenticator != nil:
		id, err = l.Authenticator.Authenticate(w.Header(), r)
	case !given:
		return id, ErrNoCredentials
	default:
		var right bool
		if id, right = l.identify(r, c.Log, name, password); !right {
			err = ErrWrongCredentials
		}
	}
	if given && !l.wrong.admits(by) { // others may have failed during a slow check
		return id, errTooManyFailures
	}
	if errors.Is(err, ErrWrongCredentials) {
		total, pause := l.wrong.add(by)
		countFailure(c.Name)
		if c.Log != nil {
			// Verdict: harmless.
			c.Log.Warn("a login failed: an HTTP client sent wrong credentials",
				"server", c.Name, "user", fmt.Sprintf("%.100q", name), "client", client, "failures", total, "err", err)
		}
		l.wrong.wait(r, by, pause)
	}
	return id, err
}

func pathMatches(spec, path string) bool {
	below, all := strings.CutSuffix(spec, "/*")
	return path == spec || all && (path == below || strings.HasPrefix(path, below+"/"))
}

const (
	firstPause, lastPause = 50 * time.Millisecond, 3 * time.Second
	// maxWaiting is how many failed logins of one name and address wait for their answers. While there are this many, no password of that
	// name is checked. Other users at the address, such as that of a proxy, still get in.
	maxWaiting = 8
	// failuresLast is how long an address is known for its failures.
	failuresLast = 10 * time.Minute
	// maxAddresses is how many addresses are known.
	maxAddresses = 4096
)

// failures are the failed logins of each address. Every further one is answered later than the one before.
type failures struct {
	mu      sync.Mutex
	of      map[string]*failed
	waiting map[attempt]int // answers that are held back
}

type failed struct {
	total int
	last  time.Time
}

// attempt has the address of a client, and the hash of the user name that it has sent, which may be long.
type attempt struct {
	client string
	name   [sha256.Size]byte
}

func (f *failures) admits(by attempt) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.waiting[by] < maxWaiting
}

func (f *failures) add(by attempt) (total int, pause time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if f.of == nil {
		f.of, f.waiting = map[string]*failed{}, map[attempt]int{}
	}
	if len(f.of) >= maxAddresses {
		for other, one := range f.of {
			if now.Sub(one.last) > failuresLast || len(f.of) >= maxAddresses {
				delete(f.of, other)
			}
		}
	}
	one := f.of[by.client]
	if one == nil || now.Sub(one.last) > failuresLast {
		one = &failed{}
		f.of[by.client] = one
	}
	one.total++
	one.last = now
	f.waiting[by]++
	return one.total, min(firstPause<<min(one.total-1, 10), lastPause)
}

// wait holds an answer back, unless the client leaves. The attempt counts for the whole pause, or a client could guess faster by leaving.
func (f *failures) wait(r *http.Request, by attempt, pause time.Duration) {
	over := make(chan struct{})
	time.AfterFunc(pause, func() {
		defer close(over)
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.waiting[by]--; f.waiting[by] == 0 {
			delete(f.waiting, by)
		}
	})
	select {
	case <-over:
	case <-r.Context().Done():
	}
}

var (
	failedMu     sync.Mutex
	failedLogins = map[string]int64{}
)

func countFailure(server string) {
	failedMu.Lock()
	defer failedMu.Unlock()
	failedLogins[server]++
}

// FailedLogins returns how many logins have failed in this process, by the name of the server.
func FailedLogins() map[string]int64 {
	failedMu.Lock()
	defer failedMu.Unlock()
	all := make(map[string]int64, len(failedLogins))
	for server, n := range failedLogins {
		all[server] = n
	}
	return all
}

// Package httpserver is the HTTP edge of every server that Millrace opens, the node's own port included.
//
//	connection ─▶ limit  ─▶ TLS ─▶ host, login, origin, media type ─▶ memory, deadlines ─▶ handler
//	              limit.go          guard.go  login.go                 visit.go  memory.go
//
// A connection gets one of the server's connection slots. Where all are taken, the connection that has been idle the longest is closed; where none is
// idle, the new one is answered with 503, unless it asks for a probe. Without a login, a request may not name a foreign host, and no request
// that changes something may come from a page of another origin. Bodies and answers take their memory out of one account, and a client that
// neither sends nor reads loses its connection.
package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Config configures an HTTP server. Only Name has no default.
type Config struct {
	Name string // in messages, log lines and metrics, such as "schema registry"

	Login    *Login          // nil: none
	Profiles *Administrators // who gets Go's profiles below ProfilesPath; nil: the server has none
	// LocalOnly is the message with which the anonymous requests of other machines are refused, except for probes; "" lets them in.
	LocalOnly string

	// Hosts are the allowed values of the Host header, besides IP addresses, localhost and the name of the machine. A server without
	// authentication rejects other names, because a page whose host name resolves to this address (DNS rebinding) could otherwise read responses.
	// Unless OnlyHosts is set, the server also accepts names that no public page can have, and any name on a connection from another machine,
	// since it cannot know what other machines call it.
	Hosts     []string
	OnlyHosts bool
	AnyHost   bool   // another handler has authenticated the client
	HostKey   string // the setting that adds a name to Hosts; "" for none

	Origins []string // of pages that may change something, besides the server's own; "*" for all
	JSON    bool     // bodies must be JSON, so the media types that pages can send cross-origin are rejected
	Guarded bool     // the handler does all these checks itself, by Guard

	MaxConnections int      // connections at a time; 0: 512
	Probes         []string // paths of health probes, which are served even if all connection slots are taken
	Memory         *Memory  // of bodies and answers; nil: 256 MiB of its own

	// Refuse writes a refusal as the server's API writes errors. Nil: {"error_code": status, "message": message}.
	Refuse func(http.ResponseWriter, *http.Request, Refusal)
	Log    *slog.Logger
}

// Refusal is why a server does not let a request in.
type Refusal struct {
	Status  int
	Code    string // UNKNOWN_HOST, CROSS_ORIGIN, MEDIA_TYPE, UNAUTHORIZED, FORBIDDEN or BUSY
	Message string
}

const (
	headerTimeout = 10 * time.Second
	idleTimeout   = 2 * time.Minute
	closeTimeout  = 5 * time.Second
)

// Server is an HTTP server with one or more listeners.
type Server struct {
	Config
	http    http.Server
	limiter *connLimiter
	failed  chan error
}

// New returns a server, which accepts requests once Serve is called.
func New(c Config, handler http.Handler) *Server {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Memory == nil {
		c.Memory = NewMemory(256<<20, nil)
	}
	if c.Refuse == nil {
		c.Refuse = refuse
	}
	s := &Server{Config: c, limiter: newConnLimiter(cmp.Or(c.MaxConnections, 512)), failed: make(chan error, 16)}
	if c.Profiles != nil {
		handler = c.Profiles.Guard(handler)
	}
	handler = s.visit(handler)
	if c.LocalOnly != "" {
		handler = c.refuseRemote(handler)
	}
	if c.Login != nil {
		handler = c.Login.Guard(c, handler)
	}
	if !c.Guarded {
		handler = c.Guard(handler)
	}
	s.http = http.Server{
		Handler:           s.admit(handler),
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		ConnState:         func(c net.Conn, state http.ConnState) { limitedConnOf(c).enter(state) },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, limitedConnOf(c))
		},
		// Clients that do not trust the certificate or speak no HTTP are no fault of the server.
		ErrorLog: slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
	}
	return s
}

// Serve answers on a listener from now on, by TLS unless certificate is nil.
func (s *Server) Serve(l net.Listener, certificate *tls.Config) {
	l = &limitedListener{Listener: l, limiter: s.limiter}
	if certificate != nil {
		l = tls.NewListener(l, certificate)
	}
	go func() {
		err := s.http.Serve(l)
		if errors.Is(err, http.ErrServerClosed) {
			err = nil
		}
		s.failed <- err
	}()
}

// OnClose registers what ends answers that last, for which Close would wait.
func (s *Server) OnClose(end func()) { s.http.RegisterOnShutdown(end) }

// Wait returns nil when done is closed, or the error of a listener that failed.
func (s *Server) Wait(done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case err := <-s.failed:
		return err
	}
}

// Close stops listening and gives answers under way some time to end: 0 is 5 seconds.
func (s *Server) Close(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(timeout, closeTimeout))
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		return s.http.Close()
	}
	return nil
}

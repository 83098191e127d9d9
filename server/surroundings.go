package server

import (
	"context"
	"errors"
	"net"

	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// surroundings replace what a node has around it beside its disk and its cluster. A test sets them to keep everything in memory.
type surroundings struct {
	sources peer.Network    // to the sources of links; nil for TCP
	store   vfs.FS          // has the directory for tiered segments; nil for the machine's disk
	http    *memoryListener // in place of http.listeners; may be nil
}

// WithSourceNetwork has the node reach the sources of its links by a function, rather than over TCP.
func WithSourceNetwork(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(s *Server) { s.around.sources = network(dial) }
}

// WithStoreDisk has the directory for tiered segments lie on another disk than the machine's. Several nodes may share the disk.
func WithStoreDisk(d *Disk) Option { return func(s *Server) { s.around.store = d.files() } }

// AsRelease has the node tell its cluster another version than its own, so that a test can mix releases.
func AsRelease(version string) Option { return func(s *Server) { s.version = version } }

// WithMemoryHTTP has the node serve metrics and health to DialHTTP, in place of http.listeners.
func WithMemoryHTTP() Option {
	return func(s *Server) { s.around.http = newMemoryListener(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}) }
}

// DialHTTP connects to the HTTP port of a node that was made with WithMemoryHTTP. It waits until the start has opened the port.
func (s *Server) DialHTTP(ctx context.Context) (net.Conn, error) {
	if s.around.http == nil {
		return nil, errors.New("the node has no HTTP port in memory")
	}
	return s.around.http.Dial(ctx)
}

// httpSocket takes the address of the HTTP port.
func (s *Server) httpSocket() (net.Listener, error) {
	if s.around.http != nil {
		return s.around.http, nil
	}
	return bind("http.listeners", s.cfg.HTTP)
}

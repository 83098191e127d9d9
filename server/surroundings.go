package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/server/internal/memnet"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// surroundings replace a node's environment, except for its disk and its cluster. A test sets them to keep everything in memory.
type surroundings struct {
	sources peer.Network     // to the sources of links; nil for TCP
	store   vfs.FS           // has the directory for tiered segments; nil for the machine's disk
	http    *memnet.Listener // in place of http.listeners; may be nil

	clockOffset time.Duration // see testhooks.Surroundings
}

func init() {
	testhooks.OfServer = testhooks.Server[*Disk, Option, *Server]{
		NewDisk: newBreakableDisk, Faults: func(d *Disk) testhooks.Disk { return riggedDisk{d} }, Surround: surround, DialHTTP: dialHTTP,
	}
	testhooks.PartsOfServer = func(s *Server) *observe.Parts { return s.impl.(*instance).Parts() }
}

func surround(around testhooks.Surroundings) Option {
	return func(s *Server) {
		s.version = cmp.Or(around.Release(), s.version)
		s.around.store = around.Store.(riggedDisk).files()
		s.around.http = memnet.Listen(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if around.ClockOffset != nil {
			s.around.clockOffset = around.ClockOffset()
		}
		if around.Sources != nil {
			s.around.sources = network(around.Sources)
		}
	}
}

func dialHTTP(ctx context.Context, s *Server) (net.Conn, error) {
	if s.around.http == nil {
		return nil, errors.New("the node has no HTTP port in memory")
	}
	return s.around.http.Dial(ctx)
}

// httpSocket takes the address of the HTTP port.
func (s *instance) httpSocket() (net.Listener, error) {
	if s.around.http != nil {
		return s.around.http, nil
	}
	return bind("http.listeners", s.cfg.HTTP)
}

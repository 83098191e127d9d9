package accept

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/work"
)

// entrance is a listener whose connections count in a pool. While that is empty, senders wait in the queue of the kernel.
type entrance struct {
	net.Listener
	places *work.Pool // of this source
	task   *connect.SourceContext
	open   context.Context // ends with Close
	close  context.CancelFunc
	warned time.Time
}

func newEntrance(l net.Listener, places *work.Pool, t *connect.SourceContext) *entrance {
	e := &entrance{Listener: l, places: work.NewPool(places.Size(), &share{all: places}), task: t}
	e.open, e.close = context.WithCancel(context.Background())
	return e
}

func (e *entrance) Accept() (net.Conn, error) {
	conn, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if !e.places.TryAcquire(1) {
		if time.Since(e.warned) > reportInterval {
			const warning = "senders wait: the source accepts no more connections, because it has reached the limit of open files; raise " +
				"ulimit -n"
			e.warned = time.Now()
			e.task.Log.Warn(warning, "connections", e.places.Used())
			e.task.Event(warning, "connections", e.places.Used())
		}
		if e.places.Acquire(e.open, 1) != nil {
			conn.Close()
			return nil, net.ErrClosed
		}
	}
	return &placed{conn, sync.OnceFunc(func() { e.places.Release(1) })}, nil
}

func (e *entrance) Close() error {
	e.close()
	return e.Listener.Close()
}

// share lets a source take three quarters of the connections that the other sources leave. A source that is paused, or cannot write, reads
// nothing. So it keeps each connection, also those that its senders have given up and opened again.
type share struct {
	all  *work.Pool
	held atomic.Int64
}

func (s *share) TryAcquire(n int64) bool {
	if s.held.Load()/3 >= s.all.Size()-s.all.Used() || !s.all.TryAcquire(n) {
		return false
	}
	s.held.Add(n)
	return true
}

func (s *share) Release(n int64) {
	s.held.Add(-n)
	s.all.Release(n)
}

// placed is a connection that counts until it is closed.
type placed struct {
	net.Conn
	leave func()
}

func (p *placed) Close() error {
	defer p.leave()
	return p.Conn.Close()
}

package accept

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/work"
)

// limitedListener is a listener that takes a slot of a pool for each connection. While no slot is free, senders wait in the kernel's accept queue.
type limitedListener struct {
	net.Listener
	slots  *work.Pool // of this source
	task   *connect.SourceContext
	open   context.Context // ends with Close
	close  context.CancelFunc
	warned time.Time
}

func newLimitedListener(l net.Listener, slots *work.Pool, t *connect.SourceContext) *limitedListener {
	e := &limitedListener{Listener: l, slots: work.NewPool(slots.Size(), &share{all: slots}), task: t}
	e.open, e.close = context.WithCancel(context.Background())
	return e
}

func (e *limitedListener) Accept() (net.Conn, error) {
	conn, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if !e.slots.TryAcquire(1) {
		if time.Since(e.warned) > reportInterval {
			const warning = "senders wait: the source accepts no more connections, because it has reached the limit of open files; raise " +
				"ulimit -n"
			e.warned = time.Now()
			// Verdict: harmless.
			e.task.Log.Warn(warning, "connections", e.slots.Used())
			e.task.Event(warning, "connections", e.slots.Used())
		}
		if e.slots.Acquire(e.open, 1) != nil {
			conn.Close()
			return nil, net.ErrClosed
		}
	}
	return &countedConn{conn, sync.OnceFunc(func() { e.slots.Release(1) })}, nil
}

func (e *limitedListener) Close() error {
	e.close()
	return e.Listener.Close()
}

// share limits a source to three quarters of the connection slots that the other sources leave free. A source that is paused, or cannot
// write, reads nothing. So it keeps each connection, also those that its senders have given up and opened again.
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

// countedConn is a connection that holds its slot until it is closed.
type countedConn struct {
	net.Conn
	leave func()
}

func (p *countedConn) Close() error {
	defer p.leave()
	return p.Conn.Close()
}

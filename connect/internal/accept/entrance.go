package accept

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/work"
)

// entrance is a listener whose connections count in a pool. While that is empty, senders wait in the queue of the kernel.
type entrance struct {
	net.Listener
	places *work.Pool
	task   *connect.SourceContext
	open   context.Context // ends with Close
	close  context.CancelFunc
	warned time.Time
}

func newEntrance(l net.Listener, places *work.Pool, t *connect.SourceContext) *entrance {
	e := &entrance{Listener: l, places: places, task: t}
	e.open, e.close = context.WithCancel(context.Background())
	return e
}

func (e *entrance) Accept() (net.Conn, error) {
	conn, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if e.places.Used() >= e.places.Size() && time.Since(e.warned) > reportInterval {
		const warning = "senders wait: the sources have all connections that the limit of open files allows; raise ulimit -n"
		e.warned = time.Now()
		e.task.Log.Warn(warning, "connections", e.places.Size())
		e.task.Event(warning, "connections", e.places.Size())
	}
	if e.places.Acquire(e.open, 1) != nil {
		conn.Close()
		return nil, net.ErrClosed
	}
	return &placed{conn, sync.OnceFunc(func() { e.places.Release(1) })}, nil
}

func (e *entrance) Close() error {
	e.close()
	return e.Listener.Close()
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

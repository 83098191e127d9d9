// Package accept receives from the senders of a source: it accepts their connections and datagrams, with TLS and limits, and queues their
// records for Poll.
package accept

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Endpoint is where a source listens, and how.
type Endpoint struct {
	Address        string
	TLS            *tls.Config   // nil: none
	MaxConnections int           // the maximum number of connections at a time; 0: no limit
	Idle           time.Duration // after which a connection is closed: its sender may have vanished
}

const (
	handshakeTimeout = 30 * time.Second
	// reportInterval is the minimum time between two log lines about lost datagrams or refused connections.
	reportInterval = 10 * time.Second
)

// Listen listens for connections, without TLS. Its error is retriable, since an earlier task may still have the port.
// Each connection takes one of the connection slots that the sources of the process share.
func (e Endpoint) Listen(ctx context.Context, t *connect.SourceContext) (net.Listener, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", e.Address)
	if err != nil {
		return nil, connect.Retry(err)
	}
	return newLimitedListener(l, work.Process().Connections, t), nil
}

// shareOf returns the part of the senders' memory that one source may take. The senders of a source that is paused, or cannot write,
// keep their memory for as long as that lasts. So each source leaves some to the others, and has its own overdraft.
func shareOf(senders *work.Pool) *work.Pool { return work.NewPool(senders.Size()/4*3, senders) }

// Streams calls read for each connection, in a goroutine of the task. An error of read is logged, and ends only that connection.
// The result closes the listener; the end of the task closes the connections.
func (e Endpoint) Streams(ctx context.Context, t *connect.SourceContext, read func(context.Context, *Conn) error) (io.Closer, error) {
	l, err := e.Listen(ctx, t)
	if err != nil {
		return nil, err
	}
	s := &server{Endpoint: e, task: t, read: read, memory: shareOf(work.Process().Senders)}
	t.Go("accept connections", func(ctx context.Context) error { return s.accept(ctx, l) })
	return closer{l}, nil
}

// closer closes a socket that the end of the task may have closed already.
type closer struct{ socket io.Closer }

func (c closer) Close() error {
	if err := c.socket.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

type server struct {
	Endpoint
	task    *connect.SourceContext
	read    func(context.Context, *Conn) error
	memory  *work.Pool
	open    atomic.Int64
	refused losses
}

func (s *server) accept(ctx context.Context, l net.Listener) error {
	defer context.AfterFunc(ctx, func() { l.Close() })()
	defer s.refused.close()
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil: // such as too many open files, which passes
			// Verdict: harmless.
			s.refused.add(s.task, "cannot accept a connection", "connections refused", "err", err)
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
			}
		case s.MaxConnections > 0 && s.open.Load() >= int64(s.MaxConnections):
			conn.Close()
			// Verdict: harmless.
			s.refused.add(s.task, "refusing a connection: max.connections are open", "connections refused", "sender", conn.RemoteAddr().String())
		default:
			s.open.Add(1)
			s.task.Go("read a connection", func(ctx context.Context) error {
				if err := s.serve(ctx, conn); err != nil && !errors.Is(err, io.EOF) && ctx.Err() == nil {
					// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
					s.task.Log.Warn("the source connector closed an incoming connection after an error in reading from it; the sender "+
						"must reconnect, and other connections are not affected",
						"sender", conn.RemoteAddr().String(), "err", err)
				}
				return nil // one sender must not fail the task
			})
		}
	}
}

func (s *server) serve(ctx context.Context, socket net.Conn) error {
	defer socket.Close()
	defer s.open.Add(-1) // before the sender sees the end
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	conn := socket
	if s.TLS != nil {
		secure := tls.Server(socket, s.TLS)
		limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		if err := secure.HandshakeContext(limited); err != nil {
			return err
		}
		defer secure.CloseWrite()
		conn = secure
	}
	c := newConn(ctx, conn, s.Idle, s.memory)
	defer c.account.Reset()
	return s.read(ctx, c)
}

// losses counts what a source cannot take. It reports the first loss at once, and then the sum after each interval with a loss.
type losses struct {
	mu              sync.Mutex
	count, reported int64
	logCount        func(count int64) // in the words of the last loss
	next            *time.Timer       // nil after an interval without a loss
}

func (l *losses) add(t *connect.SourceContext, warning, event string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	l.logCount = func(count int64) {
		t.Log.Warn(warning, append(args, "lost", count)...)
		t.Event(event, "count", count)
	}
	if l.next == nil {
		l.report()
		l.next = time.AfterFunc(reportInterval, l.tick)
	}
}

func (l *losses) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.report() {
		l.next.Reset(reportInterval)
	} else {
		l.next = nil
	}
}

// close reports the rest.
func (l *losses) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.report(); l.next != nil {
		l.next.Stop()
	}
}

// report tells the sum if it has grown. The caller has the lock.
func (l *losses) report() (grown bool) {
	if grown = l.count > l.reported; grown {
		l.reported = l.count
		l.logCount(l.count)
	}
	return grown
}

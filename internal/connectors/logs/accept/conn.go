package accept

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/millrace-io/millrace/internal/system/work"
)

const (
	// freeBytes is what a connection may hold without reserving from the memory pool that all senders share.
	freeBytes = 16 << 10
	// trimAfter is the idle time after which a connection with reserved memory releases its empty buffers.
	trimAfter = time.Second
	// While others wait for memory, a sender with reserved memory must send minProgressBytes in progressTimeout, as a client of package
	// httpserver must.
	minProgressBytes, progressTimeout = 64 << 10, 15 * time.Second
)

var errStalled = errors.New("the sender stopped within a large event, and other senders wait for its memory")

// Conn is the connection of a sender.
type Conn struct {
	net.Conn
	idle   time.Duration
	pause  time.Duration
	paused func()

	account  work.Account
	measure  func(trim bool) int
	received int           // bytes that count toward minProgressBytes
	awaited  time.Duration // how long Read has waited for those bytes
}

func newConn(ctx context.Context, conn net.Conn, idle time.Duration, memory *work.Pool) *Conn {
	account := work.Account{Pool: memory, Free: freeBytes, Context: ctx}
	return &Conn{Conn: conn, idle: idle, account: account, measure: func(bool) int { return 0 }}
}

// OnPause has Read call f once whenever the sender has sent nothing for a while. Read then continues to wait.
func (c *Conn) OnPause(after time.Duration, f func()) { c.pause, c.paused = after, f }

// Measure sets the function that says how much memory the source needs for this connection: its buffers, and the copies that it will
// make of an unfinished event. With trim, the function first gives up the buffers that it can. Read calls it.
func (c *Conn) Measure(f func(trim bool) (bytes int)) { c.measure = f }

// Charge takes what the source needs now from the memory of all senders, and waits for that. Read does so by itself; a source
// calls it where its input grows without a Read.
func (c *Conn) Charge() error { return c.charge(false) }

func (c *Conn) charge(trim bool) error {
	short := c.account.Pool.Short()
	if !c.account.Hold(c.measure(trim || short)) {
		return c.account.Err()
	}
	if !c.account.Borrows() || c.received >= minProgressBytes {
		c.received, c.awaited = 0, 0
	} else if short && c.awaited >= progressTimeout {
		return errStalled
	}
	return nil
}

// Read waits while there is no memory for this connection. It fails when the connection has been idle for too long.
// Only the wait for the sender counts as idle, and not that for memory or for Kafka.
func (c *Conn) Read(into []byte) (int, error) {
	pauses := c.paused != nil && c.pause < c.idle
	for silent := time.Duration(0); ; {
		if err := c.charge(silent > 0); err != nil {
			return 0, err
		}
		timeout := c.idle - silent
		if pauses {
			timeout = c.pause - silent
		}
		if c.account.Borrows() {
			timeout = min(timeout, trimAfter)
		}
		began := time.Now()
		c.SetReadDeadline(began.Add(timeout))
		n, err := c.Conn.Read(into)
		if c.account.Borrows() {
			c.received, c.awaited = c.received+n, c.awaited+time.Since(began)
		}
		if silent += timeout; n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || silent >= c.idle {
			return n, err
		}
		if pauses && silent >= c.pause {
			pauses = false
			c.paused()
		}
	}
}

// Sender returns the IP address and the port of the sender.
func (c *Conn) Sender() (ip string, port int) {
	from := c.RemoteAddr().(*net.TCPAddr)
	return from.AddrPort().Addr().Unmap().String(), from.Port
}

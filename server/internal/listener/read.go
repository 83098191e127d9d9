package listener

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

const (
	// readMin is the minimum size of a read from the socket. readMax is the maximum, unless a frame is larger.
	readMin = 64 << 10
	readMax = 1 << 20
	// readShort is the size of the first buffer while memory is short. Thousands of clients that send large requests at once hold one
	// each while they wait for a larger one, and there must still be space for some of them to continue.
	readShort = 16 << 10
	// trustMax is the largest frame that gets a buffer for all of it at once; so does a frame no larger than the one the client has
	// just sent. Any other buffer grows fourfold as its bytes arrive, so that four bytes of length cannot cost the node a hundred
	// megabytes. While memory is short a buffer grows only when it is full, and then to the whole frame: if every connection had a
	// part of what it needs, none could finish.
	trustMax = 1 << 20
	// keepMax is how much of an unfinished frame a connection keeps in its own memory, so that a client that sends single bytes holds
	// no buffer of the budget.
	keepMax = 1 << 10
	// smallFrame is the largest frame, with its size field, that may use Listener.reserve. reserveBytes is the size of that reserve.
	smallFrame   = 32 << 10
	reserveBytes = 2 << 20
)

// input is the reading side of a connection. Between the calls of next it holds a buffer only while there is an
// unfinished frame in it.
//
//	buf: [ consumed | at … unread … end | free ]
type input struct {
	buf     *budget.Buffer
	at, end int
	small   []byte    // an unfinished frame of at most keepMax bytes; only while buf is nil
	usual   int       // the size of the last frame, which determines the size of the next buffer
	last    time.Time // when the last bytes came
	due     time.Time // the read deadline; zero: none

	// readSocket is the callback that reads the raw socket, made once; got is its result.
	readSocket func(fd uintptr) bool
	got        struct {
		n     int
		err   error
		short bool // there was no memory for a buffer
	}
}

// pending is how many bytes of an unfinished frame there are.
func (in *input) pending() int { return in.end - in.at + len(in.small) }

// whole reports whether a whole frame is in the buffer.
func (in *input) whole(limit int) bool {
	if in.buf == nil {
		return false
	}
	frame, _, err := wire.SplitFrame(in.buf.Bytes()[in.at:in.end], limit)
	return frame != nil || err != nil
}

// drop gives the buffer back.
func (in *input) drop() {
	if in.buf != nil {
		in.buf.Release()
	}
	in.buf, in.at, in.end = nil, 0, 0
}

// next returns the next frame, without its size. It is valid until the next call.
func (in *input) next(c *Conn) ([]byte, error) {
	for {
		want := readMin
		if in.buf != nil {
			capacity := len(in.buf.Bytes())
			want = min(want, capacity)
			unread := in.buf.Bytes()[in.at:in.end]
			frame, behind, err := wire.SplitFrame(unread, c.maxFrame)
			if err != nil {
				return nil, err
			}
			if frame != nil {
				c.held.began(0)
				in.usual = len(frame)
				in.at = in.end - len(behind)
				return frame, nil
			}
			switch {
			case len(unread) == 0:
				in.drop()
			case len(unread) >= wire.FrameHead:
				size, _ := wire.FrameSize(unread, c.maxFrame) // checked by SplitFrame
				if want = wire.FrameHead + size; want > readMin {
					// The last step needs two buffers at once. A connection that needs more than the limit would wait for its own
					// memory.
					if limit := int64(want) + int64(want)/4; limit > c.l.cfg.Budget.Limit() {
						return nil, fmt.Errorf("a request of %d bytes takes %d bytes of memory, and memory.budget.bytes is %d: %w", size, limit, c.l.cfg.Budget.Limit(), budget.ErrTooLarge)
					}
					want = min(want, max(trustMax, in.usual+in.usual/4, 4*len(unread)))
				}
				if want > capacity && in.end < capacity && !c.l.cfg.Budget.Ample() {
					want = len(unread) + 1 // first it fills what it has
				}
			}
		}
		if err := in.more(c, want); err != nil {
			return nil, err
		}
	}
}

// more reads at least a byte, into a buffer that can hold want bytes of unread data.
func (in *input) more(c *Conn, want int) error {
	if in.buf != nil && (in.end == len(in.buf.Bytes()) || len(in.buf.Bytes())-in.at < want) {
		if err := in.grow(c, want); err != nil {
			return err
		}
	}
	for {
		if err := in.deadline(c); err != nil {
			return err
		}
		n, err := in.fill(c)
		switch {
		case n > 0:
			in.last = time.Now()
			return nil
		case err == nil:
			return io.EOF
		case !timedOut(err):
			return err
		}
		in.due = time.Time{}
		if err := in.late(c, time.Now()); err != nil {
			return err
		}
	}
}

// timeout is how long the client may send nothing; 0 for ever. A client that has a buffer for the rest of its
// request is given less.
func (in *input) timeout(c *Conn) time.Duration {
	idle := max(c.l.cfg.IdleTimeout, 0)
	if stall := c.l.cfg.StallTimeout; in.buf != nil && in.end > in.at && (idle == 0 || stall < idle) {
		return stall
	}
	return idle
}

// late decides what a deadline that passed means: an error ends the connection.
func (in *input) late(c *Conn, now time.Time) error {
	timeout := in.timeout(c)
	if timeout == 0 || now.Sub(in.last) < timeout {
		return nil // the deadline was set for what has changed since
	}
	if in.buf != nil && in.end > in.at {
		return fmt.Errorf("received %d bytes of a request, and nothing more for %s", in.end-in.at, timeout)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.produces+c.others > 0 || c.writing: // the client waits for us
		in.last = now
	case now.Sub(c.lastCompleted) < timeout: // it did until now
		in.last = c.lastCompleted
	default:
		return errIdle
	}
	return nil
}

// deadline sets the read deadline, unless the one that is set is good to an eighth.
func (in *input) deadline(c *Conn) error {
	timeout := in.timeout(c)
	if timeout == 0 {
		if in.due.IsZero() {
			return nil
		}
		in.due = time.Time{}
		return c.nc.SetReadDeadline(in.due)
	}
	now := time.Now()
	if in.last.IsZero() {
		in.last = now
	}
	if left := in.due.Sub(now); timeout-timeout/8 < left && left <= timeout {
		return nil
	}
	in.due = now.Add(timeout)
	return c.nc.SetReadDeadline(in.due)
}

// get waits for a buffer, but with a timeout: a waiting connection may hold memory that others wait for.
func (in *input) get(c *Conn, n int) (buf *budget.Buffer, err error) {
	if buf, ok := c.l.cfg.Budget.TryGet(n); ok {
		return buf, nil
	}
	err = c.await(func(ctx context.Context) error {
		buf, err = c.l.cfg.Budget.Get(ctx, n)
		return err
	})
	return buf, err
}

// getLarger is get for a frame that has begun to arrive.
func (in *input) getLarger(c *Conn, n int) (*budget.Buffer, error) {
	if n <= smallFrame {
		if buf, ok := c.l.reserve.TryGet(n); ok {
			return buf, nil
		}
	}
	return in.get(c, n)
}

// grow moves the unread bytes to the front of the buffer, or to a larger one.
func (in *input) grow(c *Conn, want int) error {
	unread := in.buf.Bytes()[in.at:in.end]
	if want <= len(in.buf.Bytes()) {
		copy(in.buf.Bytes(), unread)
		in.at, in.end = 0, len(unread)
		return nil
	}
	c.held.began(in.buf.Cap()) // it holds a part of what others, or it itself, may wait for
	c.held.queued.Store(true)
	larger, err := in.getLarger(c, want)
	c.held.queued.Store(false)
	if err != nil {
		return err
	}
	c.held.began(0)
	n := copy(larger.Bytes(), unread)
	in.buf.Release()
	in.buf, in.at, in.end = larger, 0, n
	return nil
}

// size is how large a buffer the next read takes: space for two frames like the last one.
func (in *input) size() int { return min(max(readMin, 2*(in.usual+wire.FrameHead)), readMax) }

// tryBegin makes sure there is a buffer, unless that needs a wait for memory.
func (in *input) tryBegin(c *Conn) bool {
	if in.buf != nil {
		return true
	}
	size := invariants.Threshold(in.size(), 2*keepMax)
	if !c.l.cfg.Budget.Ample() {
		size = readShort
	}
	buf, ok := c.l.cfg.Budget.TryGet(size)
	if !ok && len(in.small) >= wire.FrameHead {
		if size, err := wire.FrameSize(in.small, smallFrame-wire.FrameHead); err == nil {
			// The buffer has no space for a following frame, which could be a large one.
			buf, ok = c.l.reserve.TryGet(max(wire.FrameHead+size, len(in.small)))
		}
	}
	if ok {
		in.use(buf)
	}
	return ok
}

// begin makes sure there is a buffer, and waits for memory if it must.
func (in *input) begin(c *Conn) error {
	if in.tryBegin(c) {
		return nil
	}
	buf, err := in.get(c, readShort)
	if err == nil {
		in.use(buf)
	}
	return err
}

// use makes buf the buffer, and moves the unfinished frame into it.
func (in *input) use(buf *budget.Buffer) {
	in.buf, in.at = buf, 0
	in.end = copy(buf.Bytes(), in.small)
	in.small = nil
}

// rest gives the buffer back while the connection waits, if little or nothing is in it. Otherwise the connection is known
// to hold it.
func (in *input) rest(c *Conn) {
	if in.buf == nil {
		return
	}
	switch unread := in.buf.Bytes()[in.at:in.end]; {
	case len(unread) == 0:
		in.drop()
	case len(unread) <= keepMax && len(in.buf.Bytes()) <= readMax:
		in.small = append([]byte(nil), unread...)
		in.drop()
	default:
		if len(unread) <= len(in.buf.Bytes())/4 && in.buf.Cap() > readMin && !c.l.cfg.Budget.Ample() {
			in.shrink(c)
		}
		c.held.began(in.buf.Cap())
	}
}

// shrink moves the unread bytes to a buffer that they fill by half, if one is available.
func (in *input) shrink(c *Conn) {
	unread := in.buf.Bytes()[in.at:in.end]
	smaller, ok := c.l.cfg.Budget.TryGet(max(readMin, 2*len(unread)))
	if !ok {
		return
	}
	n := copy(smaller.Bytes(), unread)
	in.buf.Release()
	in.buf, in.at, in.end = smaller, 0, n
}

// fill reads once into the buffer. On a socket the buffer is held only for the time of a read that has something to
// read; on anything else a small read waits for the first bytes.
func (in *input) fill(c *Conn) (int, error) {
	if c.raw == nil {
		return in.fillPlain(c)
	}
	if in.readSocket == nil {
		in.readSocket = func(fd uintptr) bool { return in.tryRead(c, int(fd)) }
	}
	got := &in.got
	for {
		if err := c.raw.Read(in.readSocket); err != nil {
			return 0, err
		}
		if !got.short {
			break
		}
		if err := in.begin(c); err != nil {
			return 0, err
		}
	}
	if got.err != nil {
		return 0, got.err
	}
	in.end += got.n
	return got.n, nil
}

// tryRead reads from the socket, and reports whether the read is finished. After false the caller waits for more bytes.
func (in *input) tryRead(c *Conn, fd int) bool {
	got := &in.got
	got.n, got.err, got.short = 0, nil, false
	for {
		var head [wire.FrameHead]byte
		var into []byte
		switch {
		case in.tryBegin(c):
			into = in.buf.Bytes()[in.end:]
		case len(in.small) < wire.FrameHead: // the size of the frame decides whether it must wait for memory
			into = head[len(in.small):]
		default:
			got.short = true
			return true
		}
		n, err := unix.Read(fd, into)
		switch {
		case err == unix.EINTR:
		case err == unix.EAGAIN:
			in.rest(c)
			return false
		case in.buf == nil && n > 0:
			in.small = append(in.small, into[:n]...)
		default:
			got.n, got.err = max(n, 0), err
			return true
		}
	}
}

func (in *input) fillPlain(c *Conn) (int, error) {
	if in.buf == nil {
		var first [256]byte
		n, err := c.nc.Read(first[:])
		if n == 0 {
			return 0, err
		}
		if len(in.small) == 0 && in.tryBegin(c) {
			in.end = copy(in.buf.Bytes(), first[:n])
			return n, nil
		}
		in.small = append(in.small, first[:n]...)
		if err := in.begin(c); err != nil {
			return 0, err
		}
		return n, nil
	}
	if in.end > in.at {
		c.held.began(in.buf.Cap())
	}
	n, err := c.nc.Read(in.buf.Bytes()[in.end:])
	in.end += n
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

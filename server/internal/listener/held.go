package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
)

// held accounts for the memory that a connection holds. A connection holds memory of the node's budget in four ways: a buffer for a request that
// is arriving (input), the decoded form of a large request (weight), responses that the client has not taken (buffered), and copies of records
// that are being sent. All except the responses are borrowed before they are used. A response never waits for memory, since sending it releases
// what it is made of. It is charged to the budget instead, and further requests wait, including those that were already read. While a caller
// waits for the budget, connections that have held memory without progress for longer than shedAfter are closed, the longest first. So a node
// with many clients that do not read keeps serving those that do.
type held struct {
	// input is the size of the buffer that holds a partly received request, or 0 if there is none. inputSince is when the reader began to wait
	// for the rest.
	input      atomic.Int64
	inputSince instant
	// queued says that the reader waits for memory, not for its client.
	queued atomic.Bool
	// copies is the size of the buffers into which records were copied for sending. moved is when bytes were last sent.
	copies atomic.Int64
	moved  instant

	// Guarded by Conn.mu. charged is the part of buffered that is counted in the budget.
	buffered, charged, weight int64
	since                     time.Time // when charged and weight were last 0
}

// instant is a time that can be read and set atomically. It is stored as a distance from origin, and so keeps its monotonic reading.
type instant struct{ sinceOrigin atomic.Int64 }

var origin = time.Now()

func (i *instant) set(t time.Time) { i.sinceOrigin.Store(int64(t.Sub(origin))) }

func (i *instant) get() time.Time { return origin.Add(time.Duration(i.sinceOrigin.Load())) }

const (
	// shedAfter is how long a connection may hold memory that others wait for without making any progress.
	shedAfter = 2 * time.Second
	// unchargedMax is how many bytes of responses a connection may hold before they are charged to the budget. Nearly all responses are smaller
	// and are sent at once, so they never touch the budget.
	unchargedMax = 16 << 10
	// weighFrom is the size from which a request's decoded form is charged to the budget, at weighFactor times the request's size. The structs of
	// a Fetch of many partitions, and those that wait for them, are about that much larger than the request.
	weighFrom   = 16 << 10
	weighFactor = 32
)

// errShed is the error of a connection that is closed because it holds memory that others need.
var errShed = errors.New("the client was idle while it held request memory that other connections need")

// began notes that the reader waits for the rest of a request and holds a buffer for it, or, with 0, that it does not.
func (h *held) began(bytes int) {
	was := h.input.Load()
	if int64(bytes) > was { // it begins, or so much came that it needed a larger buffer
		h.inputSince.set(time.Now())
	}
	if int64(bytes) != was {
		h.input.Store(int64(bytes))
	}
}

// errNoMemory is why a connection ends that got no memory in time.
var errNoMemory = errors.New("the request waited too long for memory (memory.budget.bytes)")

// await makes the reader wait for memory, until StallTimeout is over or the connection ends.
func (c *Conn) await(get func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(c.l.ctx, c.l.cfg.StallTimeout, errNoMemory)
	defer cancel()
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return net.ErrClosed
	}
	c.stopWaiting = cancel
	c.mu.Unlock()
	err := get(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopWaiting = nil
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return err
}

// weigh borrows memory for what a large request is decoded into. Records stay bytes, so a Produce costs only its buffer. Any other
// request also waits while unsent responses have overdrawn the budget: its own response may be large, and all connections that have
// already read a request would add theirs.
func (c *Conn) weigh(r *Request) error {
	if r.Header.Key == wire.KeyProduce {
		return nil
	}
	b := c.l.cfg.Budget
	if b.Overdrawn() {
		if err := c.waitForBudget(); err != nil {
			return fmt.Errorf("%s: %w", r.Header.Key, err)
		}
	}
	if r.frameLen < weighFrom {
		return nil
	}
	n, limit := weighFactor*int64(r.frameLen), b.Limit()/2
	if n > limit {
		return fmt.Errorf("a %s of %d bytes may take %d bytes of memory; half of memory.budget.bytes is %d: %w", r.Header.Key, r.frameLen, n, limit, budget.ErrTooLarge)
	}
	if !b.TryAcquire(n) {
		if err := c.await(func(ctx context.Context) error { return b.Acquire(ctx, n) }); err != nil {
			return fmt.Errorf("%s of %d bytes: %w", r.Header.Key, r.frameLen, err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r.weight = n
	c.held.hold(time.Now())
	c.held.weight += n
	return nil
}

// waitForBudget waits until the budget is not overdrawn. Finished responses are sent meanwhile, since they are part of the overdraft.
func (c *Conn) waitForBudget() error {
	c.mu.Lock()
	c.reading = false
	if !c.writing && c.ready() {
		c.startWriter()
	}
	c.mu.Unlock()
	if c.in.buf != nil {
		c.held.began(c.in.buf.Cap())
		defer c.held.began(0)
	}
	b := c.l.cfg.Budget
	err := c.await(func(ctx context.Context) error { return b.Acquire(ctx, 1) })
	if err == nil {
		b.Release(1)
	}
	return err
}

// unweigh releases the memory that was borrowed for a request. The lock is held, or the request is not shared yet.
func (c *Conn) unweigh(r *Request) {
	if r.weight == 0 {
		return
	}
	c.l.cfg.Budget.Release(r.weight)
	c.held.weight -= r.weight
	r.weight = 0
}

// lighten releases the memory that was borrowed for a request that is now parked, except what the request keeps. It does nothing if
// the request is already complete.
func (c *Conn) lighten() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.parks; slices.Contains(c.queue, r) && !r.done && r.weight > c.keeps {
		c.l.cfg.Budget.Release(r.weight - c.keeps)
		c.held.weight -= r.weight - c.keeps
		r.weight = c.keeps
	}
	c.parks = nil
}

// countResponse counts the response of a request that is complete. The lock is held.
func (c *Conn) countResponse(r *Request) {
	for i := range r.response.Parts {
		p := &r.response.Parts[i]
		r.size += int64(p.Len())
		r.buffered += int64(len(p.Bytes))
	}
	c.unsent += r.size
	c.held.buffered += r.buffered
	c.charge()
}

// uncountResponse takes an answer that was sent, or never will be, out of the count. The lock is held.
func (c *Conn) uncountResponse(r *Request) {
	c.unsent -= r.size
	c.held.buffered -= r.buffered
	r.size, r.buffered = 0, 0
	c.charge()
}

// charge brings the budget up to date with the buffered responses. The lock is held.
func (c *Conn) charge() {
	h := &c.held
	want := h.buffered
	if want <= unchargedMax {
		want = 0
	}
	switch {
	case want > h.charged:
		h.hold(time.Now())
		c.l.cfg.Budget.Charge(want - h.charged)
	case want < h.charged:
		c.l.cfg.Budget.Release(h.charged - want)
	}
	h.charged = want
}

// hold notes when a connection that held nothing begins to.
func (h *held) hold(now time.Time) {
	if h.charged == 0 && h.weight == 0 {
		h.since = now
	}
}

// holding returns how many bytes the connection holds without progress, and since when.
func (c *Conn) holding(now time.Time) (bytes int64, since time.Time) {
	since = now
	if n := c.held.input.Load(); n > 0 {
		if begun := c.held.inputSince.get(); now.Sub(begun) > c.l.shedAfter {
			bytes, since = n, begun
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	copies := c.held.copies.Load()
	if n := c.held.charged + c.held.weight + copies; n > 0 {
		begun := c.held.since
		if moved := c.held.moved.get(); copies > 0 || moved.After(begun) {
			begun = moved
		}
		if now.Sub(begun) > c.l.shedAfter {
			bytes += n
			if begun.Before(since) {
				since = begun
			}
		}
	}
	return bytes, since
}

// shed closes connections that hold memory without progress, until n bytes are released. The budget calls it while a caller waits for
// these bytes.
//
// Connections that wait for memory themselves come last, and only where requests that are at work will not give back enough:
// under more load than there is memory for, all wait longer than shedAfter for their turn.
func (l *Listener) shed(n int64) {
	now := time.Now()
	type holder struct {
		*Conn
		bytes int64
		since time.Time
	}
	var holders, queued []holder
	atWork := l.cfg.Budget.InUse()
	for _, c := range l.connections() {
		waits := c.held.queued.Load()
		bytes, since := c.holding(now)
		atWork -= bytes
		switch {
		case bytes == 0:
		case waits:
			queued = append(queued, holder{c, bytes, since})
		default:
			holders = append(holders, holder{c, bytes, since})
		}
	}
	longest := func(a, b holder) int { return cmp.Or(a.since.Compare(b.since), cmp.Compare(b.bytes, a.bytes)) }
	slices.SortFunc(holders, longest)
	if atWork < n {
		slices.SortFunc(queued, longest)
		holders = append(holders, queued...)
	}
	for _, h := range holders {
		if n <= 0 {
			return
		}
		h.end(fmt.Errorf("%d bytes for %s: %w", h.bytes, now.Sub(h.since).Round(time.Second), errShed), true)
		n -= h.bytes
	}
}

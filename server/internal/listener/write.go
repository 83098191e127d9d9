package listener

import (
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

const (
	// sendfileFrom is the size from which a range of a file is sent with sendfile. Below it, copying costs no more.
	sendfileFrom = 64 << 10
	// copyChunk is the most that is copied out of a range at a time. When the budget is low a connection uses its own buffer of
	// minCopy bytes. A response never waits for memory: sending it releases memory that others may be waiting for.
	copyChunk = 1 << 20
	minCopy   = 16 << 10
	// copyShared is the size of a buffer for many small ranges.
	copyShared = 128 << 10
	// maxCopy is how much is copied for one write while memory is plentiful. The larger a write is, the less often the client and the broker
	// sleep and are woken.
	maxCopy = 4 << 20
	// gatherMax is how many pieces one writev takes. If the pieces total at most crumbs bytes, copying them together is cheaper than writev.
	gatherMax = 1024
	crumbs    = 16 << 10
	// atOnceMax is the largest response that is written directly by the goroutine that completes the request.
	atOnceMax = 4 << 10
	// writeTimeout bounds a write without any progress when connections never idle out.
	writeTimeout = 10 * time.Minute
)

// write writes the finished responses at the head of the queue until none is left. The caller has set writing.
func (c *Conn) write() {
	out := outputs.Get().(*output)
	out.c = c
	c.mu.Lock()
	for c.ready() {
		n := 0
		for n < len(c.queue) && c.queue[n].done && c.queue[n].failure == nil {
			n++
		}
		batch := append(out.batch[:0], c.queue[:n]...)
		c.queue = append(c.queue[:0], c.queue[n:]...)
		var failure error
		if n == 0 {
			failure = c.queue[0].failure
			c.queue = append(c.queue[:0], c.queue[1:]...)
		}
		clear(c.queue[len(c.queue):cap(c.queue)])
		c.idle.Signal() // there is space in the queue
		broken := c.failing
		c.mu.Unlock()

		var err error
		if !broken {
			err = out.send(batch)
		}
		for _, r := range batch {
			r.response.Release()
		}
		c.mu.Lock()
		for i, r := range batch {
			c.uncountResponse(r)
			recycle(r)
			batch[i] = nil
		}
		out.batch = batch
		c.idle.Signal() // there is space for responses
		if err == nil {
			err = failure
		}
		if err != nil {
			c.failing = true
			if !c.closed {
				c.closed, c.reason = true, err
			}
			c.idle.Broadcast()
		}
	}
	c.writing = false
	closing := c.closed
	var cancel []func()
	if closing {
		for _, r := range c.queue {
			if r.onClose != nil {
				cancel = append(cancel, r.onClose)
				r.onClose, r.cancelled = nil, true
			}
		}
	}
	c.wrote.Broadcast()
	c.idle.Broadcast()
	c.mu.Unlock()
	out.recycle()
	if closing {
		c.nc.Close()
	}
	for _, f := range cancel {
		f()
	}
}

// writeAtOnce writes the only pending response, if it is small and the socket takes all of it without a wait: a goroutine would cost
// more than the write. It returns false if there is still something to write. The lock is held.
//
// Where more requests are on the way, the next ones may be complete in a moment, and their answers leave together.
func (c *Conn) writeAtOnce() bool {
	if c.raw == nil || c.closed || c.failing || len(c.queue) != 1 || c.queue[0].failure != nil {
		return false
	}
	r := c.queue[0]
	size := 0
	for i := range r.response.Parts {
		p := &r.response.Parts[i]
		if p.Range != nil {
			return false
		}
		size += len(p.Bytes)
	}
	if size == 0 || size > invariants.Threshold(atOnceMax, 16) {
		return false
	}
	out := outputs.Get().(*output)
	out.c = c
	rest := out.sendAtOnce(r)
	sent := size - len(rest)
	if 0 < sent && sent < size {
		rest = append([]byte(nil), rest...)
		r.response.Release()
		r.response = wire.BytesResponse(rest)
	}
	out.recycle()
	c.l.stats.api(r.Header.Key).bytesOut.Add(int64(sent))
	if sent < size {
		return false // the writer sends the rest, or finds the error
	}
	c.queue[0] = nil
	c.queue = c.queue[:0]
	r.response.Release()
	c.uncountResponse(r)
	recycle(r)
	c.idle.Signal() // there is space in the queue, and for responses
	return true
}

// sendAtOnce writes as much of a response as the socket takes without a wait, and returns the rest.
func (o *output) sendAtOnce(r *Request) (rest []byte) {
	for i := range r.response.Parts {
		o.pieces = append(o.pieces, r.response.Parts[i].Bytes)
	}
	s := &o.sending
	s.head, s.sent = o.together(), 0
	o.release()
	if o.deadline() != nil || o.c.raw.Write(o.sendNow) != nil || s.err != nil {
		return s.head
	}
	return s.head[s.sent:]
}

// trySendNow never waits.
func (o *output) trySendNow(socket uintptr) bool {
	s := &o.sending
	for {
		if s.sent, s.err = unix.SendmsgN(int(socket), s.head, nil, nil, 0); s.err != unix.EINTR {
			return true
		}
	}
}

// output gathers pieces of responses and writes as many as it can at a time. A connection borrows one while it writes.
type output struct {
	c        *Conn
	batch    []*Request // whose responses are being written
	pieces   net.Buffers
	size     int
	small    []byte           // small pieces, copied together
	copies   []*budget.Buffer // what ranges were copied to
	spare    []byte           // the unused end of the last of them
	fallback []byte           // for copies when the budget has nothing
	scratch  net.Buffers
	// maxPieces is gatherMax, or what was drawn for one call of send: buffer and add must agree on it.
	maxPieces int

	// The callbacks that write to the raw socket, and their arguments. The callbacks are made once, to avoid an allocation for each
	// write.
	sendFile, sendHead, sendNow func(fd uintptr) bool
	sending                     struct {
		file int
		pos  int64
		n    int
		head []byte
		sent int
		err  error
	}
}

var outputs = sync.Pool{New: func() any {
	o := new(output)
	o.sendFile, o.sendHead, o.sendNow = o.trySendFile, o.trySendHead, o.trySendNow
	return o
}}

// outputSmallMax is how much of the memory for small pieces is kept.
const outputSmallMax = 64 << 10

// recycle gives the output back, with its memory and nothing else.
func (o *output) recycle() {
	invariants.Poison(o.small)
	invariants.Poison(o.fallback)
	if cap(o.small) > outputSmallMax {
		o.small = nil
	}
	*o = output{batch: o.batch[:0], pieces: o.pieces[:0], copies: o.copies[:0], small: o.small[:0], fallback: o.fallback,
		sendFile: o.sendFile, sendHead: o.sendHead, sendNow: o.sendNow}
	outputs.Put(o)
}

// send writes the responses of the requests.
func (o *output) send(batch []*Request) error {
	defer o.done()
	o.maxPieces = invariants.Threshold(gatherMax, 1)
	for _, r := range batch {
		size := 0
		for i := range r.response.Parts {
			p := &r.response.Parts[i]
			size += p.Len()
			if p.Range == nil {
				if err := o.add(p.Bytes); err != nil {
					return err
				}
			} else if err := o.addRange(p.Range); err != nil {
				return fmt.Errorf("send the answer to %s: %w", r.Header.Key, err)
			}
		}
		o.c.l.stats.api(r.Header.Key).bytesOut.Add(int64(size))
	}
	return o.flush()
}

// add takes a piece, which must stay as it is until flush.
func (o *output) add(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if len(o.pieces) >= o.maxPieces {
		if err := o.flush(); err != nil {
			return err
		}
	}
	o.pieces = append(o.pieces, b)
	o.size += len(b)
	return nil
}

// addRange takes a range: the kernel sends it, or it is copied, whichever the peer, the range and its size are for.
func (o *output) addRange(r wire.Range) error {
	if o.c.raw != nil && !o.c.l.copies && r.Len() >= invariants.Threshold(sendfileFrom, 256) {
		if fd, pos, ok := r.File(); ok {
			if err := o.flushBefore(); err != nil {
				return err
			}
			return o.sendfile(r, int(fd), pos)
		}
	}
	return o.copyRange(r)
}

func (o *output) copyRange(r wire.Range) error {
	for off, n := 0, r.Len(); off < n; {
		b, err := o.buffer(n - off)
		if err != nil {
			return err
		}
		if got, err := r.ReadAt(b, int64(off)); got < len(b) {
			if err == nil || err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
		off += len(b)
		if err := o.add(b); err != nil {
			return err
		}
		if o.size >= invariants.Threshold(o.maxWriteBytes(), 4<<10) {
			if err := o.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxWriteBytes is how much to gather for one write. A slow client holds that much, so it is a small share of the budget, and
// little when memory gets short.
func (o *output) maxWriteBytes() int {
	b := o.c.l.cfg.Budget
	limit := b.Limit()
	if b.InUse() > limit/4 {
		return copyChunk
	}
	return int(max(copyChunk, min(maxCopy, limit/32)))
}

// buffer finds memory for a copy of up to n bytes, good until the next flush.
func (o *output) buffer(n int) ([]byte, error) {
	n = min(n, invariants.Threshold(copyChunk, 64))
	if len(o.pieces) >= o.maxPieces { // else add would flush, and release the buffer before it is written
		if err := o.flush(); err != nil {
			return nil, err
		}
	}
	if len(o.spare) > 0 || o.borrow(n) {
		b := o.spare[:min(n, len(o.spare))]
		o.spare = o.spare[len(b):]
		return b, nil
	}
	if err := o.flush(); err != nil {
		return nil, err
	}
	if o.fallback == nil {
		o.fallback = make([]byte, minCopy)
	}
	return o.fallback[:min(n, minCopy)], nil
}

// borrow makes a buffer of at least n bytes the spare one. The ranges of a large response share buffers of copyShared, because the budget
// would otherwise keep hundreds of idle buffers in each size.
func (o *output) borrow(n int) bool {
	b := o.c.l.cfg.Budget
	if large := o.size >= invariants.Threshold(sendfileFrom, 64); large && b.Ample() {
		n = max(n, copyShared)
	} else if n > minCopy && !b.Ample() {
		return false
	}
	buf, ok := b.TryGet(n)
	if ok {
		o.copies = append(o.copies, buf)
		o.c.held.copies.Add(int64(buf.Cap()))
		o.spare = buf.Grow(buf.Cap())
	}
	return ok
}

// flush writes all pieces.
func (o *output) flush() error {
	defer o.release()
	if len(o.pieces) == 0 {
		return nil
	}
	if err := o.deadline(); err != nil {
		return err
	}
	if secure, ok := o.c.nc.(*encrypted); ok && o.size > invariants.Threshold(crumbs, 64) {
		return o.encrypt(secure)
	}
	if len(o.pieces) == 1 {
		_, err := o.c.nc.Write(o.pieces[0])
		return err
	}
	if o.size <= invariants.Threshold(crumbs, 64) {
		_, err := o.c.nc.Write(o.together())
		return err
	}
	o.scratch = o.pieces // WriteTo consumes what it is called on
	_, err := o.scratch.WriteTo(o.c.nc)
	o.scratch = nil
	return err
}

// together copies all pieces into one.
func (o *output) together() []byte {
	o.small = o.small[:0]
	for _, p := range o.pieces {
		o.small = append(o.small, p...)
	}
	return o.small
}

// release forgets the pieces and gives the copies back.
func (o *output) release() {
	clear(o.pieces)
	o.pieces, o.size = o.pieces[:0], 0
	for i, buf := range o.copies {
		o.c.held.copies.Add(-int64(buf.Cap()))
		buf.Release()
		o.copies[i] = nil
	}
	o.copies, o.spare = o.copies[:0], nil
}

func (o *output) done() { o.release() }

// deadline sets the write deadline, unless the one that is set is good to an eighth.
func (o *output) deadline() error {
	c := o.c
	timeout := c.l.cfg.IdleTimeout
	if timeout <= 0 {
		timeout = writeTimeout
	}
	now := time.Now()
	c.held.moved.set(now) // all before has gone out
	if left := c.writeDue.Sub(now); timeout-timeout/8 < left && left <= timeout {
		return nil
	}
	c.writeDue = now.Add(timeout)
	return c.nc.SetWriteDeadline(c.writeDue)
}

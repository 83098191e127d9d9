package binlog

import (
	"bytes"
	"fmt"
	"io"
	"math/bits"

	"github.com/klauspost/compress/zstd"
)

const (
	// payloadHeadSize is how much of a payload is read at once. If the whole payload fits, its checksum is verified before its first event
	// is returned.
	payloadHeadSize = 512 << 10

	windowLogMin  = 17        // the log2 of the smallest zstd window, which must hold a zstd block of 128 KiB
	windowSizeMax = 128 << 20 // the window of zstd's highest compression level

	// These are the values of a payload's compression method.
	withZstd     = 0
	uncompressed = 255
)

// payload reads a transaction that MySQL has compressed into one binlog event. The events inside have neither checksums nor offsets. The
// type frame, which reads one binlog event, is unrelated to the zstd frame below.
//
//	for each field: type │ length │ value, all length-encoded │ 0 │ the events in one zstd frame
type payload struct {
	left  int64 // the inflated bytes of the events that have not begun
	inner frame // reads the current event inside the payload

	buffer []byte // holds the first payloadHeadSize bytes
	stored storedBytes
	zstd   *zstd.Decoder
	events io.Reader // the uncompressed events: either zstd or stored
}

// storedBytes reads a payload's bytes as MySQL has stored them: first those in memory, and then those still in the connection.
type storedBytes struct {
	head bytes.Reader
	tail *frame // the rest of the payload's own binlog event
}

func (s *storedBytes) Read(p []byte) (int, error) {
	if s.head.Len() > 0 {
		return s.head.Read(p)
	}
	return s.tail.Read(p)
}

// Read reads decompressed bytes. It distinguishes a lost connection from corrupt data, which zstd reports alike.
func (p *payload) Read(b []byte) (int, error) {
	n, err := p.events.Read(b)
	switch {
	case err == nil:
		return n, nil
	case p.stored.tail.failed != nil:
		return n, p.stored.tail.failed
	}
	return n, fmt.Errorf("%w: zstd: %v", ErrCorrupt, err)
}

// readPayload opens a payload, and reads its first event.
func (r *Reader) readPayload(f *frame) error {
	p := &r.payload
	if f == &p.inner {
		return errMalformed
	}
	if p.buffer == nil {
		p.buffer = make([]byte, payloadHeadSize)
	}
	c := cursor{rest: p.buffer[:min(f.left, payloadHeadSize)]}
	err := f.fill(c.rest)
	if err == nil && f.left == 0 {
		err = f.finish(nil)
	}
	if err != nil {
		return err
	}
	method, size := c.payloadFields()
	p.stored.head.Reset(c.rest)
	p.stored.tail = f
	switch {
	case c.bad:
		return errMalformed
	case method == uncompressed:
		p.left = int64(len(c.rest)) + f.left
		p.events = &p.stored
	case method == withZstd:
		p.left = size
		if err := p.openZstd(c.rest, &r.memory); err != nil {
			return err
		}
	default:
		r.event.Kind, r.event.Reason = Incident, fmt.Sprintf("a transaction is compressed with the unknown method %d", method)
		return nil
	}
	return r.readInner()
}

func (c *cursor) payloadFields() (method uint64, size int64) {
	const methodField, sizeField = 2, 3
	for field := c.packed(); field != 0; field = c.packed() {
		switch value := (cursor{rest: c.field()}); field {
		case methodField:
			method = value.packed()
		case sizeField:
			size = int64(value.packed())
		}
	}
	return method, size
}

// openZstd reserves memory for the window of the zstd frame that begins in head, and opens the decoder. The server declares the window of
// its compression level even for a small transaction. No match reaches back beyond the start of the data, so the declared window is first
// lowered to the size of the data.
func (p *payload) openZstd(head []byte, m *memory) (err error) {
	const descriptorAt, exponentBase = 5, 10 // RFC 8878, 3.1.1.1.2
	var header zstd.Header
	if header.Decode(head) != nil || header.Skippable || p.left <= 0 {
		return errMalformed
	}
	window := header.WindowSize
	if header.SingleSegment {
		window = header.FrameContentSize
	} else if log := max(bits.Len64(uint64(p.left)), windowLogMin); 1<<log < window {
		window = 1 << log
		head[descriptorAt] = byte(log-exponentBase) << 3
	}
	if window > windowSizeMax {
		return errMalformed
	}
	if window > 1<<windowLogMin {
		if err := m.hold(forPayload, 2*int(window)); err != nil { // the decoder allocates twice the window
			return err
		}
		p.zstd = nil
	}
	if p.zstd == nil { // without concurrency it has no goroutine, and needs no Close
		limit := zstd.WithDecoderMaxWindow(max(window, 1<<windowLogMin))
		if p.zstd, err = zstd.NewReader(nil, limit, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false)); err != nil {
			return err
		}
	}
	p.events = p.zstd
	return p.zstd.Reset(&p.stored)
}

// readInner reads the next event of the payload.
func (r *Reader) readInner() error {
	p, f := &r.payload, &r.payload.inner
	if err := f.begin(p, false); err != nil {
		return err
	}
	p.left -= f.size
	if p.left < 0 {
		return errMalformed
	}
	r.event.At, r.event.End = r.at, r.end
	if err := r.read(f); err != nil {
		return err
	}
	err := f.finish(r.discarded[:])
	if p.left == 0 && r.memory.held[forPayload] > 0 {
		p.zstd, p.events = nil, nil
		r.memory.release(forPayload)
	}
	return err
}

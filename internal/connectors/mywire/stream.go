package mywire

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

const streamBufferSize = 128 << 10

// Stream reads the response to a command that the server answers with many messages, such as a binary log dump. It reads each message in pieces.
// Wake and Close may be called from any goroutine.
type Stream struct {
	socket *timedReader
	in     *bufio.Reader // reads socket
	close  func() error

	sequence  byte // of the next packet
	left      int  // the unread bytes of the current packet
	continued bool // another packet of this message follows
	scratch   [headerSize]byte
}

// Stream sends a command. The stream then owns the connection.
func (c *Conn) Stream(command []byte) (*Stream, error) {
	if c.wire.compressed {
		return nil, fmt.Errorf("%w: the binary log cannot be read with useCompression; remove that parameter", ErrSettings)
	}
	if len(command) >= packetSizeMax {
		return nil, fmt.Errorf("a command of %d bytes is too long", len(command))
	}
	if _, err := c.wire.Write(packet(0, command)); err != nil {
		return nil, err
	}
	s := &Stream{socket: &timedReader{wire: c.wire}, sequence: 1}
	s.in = bufio.NewReaderSize(s.socket, streamBufferSize)
	s.close = sync.OnceValue(func() error {
		defer c.Close() // ends the driver's goroutine
		return c.wire.Close()
	})
	return s, nil
}

// Next begins a message, after the last one was read to its end. It returns io.EOF if the server ends its answer, and an *Error if
// the server sends one.
func (s *Stream) Next() error {
	if s.left > 0 || s.continued {
		return errMalformed
	}
	s.continued = true
	if _, err := io.ReadFull(s, s.scratch[:1]); err != nil {
		return unexpected(err)
	}
	switch s.scratch[0] {
	case statusOK:
		return nil
	case statusEOF:
		return io.EOF
	case statusError:
		body, err := io.ReadAll(io.LimitReader(s, bufferSize))
		if err != nil {
			return err
		}
		return parseError(body)
	}
	return errMalformed
}

// Read reads the current message, and returns io.EOF at its end.
func (s *Stream) Read(p []byte) (int, error) {
	if err := s.advance(); err != nil {
		return 0, err
	}
	if s.left == 0 {
		return 0, io.EOF
	}
	n, err := s.in.Read(p[:min(len(p), s.left)])
	s.left -= n
	return n, err
}

// End returns an error unless the whole message was read. It reads the empty packet that can end a message.
func (s *Stream) End() error {
	if err := s.advance(); err != nil || s.left == 0 {
		return err
	}
	return errMalformed
}

// advance reads the header of the message's next packet, if that is due.
func (s *Stream) advance() error {
	if s.left > 0 || !s.continued {
		return nil
	}
	if _, err := io.ReadFull(s.in, s.scratch[:]); err != nil {
		return err
	}
	if s.scratch[3] != s.sequence {
		return fmt.Errorf("received packet %d instead of packet %d: %w", s.scratch[3], s.sequence, io.ErrUnexpectedEOF)
	}
	s.sequence++
	s.left = packetSize(s.scratch[:])
	s.continued = s.left == packetSizeMax
	return nil
}

// LimitSilence makes the stream fail when it has waited so long for a byte, in one call or in several. 0 is no limit.
func (s *Stream) LimitSilence(limit time.Duration) { s.socket.limit = limit }

// Wait reports whether a byte or an error has arrived. It waits for d at most, or until Wake. With 0 it looks only at its buffer.
func (s *Stream) Wait(d time.Duration) bool {
	if s.in.Buffered() == 0 && d > 0 {
		s.socket.setTimeout(d)
		_, _ = s.in.Peek(1) // the socket keeps a failure
		s.socket.setTimeout(0)
	}
	return s.in.Buffered() > 0 || s.socket.failed != nil
}

// Wake ends the call of Wait that is waiting, or else the next that would.
func (s *Stream) Wake() { s.socket.wake() }

// Close closes the connection.
func (s *Stream) Close() error { return s.close() }

// timedReader sets a deadline for each read of a socket.
type timedReader struct {
	wire   *wire
	limit  time.Duration
	silent time.Duration // spent in Read since the last byte; the time that the caller spends elsewhere does not count
	failed error

	mu      sync.Mutex
	timeout time.Duration // if positive, a read may end after this time or on wake, and leaves the socket usable
	woken   bool
}

func (t *timedReader) setTimeout(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timeout = d
	t.woken = t.woken && d > 0
}

func (t *timedReader) wake() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.woken = true
	if t.timeout > 0 {
		_ = t.wire.SetReadDeadline(time.Now()) // a closed socket ends the read too
	}
}

func (t *timedReader) setDeadline(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var deadline time.Time
	switch {
	case t.timeout > 0 && t.woken:
		deadline = now
	case t.timeout > 0 && (t.limit == 0 || t.timeout < t.limit-t.silent):
		deadline = now.Add(t.timeout)
	case t.limit > 0:
		deadline = now.Add(t.limit - t.silent)
	}
	_ = t.wire.SetReadDeadline(deadline) // the read reports a closed socket
}

func (t *timedReader) Read(p []byte) (int, error) {
	if t.failed != nil {
		return 0, t.failed
	}
	began := time.Now()
	t.setDeadline(began)
	n, err := t.wire.in.Read(p)
	if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.silent = 0
		if n == 0 { // otherwise the next read repeats the error
			t.failed = unexpected(err)
		}
		return n, t.failed
	}
	t.silent += time.Since(began)
	if t.limit > 0 && t.silent >= t.limit {
		t.failed = fmt.Errorf("the server has sent nothing for %s: %w", t.limit, err)
		return 0, t.failed
	}
	return 0, err
}

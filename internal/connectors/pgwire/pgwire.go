// Package pgwire shows a large message of PostgreSQL to a connector before pgx allocates it. The connector can reserve memory for
// it, refuse it, or leave values out, which are then discarded in pieces.
//
//	message   type (1) │ length (4), which counts itself │ body
//	DataRow   columns (2) │ for each: length (4), or -1 for NULL │ text
package pgwire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	// Large is the size of a body from which a Reader calls OnLarge.
	Large = 1 << 20
	// smallValue is the size up to which a value is always kept, so that an error can name the key of its row.
	smallValue = 1 << 10

	headerSize = 5
	bufferSize = 32 << 10
)

// The types of the messages that can have rows.
const (
	CopyData = 'd'
	DataRow  = 'D'
)

var errMalformed = errors.New("the server sent a message whose parts do not fit its length")

// Reader sits between a PostgreSQL connection and pgx, and intercepts large messages. Its callbacks run in the goroutine that reads from the
// connection.
type Reader struct {
	// OnLarge, if set, gets each large message once pgx has returned all messages before it. pgx then receives the bytes that
	// OnLarge has kept or added, and those that it has not read. An error ends the connection.
	OnLarge func(*Message) error
	// OnTimeout, if set, is called when the read deadline passes during OnLarge. It sets a new deadline, or returns an error.
	OnTimeout func() error

	in     *bufio.Reader
	edited []byte // the start of the current message, which pgx has yet to read
	left   int    // the bytes of the current message that are still in the connection
	failed error
}

// Attach returns the Reader of the one connection that config will open.
func Attach(config *pgconn.Config) *Reader {
	r := new(Reader)
	config.BuildFrontend = func(in io.Reader, out io.Writer) *pgproto3.Frontend { // pgx calls it for each address that it tries
		r.reset(in)
		return pgproto3.NewFrontend(r, out)
	}
	return r
}

func (r *Reader) reset(in io.Reader) {
	r.in, r.edited, r.left, r.failed = bufio.NewReaderSize(in, bufferSize), nil, 0, nil
}

// Read implements io.Reader. It never returns bytes of two messages.
func (r *Reader) Read(p []byte) (int, error) {
	if r.left == 0 && r.edited == nil && r.failed == nil {
		header, err := r.in.Peek(headerSize)
		if err != nil {
			return 0, err
		}
		size := int(int32(binary.BigEndian.Uint32(header[1:]))) - 4
		r.left = headerSize + max(size, 0) // pgx refuses a negative size
		if size >= Large && r.OnLarge != nil {
			r.failed = r.edit(header[0], size)
		}
	}
	if r.failed != nil {
		return 0, r.failed
	}
	if r.edited != nil {
		n := copy(p, r.edited)
		r.edited = r.edited[n:]
		if len(r.edited) == 0 {
			r.edited = nil
		}
		return n, nil
	}
	n, err := r.in.Read(p[:min(len(p), r.left)])
	r.left -= n
	return n, err
}

func (r *Reader) edit(kind byte, size int) error {
	m := &Message{Type: kind, Size: size, reader: r}
	m.Copy(headerSize)
	m.Fail(r.OnLarge(m))
	if errors.Is(m.err, os.ErrDeadlineExceeded) { // pgx would take it for a pause, and read on
		return fmt.Errorf("reading a message of %d bytes: %v: %w", size, m.err, io.ErrUnexpectedEOF)
	}
	if m.err == nil {
		binary.BigEndian.PutUint32(m.out[1:], uint32(len(m.out)-1+r.left))
		r.edited = m.out
	}
	return m.err
}

// Message is a large message that is being read. After the first error its methods do nothing, and the connection ends.
type Message struct {
	Type byte
	Size int // of the body

	reader *Reader
	out    []byte
	err    error
}

// Left returns the number of bytes that are not read yet, and 0 after an error.
func (m *Message) Left() int {
	if m.err != nil {
		return 0
	}
	return m.reader.left
}

// Fail notes an error, which may be nil.
func (m *Message) Fail(err error) {
	if m.err == nil {
		m.err = err
	}
}

// take reads n bytes in pieces, and keeps them if told to.
func (m *Message) take(n int, keep bool) {
	r := m.reader
	if n < 0 || n > r.left {
		m.Fail(errMalformed)
	}
	if keep && m.err == nil {
		m.out = slices.Grow(m.out, n)
	}
	for n > 0 && m.err == nil {
		piece, err := r.in.Peek(min(n, bufferSize))
		if keep {
			m.out = append(m.out, piece...)
		}
		_, _ = r.in.Discard(len(piece)) // these bytes are in the buffer
		n, r.left = n-len(piece), r.left-len(piece)
		if errors.Is(err, os.ErrDeadlineExceeded) && r.OnTimeout != nil {
			err = r.OnTimeout()
		}
		m.Fail(err)
	}
}

// Copy keeps the next n bytes, and returns them. It returns nil after an error.
func (m *Message) Copy(n int) []byte {
	m.take(n, true)
	if m.err != nil {
		return nil
	}
	return m.out[len(m.out)-n:]
}

// Number keeps an unsigned integer of n bytes, and returns it. It returns 0 after an error.
func (m *Message) Number(n int) (number uint32) {
	for _, b := range m.Copy(n) {
		number = number<<8 | uint32(b)
	}
	return number
}

// Text keeps a text that ends with a zero byte, up to a limit, and returns what it has kept. The rest is discarded.
func (m *Message) Text(limit int) (text string, whole bool) {
	start := len(m.out)
	for whole = true; m.Number(1) != 0; {
		if len(m.out)-start > limit {
			m.out, whole = m.out[:len(m.out)-1], false
		}
	}
	if m.err != nil {
		return "", false
	}
	return string(m.out[start : len(m.out)-1]), whole
}

// Value reads a value with its length. If the value is not small, admit is asked first: it returns "" to keep the value, or why it
// is left out. pgx then gets a text from which [Omitted] reads that reason.
func (m *Message) Value(admit func(size int) (reason string)) {
	size, reason := int(int32(m.Number(4))), ""
	if size > m.Left() {
		m.Fail(errMalformed)
	}
	if size > smallValue && m.err == nil {
		reason = admit(size)
	}
	m.take(max(size, 0), reason == "")
	if reason != "" && m.err == nil {
		m.out = binary.BigEndian.AppendUint32(m.out[:len(m.out)-4], uint32(1+len(reason)))
		m.out = append(append(m.out, 0), reason...)
	}
}

// Row reads the values of a DataRow: see Value.
func (m *Message) Row(admit func(column, size int) (reason string)) {
	for column := range int(m.Number(2)) {
		m.Value(func(size int) string { return admit(column, size) })
	}
}

// Omitted reports whether a value in text format was left out. No text of PostgreSQL has a zero byte.
func Omitted(text []byte) (reason []byte, is bool) {
	if len(text) == 0 || text[0] != 0 {
		return nil, false
	}
	return text[1:], true
}

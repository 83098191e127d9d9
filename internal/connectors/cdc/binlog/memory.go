package binlog

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// smallSize is the size up to which a buffer is used again, and not counted.
const smallSize = 64 << 10

// ReserveError says for which event Options.Reserve has failed.
type ReserveError struct {
	Table *Table // nil unless the event has rows
	At    Position
	Bytes int
	Err   error
}

func (e *ReserveError) Error() string {
	what := "the event"
	if e.Table != nil {
		what = fmt.Sprintf("a change of %q", e.Table.Database+"."+e.Table.Name)
	}
	return fmt.Sprintf("%s at %s has %s: %v", what, e.At, amount.Bytes(int64(e.Bytes)), e.Err)
}

func (e *ReserveError) Unwrap() error { return e.Err }

// lifetime says how long the reader needs some memory.
type lifetime int

const (
	forRow lifetime = iota
	forEvent
	forPayload
	lifetimes
)

// memory counts what a reader allocates beyond its small buffers.
type memory struct {
	reserve  func(bytes int) error
	held     [lifetimes]int
	reserved int
}

// hold is called before n bytes are allocated.
func (m *memory) hold(l lifetime, n int) error {
	m.held[l] += n
	total := m.held[forRow] + m.held[forEvent] + m.held[forPayload]
	if total < mywire.Large {
		total = 0
	}
	if total == m.reserved || m.reserve == nil {
		return nil
	}
	m.reserved = total
	if err := m.reserve(total); err != nil {
		return &ReserveError{Bytes: total, Err: err}
	}
	return nil
}

func (m *memory) release(l lifetime) {
	if m.held[l] > 0 {
		_ = m.hold(l, -m.held[l]) // only a larger number can fail
	}
}

// buffer returns n bytes: the start of small, if they fit.
func (m *memory) buffer(l lifetime, n int, small []byte) ([]byte, error) {
	if n < 0 {
		return nil, errMalformed
	}
	if n <= len(small) {
		return small[:n], nil
	}
	if err := m.hold(l, n); err != nil {
		return nil, err
	}
	return make([]byte, n), nil
}

package view

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// DefaultStateBytes is the default of the worker's setting view.state.bytes.
const DefaultStateBytes = 512 << 20

// The uses of a shard's memory.
const (
	forOperators = iota
	forRows      // that wait to be written
	forEntries   // likewise
	forTopic     // the state topic or the view's topic, while it is read
	uses
)

// stateMemory is what a shard has taken of view.state.bytes. It never waits, because a view keeps its memory for as long as it runs.
type stateMemory struct {
	pool  *work.Pool
	bytes [uses]int64
}

// outOfMemory is the error of a view that does not fit into view.state.bytes.
type outOfMemory struct{ needed, others, limit int64 }

func (e *outOfMemory) Error() string {
	return fmt.Sprintf("the view needs more than %s of memory, other views have %s, and the worker's view.state.bytes is %s; raise that setting, "+
		"or --memory of millrace up", amount.Bytes(e.needed), amount.Bytes(e.others), amount.Bytes(e.limit))
}

// hold sets the bytes of one use. Only a larger number can fail.
func (m *stateMemory) hold(use int, bytes int64) error {
	more := bytes - m.bytes[use]
	if more < 0 {
		m.pool.Release(-more)
	} else if more > 0 && !m.pool.TryAcquire(more) {
		return &outOfMemory{needed: m.total(), others: max(0, m.pool.Used()-m.total()), limit: m.pool.Size()}
	}
	m.bytes[use] = bytes
	return nil
}

// holder returns hold for one use.
func (m *stateMemory) holder(use int) func(bytes int64) error {
	return func(bytes int64) error { return m.hold(use, bytes) }
}

func (m *stateMemory) release(use int) { _ = m.hold(use, 0) }

func (m *stateMemory) releaseAll() {
	for use := range uses {
		m.release(use)
	}
}

func (m *stateMemory) total() (n int64) {
	for _, bytes := range m.bytes {
		n += bytes
	}
	return n
}

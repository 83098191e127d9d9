package streams

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams/state"
)

// input is a partition that a task reads, with the records that it has not taken yet.
type input struct {
	node      *node
	topic     string
	partition int32
	records   []*kgo.Record
	next      int64 // the offset behind the last record fetched; -1 if nothing was fetched
	committed int64 // the committed offset of the group; -1: unknown
	end       int64 // of the log, at the time asked
	asked     time.Time
	covered   int64 // the records below it were fetched before the task's last lookup began
	paused    bool
	low       int   // a paused input is fetched again when only so many records wait
	time      int64 // the highest time taken
}

// An input is paused when more than enough records wait in it, or when fetches pile up to more than enoughBytes.
const (
	enough      = 20_000
	enoughBytes = 4 << 20
)

// bytes is the size of the records that wait.
func (in *input) bytes() (n int) {
	for _, r := range in.records {
		n += len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			n += len(h.Key) + len(h.Value)
		}
	}
	return n
}

// position is the offset of the next record to take.
func (in *input) position() int64 {
	if len(in.records) > 0 {
		return in.records[0].Offset
	}
	return in.next
}

func (in *input) add(records []*kgo.Record) {
	if in.committed < 0 {
		in.committed = records[0].Offset
	}
	in.next = records[len(records)-1].Offset + 1
	// The marks at the end of transactions only move the position.
	records = slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
	if len(in.records) == 0 {
		in.records = records
	} else {
		in.records = append(in.records, records...)
	}
}

// running is a task at work.
type running struct {
	*Task
	db     state.DB
	inputs []*input
	early  []message // what its processors wrote when they opened; the next turn writes it
	since  time.Time // when it began to wait for an input without records
	lookup *lookup   // under way, or its answer is not taken yet

	asked, learned time.Time // when its last lookup began, and when it took the last answer
}

// unwritten reports, between turns, whether what the task's processors wrote when they opened still waits here or in a cache.
func (t *running) unwritten() bool { return len(t.early) > 0 || t.cacheSize > 0 }

// choose returns the input whose next record has the lowest time. It returns nil if no input has a record, or while the task
// waits for an empty input (max.task.idle.ms in Kafka Streams).
func (t *running) choose(idle time.Duration, now func() time.Time, behind func(first *input) bool) *input {
	var first *input
	empty := false
	for _, in := range t.inputs {
		if len(in.records) == 0 {
			empty = true
		} else if first == nil || in.records[0].Timestamp.Before(first.records[0].Timestamp) {
			first = in
		}
	}
	if first == nil || !empty || idle < 0 {
		t.since = time.Time{}
		return first
	}
	if behind(first) {
		return nil
	}
	if idle > 0 {
		if t.since.IsZero() {
			t.since = now()
		}
		if now().Sub(t.since) < idle {
			return nil
		}
	}
	return first
}

func sortInputs(inputs []*input) {
	slices.SortFunc(inputs, func(a, b *input) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
}

package task

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/client/live"
)

// Event is something that happened to a task, for `millrace connect explain`.
type Event struct {
	Time  time.Time
	What  string
	Args  []any
	Times int // how often in a row; Time is that of the last
}

func (e Event) String() string {
	var b strings.Builder
	b.WriteString(e.What)
	for i := 0; i+1 < len(e.Args); i += 2 {
		fmt.Fprintf(&b, "%s%v: %v", map[bool]string{true: " (", false: ", "}[i == 0], e.Args[i], e.Args[i+1])
	}
	if len(e.Args) > 1 {
		b.WriteByte(')')
	}
	if e.Times > 1 {
		fmt.Fprintf(&b, ", %d times", e.Times)
	}
	return b.String()
}

// Events keeps the last events of a task or connector, over its restarts.
type Events struct {
	mu   sync.Mutex
	last []Event
}

const keptEvents = 50

// Add records an event. args are alternating names and values, as in slog. Consecutive events with the same sentence are merged.
func (e *Events) Add(what string, args ...any) {
	if e == nil {
		return
	}
	for i, a := range args { // an error or another value could keep much memory alive
		switch a.(type) {
		case string, int, int32, int64, time.Duration:
		default:
			args[i] = fmt.Sprint(a)
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if n := len(e.last); n > 0 && e.last[n-1].What == what {
		e.last[n-1] = Event{time.Now(), what, args, e.last[n-1].Times + 1}
		return
	}
	if len(e.last) == keptEvents {
		e.last = append(e.last[:0], e.last[1:]...)
	}
	e.last = append(e.last, Event{time.Now(), what, args, 1})
}

// Notify logs an event in the life of a topic, and keeps it among the task's events.
func (s *Spec) Notify(n live.Notice) {
	s.Events.Add(n.String())
	switch n.Kind {
	case live.Grown:
		s.Log.Info(n.String())
		return
	case live.Skipped:
		s.Stats.Missed.Add(n.To - n.From)
		// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
		s.Stats.skipped(n.To-n.From, "which Kafka deleted before they were read")
	case live.Failing:
		s.Health.topicFailed(errors.New(n.String()))
	}
	// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
	s.Log.Warn(n.String())
}

// All returns the events, the oldest first.
func (e *Events) All() []Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append([]Event(nil), e.last...)
}

// Stats counts what a task did. The worker shows them; they live as long as the task is assigned, over its restarts.
type Stats struct {
	Polled, Written, Bytes       atomic.Int64 // of a source
	Read, Put                    atomic.Int64 // of a sink
	Failures, Skipped, Retries   atomic.Int64
	Missed                       atomic.Int64 // those of Skipped that Kafka deleted before a sink read them
	DeadLetters, DeadLetterFails atomic.Int64
	Commits, CommitFails         atomic.Int64
	LastError                    atomic.Int64           // Unix milliseconds
	InFlight                     atomic.Int64           // records
	Lag                          atomic.Int64           // of a sink: records behind the ends of its partitions
	Oldest                       atomic.Int64           // of a sink: time of the oldest record that is not stored, in Unix milliseconds; 0: none
	Steps                        atomic.Pointer[[]Step] // the transforms of the latest run, for their counts
	Skips                        Skips                  // the reasons of Skipped, since the task was last started or restarted by a request
}

// Behind returns how old the oldest record is that a sink has read and not stored.
func (s *Stats) Behind() time.Duration {
	if ms := s.Oldest.Load(); ms != 0 {
		return max(time.Since(time.UnixMilli(ms)), 0)
	}
	return 0
}

func (s *Stats) skipped(records int64, why string) {
	s.Skipped.Add(records)
	s.Skips.add(records, why)
}

func (s *Stats) failed() {
	s.Failures.Add(1)
	s.LastError.Store(time.Now().UnixMilli())
}

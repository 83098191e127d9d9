package sharepartition

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// status is the delivery state of a record. The numbers are those of the stored state.
type status int8

const (
	available    status = iota // can be acquired, for the first time or again
	acquired                   // locked by a member
	acknowledged               // accepted by a member
	archiving                  // to be written to the dead-letter queue (KIP-1191)
	archived                   // not delivered any more
)

// terminal reports whether the state is final.
func (s status) terminal() bool { return s == acknowledged || s == archived }

// writing says whether the stored state includes the current one.
type writing int8

const (
	written writing = iota
	due             // the next write includes it
	underWay
)

// never is later than any time.
const never = time.Duration(math.MaxInt64)

// run is a range of neighbouring records in the same state. A batch that a member acquired is one run until its records differ.
type run struct {
	first, last int64
	status      status
	// pending is set while an acknowledgement is being written; the status becomes next when the write succeeds.
	pending bool
	next    status
	write   writing
	// rejected distinguishes records that a member rejected from those that reached the delivery limit. queued is set once they were handed
	// to the dead-letter queue.
	rejected, queued bool
	// count is the number of deliveries, size the number of records in the batch of the last delivery.
	count int16
	size  int64
	// For acquired records, member holds the acquisition lock, and until is when it expires. For available records, until is the end of the retry
	// delay, or 0 once they are due.
	member string
	until  time.Duration

	attempts attempts
}

func (r *run) records() int64 { return r.last - r.first + 1 }

// locked reports whether a member can still acknowledge the records.
func (r *run) locked() bool { return r.status == acquired && !r.pending }

// eventual is the status after all writes have succeeded.
func (r *run) eventual() status {
	if r.pending {
		return r.next
	}
	return r.status
}

// set changes the status and ends the lock. Runs in a terminal state that is written are made equal, so that neighbours merge.
func (r *run) set(s status) {
	r.status, r.pending, r.next, r.queued, r.member, r.until = s, false, available, false, "", 0
	r.rejected = r.rejected && s == archiving
	r.attempts.end()
	if s.terminal() {
		r.attempts = attempts{}
	}
	if s.terminal() && r.write == written {
		r.status, r.count, r.size = archived, 0, 0
	}
}

// merges reports whether b follows a and is in the same state.
func (a *run) merges(b *run) bool {
	c := *b
	c.first, c.last = a.first, a.last
	return a.last+1 == b.first && c == *a
}

// maxRuns bounds the memory of a share partition, at about 120 bytes a run. A member that acknowledges every other record of a
// batch makes one run of each record.
const maxRuns = 1 << 17

// State is the delivery state of the records of one partition for one share group. It is a pure decider: times are arguments, and it returns
// what to store.
//
//	          start                                             next
//	┈ terminal ┈┤ acquired │ acknowledged │ available │ acquired ├┈ never acquired ┈
//
// Invariant: the runs cover all offsets from start to next-1, and the first run is not terminal.
type State struct {
	start, next int64
	runs        []run
	// wake is a lower bound of the time at which the first lock expires or the first waiting record is due.
	wake time.Duration
	// due is set when there is something to write, unsaved while the stored state has no start offset, failed when the last write failed.
	due, unsaved, failed bool
	// accepted is the latest time at which the group acquired a record that it has accepted.
	accepted time.Duration
	turns    turns
}

// New returns the state of a group that starts at an offset.
func New(start int64) *State { return &State{start: start, next: start, wake: never, unsaved: true} }

// Restore returns the stored state. Offsets without a stored state were never acknowledged, so they are available.
func Restore(start int64, batches []wire.ReadShareGroupStateResponseStateBatches, settings *Settings) (*State, error) {
	s := New(start)
	s.unsaved = false
	for _, b := range batches {
		first := max(b.FirstOffset, start)
		if b.LastOffset < first {
			if b.LastOffset < b.FirstOffset {
				return nil, kafka.UnknownServerError.Errorf("the stored state has a batch from offset %d to %d", b.FirstOffset, b.LastOffset)
			}
			continue
		}
		if first < s.next {
			return nil, kafka.UnknownServerError.Errorf("the stored state has two batches with offset %d", first)
		}
		if first > s.next {
			s.append(run{first: s.next, last: first - 1, size: first - s.next})
		}
		r := run{first: first, last: b.LastOffset, status: status(b.DeliveryState), count: b.DeliveryCount, size: b.LastOffset - first + 1}
		switch {
		case r.status < available || r.status > archived:
			return nil, kafka.UnknownServerError.Errorf("the stored state has the unknown delivery state %d at offset %d", b.DeliveryState, first)
		case r.status == acquired: // the lock ended with the previous leader
			r.status = available
		case r.status == archiving: // the previous leader did not finish
			r.rejected = r.count < settings.DeliveryLimit
		case r.status.terminal():
			r.set(r.status)
		}
		s.append(r)
	}
	s.advance()
	return s, nil
}

// Wake returns the time at which Expire must be called; never when no record is acquired or waits.
func (s *State) Wake() time.Duration { return s.wake }

// Overdue makes the next Write include what an earlier write failed to store.
func (s *State) Overdue() { s.due = s.due || s.failed }

// Idle reports whether the stored state can replace this one without a loss.
func (s *State) Idle() bool {
	return !s.due && !s.failed && !slices.ContainsFunc(s.runs, func(r run) bool { return r.status == acquired || r.status == archiving || r.write != written })
}

// at is the index of the first run that ends at an offset or behind it.
func (s *State) at(offset int64) int {
	return sort.Search(len(s.runs), func(i int) bool { return s.runs[i].last >= offset })
}

// append adds a run at the end.
func (s *State) append(r run) {
	if n := len(s.runs); n > 0 && s.runs[n-1].merges(&r) {
		s.runs[n-1].last = r.last
	} else {
		s.runs = append(s.runs, r)
	}
	s.next = r.last + 1
}

// advance moves the start offset past terminal records.
func (s *State) advance() {
	n := 0
	for n < len(s.runs) && s.runs[n].status.terminal() {
		n++
	}
	s.runs = slices.Delete(s.runs, 0, n)
	if s.start = s.next; len(s.runs) > 0 {
		s.start = s.runs[0].first
	}
}

// merge merges neighbouring runs in the same state.
func (s *State) merge() {
	kept := s.runs[:0]
	for i := range s.runs {
		if n := len(kept); n > 0 && kept[n-1].merges(&s.runs[i]) {
			kept[n-1].last = s.runs[i].last
		} else {
			kept = append(kept, s.runs[i])
		}
	}
	clear(s.runs[len(kept):])
	s.runs = kept
}

// NextFetch returns the range of offsets to read from the log so that a member can acquire up to this many records. ok is false when no record
// can be acquired: none is due, and the limit on locks is reached.
//
// A response has all bytes between its first and its last record. With a retry delay, due records can be far apart, so the range ends
// before a stretch of other records that is longer than the fetch.
func (s *State) NextFetch(records int, settings *Settings) (from, last int64, ok bool) {
	left := int64(records)
	farFrom := func(offset int64) bool { return ok && settings.delays() && offset-last-1 > int64(records) }
	for i := range s.runs {
		r := &s.runs[i]
		if !r.ready() || r.last < s.turns.resume {
			continue
		}
		if farFrom(r.first) {
			return from, last, true
		}
		if !ok {
			from, ok = r.first, true
		}
		if left -= r.records(); left <= 0 {
			return from, r.last + left, true
		}
		last = r.last
	}
	if farFrom(s.next) {
		return from, last, true
	}
	available := s.acquirable(settings)
	if available <= 0 && s.probes(settings) {
		available = 1
	}
	if available <= 0 && !ok && s.StartOver() {
		return s.NextFetch(records, settings)
	}
	if available <= 0 {
		return from, s.next - 1, ok
	}
	if !ok {
		from = s.next
	}
	return from, s.next + min(left, available) - 1, true
}

// SetLogStart drops the state of offsets before the start of the log.
func (s *State) SetLogStart(offset int64) {
	if offset <= s.start {
		return
	}
	s.runs = slices.Delete(s.runs, 0, s.at(offset))
	if len(s.runs) > 0 {
		s.runs[0].first = max(s.runs[0].first, offset)
	}
	s.next = max(s.next, offset)
	s.advance()
}

// edit replaces runs in one pass from front to back. The state does not change before commit.
type edit struct {
	s *State
	// The runs with the indexes from … at-1 are replaced by out.
	from, at int
	out      []run
	// rest is the unprocessed part of the run at index at.
	rest run
}

// edit starts at the run before the one that contains the offset, since the two may merge.
func (s *State) edit(offset int64) edit {
	i := max(0, s.at(offset)-1)
	e := edit{s: s, from: i, at: i}
	if e.more() {
		e.rest = s.runs[i]
	}
	return e
}

func (e *edit) more() bool { return e.at < len(e.s.runs) }

// take removes the next run, up to the end offset, from the unprocessed ones.
func (e *edit) take(end int64) run {
	r := e.rest
	if r.last >= end {
		r.last, e.rest.first = end-1, end
		return r
	}
	if e.at++; e.more() {
		e.rest = e.s.runs[e.at]
	}
	return r
}

// put appends a run to the new ones.
func (e *edit) put(r run) {
	if n := len(e.out); n > 0 && e.out[n-1].merges(&r) {
		e.out[n-1].last = r.last
		return
	}
	e.out = append(e.out, r)
}

// keep leaves the runs before an offset unchanged.
func (e *edit) keep(end int64) {
	for e.more() && e.rest.first < end {
		e.put(e.take(end))
	}
}

// change calls f for each run before an offset. f may change everything but the offsets.
func (e *edit) change(end int64, f func(*run)) {
	for e.more() && e.rest.first < end {
		r := e.take(end)
		f(&r)
		e.put(r)
	}
}

// runs is the number of runs that the state will have.
func (e *edit) runs() int { return len(e.s.runs) - (e.at - e.from) + len(e.out) }

// commit replaces the runs of the state.
func (e *edit) commit() {
	if e.more() {
		e.put(e.rest)
		e.at++
	}
	e.s.runs = slices.Replace(e.s.runs, e.from, e.at, e.out...)
}

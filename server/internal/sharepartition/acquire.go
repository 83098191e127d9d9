package sharepartition

import (
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Acquired is a range of acquired records, as the response lists it: offsets and the delivery count.
type Acquired = wire.ShareFetchResponseAcquiredRecords

// Limits is how many records a member wants to acquire.
type Limits struct {
	Member string
	// Records is the number of records. A record batch is acquired as a whole, so the member may get more, unless Exact is set (KIP-1206).
	Records int
	Exact   bool
	// BatchSize is the approximate number of records in one Acquired.
	BatchSize int
	// Shared says that the response has records of another partition already, so it gets no record that must be isolated.
	Shared bool
}

// Batch is the offsets of a record batch in the log.
type Batch struct {
	First, Last int64
	// Aborted marks records of an aborted transaction. They are archived instead of acquired.
	Aborted bool
}

// Acquire locks available records for a member. The batches are those that the log has from an offset on, as returned by NextFetch, without
// an omission.
//
// A record that cannot be processed makes the other records of its delivery fail as well. Therefore, from half of the delivery limit on, a
// record is delivered with fewer and fewer others, and the last time alone (KIP-932). That holds for the whole response:
// see Limits.Shared and Settings.isolates.
func (s *State) Acquire(limits *Limits, from int64, batches []Batch, settings *Settings, now time.Duration) []Acquired {
	if len(batches) == 0 || limits.Records <= 0 {
		return nil
	}
	a := acquisition{limits: limits, batches: batches, settings: settings, now: now, until: now + settings.LockDuration,
		accepted: s.accepted, left: int64(limits.Records)}
	begin, end := batches[0].First, batches[len(batches)-1].Last+1
	e := s.edit(min(from, begin))
	e.keep(from)
	e.change(begin, func(r *run) { // compaction removed these records
		if r.status == available {
			a.archive(r)
		}
	})
	e.keep(begin)
	for e.more() && e.rest.first < end && a.left > 0 {
		r := e.take(end)
		if !r.ready() {
			e.put(r)
			continue
		}
		if stop := a.end(&r); stop > r.first {
			a.acquire(r, stop, e.put)
			r.first = stop
		}
		if r.first <= r.last {
			e.put(r)
		}
	}
	e.commit()
	if available := s.acquirable(settings); a.left > 0 && (available > 0 || s.probes(settings)) && end > s.next {
		if begin > s.next && len(s.runs) > 0 {
			missing := run{first: s.next, last: begin - 1}
			a.archive(&missing)
			s.append(missing)
		}
		r := run{first: max(begin, s.next), last: end - 1}
		if available <= 0 { // a probe is one record, and not its whole batch
			r.last, available = r.first, 1
		}
		a.left = min(a.left, available)
		a.acquire(r, a.end(&r), s.append)
	}
	if len(a.result) > 0 {
		s.turns.acquired(a.result[len(a.result)-1], settings, now)
		s.wake = min(s.wake, a.until)
		s.due = s.due || s.unsaved
	}
	s.advance()
	s.due = s.due || a.storeTo > s.start || a.failed
	return a.result
}

// isolates reports whether a result of Acquire must be alone in its response.
func (o *Settings) isolates(result []Acquired) bool {
	return len(result) > 0 && result[0].DeliveryCount > o.isolateFrom()
}

// acquisition is one call of Acquire.
type acquisition struct {
	limits     *Limits
	batches    []Batch
	settings   *Settings
	now, until time.Duration
	accepted   time.Duration // of the State
	left       int64         // how many more records to acquire
	result     []Acquired
	storeTo    int64 // the offset behind the last archived record that is to be stored
	failed     bool  // an archived record has failed before, so the stored state shows it as waiting
}

// archive archives records that are aborted or compacted away. The next leader would find that out again, so it is stored only with a
// retry delay: the start offset can then stay for long, and the share coordinator cannot merge batches across a gap.
func (a *acquisition) archive(r *run) {
	if a.settings.delays() {
		r.write, a.storeTo, a.failed = due, r.last+1, a.failed || r.count > 0
	}
	r.set(archived)
}

// end returns the offset at which the acquisition of an available run stops.
func (a *acquisition) end(r *run) int64 {
	if few := a.settings.isolateFrom(); r.count >= few {
		n := max(1, r.size>>(r.count-few+1))
		if a.settings.DeliveryLimit > 2 && r.count >= a.settings.DeliveryLimit-1 {
			n = 1
		}
		n, a.left = min(n, a.left), 0
		if len(a.result) > 0 || a.limits.Shared {
			n = 0 // the next fetch starts with them
		}
		return min(r.first+n, r.last+1)
	}
	end := r.first + a.left
	if end > r.last {
		return r.last + 1
	}
	if a.limits.Exact {
		return end
	}
	if i := a.batchAt(end - 1); i < len(a.batches) && a.batches[i].First < end {
		end = a.batches[i].Last + 1
	}
	return min(end, r.last+1)
}

// batchAt is the index of the first batch that ends at an offset or behind it.
func (a *acquisition) batchAt(offset int64) int {
	return sort.Search(len(a.batches), func(i int) bool { return a.batches[i].Last >= offset })
}

// acquire locks the records of a run before an offset, split into batches of about BatchSize records, and passes the new runs to put. It
// archives the records of aborted transactions.
func (a *acquisition) acquire(r run, end int64, put func(run)) {
	for i := a.batchAt(r.first); r.first < end; {
		for i < len(a.batches)-1 && a.batches[i].Last < r.first {
			i++
		}
		piece := r
		piece.last = end - 1
		if b := a.batches[i]; b.Aborted && b.First <= r.first && r.first <= b.Last {
			piece.last = min(piece.last, b.Last)
			a.archive(&piece)
		} else {
			for _, b := range a.batches[i:] {
				if b.First > piece.last {
					break
				}
				if b.First > r.first && (b.Aborted || !a.limits.Exact && b.First-r.first >= int64(a.limits.BatchSize)) {
					piece.last = b.First - 1
					break
				}
			}
			piece.status, piece.member, piece.until = acquired, a.limits.Member, a.until
			piece.count, piece.size = min(r.count, maxCount-1)+1, piece.records()
			piece.attempts.begin(r.count, a.accepted, a.settings, a.now)
			a.report(&piece)
			a.left -= piece.records()
		}
		put(piece)
		r.first = piece.last + 1
	}
}

// report adds acquired records to the result. It merges the pieces of a batch.
func (a *acquisition) report(r *run) {
	if n := len(a.result); n > 0 {
		last := &a.result[n-1]
		if last.LastOffset+1 == r.first && last.DeliveryCount == r.count && (a.limits.Exact || r.last-last.FirstOffset < int64(a.limits.BatchSize)) {
			last.LastOffset = r.last
			return
		}
	}
	a.result = append(a.result, Acquired{FirstOffset: r.first, LastOffset: r.last, DeliveryCount: r.count})
}

// Undo reverts the acquisition of records that were not sent to the member.
func (s *State) Undo(member string, records []Acquired) {
	for _, a := range records {
		if a.LastOffset < s.start {
			continue
		}
		e := s.edit(a.FirstOffset)
		e.keep(a.FirstOffset)
		e.change(a.LastOffset+1, func(r *run) {
			if r.locked() && r.member == member && r.count == a.DeliveryCount {
				r.status, r.count, r.member, r.until = available, r.count-1, "", 0
				r.attempts.end()
			}
		})
		e.commit()
	}
}

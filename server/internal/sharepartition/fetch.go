package sharepartition

import (
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Fetch is one ShareFetch request of a member, without its acknowledgements.
type Fetch struct {
	Group string
	Limits
	// MaxWait is how long the fetch waits for MinBytes. MaxBytes limits the size of the records, except for the first batch.
	MaxWait            time.Duration
	MinBytes, MaxBytes int32
	// Partitions are read in this order. They contain the results.
	Partitions []FetchPartition
	// Done is called exactly once, possibly before Manager.Fetch returns, from any goroutine. It must not block. The caller then owns the
	// ranges in Partitions and has to release them.
	Done func(*Fetch)

	number uint64 // fetches are numbered in the order of their start
	mu     sync.Mutex
	timer  *time.Timer
	// running is set while a goroutine tries to acquire records, and again when it has to repeat that.
	running, again bool
	// expired is set after MaxWait, cancelled when the connection is closed, and ended before Done is called.
	expired, cancelled, ended bool
}

// FetchPartition is the part of a Fetch for one partition.
type FetchPartition struct {
	kafka.TopicIDPartition

	Err      error
	Acquired []Acquired
	Records  wire.Range // nil when no records were acquired

	from *partition
}

// Fetch acquires records for a member. It waits for up to MaxWait if there are none.
func (m *Manager) Fetch(f *Fetch) {
	f.number, f.expired, f.running = m.fetchCount.Add(1), f.MaxWait <= 0, true
	found := false
	for i := range f.Partitions {
		r := &f.Partitions[i]
		r.from, r.Err = m.partition(key{f.Group, r.TopicID, r.Partition})
		found = found || r.Err == nil
	}
	if !found || f.Records <= 0 || f.MaxBytes <= 0 {
		f.expired = true
	}
	if f.run() {
		return
	}
	for i := range f.Partitions {
		if p := f.Partitions[i].from; p != nil {
			p.addFetch(f)
		}
	}
	f.mu.Lock()
	if !f.ended {
		f.timer = time.AfterFunc(f.MaxWait, func() { m.spawn(func() { f.try(&f.expired) }) })
	}
	f.mu.Unlock()
	if f.try(nil) { // for records that became available before the fetch was added
		f.removeFromPartitions()
		return
	}
	for i := range f.Partitions {
		if p := f.Partitions[i].from; p != nil {
			p.watchLog()
		}
	}
}

// Cancel ends a fetch whose connection was closed. Done is called, as for every fetch.
func (f *Fetch) Cancel() { f.try(&f.cancelled) }

// try tries to acquire records, or makes the goroutine that does so try again. It sets the flag before, if there is one, and reports
// whether the fetch has ended.
func (f *Fetch) try(flag *bool) (ended bool) {
	f.mu.Lock()
	if flag != nil {
		*flag = true
	}
	if f.ended || f.running {
		f.again = true
		ended = f.ended
		f.mu.Unlock()
		return ended
	}
	f.running = true
	f.mu.Unlock()
	return f.run()
}

// run tries to acquire records until that succeeds, the fetch expires, or no goroutine has asked for another try. Only one goroutine runs it
// at a time.
func (f *Fetch) run() (ended bool) {
	for {
		f.mu.Lock()
		f.again = false
		expired, cancelled := f.expired, f.cancelled
		f.mu.Unlock()
		found := !cancelled && f.acquire(expired)
		f.mu.Lock()
		switch {
		case found || expired || cancelled:
			f.ended = true
			if cancelled = f.cancelled; f.timer != nil {
				f.timer.Stop()
			}
			f.mu.Unlock()
			if cancelled {
				f.Undo()
			}
			f.removeFromPartitions()
			f.removeIdle()
			f.Done(f)
			return true
		case !f.again:
			f.running = false
			f.mu.Unlock()
			return false
		}
		f.mu.Unlock()
	}
}

func (f *Fetch) removeFromPartitions() {
	for i := range f.Partitions {
		if p := f.Partitions[i].from; p != nil {
			p.mu.Lock()
			if at := slices.Index(p.fetches, f); at >= 0 {
				p.fetches = slices.Delete(p.fetches, at, at+1)
			}
			p.mu.Unlock()
		}
	}
}

// removeIdle removes the partitions that only the fetch has kept, because it has outlasted the last session of its group.
func (f *Fetch) removeIdle() {
	for i := range f.Partitions {
		if p := f.Partitions[i].from; p != nil && p.m.removeIdle(p) {
			return
		}
	}
}

// Undo releases the records of a fetch that are not sent to the member. They do not count as delivered.
func (f *Fetch) Undo() {
	for i := range f.Partitions {
		r := &f.Partitions[i]
		if r.Records != nil {
			r.Records.Release()
			r.Records = nil
		}
		if len(r.Acquired) > 0 {
			r.from.undo(f.Member, r.Acquired)
			r.Acquired = nil
		}
	}
}

// acquire acquires the available records, and reports whether there is anything to respond.
func (f *Fetch) acquire(expired bool) (found bool) {
	if f.Records <= 0 || f.MaxBytes <= 0 || f.MinBytes > 1 && !expired && !f.hasMinBytes() {
		return false
	}
	limits, bytes := f.Limits, int(f.MaxBytes)
	for i := range f.Partitions {
		r := &f.Partitions[i]
		if r.from == nil {
			continue
		}
		if limits.Records <= 0 || bytes <= 0 {
			break
		}
		r.from.acquire(f, r, &limits, bytes, !found)
		for _, a := range r.Acquired {
			limits.Records -= int(a.LastOffset - a.FirstOffset + 1)
		}
		if r.Records != nil {
			bytes -= r.Records.Len()
		}
		found = found || r.Err != nil || len(r.Acquired) > 0
	}
	return found
}

// hasMinBytes reports whether the partitions have MinBytes. As in Kafka this counts all records that can be read.
func (f *Fetch) hasMinBytes() bool {
	left := int(min(f.MinBytes, f.MaxBytes))
	for i := range f.Partitions {
		if p := f.Partitions[i].from; p != nil {
			n, respond := p.availableBytes(f, left)
			if left -= n; respond || left <= 0 {
				return true
			}
		}
	}
	return false
}

// errorFor returns the error of the partition for a fetch. The lock is held.
func (p *partition) errorFor(f *Fetch) error {
	if p.err == nil && p.loadError != nil && f.number <= p.failedAt {
		return p.loadError
	}
	return p.err
}

// availableBytes returns the size of the records that a fetch can read, up to maxBytes. respond is set when the fetch must not wait any longer.
func (p *partition) availableBytes(f *Fetch, maxBytes int) (n int, respond bool) {
	settings := p.m.settings(p.group)
	var then calls
	p.mu.Lock()
	if p.errorFor(f) != nil {
		p.mu.Unlock()
		return 0, true
	}
	p.load(&then)
	var from int64
	ok := false
	if p.state != nil {
		from, _, ok = p.state.NextFetch(f.Records, &settings)
	}
	p.mu.Unlock()
	then.run()
	if !ok {
		return 0, false
	}
	end, _ := p.log.End(settings.ReadCommitted)
	s, _, err := p.log.Fetch(from, maxBytes, settings.ReadCommitted, true, p.wakeFetches)
	if err != nil {
		return 0, true
	}
	p.mu.Lock()
	p.seen = max(p.seen, end)
	p.mu.Unlock()
	if s.Range != nil {
		n = s.Range.Len()
		s.Range.Release()
	}
	if s.HitMaxBytes { // the slice ends with a whole batch, before maxBytes bytes
		n = maxBytes
	}
	return n, s.MoreSegments && n > 0
}

// acquire acquires records of one partition for a fetch, unless another fetch is reading it. It notes in limits whether
// the response can take more records.
func (p *partition) acquire(f *Fetch, r *FetchPartition, limits *Limits, maxBytes int, minOne bool) {
	settings := p.m.settings(p.group)
	for previous := int64(-1); ; {
		var then calls
		p.mu.Lock()
		r.Err = p.errorFor(f)
		p.load(&then)
		if r.Err != nil || p.state == nil || p.reading {
			p.skipped = p.skipped || p.reading
			p.mu.Unlock()
			then.run()
			return
		}
		from, last, ok := p.state.NextFetch(limits.Records, &settings)
		if !ok && p.state.runs[0].waits() && p.state.start < p.log.LogStart() { // deleted records must not hold the locks until they are due
			p.dropDeleted(&then)
			p.setTimer()
			p.mu.Unlock()
			then.run()
			continue
		}
		if !ok || from <= previous {
			p.mu.Unlock()
			return
		}
		p.reading, previous = true, from
		p.mu.Unlock()

		end, s, err := p.read(from, last, maxBytes, minOne, &settings)

		p.mu.Lock()
		skipped := p.skipped
		p.reading, p.skipped = false, false
		p.seen = max(p.seen, end)
		switch {
		case p.err != nil:
			r.Err = p.err
		case err == nil:
			p.accepted.exchange(p.state)
			if r.Acquired = p.state.Acquire(limits, from, s.batches, &settings, p.m.now()); len(r.Acquired) > 0 {
				r.Records = s.part(r.Acquired[0].FirstOffset, r.Acquired[len(r.Acquired)-1].LastOffset)
				p.log.Sent(r.Records.Len())
				p.m.counters.countAcquired(r.Acquired)
				limits.Shared = true
			}
			if settings.isolates(r.Acquired) {
				limits.Records = 0
			}
			if len(s.batches) == 0 && p.state.StartOver() { // there are no new records, so the retries have their turn again
				previous = -1
			}
			p.write(&then)
		case kafka.CodeOf(err) == kafka.OffsetOutOfRange: // because of retention or DeleteRecords
			p.dropDeleted(&then)
		case isFenced(err):
			p.fence(err, &then)
			r.Err = err
		default:
			r.Err = err
		}
		p.setTimer()
		p.mu.Unlock()
		s.release()
		then.run()
		if skipped {
			p.wakeFetches()
		}
		if r.Err != nil || len(r.Acquired) > 0 {
			return
		}
		// The records may all have been archived, as those of an aborted transaction are. Then the next ones follow.
	}
}

// dropDeleted drops the state of records before the start of the log. It stores that, because they would count as lag until the next
// acknowledgement. The lock is held.
func (p *partition) dropDeleted(then *calls) {
	start, logStart := p.state.start, p.log.LogStart()
	if logStart <= start {
		return
	}
	p.state.SetLogStart(logStart)
	p.state.due = true
	p.write(then)
	then.add(func() {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		p.m.o.Log.Warn("a share group skips offsets that were deleted before it acknowledged them; unless they were deleted on purpose, "+
			"raise the topic's retention or add consumers", "group", p.group, "topic", p.topicName(),
			"partition", p.partition, "first", start, "last", logStart-1)
	})
}

// read reads batches from the log, and returns the end offset of the log from before that.
func (p *partition) read(from, last int64, maxBytes int, minOne bool, settings *Settings) (end int64, s slice, err error) {
	if end, err = p.log.End(settings.ReadCommitted); err != nil {
		return -1, s, err
	}
	found, aborted, err := p.log.Fetch(from, maxBytes, settings.ReadCommitted, minOne, p.wakeFetches)
	if err != nil || found.Range == nil {
		return end, s, err
	}
	s, err = scan(found.Range, from, last, aborted)
	return end, s, err
}

// undo reverts an acquisition.
func (p *partition) undo(member string, records []Acquired) {
	p.mu.Lock()
	if p.err == nil && p.state != nil {
		p.state.Undo(member, records)
	}
	p.mu.Unlock()
	p.wakeFetches()
}

// addFetch adds a fetch that waits.
func (p *partition) addFetch(f *Fetch) {
	p.mu.Lock()
	p.fetches = append(p.fetches, f)
	p.wakeAgain = true // a goroutine that wakes fetches does not know this one
	p.setTimer()
	p.mu.Unlock()
}

// wakeFetches lets the waiting fetches try again, one after the other while there are records. It uses a goroutine of its own, so that the
// caller does not wait for them.
func (p *partition) wakeFetches() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wakeAgain = true; p.waking || len(p.fetches) == 0 {
		return
	}
	p.waking = p.m.spawn(p.wakeAll)
}

func (p *partition) wakeAll() {
	for {
		p.mu.Lock()
		if !p.wakeAgain {
			p.waking = false
			p.mu.Unlock()
			p.watchLog()
			return
		}
		p.wakeAgain = false
		fetches := slices.Clone(p.fetches)
		p.mu.Unlock()
		for _, f := range fetches {
			if !p.mayHaveRecords() {
				break
			}
			f.try(nil)
		}
	}
}

// mayHaveRecords reports whether a waiting fetch should try again.
func (p *partition) mayHaveRecords() bool {
	settings := p.m.settings(p.group)
	end, err := p.log.End(settings.ReadCommitted)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || p.err != nil || p.loadError != nil || p.state == nil {
		return true
	}
	p.seen = max(p.seen, end)
	from, _, ok := p.state.NextFetch(1, &settings)
	return ok && (from < end || p.state.turns.resume > 0)
}

// watchLog wakes the waiting fetches when the log has more records, if more records can be acquired.
func (p *partition) watchLog() {
	settings := p.m.settings(p.group)
	p.mu.Lock()
	watch := p.err == nil && p.state != nil && !p.waking && !p.watching && len(p.fetches) > 0
	if watch {
		_, _, watch = p.state.NextFetch(1, &settings)
	}
	if !watch {
		p.mu.Unlock()
		return
	}
	seen := p.seen
	p.watching = true
	p.mu.Unlock()
	unwatch := p.log.Watch(seen, settings.ReadCommitted, p.logGrown)
	p.mu.Lock()
	if p.unwatch = unwatch; p.err != nil {
		defer unwatch()
	}
	p.mu.Unlock()
}

// logGrown is called when the log has records behind the offset that watchLog has named.
func (p *partition) logGrown() {
	p.mu.Lock()
	p.watching = false
	p.mu.Unlock()
	p.wakeFetches()
}

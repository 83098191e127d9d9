package sharepartition

import "time"

// maxSpan is the longest range from the start offset to the last acquired record. The stored count of its finished records is an int32.
const maxSpan = 1 << 30

// exactSpan is the highest limit on record locks. Finished records that are further than this from the start offset are all stored alike, with
// the highest rank. The share coordinator merges only equal batches, and stores nothing once a snapshot is too large.
const exactSpan = 10_000

// delays reports whether records can wait after a failed delivery.
func (o *Settings) delays() bool { return o.Backoff > 0 || o.Extended }

// dueAt returns the time until which a record waits, given its failed deliveries and the time of the last one. It is 0 without a delay.
// There is no jitter, because different times would split runs.
func (o *Settings) dueAt(failures int16, failed time.Duration) time.Duration {
	var delay time.Duration
	if o.Backoff > 0 && failures > 0 {
		delay = o.Backoff
		for n := failures; n > 1 && delay < o.BackoffMax; n-- {
			delay *= 2
		}
		delay = min(delay, max(o.Backoff, o.BackoffMax))
	}
	if o.extends(failures) {
		delay = max(delay, o.ExtendedDelay)
	}
	if delay == 0 {
		return 0
	}
	return failed + delay
}

// waits reports whether the records are available, but not due yet.
func (r *run) waits() bool { return r.status == available && r.until > 0 }

// ready reports whether the records can be acquired.
func (r *run) ready() bool { return r.status == available && r.until == 0 }

// delay makes records wait that a failed delivery has made available.
func (s *State) delay(r *run, settings *Settings, now time.Duration) {
	if r.status != available {
		return
	}
	if settings.extends(r.count) {
		r.attempts.fail(now)
	}
	r.until = settings.dueAt(r.count, now)
	if r.waits() {
		s.wake = min(s.wake, r.until)
	}
}

// acquirable returns how many more records may be acquired for the first time. Kafka's limit counts all records from the start offset on. With
// a delay it counts the unfinished ones, since a single record that waits would otherwise stop the partition.
func (s *State) acquirable(settings *Settings) int64 {
	span := s.next - s.start
	if !settings.delays() {
		return int64(settings.RecordLocks) - span
	}
	available := int64(settings.RecordLocks)
	for i := range s.runs {
		if r := &s.runs[i]; !r.status.terminal() {
			available -= r.records()
		}
	}
	return min(available, maxSpan-span)
}

// Free makes all waiting records due.
func (s *State) Free() {
	for i := range s.runs {
		if r := &s.runs[i]; r.waits() {
			r.until = 0
		}
	}
	s.merge()
}

// Resume gives a restored state its due times, which are not stored. Delays count from the time at which this node became the leader,
// except those in kept: the runs that waited when this leader dropped its former state.
func (s *State) Resume(kept waiting, settings *Settings, led, now time.Duration) {
	if !settings.delays() {
		return
	}
	e := s.edit(s.start)
	resume := func(end int64, former *run) {
		e.change(end, func(r *run) {
			until := settings.dueAt(r.count, led)
			if former != nil && former.count == r.count && r.status == available {
				until, r.attempts = former.until, former.attempts
			} else if r.status == available && settings.extends(r.count) {
				r.attempts.fail(now)
			}
			if r.status == available && until > now {
				r.until, s.wake = until, min(s.wake, until)
			}
		})
	}
	for i := range kept {
		resume(kept[i].first, nil)
		resume(kept[i].last+1, &kept[i])
	}
	resume(s.next, nil)
	e.commit()
}

// waiting are runs that wait, in the order of their offsets.
type waiting []run

// Waiting returns the runs that wait.
func (s *State) Waiting() (w waiting) {
	for i := range s.runs {
		if s.runs[i].waits() {
			w = append(w, s.runs[i])
		}
	}
	return w
}

// last returns the time at which all records are due, 0 if there are none.
func (w waiting) last() (until time.Duration) {
	for i := range w {
		until = max(until, w[i].until)
	}
	return until
}

// records counts the records that are not due.
func (w waiting) records(now time.Duration) (n int64) {
	for i := range w {
		if w[i].until > now {
			n += w[i].records()
		}
	}
	return n
}

// settingsChanged applies new settings of the group to what waits. A changed delay applies to later failures, and no delay frees all records.
func (p *partition) settingsChanged() {
	p.mu.Lock()
	if settings := p.m.settings(p.group); settings.Backoff == 0 {
		if p.kept = nil; p.state != nil {
			p.state.Free()
		}
	}
	p.mu.Unlock()
	p.wakeFetches() // the limit on locks may allow more now
	p.m.removeIdle(p)
}

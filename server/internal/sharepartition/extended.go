package sharepartition

import (
	"math"
	"sync"
	"time"
)

// Without a delivery limit of the user's, a record that has used up the default one gets extended retries. A broker cannot see why a job fails,
// so it waits for evidence: if the group has meanwhile succeeded with another record, the job is bad. If nothing succeeds, the workers have an
// outage, and the record waits for its end.

const (
	// extendedDelay is the shortest time between two extended retries.
	extendedDelay = 10 * time.Second
	// maxOutage is how long a record is retried while the group accepts nothing.
	maxOutage = time.Hour
	// maxExtendedRetries take longer than maxOutage. Unlike times, the delivery count is stored, so the retries end although leaders change.
	maxExtendedRetries = int16((maxOutage + time.Minute) / extendedDelay)
	// maxCount is where the delivery count of a record stops, which it reaches only if no dead letter can be stored for days.
	maxCount = math.MaxInt16
)

// extendedDelayOf returns the delay on a node. It differs between nodes. Without that: 1. a poll has a bad record of one broker and a good
// one of another, 2. the worker releases both, 3. both are due at the same moment, and are in one poll again.
func extendedDelayOf(node int32) time.Duration {
	return extendedDelay + time.Duration(node%10)*100*time.Millisecond
}

// attempts is what extended retries need to know of the deliveries of a run. It is zero for other groups, and is not stored.
type attempts struct {
	// acquired is when the current delivery began.
	acquired time.Duration
	// exhausted is when the records reached the default limit, and failed when they last failed since. Both are 0 before.
	exhausted, failed time.Duration
	// final says that the records are archived if the current delivery fails.
	final bool
}

// extends reports whether the retries of a record with that many failed deliveries are extended ones.
func (o *Settings) extends(failures int16) bool { return o.Extended && failures >= o.DeliveryLimit }

// givesUp reports whether the acquired records of a run are archived if their delivery fails.
func (o *Settings) givesUp(r *run) bool {
	if o.Extended {
		return r.attempts.final && o.writesLetters()
	}
	return r.count >= o.DeliveryLimit
}

// fail notes a failure after which extended retries begin or continue.
func (a *attempts) fail(now time.Duration) {
	a.failed = max(now, 1)
	if a.exhausted == 0 {
		a.exhausted = a.failed
	}
}

// begin notes a delivery of records that have failed that often. accepted is State.accepted.
func (a *attempts) begin(failures int16, accepted time.Duration, settings *Settings, now time.Duration) {
	if !settings.Extended {
		return
	}
	a.acquired = now
	a.final = a.exhausted > 0 && (accepted > a.failed || now-a.exhausted >= maxOutage || failures-settings.DeliveryLimit >= maxExtendedRetries)
}

// end notes that the delivery has ended.
func (a *attempts) end() { a.acquired, a.final = 0, false }

// Accepted takes the time at which the group acquired a record, of any partition, that it has accepted. It returns the latest such time.
// The time of the acknowledgement would prove nothing: 1. a worker finishes a job, 2. an outage begins, 3. another job fails five times,
// 4. the worker's acknowledgement arrives.
func (s *State) Accepted(acquired time.Duration) time.Duration {
	s.accepted = max(s.accepted, acquired)
	return s.accepted
}

// turns gives new records their turns between extended retries. Only a new record can show that the workers have no outage, so without
// them, bad records would stop their partition for an hour.
type turns struct {
	// resume is the offset behind the last extended retry, from which the next fetch looks for records; 0 after a fetch has reached the new
	// ones. Without it: 1. many bad records are retried, 2. the first is due again before the last has failed, 3. no new one is delivered.
	resume int64
	// probe allows one new record beyond the limit on locks, and probeAt is when it may be set again. Without it: 1. members acquire large
	// batches at once, 2. they accept the good records, 3. the bad ones reach the delivery limit later, and hold all locks.
	probe   bool
	probeAt time.Duration
}

// acquired takes the last records of an acquisition.
func (t *turns) acquired(last Acquired, settings *Settings, now time.Duration) {
	switch {
	case settings.extends(last.DeliveryCount - 1):
		t.resume = last.LastOffset + 1
		if now >= t.probeAt {
			t.probe, t.probeAt = true, now+settings.ExtendedDelay
		}
	case last.DeliveryCount == 1:
		t.resume, t.probe = 0, false
	}
}

// probes reports whether one new record may be acquired although all locks are taken.
func (s *State) probes(settings *Settings) bool {
	return s.turns.probe && settings.Extended && len(s.runs) < maxRuns/2 && s.next-s.start < maxSpan
}

// StartOver makes the next fetch look at all records. It reports whether that changes anything.
func (s *State) StartOver() bool {
	skipped := s.turns.resume > 0
	s.turns.resume = 0
	return skipped
}

// lastAccepted passes State.Accepted between the partitions of a group on this node.
type lastAccepted struct {
	mu       sync.Mutex // no other lock is taken while it is held
	acquired time.Duration
}

// exchange gives both sides the later time.
func (l *lastAccepted) exchange(s *State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acquired = s.Accepted(l.acquired)
}

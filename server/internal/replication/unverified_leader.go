package replication

import (
	"slices"
	"time"
)

// A broker may start on a copy of its disk from the last seconds before a crash. Nothing tells that from the disk itself, and the
// watermarks of the other replicas may be as old. So a replica that leads before it has been in sync with another leader since its
// start cannot say that a follower's surplus was never acknowledged. It says so with each diverging epoch.
//
// If the follower's log continues the leader's, and the controller may elect it, the follower objects and takes over. That loses nothing
// while the leader has acknowledged no record of its own, so the leader acknowledges none meanwhile. Each objection takes one replica
// out of the ISR and the ELR, so the longest log leads in the end. In all other cases the follower sets its surplus aside.

// UntrustedBrokerEpoch is the previous broker epoch of a registration that asks to count as an older copy. No broker has had it, since a
// broker epoch is the offset of a record, and the metadata begins with others. Earlier releases and Kafka take it for an unclean stop.
const UntrustedBrokerEpoch = 0

// DivergenceHint is what a leader says about its own log. The values travel in Fetch.
type DivergenceHint int8

// The doubts.
const (
	NoHint DivergenceHint = iota
	// LeaderMayLack says that the leader may lack acknowledged records.
	LeaderMayLack
	// LeaderYields also says that it has acknowledged nothing from the diverging offset on, and waits to be replaced.
	LeaderYields
	// CannotCompare says that no record is known to differ: the follower's log ends in a gap of the leader's (LogComparison.InGap).
	CannotCompare
)

// yieldTimeout is how long a leader waits to be replaced. The controller may be away, or of a release that takes no objections.
const yieldTimeout = 5 * time.Second

// LeaderYield decides whether such a leader gives way. The zero value is ready to.
type LeaderYield struct {
	// closed is true once the leader has acknowledged a record alone, or has waited in vain.
	closed bool
	// candidates are the followers that were told LeaderYields, and have not agreed since. until is when the wait for them ends.
	candidates []int32
	until      time.Duration
}

// Offer returns the doubt for an electable follower that has more than all that the leader was elected with.
func (y *LeaderYield) Offer(node int32, now time.Duration) DivergenceHint {
	if len(y.candidates) == 0 {
		y.until = now + yieldTimeout
	}
	if y.closed = y.closed || now >= y.until; y.closed {
		return LeaderMayLack
	}
	if !slices.Contains(y.candidates, node) {
		y.candidates = append(y.candidates, node)
	}
	return LeaderYields
}

// Agreed says that a follower's log is a beginning of the leader's.
func (y *LeaderYield) Agreed(node int32) {
	y.candidates = slices.DeleteFunc(y.candidates, func(id int32) bool { return id == node })
}

// MayAckAlone reports whether the leader may take a record that it acknowledges without its followers. It never yields after that.
func (y *LeaderYield) MayAckAlone(now time.Duration) bool {
	y.closed = y.closed || len(y.candidates) == 0 || now >= y.until
	return y.closed
}

// LeaderDispute lists the electable followers that have records which such a leader lacks. Each may object, and the controller then replaces
// the leader within its lease. Without it: 1. a follower objects, 2. the leader is cut off, 3. the follower leads and acknowledges
// records, 4. the old leader still has its lease, and answers a consumer that their offsets are out of range.
type LeaderDispute struct {
	followers []int32
	// raised is the time of the last Raise. A follower that objects keeps fetching, and a dispute with one that has stopped ends.
	raised time.Duration
}

// objectionDelay is how long an objection may take to reach the controller.
const objectionDelay = 3 * time.Second

// Raise follows an answer that a follower may object to.
func (d *LeaderDispute) Raise(node int32, now, lease time.Duration) {
	if !d.Open(now, lease) {
		d.followers = nil
	}
	d.raised = now
	if !slices.Contains(d.followers, node) {
		d.followers = append(d.followers, node)
	}
}

// Agreed says that a follower's log is a beginning of the leader's.
func (d *LeaderDispute) Agreed(node int32) {
	d.followers = slices.DeleteFunc(d.followers, func(id int32) bool { return id == node })
}

// Open reports whether a follower may be objecting. The dispute outlasts a lease that is granted before the objection arrives.
// lease is the longest term so far, which a broker that has just started may learn only after Raise.
func (d *LeaderDispute) Open(now, lease time.Duration) bool {
	return len(d.followers) > 0 && now < d.raised+max(yieldTimeout, objectionDelay+lease)
}

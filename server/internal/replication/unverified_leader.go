package replication

import (
	"slices"
	"time"
)

// This file protects acknowledged records from an unverified leader, which is a leader whose log may be an older copy.
//
// A broker may start on a snapshot of its disk from the last seconds before a crash. The snapshot cannot be told from the original
// disk, and the high watermarks of the other replicas may be just as old. So a replica is unverified from its start until it has been
// in sync with another leader. If it leads before that, it cannot be sure that the extra records of a follower were never
// acknowledged. It tells the follower so with each diverging epoch (DivergenceHint).
//
// If the follower's log extends the leader's, and the controller may elect the follower, then the follower objects: it asks the
// controller to replace the leader. That loses nothing as long as the leader has acknowledged no record of its own, so the leader
// acknowledges none while it waits. Each objection removes one replica from the ISR and the eligible leader replicas (ELR), so the
// longest log leads in the end. In all other cases the follower saves its extra records in a stray directory before it truncates.

// UntrustedBrokerEpoch is the previous broker epoch with which a broker registers if its logs should be treated as an older copy. No
// broker has had this epoch, because a broker epoch is the offset of a registration record, and the metadata log begins with other
// records. Earlier releases and Apache Kafka treat the value as an unclean shutdown.
const UntrustedBrokerEpoch = 0

// DivergenceHint accompanies a diverging epoch in a Fetch response, and tells the follower how far it can trust the leader's log.
// The values are part of the protocol.
type DivergenceHint int8

// The values of DivergenceHint, which a leader sends to a follower together with a diverging epoch.
const (
	NoHint DivergenceHint = iota
	// LeaderMayLack says that the leader may have started on an older copy of its disk, and so may lack acknowledged records.
	LeaderMayLack
	// LeaderYields says that the leader may lack acknowledged records, has acknowledged nothing from the diverging offset on, and
	// waits to be replaced.
	LeaderYields
	// CannotCompare says that no record is known to differ. The follower's log ends in a range that compaction has removed from the
	// leader's log (LogComparison.InGap).
	CannotCompare
)

// yieldTimeout is how long a leader that has offered the leadership to a follower (LeaderYields) waits to be replaced. The wait is
// bounded because the controller may be unavailable, or may run a release that ignores objections.
const yieldTimeout = 5 * time.Second

// LeaderYield decides whether an unverified leader, which may have started on an older copy of its disk, offers the leadership to a
// follower with a longer log. The zero value is willing to make that offer.
type LeaderYield struct {
	// closed is true once the leader makes no more offers: it has acknowledged a record without its followers, or its
	// wait has timed out.
	closed bool
	// candidates are the followers that were sent LeaderYields, and whose logs have not matched the leader's since. until is when the
	// wait for them times out.
	candidates []int32
	until      time.Duration
}

// Offer offers the leadership to a follower, unless the leader makes no more offers, and returns the hint for the Fetch response. The
// follower must be in the ISR or the ELR, and its log must extend the log that the leader had at its election.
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

// Agreed records that a follower's log is a prefix of the leader's, so the leader no longer waits for that follower to take over.
func (y *LeaderYield) Agreed(node int32) {
	y.candidates = slices.DeleteFunc(y.candidates, func(id int32) bool { return id == node })
}

// MayAckWithoutFollowers reports whether the leader may append a record that it acknowledges without waiting for its followers. Once it has
// returned true, the leader no longer offers the leadership to a follower with a longer log.
func (y *LeaderYield) MayAckWithoutFollowers(now time.Duration) bool {
	y.closed = y.closed || len(y.candidates) == 0 || now >= y.until
	return y.closed
}

// LeaderDispute lists the followers in the ISR or the ELR that have records which the leader lacks, if the leader may have started on
// an older copy of its disk. Each of these followers may object, that is, request another leader. The controller then replaces the
// leader although its lease (the time for which it may rely on its leadership) has not expired. So the leader must not rely on the
// lease while a dispute is open. Otherwise this could happen:
//
//  1. A follower objects.
//  2. The leader loses its network connections.
//  3. The follower becomes the leader and acknowledges records.
//  4. The old leader still has its lease, and tells a consumer that the offsets of those records are out of range.
type LeaderDispute struct {
	followers []int32
	// lastRaisedAt is the time of the last call of Raise. A follower that objects keeps fetching, so a dispute expires if the fetches stop.
	lastRaisedAt time.Duration
}

// objectionDelay is how long a follower's objection, its request to replace the leader, may take to reach the controller.
const objectionDelay = 3 * time.Second

// Raise records that a follower may ask the controller to replace this leader, which opens or extends the dispute. Call it for each
// fetch response that may cause the follower to do so.
func (d *LeaderDispute) Raise(node int32, now, leaseTerm time.Duration) {
	if !d.IsOpen(now, leaseTerm) {
		d.followers = nil
	}
	d.lastRaisedAt = now
	if !slices.Contains(d.followers, node) {
		d.followers = append(d.followers, node)
	}
}

// Agreed records that a follower's log is a prefix of the leader's, so that follower has no reason to object.
func (d *LeaderDispute) Agreed(node int32) {
	d.followers = slices.DeleteFunc(d.followers, func(id int32) bool { return id == node })
}

// IsOpen reports whether a follower may be requesting that the controller replace this leader. A dispute lasts longer than any lease
// that the controller grants before the objection arrives. leaseTerm is the longest lease that the controller has granted so far. A
// broker that has just started may learn that duration only after the call of Raise.
func (d *LeaderDispute) IsOpen(now, leaseTerm time.Duration) bool {
	return len(d.followers) > 0 && now < d.lastRaisedAt+max(yieldTimeout, objectionDelay+leaseTerm)
}

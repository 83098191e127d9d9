package metadata

import "time"

// This file keeps a stored position, such as a committed offset, from being applied to a later incarnation of its topic. An
// incarnation lasts from the creation of a topic to its deletion.
//
// The topic id normally identifies the incarnation. But a link, which copies topics from another cluster, keeps their ids. So it can
// recreate a deleted topic with the same id, and with different records at the same offsets. Therefore each position is stored with a
// timestamp of the topic, its stamp. The position is invalid if the topic was created after that stamp.
//
// The creation time, Topic.CreatedMs, is the first link generation of partition 0, a value that changes whenever the partition is
// copied from scratch (LinkCopy.Generation). A node takes it from the record that creates the partition, whichever release the
// controller runs, and keeps it in its own snapshots. A snapshot of an earlier release lacks it. A node that has loaded such a
// snapshot accepts every stamp, and stores the current generation as the stamp, which is never lower than the creation time. So no
// node invalidates a position that another node has stored in the current incarnation.

// Stamp returns the timestamp to store with a position in the topic, such as a committed offset. It identifies the topic's
// incarnation, and is positive unless the topic is nil.
func (t *Topic) Stamp() int64 {
	switch {
	case t == nil:
		return 0
	case t.CreatedMs > 0:
		return t.CreatedMs
	}
	return t.MaxStamp()
}

// MaxStamp returns the highest value that Stamp can return on any node with the same metadata. A higher stamp shows that the metadata
// of this node is out of date.
func (t *Topic) MaxStamp() int64 {
	stamp := max(t.CreatedMs, 1)
	if p := t.Partition(0); p != nil {
		return max(stamp, p.Copy().Generation)
	}
	return stamp
}

// CreatedAfter reports whether the topic was created after a stamp, so that a position with that stamp belongs to an earlier
// incarnation. It returns false if that is unknown, because the stamp is 0 or the topic is nil.
func (t *Topic) CreatedAfter(stamp int64) bool { return t != nil && stamp != 0 && stamp < t.CreatedMs }

// maxClockSkew is how far a coordinator's clock may be behind the controller's before StampOr wrongly assigns a position without a
// stamp to an earlier incarnation of its topic.
const maxClockSkew = time.Minute

// StampOr returns the stamp of a stored position. Kafka and earlier releases store no stamp. In that case it returns the time at
// which the position was written, plus an allowance for clock skew.
func StampOr(stamp, writtenMs int64) int64 {
	if stamp != 0 || writtenMs <= 0 {
		return stamp
	}
	return writtenMs + maxClockSkew.Milliseconds()
}

// EndsIncarnation reports whether a change from Delta.ChangedTopics may mean that the topic was deleted. It also compares
// the creation times, because a delta from a snapshot does not show a deletion if a link has recreated the topic with the
// same id by then.
func EndsIncarnation(before, after *Topic) bool {
	return before != nil && (after == nil || after.CreatedMs > before.CreatedMs)
}

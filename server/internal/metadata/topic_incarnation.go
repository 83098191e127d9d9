package metadata

import "time"

// This file keeps a stored position, such as a committed offset, from being applied to a later incarnation of its topic. An
// incarnation lasts from the creation of a topic to its deletion.
//
// The topic id normally identifies the incarnation. But a link, which copies topics from another cluster, keeps their ids. So it can
// recreate a deleted topic with the same id, and with different records at the same offsets. Therefore each position is stored with a
// timestamp of the topic, its stamp. The position is invalid if the topic was created after that stamp.
//
// Such a linked partition has a link generation (LinkCopy.Generation): a timestamp that rises whenever the link starts to copy the
// partition from an empty log. The topic's creation time, Topic.CreatedMs, is the first link generation of its partition 0. A node
// reads that value from the record that creates the partition, whichever release the controller runs, and keeps it in its own
// metadata snapshots.
//
// A snapshot that an earlier release wrote lacks the creation time. A node that has loaded such a snapshot accepts every stamp, and
// uses the current link generation as the stamp of new positions. That generation is never lower than the creation time. So no node
// invalidates a position that another node has stored in the current incarnation.

// IncarnationStamp returns the timestamp to store with a position in the topic, such as a committed offset. The timestamp tells this
// topic from a deleted one with the same id, and is positive unless the topic is nil.
func (t *Topic) IncarnationStamp() int64 {
	switch {
	case t == nil:
		return 0
	case t.CreatedMs > 0:
		return t.CreatedMs
	}
	return t.MaxIncarnationStamp()
}

// MaxIncarnationStamp returns the highest value that IncarnationStamp can return on any node with the same metadata. A position with
// a higher stamp shows that the metadata of this node is out of date.
func (t *Topic) MaxIncarnationStamp() int64 {
	stamp := max(t.CreatedMs, 1)
	if p := t.Partition(0); p != nil {
		return max(stamp, p.LinkCopy().Generation)
	}
	return stamp
}

// CreatedAfter reports whether the topic was created after the stamp (IncarnationStamp) of a stored position, such as a committed
// offset. The position then belongs to a deleted topic with the same id. The result is false if that is unknown, because the stamp
// is 0 or the topic is nil.
func (t *Topic) CreatedAfter(stamp int64) bool { return t != nil && stamp != 0 && stamp < t.CreatedMs }

// maxClockSkew is how far a coordinator's clock may be behind the controller's before StampOrWriteTime wrongly assigns a position without a
// stamp to an earlier incarnation of its topic.
const maxClockSkew = time.Minute

// StampOrWriteTime returns the stamp (Topic.IncarnationStamp) of a stored position, such as a committed offset. Kafka and earlier
// releases store no stamp. In that case the result is the time at which the position was written, plus an allowance for clock skew.
func StampOrWriteTime(stamp, writtenMs int64) int64 {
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

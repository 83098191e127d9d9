package metadata

import "time"

// A topic's id does not tell its lives apart: a link copies a deleted topic back with its id, and the copy may have other records at the
// same offsets. So a position in a topic is stored with the topic's stamp, and is void in a copy that was born after that.
//
// Topic.CreatedMs is the first generation of partition 0 (Copy). A node takes it from the record that creates the partition, whichever release
// the controller runs, and keeps it in its own snapshots. It is lost in a snapshot of an earlier release. The node then lets every stamp
// pass, and stamps with the current generation, which is never lower. So no node voids a position that another one has stored in this life.

// Stamp returns the value to store with a position in the topic. It is positive, except for a nil topic.
func (t *Topic) Stamp() int64 {
	switch {
	case t == nil:
		return 0
	case t.CreatedMs > 0:
		return t.CreatedMs
	}
	return t.MaxStamp()
}

// MaxStamp returns the highest stamp that a node with the same metadata can give. A higher one shows that this node lags.
func (t *Topic) MaxStamp() int64 {
	stamp := max(t.CreatedMs, 1)
	if p := t.Partition(0); p != nil {
		return max(stamp, p.Copy().Generation)
	}
	return stamp
}

// CreatedAfter reports whether a stamp is of an earlier life of the topic. A stamp of 0 is unknown, and so is the life of a nil topic.
func (t *Topic) CreatedAfter(stamp int64) bool { return t != nil && stamp != 0 && stamp < t.CreatedMs }

// maxClockSkew is how far a coordinator's clock may be behind the controller's without voiding the positions that lack a stamp.
const maxClockSkew = time.Minute

// StampOr returns the stamp of a stored position. Kafka and earlier releases store none, so the time of the record stands in for it.
func StampOr(stamp, writtenMs int64) int64 {
	if stamp != 0 || writtenMs <= 0 {
		return stamp
	}
	return writtenMs + maxClockSkew.Milliseconds()
}

// EndsIncarnation reports whether a change of Delta.ChangedTopics may have ended the life of a topic. A delta from a snapshot does not show that a
// topic was deleted, if a copy has its id by then.
func EndsIncarnation(before, after *Topic) bool {
	return before != nil && (after == nil || after.CreatedMs > before.CreatedMs)
}

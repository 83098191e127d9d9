package group

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// An offset belongs to one incarnation of a topic. It is stored with the topic's id and stamp (metadata.Topic.IncarnationStamp), so the
// metadata image alone shows whether it is valid. Deleting the invalid ones is only a cleanup, which may happen late or in another
// coordinator.

// superseded reports whether an offset belongs to an earlier topic than t, the topic that has the name now. It then counts as not
// committed. The result is false if t is nil.
func (s *Shard) superseded(o Offset, t *metadata.Topic) bool {
	if t == nil {
		return false
	}
	if o.TopicID.IsZero() {
		o.TopicID = s.presumed[t.Name]
	}
	return o.TopicID != t.ID || t.CreatedAfter(metadata.StampOrWriteTime(o.TopicStamp, o.CommitMs))
}

// presumeIDs assumes that the offsets without a topic id belong to the topics that have their names now.
func (s *Shard) presumeIDs() {
	for where, o := range s.offsets.all() {
		if o.TopicID.IsZero() {
			s.presumed[where.topic] = s.c.topicID(where.topic)
		}
	}
}

// forgetSoon has a timer call forget, because a timer is tried again when its records cannot be stored.
func (s *Shard) forgetSoon(now time.Time) { s.timers.Set(coordinator.Timer{Kind: timerForget}, now) }

// forget deletes the offsets and share states of deleted topics, and stores the presumed ids.
func (s *Shard) forget() coordinator.Result {
	image, res := s.c.image.Load(), coordinator.Result{Split: true}
	var t *metadata.Topic
	var due []groupPartition
	current := map[groupPartition]bool{} // of the partitions with pending offsets: only these can have offsets of several incarnations
	for where, o := range s.offsets.all() {
		if t == nil || t.Name != where.topic {
			t = image.Topic(where.topic)
		}
		counts := t != nil && !s.superseded(o, t)
		if !counts || o.TopicID.IsZero() {
			due = append(due, where)
		}
		if counts && s.offsets.unstable(where) {
			current[where] = true
		}
	}
	slices.SortFunc(due, compareGroupPartitions)
	for _, where := range slices.Compact(due) {
		o, committed := s.offsets.get(where)
		switch t := image.Topic(where.topic); {
		case current[where]:
			// A tombstone would delete the current offset too. An offset that is written again would lie behind a pending one, and so
			// prevail over it. A later call finds the transaction ended.
		case committed && t != nil && !s.superseded(o, t):
			o.TopicID, o.TopicStamp = t.ID, t.IncarnationStamp()
			res.Records = append(res.Records, where.record(o))
		default:
			res.Records = append(res.Records, where.tombstone())
		}
	}
	res.Records = append(res.Records, s.forgetStates()...)
	return res
}

// forgetStates returns the records of the share groups whose states are outdated.
func (s *Shard) forgetStates() (records []coordinator.Record) {
	var ids []string
	for id, g := range s.groups.All() {
		if g.Kind() == Share {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		records = append(records, s.find(id).(*share.Group).Tidy(s.c.o.Now())...)
	}
	return records
}

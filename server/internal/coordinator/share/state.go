package share

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// state is the stored state of a share partition. It is replaced as a whole and never changed.
type state struct {
	// snapshotEpoch counts the snapshots, stateEpoch the times that the state was initialized.
	snapshotEpoch, stateEpoch int32
	// leaderEpoch is that of the last leader of the partition that has read the state, fence the highest one that was ever seen.
	leaderEpoch, fence int32
	// start is the share-partition start offset, or -1 if the group has yet to determine it.
	start int64
	// startMs is the time at which the group starts while start is unknown, or 0 if the group's settings decide.
	startMs int64
	// complete is the number of records after start whose delivery is complete, or -1 if the leader did not report it.
	complete int32
	// batches are in order, and do not overlap.
	batches []batch
	// writtenMs is the time of the snapshot, createdMs that of the last one which was made for a write.
	createdMs, writtenMs int64
	// stamp is the topic's IncarnationStamp, or 0 if Kafka or an earlier release has written the snapshot.
	stamp int64

	// updates is the number of update records since the snapshot, and at is the offset of the snapshot.
	updates int
	at      int64
}

// unknown is the value of a start offset or a number of records that is not known.
const unknown = -1

// superseded reports whether the state belongs to a deleted topic whose id now belongs to a cluster link's copy. t and topic may be nil.
func (t *state) superseded(topic *metadata.Topic) bool {
	return t != nil && topic.CreatedAfter(metadata.StampOrWriteTime(t.stamp, t.createdMs))
}

// merged is the state after an update.
//
// An update never lowers the start offset, because the states of the records before it were dropped. A leader asks for that after a write
// was stored but not answered; a write that arrives late does, too.
func (t *state) merged(v *wire.ShareUpdateValue) *state {
	next := *t
	next.start = max(t.start, v.StartOffset)
	if next.start != unknown {
		next.startMs = 0
	}
	if v.LeaderEpoch != unknown {
		next.leaderEpoch = v.LeaderEpoch
	}
	next.fence = max(t.fence, v.LeaderEpoch)
	next.complete = v.DeliveryCompleteCount
	next.batches = combined(slices.Concat(t.batches, converted[batch](v.StateBatches)), next.start)
	if v.StartOffset != unknown && v.StartOffset < t.start { // the leader has counted from its own start offset
		next.complete = count(next.batches, (*batch).finished)
	}
	next.updates++
	return &next
}

// restored is the state of a snapshot. before is the previous state, or nil.
func restored(v *wire.ShareSnapshotValue, before *state, offset int64) *state {
	t := &state{
		snapshotEpoch: v.SnapshotEpoch, stateEpoch: v.StateEpoch, leaderEpoch: v.LeaderEpoch, fence: v.LeaderEpoch, start: v.StartOffset,
		complete: v.DeliveryCompleteCount, batches: converted[batch](v.StateBatches), createdMs: v.CreateTimestamp, writtenMs: v.WriteTimestamp, at: offset,
		stamp: v.TopicStamp, startMs: v.StartTimestamp,
	}
	if before != nil {
		t.fence = max(t.fence, before.fence)
	}
	return t
}

// snapshot is the record that holds a state as a whole.
func (t *state) snapshot(k Key) coordinator.Record {
	return coordinator.Record{
		Key: &wire.ShareSnapshotKey{GroupID: k.Group, TopicID: k.Topic, Partition: k.Partition},
		Value: &wire.ShareSnapshotValue{
			SnapshotEpoch: t.snapshotEpoch, StateEpoch: t.stateEpoch, LeaderEpoch: t.leaderEpoch, StartOffset: t.start, DeliveryCompleteCount: t.complete,
			CreateTimestamp: t.createdMs, WriteTimestamp: t.writtenMs, StateBatches: converted[wire.ShareSnapshotValueStateBatches](t.batches),
			TopicStamp: t.stamp, StartTimestamp: t.startMs,
		},
	}
}

// tombstone is the record that deletes a state.
func tombstone(k Key) coordinator.Record {
	return coordinator.Record{Key: &wire.ShareSnapshotKey{GroupID: k.Group, TopicID: k.Topic, Partition: k.Partition}}
}

// Replay implements coordinator.Machine.
func (s *Shard) Replay(offset int64, _ coordinator.Producer, r coordinator.Record) error {
	switch key := r.Key.(type) {
	case *wire.ShareSnapshotKey:
		k := Key{key.GroupID, key.TopicID, key.Partition}
		if r.Value == nil {
			before := s.emptied
			s.states.Delete(k)
			s.emptied = offset + 1
			s.journal.Did(func() { s.emptied = before })
			return nil
		}
		value, ok := r.Value.(*wire.ShareSnapshotValue)
		if !ok {
			return fmt.Errorf("the value %T does not belong to the key %T", r.Value, r.Key)
		}
		s.states.Set(k, restored(value, s.find(k), offset))
	case *wire.ShareUpdateKey:
		k := Key{key.GroupID, key.TopicID, key.Partition}
		if r.Value == nil {
			return nil // updates are never deleted alone
		}
		value, ok := r.Value.(*wire.ShareUpdateValue)
		if !ok {
			return fmt.Errorf("the value %T does not belong to the key %T", r.Value, r.Key)
		}
		t := s.find(k)
		if t == nil { // the snapshot before it is lost; what the update says is better than nothing
			t = &state{snapshotEpoch: value.SnapshotEpoch, start: unknown, complete: unknown, at: offset}
		}
		s.states.Set(k, t.merged(value))
	default:
		return fmt.Errorf("the key %T does not belong to the state of a share group", r.Key)
	}
	return nil
}

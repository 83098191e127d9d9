package controller

import (
	"hash/fnv"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file changes the state of linked partitions. A link replicates topics from a source cluster, and the local topic is called a
// copy. A promotion ends the replication, and makes the copy writable. metadata.LinkState describes the states and their
// transitions.

// A copy stores the source's leader epochs in its log. Its own leader epoch must never be lower than those, because clients would
// then ignore its metadata as stale.
const (
	// linkEpochRounding applies when the leader epoch in the source cluster has passed that of the local copy: the copy's epoch is
	// then raised to the next multiple of this value. Most later elections at the source then need no metadata change in this
	// cluster.
	linkEpochRounding = 64
	// promotionEpochRange is the size of a range of leader epochs. When a copy is promoted (made writable), its epoch jumps into the
	// next range, at a position that is derived from the cluster id. So neither the source nor another promoted copy uses the same
	// epoch for different records.
	promotionEpochRange = linkproto.PromotedEpoch
	// maxLeaderEpoch is the highest leader epoch that a copy may get when it is promoted (made writable). It leaves enough epochs
	// below MaxInt32 for later elections.
	maxLeaderEpoch = math.MaxInt32 - promotionEpochRange
)

// promotedEpoch returns the first leader epoch of a linked partition after its promotion, which ends the replication from the source
// cluster and makes the partition writable.
func promotedEpoch(current int32, clusterID string) (int32, error) {
	hash := fnv.New32a()
	hash.Write([]byte(clusterID))
	epoch := (int64(current)/promotionEpochRange+1)*promotionEpochRange + int64(hash.Sum32()%promotionEpochRange)
	if epoch > maxLeaderEpoch {
		return 0, kafka.InvalidConfig.Errorf("the leader epoch %d is too high for another promotion", current)
	}
	return int32(epoch), nil
}

// fullPartitionRecord returns a record that sets the link state and the leader epoch of a partition. It is a whole PartitionRecord,
// because a PartitionChangeRecord cannot set the leader epoch to a given value.
func (v *view) fullPartitionRecord(t *metadata.Topic, number int32, state metadata.LinkState, leaderEpoch int32, c metadata.LinkCopy) record {
	p := t.Partition(number)
	r := p.Record(t.ID, number)
	r.Link, r.LeaderEpoch = int8(state), leaderEpoch
	r.PartitionEpoch++
	if p.Link == metadata.LinkRestarting && state != p.Link { // replicas outside the ISR may still have the earlier copy
		r.EligibleLeaderReplicas = nil
	}
	c.WriteToRecord(&r)
	return record{&r, v.partitionVersion()}
}

// newCopy returns the state of a copy that starts from an empty log now. earlier is the copy that it replaces, if
// any. The link generation, which distinguishes successive copies of a partition, comes from the clock: a copy that
// is deleted and created again has the same topic id, and the metadata keeps nothing of the deleted one.
func (v *view) newCopy(earlier metadata.LinkCopy) metadata.LinkCopy {
	c := metadata.LinkCopy{CompleteMs: v.now.UnixMilli(), Tiered: earlier.Tiered}
	c.Generation = max(c.CompleteMs, earlier.Generation+1)
	return c
}

// alterLinkState handles the link fields of an AlterPartition request, by which the leader of a linked partition changes the link state
// or raises the leader epoch. The caller has checked the request's epochs. Repeating a request changes nothing.
//
// LinkOpen requests the end of a transitional state, LinkRestart a new replication from an empty log, and LinkRaise a leader epoch
// of at least that value. LinkCompleteMs, LinkCompleteEnd and LinkStale update the corresponding fields of metadata.LinkCopy.
func (v *view) alterLinkState(t *metadata.Topic, r *wire.AlterPartitionRequestPartitions,
	result *wire.AlterPartitionResponsePartitions) ([]record, error) {
	p := t.Partition(r.PartitionIndex)
	state, epoch, c := p.Link, p.LeaderEpoch, p.LinkCopy()
	switch {
	case r.LinkOpen && state == metadata.LinkBecomingWritable:
		state, c.CompleteMs, c.CompleteEnd = metadata.LinkNone, r.LinkCompleteMs, r.LinkCompleteEnd
	case r.LinkOpen && state == metadata.LinkRestarting:
		state = metadata.LinkCopying
	case r.LinkOpen && state == metadata.LinkBecomingReadOnly:
		state, epoch = metadata.LinkCopying, epoch+1
	case r.LinkOpen:
	case state != metadata.LinkCopying || r.LinkRaise > maxLeaderEpoch-2*promotionEpochRange:
		return nil, kafka.InvalidRequest
	case r.LinkRestart:
		state, epoch, c = metadata.LinkRestarting, epoch+1, v.newCopy(c)
	default:
		if r.LinkRaise > epoch {
			epoch = (r.LinkRaise/linkEpochRounding + 1) * linkEpochRounding
		}
		if r.LinkCompleteMs > 0 {
			c.CompleteMs, c.CompleteEnd = r.LinkCompleteMs, r.LinkCompleteEnd
		}
		c.Stale = c.Stale || r.LinkStale
	}
	result.LeaderID, result.LeaderEpoch, result.Isr = p.Leader, epoch, p.ISR
	result.LeaderRecoveryState, result.PartitionEpoch = p.RecoveryState, p.PartitionEpoch
	if state == p.Link && epoch == p.LeaderEpoch && c == p.LinkCopy() {
		return nil, nil
	}
	result.PartitionEpoch++
	return []record{v.fullPartitionRecord(t, r.PartitionIndex, state, epoch, c)}, nil
}

// endPromotions completes the promotion of linked topics, which turns read-only copies into writable topics. If the given records of
// an AlterPartition request make the last partitions of a topic writable, it appends the record that deletes the topic config
// kafka.TopicLinkOpening, the mark of a promotion in progress.
func (v *view) endPromotions(records []record) []record {
	var opened []kafka.TopicID
	for _, r := range records {
		if p, ok := r.message.(*wire.PartitionRecord); ok && p.Link == int8(metadata.LinkNone) && !slices.Contains(opened, p.TopicID) {
			opened = append(opened, p.TopicID)
		}
	}
	if len(opened) == 0 {
		return records
	}
	after := v.imageWith(records)
	for _, id := range opened {
		if t := after.TopicByID(id); !t.Linked() {
			records = append(records, configRecord(kafka.ResourceTopic, t.Name, kafka.TopicLinkOpening, nil))
		}
	}
	return records
}

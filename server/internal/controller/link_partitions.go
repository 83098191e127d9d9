package controller

import (
	"hash/fnv"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A copy keeps the leader epochs of its source in its log, and its own leader epoch is never below them: clients would ignore its metadata.
const (
	// raiseStep rounds a raised epoch up, so that an election at the source rarely costs one here.
	raiseStep = 64
	// promotionStep is the range of epochs that a promotion jumps into. The place in it comes from the cluster id, so that neither the
	// source nor another promoted copy uses the same epoch for other records.
	promotionStep = linkproto.PromotedEpoch
	// maxLeaderEpoch leaves room for elections below the largest epoch.
	maxLeaderEpoch = math.MaxInt32 - promotionStep
)

// promotedEpoch is the first leader epoch of a partition after its promotion.
func promotedEpoch(current int32, clusterID string) (int32, error) {
	hash := fnv.New32a()
	hash.Write([]byte(clusterID))
	epoch := (int64(current)/promotionStep+1)*promotionStep + int64(hash.Sum32()%promotionStep)
	if epoch > maxLeaderEpoch {
		return 0, kafka.InvalidConfig.Errorf("the leader epoch %d is too high for another promotion", current)
	}
	return int32(epoch), nil
}

// linkRecord changes the link state of a partition. It is a whole PartitionRecord, since only that can set a leader epoch.
func (v *view) linkRecord(t *metadata.Topic, number int32, state metadata.LinkState, leaderEpoch int32, c metadata.LinkCopy) record {
	p := t.Partition(number)
	r := p.Record(t.ID, number)
	r.Link, r.LeaderEpoch = int8(state), leaderEpoch
	r.PartitionEpoch++
	if p.Link == metadata.LinkRestarting && state != p.Link { // replicas outside the ISR may still have the earlier copy
		r.EligibleLeaderReplicas = nil
	}
	c.Put(&r)
	return record{&r, v.partitionVersion()}
}

// newCopy describes a copy that begins now, in the place of an earlier one or of none. The generation comes from the clock: a copy that
// is deleted and made again has the same topic id, and the metadata keeps nothing of the deleted one.
func (v *view) newCopy(earlier metadata.LinkCopy) metadata.LinkCopy {
	c := metadata.LinkCopy{CompleteMs: v.now.UnixMilli(), Tiered: earlier.Tiered}
	for b := range v.image.Brokers() {
		if b.Features[metadata.LinkFeature].Max < metadata.GenerationsLevel {
			return c
		}
	}
	c.Generation = max(c.CompleteMs, earlier.Generation+1)
	return c
}

// alterLinked decides what the leader of a linked partition asks for. The request has the current epochs. A repeated one changes nothing.
func (v *view) alterLinked(t *metadata.Topic, r *wire.AlterPartitionRequestPartitions,
	result *wire.AlterPartitionResponsePartitions) ([]record, error) {
	p := t.Partition(r.PartitionIndex)
	state, epoch, c := p.Link, p.LeaderEpoch, p.Copy()
	switch {
	case r.LinkOpen && state == metadata.LinkOpening:
		state, c.CompleteMs, c.CompleteEnd = metadata.LinkNone, r.LinkCompleteMs, r.LinkCompleteEnd
	case r.LinkOpen && state == metadata.LinkRestarting:
		state = metadata.LinkCopying
	case r.LinkOpen && state == metadata.LinkClosing:
		state, epoch = metadata.LinkCopying, epoch+1
	case r.LinkOpen:
	case state != metadata.LinkCopying || r.LinkRaise > maxLeaderEpoch-2*promotionStep:
		return nil, kafka.InvalidRequest
	case r.LinkRestart:
		state, epoch, c = metadata.LinkRestarting, epoch+1, v.newCopy(c)
	default:
		if r.LinkRaise > epoch {
			epoch = (r.LinkRaise/raiseStep + 1) * raiseStep
		}
		if r.LinkCompleteMs > 0 {
			c.CompleteMs, c.CompleteEnd = r.LinkCompleteMs, r.LinkCompleteEnd
		}
		c.Stale = c.Stale || r.LinkStale
	}
	result.LeaderID, result.LeaderEpoch, result.Isr = p.Leader, epoch, p.ISR
	result.LeaderRecoveryState, result.PartitionEpoch = p.RecoveryState, p.PartitionEpoch
	if state == p.Link && epoch == p.LeaderEpoch && c == p.Copy() {
		return nil, nil
	}
	result.PartitionEpoch++
	return []record{v.linkRecord(t, r.PartitionIndex, state, epoch, c)}, nil
}

// endPromotions adds to the records of an AlterPartition request those that end the promotion of topics whose last partitions they open.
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

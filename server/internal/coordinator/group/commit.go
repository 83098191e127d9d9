package group

import (
	"iter"
	"time"
	"unicode/utf16"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
)

// commitKnowsGroups is the first version of OffsetCommit that knows the errors of KIP-848.
const commitKnowsGroups = 9

// txnCommitKnowsGroups is the first version of TxnOffsetCommit that knows them.
const txnCommitKnowsGroups = 6

// OffsetCommit commits offsets. An error of the whole request is passed to done, and those of single partitions are in the response. The
// topics of the request must exist and have both name and id, as far as package api knows them.
func (c *Coordinator) OffsetCommit(request *wire.OffsetCommitRequest, version int16, done func(*wire.OffsetCommitResponse, error)) {
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		from := committer{request.MemberID, request.GroupInstanceID, request.GenerationIDOrMemberEpoch, false, version, committed(request.Topics)}
		if err := s.mayCommit(request.GroupID, from, now); err != nil {
			return coordinator.Result{}, func(error) { done(nil, err) }
		}
		expireMs := int64(-1)
		if request.RetentionTimeMs != -1 { // a retention time that has already passed counts too
			expireMs = now.UnixMilli() + request.RetentionTimeMs
		}
		response, res := &wire.OffsetCommitResponse{}, coordinator.Result{}
		for _, t := range request.Topics {
			topic := wire.OffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name}
			id, stamp := c.incarnation(t.Name)
			for _, p := range t.Partitions {
				where := groupPartition{request.GroupID, t.Name, p.PartitionIndex}
				one := wire.OffsetCommitResponsePartitions{PartitionIndex: p.PartitionIndex}
				one.ErrorCode = c.checkOffset(t.TopicID, id, p.CommittedMetadata)
				switch {
				case one.ErrorCode != kafka.None:
				case request.OnlyForward && s.isBeyond(where, p.CommittedOffset):
				case request.OnlyForward && s.offsets.unstable(where): // as the later record, it would win over the transaction's offset
					one.ErrorCode = kafka.UnstableOffsetCommit
				default:
					res.Records = append(res.Records, where.record(Offset{
						Offset: p.CommittedOffset, LeaderEpoch: p.CommittedLeaderEpoch, Metadata: text(p.CommittedMetadata),
						CommitMs: now.UnixMilli(), ExpireMs: expireMs, TopicID: id, TopicStamp: stamp,
					}))
				}
				topic.Partitions = append(topic.Partitions, one)
			}
			response.Topics = append(response.Topics, topic)
		}
		c.figures.commits.Add(int64(len(res.Records)))
		return res, func(err error) { done(response, err) }
	}, func(err error) { done(nil, err) })
}

// isBeyond reports whether OffsetFetch would return a greater offset.
func (s *Shard) isBeyond(where groupPartition, offset int64) bool {
	return s.fetchOffset(where, s.c.image.Load().Topic(where.topic), false).CommittedOffset > offset
}

// checkOffset returns the code that refuses one offset of a commit. requested is the id that its topic had when the request came, if known.
func (c *Coordinator) checkOffset(requested, present kafka.TopicID, metadata *string) kafka.ErrorCode {
	switch {
	case !requested.IsZero() && requested != present:
		return kafka.UnknownTopicOrPartition
	case c.tooLong(metadata):
		return kafka.OffsetMetadataTooLarge
	}
	return kafka.None
}

// tooLong reports whether a text is longer than offset.metadata.max.bytes allows, which Kafka takes for what Java takes for
// the length of a text.
func (c *Coordinator) tooLong(metadata *string) bool {
	limit := c.o.Config.OffsetMetadataMaxBytes
	return metadata != nil && len(*metadata) > limit && len(utf16.Encode([]rune(*metadata))) > limit
}

// committer describes the client that commits offsets.
type committer struct {
	memberID      string
	instance      *string
	epoch         int32
	transactional bool
	version       int16
	partitions    iter.Seq2[kafka.TopicID, int32]
}

// knowsGroups reports whether the client understands GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH. An older one gets ILLEGAL_GENERATION.
func (c *committer) knowsGroups() bool {
	if c.transactional {
		return c.version >= txnCommitKnowsGroups
	}
	return c.version >= commitKnowsGroups
}

// committed lists the partitions of a commit, by the ids of their topics.
func committed(topics []wire.OffsetCommitRequestTopics) iter.Seq2[kafka.TopicID, int32] {
	return func(yield func(kafka.TopicID, int32) bool) {
		for _, t := range topics {
			for _, p := range t.Partitions {
				if !yield(t.TopicID, p.PartitionIndex) {
					return
				}
			}
		}
	}
}

// sent lists the partitions of a commit in a transaction.
func (c *Coordinator) sent(topics []wire.TxnOffsetCommitRequestTopics) iter.Seq2[kafka.TopicID, int32] {
	return func(yield func(kafka.TopicID, int32) bool) {
		for _, t := range topics {
			id := c.topicID(t.Name)
			for _, p := range t.Partitions {
				if !yield(id, p.PartitionIndex) {
					return
				}
			}
		}
	}
}

// mayCommit finds the group and returns an error if it refuses the commit. A client that is not a member may commit to a group that
// does not exist: the commit creates it.
func (s *Shard) mayCommit(id string, from committer, now time.Time) error {
	g := s.find(id)
	if g == nil {
		switch {
		case from.epoch < 0:
			return nil
		case from.knowsGroups():
			return notFound(id)
		}
		return kafka.IllegalGeneration.Errorf("there is no group %q, and so no generation %d of it", id, from.epoch)
	}
	if err := g.CheckCommit(from.memberID, from.instance, from.epoch, from.transactional, from.version, from.partitions); err != nil {
		if kafka.CodeOf(err) == kafka.StaleMemberEpoch && !from.knowsGroups() {
			return kafka.IllegalGeneration.Errorf("%v", err)
		}
		return err
	}
	if g, ok := g.(*classic.Group); ok && !from.transactional {
		g.Heard(from.memberID, now) // a commit is as good as a heartbeat
	}
	return nil
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

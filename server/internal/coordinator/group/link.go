package group

import (
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// LinkCommit commits offsets that a link has read at its source. Topics are named by their ids. A group with members here is left alone
// (NON_EMPTY_GROUP, or UNKNOWN_MEMBER_ID where it lacks the source's offset for that reason), and so is an offset that a client
// has committed here (POLICY_VIOLATION). A topic that the link does not copy, as after its promotion, is refused with
// UNKNOWN_TOPIC_ID. kafka.NoOffset deletes an offset.
//
// In a standby, the response ends with the link's other topics in which the group has offsets. They have no partitions.
func (c *Coordinator) LinkCommit(request *wire.OffsetCommitRequest, done func(*wire.OffsetCommitResponse, error)) {
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		var refusal kafka.ErrorCode
		switch g := s.find(request.GroupID); {
		case g == nil:
		case g.Kind() == Share:
			refusal = kafka.InconsistentGroupProtocol
		case !g.Empty():
			refusal = kafka.NonEmptyGroup
		}
		response, res := &wire.OffsetCommitResponse{}, coordinator.Result{}
		for _, t := range request.Topics {
			topic := wire.OffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name}
			for _, p := range t.Partitions {
				code := refusal
				if code == kafka.None {
					code = s.copyOffset(request, t.TopicID, p, now, &res)
				} else if code == kafka.NonEmptyGroup && s.lacksOffset(request, t.TopicID, p) {
					code = kafka.UnknownMemberID
				}
				topic.Partitions = append(topic.Partitions, wire.OffsetCommitResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: code})
			}
			response.Topics = append(response.Topics, topic)
		}
		if refusal == kafka.None {
			response.Topics = append(response.Topics, s.otherCopies(request)...)
		}
		return res, func(err error) { done(response, err) }
	}, func(err error) { done(nil, err) })
}

// otherCopies returns the copies of a standby in which the group has offsets, and which a request does not name.
func (s *Shard) otherCopies(r *wire.OffsetCommitRequest) (others []wire.OffsetCommitResponseTopics) {
	image := s.c.image.Load()
	if !linkproto.IsStandby(image.Link(r.Link)) {
		return nil
	}
	named := make(map[kafka.TopicID]bool)
	for _, t := range r.Topics {
		named[t.TopicID] = true
	}
	for where := range s.offsets.of(r.GroupID) {
		if t := image.Topic(where.topic); t != nil && !named[t.ID] && image.LinkOf(t.Name) == r.Link {
			named[t.ID] = true
			others = append(others, wire.OffsetCommitResponseTopics{TopicID: t.ID, Name: t.Name})
		}
	}
	return others
}

// copyOffset adds the record of one offset to res, unless the group has that offset already.
func (s *Shard) copyOffset(r *wire.OffsetCommitRequest, id kafka.TopicID, p wire.OffsetCommitRequestPartitions,
	now time.Time, res *coordinator.Result) kafka.ErrorCode {
	image := s.c.image.Load()
	t := image.TopicByID(id)
	if t.Partition(p.PartitionIndex) == nil || image.LinkOf(t.Name) != r.Link {
		return kafka.UnknownTopicID
	}
	where := groupPartition{r.GroupID, t.Name, p.PartitionIndex}
	if s.c.tooLong(p.CommittedMetadata) {
		return kafka.OffsetMetadataTooLarge
	}
	theirs := Offset{Offset: p.CommittedOffset, LeaderEpoch: p.CommittedLeaderEpoch, Metadata: text(p.CommittedMetadata),
		CommitMs: now.UnixMilli(), ExpireMs: -1, TopicID: id, TopicStamp: t.IncarnationStamp(), Linked: true}
	ours, has := s.offsets.get(where)
	replaceable := replaces(theirs, ours, image, t.Name)
	same := ours.Offset == theirs.Offset && ours.LeaderEpoch == theirs.LeaderEpoch && ours.Metadata == theirs.Metadata
	switch {
	case s.offsets.unstable(where) && linkproto.IsStandby(image.Link(r.Link)):
		return kafka.UnstableOffsetCommit
	case s.offsets.unstable(where):
		return kafka.PolicyViolation
	case theirs.Offset == kafka.NoOffset:
		if has && replaceable {
			res.Records = append(res.Records, where.tombstone())
		}
		return kafka.None
	case !has || s.superseded(ours, t):
	case same && theirs.CommitMs-ours.CommitMs < s.c.o.Config.OffsetsRetention.Milliseconds()/2: // else it would expire while the source has it
		return kafka.None
	case !same && !replaceable:
		return kafka.PolicyViolation
	default:
		theirs.Linked = replaceable // with its new time, a renewed offset would count as one that a client has committed since
	}
	res.Records = append(res.Records, where.record(theirs))
	return kafka.None
}

// lacksOffset reports whether copyOffset would give the group another position in a partition.
func (s *Shard) lacksOffset(r *wire.OffsetCommitRequest, id kafka.TopicID, p wire.OffsetCommitRequestPartitions) bool {
	image := s.c.image.Load()
	t := image.TopicByID(id)
	if t == nil || image.LinkOf(t.Name) != r.Link {
		return false
	}
	where, theirs := groupPartition{r.GroupID, t.Name, p.PartitionIndex}, Offset{Offset: p.CommittedOffset}
	ours, has := s.offsets.get(where)
	switch {
	case s.offsets.unstable(where):
		return false
	case !has || s.superseded(ours, t):
		return theirs.Offset != kafka.NoOffset
	}
	return ours.Offset != theirs.Offset && replaces(theirs, ours, image, t.Name)
}

// replaces reports whether the offset of the source replaces ours. A topic that was linked back has commits of clients
// from when it was the original: those give way. A later commit gives way once the group has come further at the source.
// In a standby, every commit gives way.
func replaces(theirs, ours Offset, image *metadata.Image, topic string) bool {
	if ours.Linked || linkproto.IsStandby(image.Link(image.LinkOf(topic))) {
		return true
	}
	sinceMs, err := config.ParseInt64(image.Config(kafka.ResourceTopic, topic)[kafka.TopicLinkSince])
	return err == nil && (ours.CommitMs <= sinceMs || theirs.Offset > ours.Offset)
}

package group

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// OffsetFetch returns the committed offsets of a group in the requested partitions or, without topics, in all of them. With stable, an
// offset that an open transaction may still replace is reported as unstable (KIP-447).
func (c *Coordinator) OffsetFetch(request *wire.OffsetFetchRequestGroups, stable bool, done func(*wire.OffsetFetchResponseGroups, error)) {
	run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		response, err := s.fetchOffsets(request, stable)
		return coordinator.Result{}, func(failed error) {
			if failed != nil {
				err = failed
			}
			done(response, err)
		}
	}, func(err error) { done(nil, err) })
}

func (s *Shard) fetchOffsets(request *wire.OffsetFetchRequestGroups, stable bool) (*wire.OffsetFetchResponseGroups, error) {
	response := &wire.OffsetFetchResponseGroups{GroupID: request.GroupID}
	if g := s.find(request.GroupID); g != nil {
		if err := g.CheckFetch(request.MemberID, request.MemberEpoch); err != nil {
			return nil, err
		}
	} // a group that does not exist has committed nothing
	if request.Topics == nil {
		response.Topics = s.fetchAll(request.GroupID, stable)
		return response, nil
	}
	for _, t := range request.Topics {
		topic, requested := wire.OffsetFetchResponseGroupsTopics{TopicID: t.TopicID, Name: t.Name}, s.c.image.Load().Topic(t.Name)
		if !t.TopicID.IsZero() && (requested == nil || requested.ID != t.TopicID) { // it was deleted since the request came
			requested = &metadata.Topic{Name: t.Name, ID: t.TopicID}
		}
		for _, p := range t.PartitionIndexes {
			topic.Partitions = append(topic.Partitions, s.fetchOffset(groupPartition{request.GroupID, t.Name, p}, requested, stable))
		}
		response.Topics = append(response.Topics, topic)
	}
	return response, nil
}

// fetchAll lists the partitions in which a group has committed an offset.
func (s *Shard) fetchAll(group string, stable bool) (topics []wire.OffsetFetchResponseGroupsTopics) {
	var name string
	var present *metadata.Topic
	for where, committed := range s.offsets.of(group) {
		if where.topic != name {
			name, present = where.topic, s.c.image.Load().Topic(where.topic)
		}
		if s.superseded(committed, present) {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].Name != name {
			topics = append(topics, wire.OffsetFetchResponseGroupsTopics{Name: name})
		}
		topic := &topics[len(topics)-1]
		topic.Partitions = append(topic.Partitions, s.fetchOffset(where, present, stable))
	}
	return topics
}

// fetchOffset is the answer for one partition of a topic, which is nil if it does not exist. It never returns an offset of an
// earlier topic with the same name.
func (s *Shard) fetchOffset(where groupPartition, topic *metadata.Topic, stable bool) wire.OffsetFetchResponseGroupsTopicsPartitions {
	none := ""
	one := wire.OffsetFetchResponseGroupsTopicsPartitions{PartitionIndex: where.partition, CommittedOffset: kafka.NoOffset, CommittedLeaderEpoch: kafka.NoEpoch, Metadata: &none}
	committed, ok := s.offsets.get(where)
	switch {
	case stable && s.offsets.unstable(where):
		one.ErrorCode = kafka.UnstableOffsetCommit
	case ok && !s.superseded(committed, topic):
		one.CommittedOffset, one.CommittedLeaderEpoch, one.Metadata = committed.Offset, committed.LeaderEpoch, &committed.Metadata
	}
	return one
}

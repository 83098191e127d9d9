package link

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A standby cluster deletes a group's committed offsets for each linked topic in which the group has no offsets at the source. Otherwise the
// group would skip records after a failover: see addDeletions. A group that the source lacks may be this cluster's own, and keeps its offsets.

// deleteLeftovers deletes these offsets for one group. The OffsetCommit response names all copies in which the group has offsets in this cluster,
// and atSource names the topics in which it has offsets at the source. After a failure, the checks name the offsets, and the next round tries
// again.
func (r *runner) deleteLeftovers(ctx context.Context, s *step, group string, atSource []string, response *wire.OffsetCommitResponse) {
	var topics []string
	for _, named := range response.Topics {
		t := s.image.TopicByID(named.TopicID)
		if t != nil && len(named.Partitions) == 0 && s.takesOffsets(t.Name) && !slices.Contains(atSource, t.Name) {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return
	}
	if _, err := r.m.o.Cluster.Commit(ctx, s.deletion(group, topics...)); err == nil {
		r.log.Info("a standby cluster link has deleted committed offsets that the consumer group does not have in the source cluster",
			"group", group, "topics", kafka.SomeOf(topics))
	}
}

// clearGroups deletes the leftovers of groups that exist at the source, and have no offsets in any copied topic there.
func (r *runner) clearGroups(ctx context.Context, s *step, groups []string) {
	if len(groups) == 0 || !linkproto.IsStandby(s.image.Link(s.link)) {
		return
	}
	names := s.source.names()
	first := slices.IndexFunc(names, s.takesOffsets) // a commit must name a topic
	if first < 0 {
		return
	}
	each(len(groups), func(i int) {
		if response, err := r.m.o.Cluster.Commit(ctx, s.deletion(groups[i], names[first])); err == nil {
			r.deleteLeftovers(ctx, s, groups[i], nil, response)
		}
	})
}

// deletion returns the request that deletes all offsets of a group in some copies.
func (s *step) deletion(group string, topics ...string) *wire.OffsetCommitRequest {
	request := wire.NewOffsetCommitRequest()
	request.GroupID, request.Link = group, s.link
	for _, name := range topics {
		request.Topics = append(request.Topics, wire.OffsetCommitRequestTopics{TopicID: s.image.Topic(name).ID, Name: name})
	}
	s.addDeletions(request, nil)
	return request
}

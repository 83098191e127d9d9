package share

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Describe describes the group with its members.
func (g *Group) Describe(now time.Time) wire.ShareGroupDescribeResponseGroups {
	one := wire.NewShareGroupDescribeResponseGroups()
	one.GroupID, one.GroupState, one.GroupEpoch, one.AssignmentEpoch, one.AssignorName = g.ID, g.State(now), g.Epoch, g.TargetEpoch, assignor
	for _, m := range g.members.All() {
		member := wire.ShareGroupDescribeResponseMembers{MemberID: m.ID, RackID: m.Rack, MemberEpoch: m.epoch, ClientID: m.ClientID, ClientHost: m.Host, SubscribedTopicNames: m.Topics}
		for _, t := range m.assigned {
			if topic := g.env.Image().TopicByID(t.Topic); topic != nil {
				member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions, wire.ShareGroupDescribeResponseTopicPartitions{TopicID: t.Topic, TopicName: topic.Name, Partitions: t.Partitions})
			}
		}
		one.Members = append(one.Members, member)
	}
	return one
}

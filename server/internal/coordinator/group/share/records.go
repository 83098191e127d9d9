package share

import (
	"cmp"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
)

func (g *Group) epochRecord(epoch int32, hash int64) coordinator.Record {
	return coordinator.Record{Key: &wire.ShareGroupMetadataKey{GroupID: g.ID}, Value: &wire.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: hash}}
}

func (g *Group) memberRecord(m *Member) coordinator.Record {
	return coordinator.Record{
		Key:   &wire.ShareGroupMemberMetadataKey{GroupID: g.ID, MemberID: m.ID},
		Value: &wire.ShareGroupMemberMetadataValue{RackID: m.Rack, ClientID: m.ClientID, ClientHost: m.Host, SubscribedTopicNames: m.Topics},
	}
}

// stable is the only state of a member of a share group, as it is stored.
const stable int8 = 0

func (g *Group) currentRecord(m *Member) coordinator.Record {
	v := &wire.ShareGroupCurrentMemberAssignmentValue{MemberEpoch: m.epoch, PreviousMemberEpoch: m.before, State: stable}
	for _, t := range m.assigned {
		v.AssignedPartitions = append(v.AssignedPartitions, wire.ShareGroupCurrentMemberAssignmentValueAssignedPartitions{TopicID: t.Topic, Partitions: t.Partitions})
	}
	return coordinator.Record{Key: &wire.ShareGroupCurrentMemberAssignmentKey{GroupID: g.ID, MemberID: m.ID}, Value: v}
}

func (g *Group) targetRecord(member string, p assign.Partitions) coordinator.Record {
	v := &wire.ShareGroupTargetAssignmentMemberValue{}
	for _, t := range p {
		v.TopicPartitions = append(v.TopicPartitions, wire.ShareGroupTargetAssignmentMemberValueTopicPartitions{TopicID: t.Topic, Partitions: t.Partitions})
	}
	return coordinator.Record{Key: &wire.ShareGroupTargetAssignmentMemberKey{GroupID: g.ID, MemberID: member}, Value: v}
}

func (g *Group) targetEpochRecord(epoch int32, ms int64) coordinator.Record {
	return coordinator.Record{
		Key:   &wire.ShareGroupTargetAssignmentMetadataKey{GroupID: g.ID},
		Value: &wire.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: ms},
	}
}

// unnamed is how Kafka stores a topic whose name it does not know any more.
const unnamed = "<UNKNOWN>"

func (g *Group) statesRecord(s *states) coordinator.Record {
	name := func(id kafka.TopicID) string {
		if t := g.env.Image().TopicByID(id); t != nil {
			return t.Name
		}
		if name, known := g.states().names[id]; known {
			return name
		}
		return unnamed
	}
	stamp := func(id kafka.TopicID) int64 { // a deleted topic keeps its own
		return cmp.Or(g.env.Image().TopicByID(id).IncarnationStamp(), s.stamps[id])
	}
	v := &wire.ShareGroupStatePartitionMetadataValue{StartTimes: g.storedStarts(s)}
	for _, t := range s.initializing {
		v.InitializingTopics = append(v.InitializingTopics, wire.ShareGroupStatePartitionMetadataValueInitializingTopics{
			TopicID: t.Topic, TopicName: name(t.Topic), Partitions: t.Partitions, TopicStamp: stamp(t.Topic),
		})
	}
	for _, t := range s.initialized {
		v.InitializedTopics = append(v.InitializedTopics, wire.ShareGroupStatePartitionMetadataValueInitializedTopics{
			TopicID: t.Topic, TopicName: name(t.Topic), Partitions: t.Partitions, TopicStamp: stamp(t.Topic),
		})
	}
	for _, id := range s.deleting {
		v.DeletingTopics = append(v.DeletingTopics, wire.ShareGroupStatePartitionMetadataValueDeletingTopics{TopicID: id, TopicName: name(id)})
	}
	return coordinator.Record{Key: &wire.ShareGroupStatePartitionMetadataKey{GroupID: g.ID}, Value: v}
}

// memberTombstones delete a member, its assignment first.
func (g *Group) memberTombstones(id string) []coordinator.Record {
	return []coordinator.Record{
		{Key: &wire.ShareGroupCurrentMemberAssignmentKey{GroupID: g.ID, MemberID: id}},
		{Key: &wire.ShareGroupTargetAssignmentMemberKey{GroupID: g.ID, MemberID: id}},
		{Key: &wire.ShareGroupMemberMetadataKey{GroupID: g.ID, MemberID: id}},
	}
}

// Tombstones implements group.Group: a group without members is deleted.
func (g *Group) Tombstones() []coordinator.Record {
	return []coordinator.Record{
		{Key: &wire.ShareGroupTargetAssignmentMetadataKey{GroupID: g.ID}},
		{Key: &wire.ShareGroupStatePartitionMetadataKey{GroupID: g.ID}},
		{Key: &wire.ShareGroupMetadataKey{GroupID: g.ID}},
	}
}

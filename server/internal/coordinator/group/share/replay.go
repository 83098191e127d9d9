package share

import (
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
)

// GroupOf returns the group that a record of a share group is about, false for any other record.
func GroupOf(r coordinator.Record) (string, bool) {
	switch k := r.Key.(type) {
	case *wire.ShareGroupMetadataKey:
		return k.GroupID, true
	case *wire.ShareGroupMemberMetadataKey:
		return k.GroupID, true
	case *wire.ShareGroupTargetAssignmentMetadataKey:
		return k.GroupID, true
	case *wire.ShareGroupTargetAssignmentMemberKey:
		return k.GroupID, true
	case *wire.ShareGroupCurrentMemberAssignmentKey:
		return k.GroupID, true
	case *wire.ShareGroupStatePartitionMetadataKey:
		return k.GroupID, true
	}
	return "", false
}

// Replay changes the group by one of its records. The caller handles a tombstone of the group itself.
func (g *Group) Replay(r coordinator.Record) {
	switch k := r.Key.(type) {
	case *wire.ShareGroupMetadataKey:
		if v, ok := r.Value.(*wire.ShareGroupMetadataValue); ok {
			g.SetEpoch(v.Epoch, v.MetadataHash)
		}
	case *wire.ShareGroupMemberMetadataKey:
		v, _ := r.Value.(*wire.ShareGroupMemberMetadataValue)
		g.replayMember(k.MemberID, v)
	case *wire.ShareGroupTargetAssignmentMetadataKey:
		if v, ok := r.Value.(*wire.ShareGroupTargetAssignmentMetadataValue); ok {
			g.SetTargetEpoch(v.AssignmentEpoch, v.AssignmentTimestamp)
		}
	case *wire.ShareGroupTargetAssignmentMemberKey:
		v, ok := r.Value.(*wire.ShareGroupTargetAssignmentMemberValue)
		if !ok {
			g.Target.Delete(k.MemberID)
			return
		}
		set := assign.Set{}
		for _, t := range v.TopicPartitions {
			add(set, t.TopicID, t.Partitions)
		}
		g.Target.Set(k.MemberID, set.Partitions())
	case *wire.ShareGroupCurrentMemberAssignmentKey:
		v, _ := r.Value.(*wire.ShareGroupCurrentMemberAssignmentValue)
		g.replayCurrent(k.MemberID, v)
	case *wire.ShareGroupStatePartitionMetadataKey:
		v, _ := r.Value.(*wire.ShareGroupStatePartitionMetadataValue)
		before := g.stored
		g.stored = statesOf(v)
		if g.stored.initializing != nil {
			g.requestCount++
		}
		g.env.Journal.Did(func() { g.stored = before })
	}
}

func add(to assign.Set, topic kafka.TopicID, partitions []int32) {
	for _, p := range partitions {
		to.Add(topic, p)
	}
}

func (g *Group) replayMember(id string, v *wire.ShareGroupMemberMetadataValue) {
	old, known := g.members.Get(id)
	if v == nil {
		if known {
			g.Topics.Count(old.Topics, nil)
			g.members.Delete(id)
		}
		return
	}
	m := &Member{ID: id}
	if known {
		*m = *old
	}
	before := m.Topics
	m.Rack, m.ClientID, m.Host, m.Topics = v.RackID, v.ClientID, v.ClientHost, sorted(v.SubscribedTopicNames)
	g.Topics.Count(before, m.Topics)
	g.members.Set(id, m)
}

func (g *Group) replayCurrent(id string, v *wire.ShareGroupCurrentMemberAssignmentValue) {
	old, known := g.members.Get(id)
	if !known {
		if v == nil {
			return // the member's own tombstone may have been compacted to before this one
		}
		old = &Member{ID: id} // its metadata follows: that record was written again, and the older one was compacted away
	}
	m := *old
	m.epoch, m.before, m.assigned = leaveEpoch, leaveEpoch, nil
	if v != nil {
		set := assign.Set{}
		for _, t := range v.AssignedPartitions {
			add(set, t.TopicID, t.Partitions)
		}
		m.epoch, m.before, m.assigned = v.MemberEpoch, v.PreviousMemberEpoch, set.Partitions()
	}
	g.members.Set(id, &m)
}

// statesOf reads the states out of their record, nil for none.
func statesOf(v *wire.ShareGroupStatePartitionMetadataValue) *states {
	s := &states{names: map[kafka.TopicID]string{}, stamps: map[kafka.TopicID]int64{}}
	if v == nil {
		return s
	}
	s.recorded, s.starts = true, startTimes{}
	for _, t := range v.StartTimes {
		s.starts[strings.Clone(t.TopicName)] = t.Timestamp
	}
	initializing, initialized := assign.Set{}, assign.Set{}
	for _, t := range v.InitializingTopics {
		add(initializing, t.TopicID, t.Partitions)
		s.names[t.TopicID], s.stamps[t.TopicID] = strings.Clone(t.TopicName), t.TopicStamp
	}
	for _, t := range v.InitializedTopics {
		add(initialized, t.TopicID, t.Partitions)
		s.names[t.TopicID], s.stamps[t.TopicID] = strings.Clone(t.TopicName), t.TopicStamp
	}
	for _, t := range v.DeletingTopics {
		s.deleting = append(s.deleting, t.TopicID)
		s.names[t.TopicID] = strings.Clone(t.TopicName)
	}
	s.initializing, s.initialized = initializing.Partitions(), initialized.Partitions()
	return s
}

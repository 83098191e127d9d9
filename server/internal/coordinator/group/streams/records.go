package streams

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams/topology"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/tasks"
)

func (g *Group) epochRecord(epoch int32, hash int64, d details) coordinator.Record {
	v := &wire.StreamsGroupMetadataValue{
		Epoch: epoch, MetadataHash: hash, ValidatedTopologyEpoch: d.validated, StoredDescriptionTopologyEpoch: d.stored, FailedDescriptionTopologyEpoch: d.failed,
		LastAssignmentConfigs: []wire.StreamsGroupMetadataValueLastAssignmentConfigs{},
	}
	for _, s := range d.settings {
		v.LastAssignmentConfigs = append(v.LastAssignmentConfigs, wire.StreamsGroupMetadataValueLastAssignmentConfigs{Key: s.key, Value: s.value})
	}
	return coordinator.Record{Key: &wire.StreamsGroupMetadataKey{GroupID: g.ID}, Value: v}
}

func (g *Group) topologyRecord(t *topology.Topology) coordinator.Record {
	return coordinator.Record{Key: &wire.StreamsGroupTopologyKey{GroupID: g.ID}, Value: t.Value}
}

func (g *Group) memberRecord(m *Member) coordinator.Record {
	v := &wire.StreamsGroupMemberMetadataValue{
		InstanceID: m.Instance, RackID: m.Rack, ClientID: m.ClientID, ClientHost: m.Host, RebalanceTimeoutMs: m.RebalanceTimeoutMs, TopologyEpoch: m.TopologyEpoch, ProcessID: m.Process,
	}
	if m.Endpoint != nil {
		v.UserEndpoint = &wire.StreamsGroupMemberMetadataValueUserEndpoint{Host: m.Endpoint.host, Port: m.Endpoint.port}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
		v.ClientTags = append(v.ClientTags, wire.StreamsGroupMemberMetadataValueClientTags{Key: key, Value: m.Tags[key]})
	}
	return coordinator.Record{Key: &wire.StreamsGroupMemberMetadataKey{GroupID: g.ID, MemberID: m.ID}, Value: v}
}

func (g *Group) currentRecord(m *Member) coordinator.Record {
	v := &wire.StreamsGroupCurrentMemberAssignmentValue{
		MemberEpoch: m.epoch, PreviousMemberEpoch: m.before, State: int8(m.state),
		ActiveTasks:                  dated[wire.StreamsGroupCurrentMemberAssignmentValueActiveTasks](m.assigned.Active, m.since),
		StandbyTasks:                 dated[wire.StreamsGroupCurrentMemberAssignmentValueStandbyTasks](m.assigned.Standby, nil),
		WarmupTasks:                  dated[wire.StreamsGroupCurrentMemberAssignmentValueWarmupTasks](m.assigned.Warmup, nil),
		ActiveTasksPendingRevocation: dated[wire.StreamsGroupCurrentMemberAssignmentValueActiveTasksPendingRevocation](m.revoking.Active, m.since),
		StandbyTasksPendingRevocation: dated[wire.StreamsGroupCurrentMemberAssignmentValueStandbyTasksPendingRevocation](
			m.revoking.Standby, nil),
		WarmupTasksPendingRevocation: dated[wire.StreamsGroupCurrentMemberAssignmentValueWarmupTasksPendingRevocation](m.revoking.Warmup, nil),
	}
	return coordinator.Record{Key: &wire.StreamsGroupCurrentMemberAssignmentKey{GroupID: g.ID, MemberID: m.ID}, Value: v}
}

// taskIDs is how a record lists the tasks of a subtopology, with the epochs in which a member got them if they are active.
type taskIDs = struct {
	SubtopologyID    string
	Partitions       []int32
	AssignmentEpochs []int32
}

// dated lists tasks as a record does; since is nil for tasks that are not active.
func dated[T ~struct {
	SubtopologyID    string
	Partitions       []int32
	AssignmentEpochs []int32
}](set tasks.Set, since map[tasks.ID]int32) []T {
	var list []T
	for subtopology, partitions := range set.BySubtopology() {
		one := taskIDs{SubtopologyID: subtopology, Partitions: partitions}
		if since != nil {
			for _, p := range partitions {
				one.AssignmentEpochs = append(one.AssignmentEpochs, since[tasks.ID{Subtopology: subtopology, Partition: p}])
			}
		}
		list = append(list, T(one))
	}
	return list
}

func (g *Group) targetRecord(member string, a tasks.Assignment) coordinator.Record {
	return coordinator.Record{Key: &wire.StreamsGroupTargetAssignmentMemberKey{GroupID: g.ID, MemberID: member}, Value: &wire.StreamsGroupTargetAssignmentMemberValue{
		ActiveTasks:  tasks.List[wire.StreamsGroupTargetAssignmentMemberValueActiveTasks](a.Active),
		StandbyTasks: tasks.List[wire.StreamsGroupTargetAssignmentMemberValueStandbyTasks](a.Standby),
		WarmupTasks:  tasks.List[wire.StreamsGroupTargetAssignmentMemberValueWarmupTasks](a.Warmup),
	}}
}

func (g *Group) targetEpochRecord(epoch int32, ms int64) coordinator.Record {
	return coordinator.Record{
		Key:   &wire.StreamsGroupTargetAssignmentMetadataKey{GroupID: g.ID},
		Value: &wire.StreamsGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: ms},
	}
}

// memberTombstones delete a member, its assignment first.
func (g *Group) memberTombstones(id string) []coordinator.Record {
	return []coordinator.Record{
		{Key: &wire.StreamsGroupCurrentMemberAssignmentKey{GroupID: g.ID, MemberID: id}},
		{Key: &wire.StreamsGroupTargetAssignmentMemberKey{GroupID: g.ID, MemberID: id}},
		{Key: &wire.StreamsGroupMemberMetadataKey{GroupID: g.ID, MemberID: id}},
	}
}

// Tombstones implements group.Group: a group without members is deleted.
func (g *Group) Tombstones() []coordinator.Record {
	return []coordinator.Record{
		{Key: &wire.StreamsGroupTargetAssignmentMetadataKey{GroupID: g.ID}},
		{Key: &wire.StreamsGroupMetadataKey{GroupID: g.ID}},
		{Key: &wire.StreamsGroupTopologyKey{GroupID: g.ID}},
	}
}

package streams

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams/topology"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/tasks"
)

// GroupOf returns the group that a record of a streams group is about, false for any other record.
func GroupOf(r coordinator.Record) (string, bool) {
	switch k := r.Key.(type) {
	case *wire.StreamsGroupMetadataKey:
		return k.GroupID, true
	case *wire.StreamsGroupMemberMetadataKey:
		return k.GroupID, true
	case *wire.StreamsGroupTargetAssignmentMetadataKey:
		return k.GroupID, true
	case *wire.StreamsGroupTargetAssignmentMemberKey:
		return k.GroupID, true
	case *wire.StreamsGroupCurrentMemberAssignmentKey:
		return k.GroupID, true
	case *wire.StreamsGroupTopologyKey:
		return k.GroupID, true
	}
	return "", false
}

// Replay changes the group by one of its records. The caller handles a tombstone of the group itself.
func (g *Group) Replay(r coordinator.Record) {
	switch k := r.Key.(type) {
	case *wire.StreamsGroupMetadataKey:
		if v, ok := r.Value.(*wire.StreamsGroupMetadataValue); ok {
			g.SetEpoch(v.Epoch, v.MetadataHash)
			g.setDetails(v)
		}
	case *wire.StreamsGroupTopologyKey:
		before := g.topology
		g.topology = nil
		if v, ok := r.Value.(*wire.StreamsGroupTopologyValue); ok {
			whole := *v // the value itself is used again
			g.topology = topology.New(&whole)
		}
		g.env.Journal.Did(func() { g.topology = before })
	case *wire.StreamsGroupMemberMetadataKey:
		v, _ := r.Value.(*wire.StreamsGroupMemberMetadataValue)
		g.replayMember(k.MemberID, v)
	case *wire.StreamsGroupTargetAssignmentMetadataKey:
		if v, ok := r.Value.(*wire.StreamsGroupTargetAssignmentMetadataValue); ok {
			g.SetTargetEpoch(v.AssignmentEpoch, v.AssignmentTimestamp)
		}
	case *wire.StreamsGroupTargetAssignmentMemberKey:
		if v, ok := r.Value.(*wire.StreamsGroupTargetAssignmentMemberValue); ok {
			g.Target.Set(k.MemberID, tasks.Assignment{Active: tasks.Read(v.ActiveTasks), Standby: tasks.Read(v.StandbyTasks), Warmup: tasks.Read(v.WarmupTasks)})
		} else {
			g.Target.Delete(k.MemberID)
		}
	case *wire.StreamsGroupCurrentMemberAssignmentKey:
		v, _ := r.Value.(*wire.StreamsGroupCurrentMemberAssignmentValue)
		g.replayCurrent(k.MemberID, v)
	}
}

func (g *Group) setDetails(v *wire.StreamsGroupMetadataValue) {
	before := g.details
	g.details = details{validated: v.ValidatedTopologyEpoch, stored: v.StoredDescriptionTopologyEpoch, failed: v.FailedDescriptionTopologyEpoch}
	for _, s := range v.LastAssignmentConfigs {
		g.details.settings = append(g.details.settings, setting{s.Key, s.Value})
	}
	g.env.Journal.Did(func() { g.details = before })
}

func (g *Group) replayMember(id string, v *wire.StreamsGroupMemberMetadataValue) {
	old, known := g.members.Get(id)
	if known {
		g.static.Remove(old.Instance, id)
	}
	if v == nil {
		if known {
			g.members.Delete(id)
			if s := g.env.soft[g.ID]; s != nil {
				s.forget(id, g.members.Len() == 0)
			}
		}
		return
	}
	m := &Member{ID: id, state: stable}
	if known {
		*m = *old
	}
	m.Instance, m.Rack, m.ClientID, m.Host = v.InstanceID, v.RackID, v.ClientID, v.ClientHost
	m.RebalanceTimeoutMs, m.TopologyEpoch, m.Process, m.Endpoint = v.RebalanceTimeoutMs, v.TopologyEpoch, v.ProcessID, nil
	if v.UserEndpoint != nil {
		m.Endpoint = &endpoint{v.UserEndpoint.Host, v.UserEndpoint.Port}
	}
	m.Tags = make(map[string]string, len(v.ClientTags))
	for _, t := range v.ClientTags {
		m.Tags[t.Key] = t.Value
	}
	g.static.Add(m.Instance, id)
	g.members.Set(id, m)
}

func (g *Group) replayCurrent(id string, v *wire.StreamsGroupCurrentMemberAssignmentValue) {
	old, known := g.members.Get(id)
	if !known {
		if v == nil {
			return // the member's own tombstone may have been compacted to before this one
		}
		old = &Member{ID: id} // its metadata follows: that record was written again, and the older one was compacted away
	}
	m := *old
	m.epoch, m.before, m.state, m.assigned, m.revoking, m.since = leaveEpoch, leaveEpoch, stable, tasks.Assignment{}, tasks.Assignment{}, nil
	if v != nil {
		m.epoch, m.before, m.state, m.since = v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State), map[tasks.ID]int32{}
		m.assigned = tasks.Assignment{Active: undated(v.ActiveTasks, m.since, m.epoch), Standby: undated(v.StandbyTasks, nil, 0), Warmup: undated(v.WarmupTasks, nil, 0)}
		m.revoking = tasks.Assignment{
			Active: undated(v.ActiveTasksPendingRevocation, m.since, m.epoch), Standby: undated(v.StandbyTasksPendingRevocation, nil, 0), Warmup: undated(v.WarmupTasksPendingRevocation, nil, 0),
		}
	}
	g.hold(old.held(), m.held(), id)
	g.members.Set(id, &m)
}

// undated reads tasks that dated has listed, with their epochs into since. A coordinator that knew nothing of epochs has not stored them:
// then they are of the member's.
func undated[T ~struct {
	SubtopologyID    string
	Partitions       []int32
	AssignmentEpochs []int32
}](list []T, since map[tasks.ID]int32, otherwise int32) tasks.Set {
	var ids []tasks.ID
	for _, one := range list {
		of := taskIDs(one)
		for i, p := range of.Partitions {
			id := tasks.ID{Subtopology: of.SubtopologyID, Partition: p}
			ids = append(ids, id)
			if since == nil {
				continue
			}
			if since[id] = otherwise; len(of.AssignmentEpochs) == len(of.Partitions) {
				since[id] = of.AssignmentEpochs[i]
			}
		}
	}
	return tasks.NewSet(ids)
}

// hold notes which tasks a member has, after they have changed.
func (g *Group) hold(before, after tasks.Set, member string) {
	for _, t := range before.Minus(after) {
		holders, _ := g.holders.Get(t)
		var rest []string
		for _, id := range holders {
			if id != member {
				rest = append(rest, id)
			}
		}
		if rest == nil {
			g.holders.Delete(t)
		} else {
			g.holders.Set(t, rest)
		}
	}
	for _, t := range after.Minus(before) {
		holders, _ := g.holders.Get(t)
		g.holders.Set(t, append(holders[:len(holders):len(holders)], member))
	}
}

package streams

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams/topology"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/tasks"
)

// Describe describes the group with its topology and its members.
func (g *Group) Describe(now time.Time) wire.StreamsGroupDescribeResponseGroups {
	one, assignor := wire.NewStreamsGroupDescribeResponseGroups(), tasks.StickyName
	one.GroupID, one.GroupState, one.GroupEpoch, one.AssignmentEpoch, one.AssignorName = g.ID, g.State(now), g.Epoch, g.TargetEpoch, &assignor
	one.Topology = g.describeTopology()
	for _, m := range g.members.All() {
		one.Members = append(one.Members, g.describeMember(m))
	}
	return one
}

// describeTopology says which topics there are; the internal ones have the partitions that they are to have as soon as that is known.
func (g *Group) describeTopology() *wire.StreamsGroupDescribeResponseTopology {
	if g.topology == nil {
		return nil
	}
	configured := &topology.Configured{}
	if l, err := g.configure(g.topology); err == nil && l.configured.Problem == nil {
		configured = l.configured
	}
	t := &wire.StreamsGroupDescribeResponseTopology{Epoch: g.topology.Value.Epoch, Subtopologies: []wire.StreamsGroupDescribeResponseTopologySubtopologies{}}
	for _, s := range g.topology.Value.Subtopologies {
		partitions := func(name string, given int32) int32 {
			if c := configured.Subtopology(s.SubtopologyID); c != nil {
				return c.Partitions(name)
			}
			return given
		}
		one := wire.StreamsGroupDescribeResponseTopologySubtopologies{SubtopologyID: s.SubtopologyID, SourceTopics: slices.Sorted(slices.Values(s.SourceTopics)), RepartitionSinkTopics: slices.Sorted(slices.Values(s.RepartitionSinkTopics))}
		for _, t := range s.StateChangelogTopics {
			topic := wire.StreamsGroupDescribeResponseStateChangelogTopics{Name: t.Name, Partitions: partitions(t.Name, t.Partitions), ReplicationFactor: t.ReplicationFactor}
			for _, c := range t.TopicConfigs {
				topic.TopicConfigs = append(topic.TopicConfigs, wire.StreamsGroupDescribeResponseStateChangelogTopicsTopicConfigs(c))
			}
			one.StateChangelogTopics = append(one.StateChangelogTopics, topic)
		}
		for _, t := range s.RepartitionSourceTopics {
			topic := wire.StreamsGroupDescribeResponseRepartitionSourceTopics{Name: t.Name, Partitions: partitions(t.Name, t.Partitions), ReplicationFactor: t.ReplicationFactor}
			for _, c := range t.TopicConfigs {
				topic.TopicConfigs = append(topic.TopicConfigs, wire.StreamsGroupDescribeResponseRepartitionSourceTopicsTopicConfigs(c))
			}
			one.RepartitionSourceTopics = append(one.RepartitionSourceTopics, topic)
		}
		slices.SortFunc(one.StateChangelogTopics, func(a, b wire.StreamsGroupDescribeResponseStateChangelogTopics) int {
			return strings.Compare(a.Name, b.Name)
		})
		slices.SortFunc(one.RepartitionSourceTopics, func(a, b wire.StreamsGroupDescribeResponseRepartitionSourceTopics) int {
			return strings.Compare(a.Name, b.Name)
		})
		t.Subtopologies = append(t.Subtopologies, one)
	}
	slices.SortFunc(t.Subtopologies, func(a, b wire.StreamsGroupDescribeResponseTopologySubtopologies) int {
		return strings.Compare(a.SubtopologyID, b.SubtopologyID)
	})
	return t
}

func (g *Group) describeMember(m *Member) wire.StreamsGroupDescribeResponseMembers {
	target, _ := g.Target.Get(m.ID)
	one := wire.StreamsGroupDescribeResponseMembers{
		MemberID: m.ID, MemberEpoch: m.epoch, InstanceID: m.Instance, RackID: m.Rack, ClientID: m.ClientID, ClientHost: m.Host, TopologyEpoch: m.TopologyEpoch, ProcessID: m.Process,
		Assignment: wire.StreamsGroupDescribeResponseAssignment{
			ActiveTasks:  tasks.List[wire.StreamsGroupDescribeResponseAssignmentActiveTasks](m.assigned.Active),
			StandbyTasks: tasks.List[wire.StreamsGroupDescribeResponseAssignmentStandbyTasks](m.assigned.Standby),
			WarmupTasks:  tasks.List[wire.StreamsGroupDescribeResponseAssignmentWarmupTasks](m.assigned.Warmup),
		},
		TargetAssignment: wire.StreamsGroupDescribeResponseTargetAssignment{
			ActiveTasks:  tasks.List[wire.StreamsGroupDescribeResponseTargetAssignmentActiveTasks](target.Active),
			StandbyTasks: tasks.List[wire.StreamsGroupDescribeResponseTargetAssignmentStandbyTasks](target.Standby),
			WarmupTasks:  tasks.List[wire.StreamsGroupDescribeResponseTargetAssignmentWarmupTasks](target.Warmup),
		},
	}
	if m.Endpoint != nil {
		one.UserEndpoint = &wire.StreamsGroupDescribeResponseUserEndpoint{Host: m.Endpoint.host, Port: m.Endpoint.port}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
		one.ClientTags = append(one.ClientTags, wire.StreamsGroupDescribeResponseClientTags{Key: key, Value: m.Tags[key]})
	}
	reported := g.reported(m.ID)
	for _, t := range slices.SortedFunc(maps.Keys(reported.at), tasks.ID.Compare) {
		one.TaskOffsets = append(one.TaskOffsets, wire.StreamsGroupDescribeResponseTaskOffsets{SubtopologyID: t.Subtopology, Partition: t.Partition, Offset: reported.at[t]})
	}
	for _, t := range slices.SortedFunc(maps.Keys(reported.ends), tasks.ID.Compare) {
		one.TaskEndOffsets = append(one.TaskEndOffsets, wire.StreamsGroupDescribeResponseTaskEndOffsets{SubtopologyID: t.Subtopology, Partition: t.Partition, Offset: reported.ends[t]})
	}
	return one
}

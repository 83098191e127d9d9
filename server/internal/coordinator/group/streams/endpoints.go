package streams

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/tasks"
)

// endpoints says which partitions each endpoint has the state of. Processes find out by it where to send interactive queries.
func (g *Group) endpoints(members []*Member, l *configuredTopology) []wire.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	list := []wire.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, m := range members {
		if m.Endpoint == nil {
			continue
		}
		list = append(list, wire.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{
			UserEndpoint:      wire.StreamsGroupHeartbeatResponseUserEndpoint{Host: m.Endpoint.host, Port: m.Endpoint.port},
			ActivePartitions:  partitionsOf[wire.StreamsGroupHeartbeatResponseActivePartitions](l, m.assigned.Active),
			StandbyPartitions: partitionsOf[wire.StreamsGroupHeartbeatResponseStandbyPartitions](l, m.assigned.Standby.Union(m.assigned.Warmup)),
		})
	}
	return list
}

// partitionsOf lists the partitions that tasks read. A topic may have fewer partitions than its subtopology has tasks.
func partitionsOf[T ~struct {
	Topic      string
	Partitions []int32
}](l *configuredTopology, set tasks.Set) []T {
	var list []T
	for id, of := range set.BySubtopology() {
		s := l.configured.Subtopology(id)
		if s == nil {
			continue
		}
		for _, name := range s.Sources {
			topic := l.image.Topic(name)
			if topic == nil {
				continue
			}
			some := slices.DeleteFunc(slices.Clone(of), func(p int32) bool { return int(p) >= len(topic.Partitions) })
			if len(some) > 0 {
				list = append(list, T(struct {
					Topic      string
					Partitions []int32
				}{name, some}))
			}
		}
	}
	return list
}

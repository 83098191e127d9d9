// Package topology finds out what the topology of a Kafka Streams application needs: how many tasks, and which internal topics (KIP-1071).
package topology

import (
	"bytes"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// None is the epoch of a topology that is not there.
const None = int32(-1)

// Topology is the topology of a group. It is immutable.
type Topology struct {
	// Value is how it is stored.
	Value *wire.StreamsGroupTopologyValue
	// Required are the topics that must exist, in order: the sources, the repartition topics and the changelogs.
	Required []string
	// readers finds the subtopology that reads a topic.
	readers map[string]string
}

// New makes a topology of its record.
func New(v *wire.StreamsGroupTopologyValue) *Topology {
	t := &Topology{Value: v, readers: map[string]string{}}
	for i := range v.Subtopologies {
		s := &v.Subtopologies[i]
		for _, name := range sources(s) {
			t.readers[name] = s.SubtopologyID
			t.Required = append(t.Required, name)
		}
		for _, changelog := range s.StateChangelogTopics {
			t.Required = append(t.Required, changelog.Name)
		}
	}
	slices.Sort(t.Required)
	t.Required = slices.Compact(t.Required)
	return t
}

// sources are the topics that a subtopology reads: first those of users, then those between subtopologies.
func sources(s *wire.StreamsGroupTopologyValueSubtopologies) []string {
	names := slices.Clone(s.SourceTopics)
	for _, t := range s.RepartitionSourceTopics {
		names = append(names, t.Name)
	}
	return names
}

// Reader is the subtopology that reads a topic, false when none does.
func (t *Topology) Reader(topic string) (string, bool) {
	id, found := t.readers[topic]
	return id, found
}

// Equal reports whether two topologies are the same. The order of the subtopologies does not matter.
func (t *Topology) Equal(o *Topology) bool {
	return bytes.Equal(t.ordered().AppendTo(nil, 0), o.ordered().AppendTo(nil, 0))
}

func (t *Topology) ordered() *wire.StreamsGroupTopologyValue {
	v := *t.Value
	v.Subtopologies = slices.Clone(v.Subtopologies)
	slices.SortFunc(v.Subtopologies, func(a, b wire.StreamsGroupTopologyValueSubtopologies) int {
		return strings.Compare(a.SubtopologyID, b.SubtopologyID)
	})
	return &v
}

// maxBytes and maxTasks bound a topology: what a group stores at a time has to fit into a batch of about a megabyte, where a task takes
// four bytes.
const (
	maxBytes = 1 << 20
	maxTasks = maxBytes / 4
)

// Read reads the topology that a member brings when it joins. The error says that there can be no such topology.
func Read(r *wire.StreamsGroupHeartbeatRequestTopology) (*Topology, error) {
	if r.Epoch < 0 {
		return nil, invalid("The topology epoch %d is negative.", r.Epoch)
	}
	v, seen := &wire.StreamsGroupTopologyValue{Epoch: r.Epoch}, map[string]bool{}
	for _, s := range r.Subtopologies {
		if seen[s.SubtopologyID] {
			return nil, invalid("The topology has two subtopologies %s.", s.SubtopologyID)
		}
		seen[s.SubtopologyID] = true
		one := wire.StreamsGroupTopologyValueSubtopologies{
			SubtopologyID: s.SubtopologyID, SourceTopics: s.SourceTopics, SourceTopicRegex: s.SourceTopicRegex, RepartitionSinkTopics: s.RepartitionSinkTopics,
		}
		for _, t := range s.StateChangelogTopics {
			to := wire.StreamsGroupTopologyValueStateChangelogTopics{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor}
			for _, c := range t.TopicConfigs {
				to.TopicConfigs = append(to.TopicConfigs, wire.StreamsGroupTopologyValueStateChangelogTopicsTopicConfigs(c))
			}
			one.StateChangelogTopics = append(one.StateChangelogTopics, to)
		}
		for _, t := range s.RepartitionSourceTopics {
			if t.Partitions < 0 {
				return nil, invalid("The repartition topic %s is to have %d partitions.", t.Name, t.Partitions)
			}
			to := wire.StreamsGroupTopologyValueRepartitionSourceTopics{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor}
			for _, c := range t.TopicConfigs {
				to.TopicConfigs = append(to.TopicConfigs, wire.StreamsGroupTopologyValueRepartitionSourceTopicsTopicConfigs(c))
			}
			one.RepartitionSourceTopics = append(one.RepartitionSourceTopics, to)
		}
		for _, g := range s.CopartitionGroups {
			if !within(g.SourceTopics, len(s.SourceTopics)) || !within(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
				return nil, invalid("A copartition group of the subtopology %s names a topic that the subtopology does not have.", s.SubtopologyID)
			}
			one.CopartitionGroups = append(one.CopartitionGroups, wire.StreamsGroupTopologyValueCopartitionGroups(g))
		}
		v.Subtopologies = append(v.Subtopologies, one)
	}
	if size := len(v.AppendTo(nil, 0)); size > maxBytes {
		return nil, invalid("The topology has %d bytes, and may have %d.", size, maxBytes)
	}
	return New(v), nil
}

// within reports whether indexes are those of a list of a length.
func within(indexes []int16, length int) bool {
	return !slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= length })
}

func invalid(format string, args ...any) error {
	return kafka.StreamsInvalidTopology.Errorf(format, args...)
}

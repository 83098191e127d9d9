package topology

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The statuses of StreamsGroupHeartbeat that say what is wrong with topics.
const (
	MissingSourceTopics          int8 = 1
	IncorrectlyPartitionedTopics int8 = 2
	MissingInternalTopics        int8 = 3
)

// Configured is a topology that has been resolved against the existing topics.
type Configured struct {
	// Subtopologies are in the order of their ids; none when the number of tasks cannot be known.
	Subtopologies []Subtopology
	// Missing are the internal topics to create, by name.
	Missing []wire.CreateTopicsRequestTopics
	// Problem says why nothing can be assigned yet; nil when the topology is ready.
	Problem *Problem
}

// Problem is what is wrong with topics.
type Problem struct {
	Status int8
	Detail string
}

// Error implements error.
func (p *Problem) Error() string { return p.Detail }

// Subtopology is a subtopology whose topics have known numbers of partitions.
type Subtopology struct {
	ID    string
	Tasks int32
	// Sources are the topics that it reads, in order.
	Sources []string
	// Stateful says that it has changelogs.
	Stateful bool
	// partitions are the numbers of partitions of the internal topics.
	partitions map[string]int32
}

// Partitions is the number of partitions that an internal topic of the subtopology must have.
func (s *Subtopology) Partitions(topic string) int32 { return s.partitions[topic] }

// Subtopology returns the subtopology with an id, or nil.
func (c *Configured) Subtopology(id string) *Subtopology {
	at, found := slices.BinarySearchFunc(c.Subtopologies, id, func(s Subtopology, id string) int { return strings.Compare(s.ID, id) })
	if !found {
		return nil
	}
	return &c.Subtopologies[at]
}

// configuration is a topology that is being configured.
type configuration struct {
	*Topology
	// existing returns the number of partitions of a topic, 0 if the topic does not exist.
	existing func(topic string) int32
	// decided has the partition counts that were chosen for internal topics.
	decided map[string]int32
}

// Configure finds the number of tasks of each subtopology, and the internal topics that are missing. existing returns the number of
// partitions of a topic, 0 if the topic does not exist. An error means that the topology cannot work with any topics.
func (t *Topology) Configure(existing func(topic string) int32) (*Configured, error) {
	c := &configuration{t, existing, map[string]int32{}}
	configured, err := c.configure()
	if problem, ok := err.(*Problem); ok {
		return &Configured{Problem: problem}, nil
	}
	return configured, err
}

func (c *configuration) configure() (*Configured, error) {
	var missing []string
	for _, s := range c.Value.Subtopologies {
		for _, name := range s.SourceTopics {
			if c.existing(name) == 0 {
				missing = append(missing, name)
			}
		}
	}
	if missing != nil {
		return nil, &Problem{MissingSourceTopics, "Source topics " + some(missing) + " are missing."}
	}
	if err := c.decideRepartition(); err != nil {
		return nil, err
	}
	for i := range c.Value.Subtopologies {
		if err := c.copartition(&c.Value.Subtopologies[i]); err != nil {
			return nil, err
		}
	}
	out, tasks := &Configured{}, 0
	for i := range c.Value.Subtopologies {
		s, err := c.subtopology(&c.Value.Subtopologies[i])
		if err != nil {
			return nil, err
		}
		out.Subtopologies = append(out.Subtopologies, s)
		if tasks += int(s.Tasks); tasks > maxTasks {
			return nil, invalid("The topology has more than %d tasks.", maxTasks)
		}
	}
	slices.SortFunc(out.Subtopologies, func(a, b Subtopology) int { return strings.Compare(a.ID, b.ID) })
	for _, t := range c.internal() {
		switch n := c.existing(t.Name); n {
		case t.NumPartitions:
		case 0:
			out.Missing = append(out.Missing, t)
		default:
			return nil, &Problem{IncorrectlyPartitionedTopics, fmt.Sprintf("Existing topic %s has different number of partitions: expected %d, found %d", t.Name, t.NumPartitions, n)}
		}
	}
	if out.Missing != nil {
		names := make([]string, len(out.Missing))
		for i, t := range out.Missing {
			names[i] = t.Name
		}
		out.Problem = &Problem{MissingInternalTopics, "Internal topics are missing: " + some(names)}
	}
	return out, nil
}

// partitions is the number of partitions of a topic, which it has or is to have.
func (c *configuration) partitions(topic string) int32 {
	if n := c.existing(topic); n > 0 {
		return n
	}
	return c.decided[topic]
}

// decideRepartition finds the number of partitions of each repartition topic. It is the one that the application gives or, otherwise, the
// greatest among the sources of the subtopology that writes the topic, which may be repartition topics too.
func (c *configuration) decideRepartition() error {
	for _, s := range c.Value.Subtopologies {
		for _, t := range s.RepartitionSourceTopics {
			if t.Partitions != 0 {
				c.decided[t.Name] = t.Partitions
			}
		}
	}
	subtopologies, readers := c.Value.Subtopologies, map[string][]int{}
	queue := make([]int, len(subtopologies))
	for i, s := range subtopologies {
		queue[i] = i
		for _, t := range s.RepartitionSourceTopics {
			readers[t.Name] = append(readers[t.Name], i)
		}
	}
	done := make([]bool, len(subtopologies))
	for ; len(queue) > 0; queue = queue[1:] {
		s := &subtopologies[queue[0]]
		n := c.greatest(s)
		if done[queue[0]] || n == 0 { // it comes again when one of its sources is decided
			continue
		}
		done[queue[0]] = true
		for _, sink := range s.RepartitionSinkTopics {
			if c.decided[sink] == 0 {
				c.decided[sink] = n
				queue = append(queue, readers[sink]...)
			}
		}
	}
	for i, s := range subtopologies {
		if !done[i] && slices.ContainsFunc(s.RepartitionSinkTopics, func(sink string) bool { return c.decided[sink] == 0 }) {
			return invalid("Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot be resolved.")
		}
	}
	for _, s := range c.Value.Subtopologies {
		for _, t := range s.RepartitionSourceTopics {
			if c.decided[t.Name] == 0 {
				return invalid("Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a sink topic.")
			}
		}
	}
	return nil
}

// greatest is the greatest number of partitions among the sources of a subtopology, as far as it is known.
func (c *configuration) greatest(s *wire.StreamsGroupTopologyValueSubtopologies) int32 {
	n := int32(0)
	for _, t := range s.RepartitionSourceTopics {
		n = max(n, c.decided[t.Name])
	}
	for _, name := range s.SourceTopics {
		n = max(n, c.existing(name))
	}
	return n
}

// copartition gives the topics that a subtopology joins the same number of partitions, as far as the application leaves that open.
//
// Among repartition topics alone, those with a given number decide. Kafka also compares them with the given numbers of other joins,
// and refuses topologies that would work.
func (c *configuration) copartition(s *wire.StreamsGroupTopologyValueSubtopologies) error {
	for _, g := range s.CopartitionGroups {
		users, given, all := map[string]int32{}, map[string]int32{}, map[string]int32{}
		var open []string
		for _, i := range g.SourceTopics {
			users[s.SourceTopics[i]] = c.partitions(s.SourceTopics[i])
		}
		for _, i := range g.RepartitionSourceTopics {
			t := s.RepartitionSourceTopics[i]
			all[t.Name] = c.partitions(t.Name)
			if t.Partitions != 0 {
				given[t.Name] = c.partitions(t.Name)
			} else {
				open = append(open, t.Name)
			}
		}
		var n int32
		var err error
		switch {
		case len(users) > 0:
			n, err = same(users)
		case len(given) > 0:
			n, err = same(given)
		default:
			for _, one := range all {
				n = max(n, one)
			}
		}
		if err != nil {
			return err
		}
		for _, name := range names(given) {
			if given[name] != n {
				return &Problem{IncorrectlyPartitionedTopics, fmt.Sprintf("Number of partitions [%d] of repartition topic [%s] doesn't match number of partitions [%d] of the source topic.", given[name], name, n)}
			}
		}
		for _, name := range open {
			c.decided[name] = n
		}
	}
	return nil
}

// same is the number of partitions that topics have, all the same.
func same(topics map[string]int32) (int32, error) {
	list := names(topics)
	first, words := topics[list[0]], make([]string, len(list))
	for i, name := range list {
		words[i] = fmt.Sprintf("%s=%d", name, topics[name])
	}
	for _, n := range topics {
		if n != first {
			return 0, &Problem{IncorrectlyPartitionedTopics, fmt.Sprintf("Following topics do not have the same number of partitions: [{%s}]", strings.Join(words, ", "))}
		}
	}
	return first, nil
}

func names(topics map[string]int32) []string {
	list := make([]string, 0, len(topics))
	for name := range topics {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}

// subtopology counts the tasks of a subtopology: as many as the topic that it reads with the most partitions has. Its changelogs have as
// many partitions.
func (c *configuration) subtopology(s *wire.StreamsGroupTopologyValueSubtopologies) (Subtopology, error) {
	out := Subtopology{ID: s.SubtopologyID, Sources: sources(s), Stateful: len(s.StateChangelogTopics) > 0, partitions: map[string]int32{}}
	slices.Sort(out.Sources)
	out.Sources = slices.Compact(out.Sources)
	for _, name := range out.Sources {
		out.Tasks = max(out.Tasks, c.partitions(name))
	}
	if out.Tasks == 0 {
		return out, invalid("No source topics found for subtopology %s", s.SubtopologyID)
	}
	for _, t := range s.RepartitionSourceTopics {
		out.partitions[t.Name] = c.decided[t.Name]
	}
	for _, t := range s.StateChangelogTopics {
		c.decided[t.Name], out.partitions[t.Name] = out.Tasks, out.Tasks
	}
	return out, nil
}

// internal lists the repartition topics and the changelogs as they are to be, by name.
func (c *configuration) internal() []wire.CreateTopicsRequestTopics {
	byName := map[string]wire.CreateTopicsRequestTopics{}
	add := func(name string, replicas int16, configs []wire.CreateTopicsRequestConfigs) {
		if replicas == 0 {
			replicas = -1
		}
		byName[name] = wire.CreateTopicsRequestTopics{Name: name, NumPartitions: c.decided[name], ReplicationFactor: replicas, Configs: configs}
	}
	for _, s := range c.Value.Subtopologies {
		for _, t := range s.RepartitionSourceTopics {
			var configs []wire.CreateTopicsRequestConfigs
			for _, one := range t.TopicConfigs {
				configs = append(configs, wire.CreateTopicsRequestConfigs{Name: one.Key, Value: &one.Value})
			}
			add(t.Name, t.ReplicationFactor, configs)
		}
		for _, t := range s.StateChangelogTopics {
			var configs []wire.CreateTopicsRequestConfigs
			for _, one := range t.TopicConfigs {
				configs = append(configs, wire.CreateTopicsRequestConfigs{Name: one.Key, Value: &one.Value})
			}
			add(t.Name, t.ReplicationFactor, configs)
		}
	}
	list := make([]wire.CreateTopicsRequestTopics, 0, len(byName))
	for _, t := range byName {
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b wire.CreateTopicsRequestTopics) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// some names the first three topics of a list, and says how many more there are.
func some(topics []string) string {
	const limit = 3
	slices.Sort(topics)
	topics = slices.Compact(topics)
	if len(topics) <= limit {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:limit], ", "), len(topics)-limit)
}

// Package streamsgroups asks the coordinators of streams groups (KIP-1071) for their members and topologies. The client library knows the
// request, but not that it goes to the coordinator of a group.
package streamsgroups

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is a streams group as its coordinator describes it.
type Group struct {
	kmsg.StreamsGroupDescribeResponseGroup
	Coordinator kgo.BrokerMetadata
	Err         error // why there is no description
}

// Describe describes streams groups by name. The returned error, or the Err of a group, may come from a coordinator that is not ready yet.
func Describe(ctx context.Context, client *kgo.Client, names ...string) (map[string]Group, error) {
	groups := make(map[string]Group, len(names))
	if len(names) == 0 {
		return groups, nil
	}
	found := kadm.NewClient(client).FindGroupCoordinators(ctx, names...)
	coordinators := make(map[int32]kgo.BrokerMetadata)
	of := make(map[int32][]string)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		c, ok := found[name]
		switch {
		case !ok:
			return nil, errors.New("the cluster names no coordinator of the group " + name)
		case c.Err != nil:
			return nil, c.Err
		}
		coordinators[c.NodeID] = kgo.BrokerMetadata{NodeID: c.NodeID, Host: c.Host, Port: c.Port}
		of[c.NodeID] = append(of[c.NodeID], name)
	}
	for id, names := range of {
		request := kmsg.NewPtrStreamsGroupDescribeRequest()
		request.Groups = names
		response, err := client.Broker(int(id)).RetriableRequest(ctx, request)
		if err != nil {
			return nil, err
		}
		for _, g := range response.(*kmsg.StreamsGroupDescribeResponse).Groups {
			err := kerr.ErrorForCode(g.ErrorCode)
			if err != nil && g.ErrorMessage != nil {
				err = &kadm.ErrAndMessage{Err: err, ErrMessage: *g.ErrorMessage}
			}
			groups[g.Group] = Group{g, coordinators[id], err}
		}
	}
	return groups, nil
}

// subtopologies are the parts of the group's topology; a group without one has none.
func (g Group) subtopologies() []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology {
	if g.Topology == nil {
		return nil
	}
	return g.Topology.Subtopologies
}

// Inputs returns the topics that the application reads and does not write itself, sorted.
func (g Group) Inputs() []string {
	var topics []string
	for _, s := range g.subtopologies() {
		topics = append(topics, s.SourceTopics...)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Internal returns the repartition and changelog topics, sorted. It leaves out a changelog topic that is also an input topic.
func (g Group) Internal() []string {
	inputs := g.Inputs()
	var topics []string
	for _, s := range g.subtopologies() {
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			if _, input := slices.BinarySearch(inputs, t.Topic); !input {
				topics = append(topics, t.Topic)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Reads returns the partitions that tasks read: a task reads the same partition of each source topic of its subtopology.
func (g Group) Reads(tasks []kmsg.TaskIDs) kadm.TopicsSet {
	set := make(kadm.TopicsSet)
	for _, task := range tasks {
		for _, s := range g.subtopologies() {
			if s.SubtopologyID != task.SubtopologyID {
				continue
			}
			for _, topic := range s.SourceTopics {
				set.Add(topic, task.Partitions...)
			}
			for _, topic := range s.RepartitionSourceTopics {
				set.Add(topic.Topic, task.Partitions...)
			}
		}
	}
	return set
}

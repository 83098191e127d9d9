package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/streamsgroups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Member is a member of a group.
type Member struct {
	ID, Client, Host string
	Instance         *string                // of a static member
	Epoch            *int32                 // nil in a classic group
	Upgraded         *bool                  // in a consumer group: whether it speaks the consumer protocol; nil if the broker does not say
	Topics           []string               // its subscription; a pattern is written as /PATTERN/
	Assigned, Target []kafka.TopicPartition // sorted; in a streams group, what the active tasks read
	Tasks            *Tasks                 // in a streams group
	Err              error                  // in a classic group: its assignment cannot be decoded
}

// Tasks are the tasks of a member of a streams group, as Kafka Streams names them: SUBTOPOLOGY_PARTITION.
type Tasks struct{ Active, Standby, Warmup []string }

// Name is the instance id of a static member, and the member id of any other.
func (m *Member) Name() string { return *cmp.Or(m.Instance, &m.ID) }

// SortMembers sorts the members by name.
func (g *Group) SortMembers() {
	slices.SortFunc(g.Members, func(a, b Member) int { return cmp.Or(strings.Compare(a.Name(), b.Name()), strings.Compare(a.ID, b.ID)) })
}

// Describe reads the state and the members of groups. A group that cannot be described gets Err.
func Describe(ctx context.Context, client *kgo.Client, groups ...*Group) {
	run(ctx, client, groups, map[string]request{Classic: describeClassic, Consumer: describeConsumer, Share: describeShare, Streams: describeStreams},
		func(g *Group) *error { return &g.Err })
}

func describeClassic(ctx context.Context, client *kgo.Client, names []string, b batch) error {
	return eachShard(ctx, client, &kmsg.DescribeGroupsRequest{Groups: names}, func(r *kmsg.DescribeGroupsResponse, broker kgo.BrokerMetadata) {
		for _, d := range r.Groups {
			g := b.take(d.Group)
			if g.Err = kafkaerr.Code(d.ErrorCode, d.ErrorMessage); g.Err != nil {
				continue
			}
			g.Coordinator, g.State, g.Protocol, g.Assignor, g.Members = broker, d.State, d.ProtocolType, d.Protocol, nil
			for _, m := range d.Members {
				member := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Instance: m.InstanceID}
				var subscription kmsg.ConsumerMemberMetadata
				if g.OfConsumers() && subscription.ReadFrom(m.ProtocolMetadata) == nil {
					member.Topics = slices.Sorted(slices.Values(subscription.Topics))
				}
				var assignment kmsg.ConsumerMemberAssignment
				if g.OfConsumers() && len(m.MemberAssignment) > 0 {
					member.Err = assignment.ReadFrom(m.MemberAssignment)
				}
				if member.Err == nil {
					member.Assigned = flatten(assignment.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) (string, []int32) { return t.Topic, t.Partitions })
				}
				g.Members = append(g.Members, member)
			}
		}
	})
}

func describeConsumer(ctx context.Context, client *kgo.Client, names []string, b batch) error {
	parts := func(t kmsg.AssignmentTopicPartition) (string, []int32) { return t.Topic, t.Partitions }
	return eachShard(ctx, client, &kmsg.ConsumerGroupDescribeRequest{Groups: names}, func(r *kmsg.ConsumerGroupDescribeResponse, broker kgo.BrokerMetadata) {
		for _, d := range r.Groups {
			g := b.take(d.Group)
			if g.Err = kafkaerr.Code(d.ErrorCode, d.ErrorMessage); g.Err != nil {
				continue
			}
			g.Coordinator, g.State, g.Assignor, g.Epoch, g.AssignmentEpoch, g.Members = broker, d.State, d.AssignorName, &d.Epoch, &d.AssignmentEpoch, nil
			for _, m := range d.Members {
				member := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Instance: m.InstanceID, Epoch: &m.MemberEpoch, Topics: m.SubscribedTopics,
					Assigned: flatten(m.Assignment.TopicPartitions, parts), Target: flatten(m.TargetAssignment.TopicPartitions, parts)}
				if pattern := m.SubscribedTopicRegex; pattern != nil && *pattern != "" { // Kafka sends "" for none
					member.Topics = append(member.Topics, "/"+*pattern+"/")
				}
				if m.MemberType >= 0 {
					member.Upgraded = new(m.MemberType == 1)
				}
				g.Members = append(g.Members, member)
			}
		}
	})
}

func describeShare(ctx context.Context, client *kgo.Client, names []string, b batch) error {
	parts := func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) (string, []int32) {
		return t.Topic, t.Partitions
	}
	return eachShard(ctx, client, &kmsg.ShareGroupDescribeRequest{GroupIDs: names}, func(r *kmsg.ShareGroupDescribeResponse, broker kgo.BrokerMetadata) {
		for _, d := range r.Groups {
			g := b.take(d.GroupID)
			if g.Err = kafkaerr.Code(d.ErrorCode, d.ErrorMessage); g.Err != nil {
				continue
			}
			g.Coordinator, g.State, g.Assignor, g.Epoch, g.AssignmentEpoch, g.Members = broker, d.GroupState, d.Assignor, &d.GroupEpoch, &d.AssignmentEpoch, nil
			for _, m := range d.Members {
				g.Members = append(g.Members, Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: &m.MemberEpoch,
					Topics: m.SubscribedTopicNames, Assigned: flatten(m.Assignment.TopicPartitions, parts)})
			}
		}
	})
}

func describeStreams(ctx context.Context, client *kgo.Client, names []string, b batch) error {
	described, err := streamsgroups.Describe(ctx, client, names...)
	for name, d := range described {
		g := b.take(name)
		if g.Err = d.Err; g.Err == nil {
			g.setStreams(d)
		}
	}
	return err
}

func (g *Group) setStreams(d streamsgroups.Group) {
	g.Coordinator, g.State, g.Epoch, g.AssignmentEpoch, g.Members = d.Coordinator, d.State, &d.Epoch, &d.AssignmentEpoch, nil
	g.Assignor, g.Internal = *cmp.Or(d.AssignorName, new("")), d.Internal()
	for _, m := range d.Members {
		has := m.Assignment
		g.Members = append(g.Members, Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Instance: m.InstanceID, Epoch: &m.MemberEpoch, Topics: d.Inputs(),
			Assigned: flatten(d.Reads(has.ActiveTasks).Sorted(), func(t kadm.TopicPartitions) (string, []int32) { return t.Topic, t.Partitions }),
			Tasks:    &Tasks{taskNames(has.ActiveTasks), taskNames(has.StandbyTasks), taskNames(has.WarmupTasks)}})
	}
}

func taskNames(tasks []kmsg.TaskIDs) []string {
	names := []string{}
	for _, task := range tasks {
		for _, p := range task.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", task.SubtopologyID, p))
		}
	}
	slices.Sort(names)
	return names
}

// flatten turns the topics of an assignment into a sorted list of partitions.
func flatten[T any](topics []T, parts func(T) (string, []int32)) (all []kafka.TopicPartition) {
	for _, t := range topics {
		topic, partitions := parts(t)
		for _, p := range partitions {
			all = append(all, kafka.TopicPartition{Topic: topic, Partition: p})
		}
	}
	slices.SortFunc(all, Compare)
	return slices.Compact(all)
}

// Compare orders partitions by topic, then by number.
var Compare = offsets.Compare

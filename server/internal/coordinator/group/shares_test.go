package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func init() {
	commands["sharebeat"] = (*world).shareBeat
	commands["describeshares"] = (*world).describeShares
	commands["shareoffsets"] = (*world).shareOffsets
	commands["alter"] = (*world).alterShares
	commands["forgetshares"] = (*world).forgetShares
	commands["sharecoordinator"] = (*world).shareCoordinator
}

// shareCoordinators is a ShareState in memory. It answers at once unless it is slow.
type shareCoordinators struct {
	w       *world
	slow    bool
	refuses kafka.ErrorCode
	held    []func()
	// offsets are where groups are, by group, topic id and partition.
	offsets map[string]int64
}

func shareKey(group string, topic kafka.TopicID, partition int32) string {
	return fmt.Sprint(group, " ", topic, " ", partition)
}

func (s *shareCoordinators) answer(answer func()) {
	if s.slow {
		s.held = append(s.held, answer)
		return
	}
	answer()
}

func (s *shareCoordinators) Initialize(r *wire.InitializeShareGroupStateRequest, done func(*wire.InitializeShareGroupStateResponse)) {
	response := wire.NewInitializeShareGroupStateResponse()
	for _, t := range r.Topics {
		topic := wire.InitializeShareGroupStateResponseResults{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			s.w.say("share coordinator: initialize %s of %s in epoch %d at %d", s.w.topic(t.TopicID, []int32{p.Partition}), r.GroupID, p.StateEpoch, p.StartOffset)
			if s.refuses == kafka.None {
				s.offsets[shareKey(r.GroupID, t.TopicID, p.Partition)] = p.StartOffset
			}
			topic.Partitions = append(topic.Partitions, wire.InitializeShareGroupStateResponsePartitions{Partition: p.Partition, ErrorCode: s.refuses})
		}
		response.Results = append(response.Results, topic)
	}
	s.answer(func() { done(response) })
}

func (s *shareCoordinators) Delete(r *wire.DeleteShareGroupStateRequest, done func(*wire.DeleteShareGroupStateResponse)) {
	response := &wire.DeleteShareGroupStateResponse{}
	for _, t := range r.Topics {
		topic := wire.DeleteShareGroupStateResponseResults{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			s.w.say("share coordinator: delete %s of %s", s.w.topic(t.TopicID, []int32{p.Partition}), r.GroupID)
			if s.refuses == kafka.None {
				delete(s.offsets, shareKey(r.GroupID, t.TopicID, p.Partition))
			}
			topic.Partitions = append(topic.Partitions, wire.DeleteShareGroupStateResponsePartitions{Partition: p.Partition, ErrorCode: s.refuses})
		}
		response.Results = append(response.Results, topic)
	}
	s.answer(func() { done(response) })
}

func (s *shareCoordinators) Summary(r *wire.ReadShareGroupStateSummaryRequest, done func(*wire.ReadShareGroupStateSummaryResponse)) {
	response := &wire.ReadShareGroupStateSummaryResponse{}
	for _, t := range r.Topics {
		topic := wire.ReadShareGroupStateSummaryResponseResults{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			one := wire.ReadShareGroupStateSummaryResponsePartitions{Partition: p.Partition, ErrorCode: s.refuses, StartOffset: kafka.NoOffset, DeliveryCompleteCount: -1}
			if at, known := s.offsets[shareKey(r.GroupID, t.TopicID, p.Partition)]; known && at != kafka.NoOffset {
				one.StartOffset, one.LeaderEpoch, one.DeliveryCompleteCount = at, 3, 2
			}
			topic.Partitions = append(topic.Partitions, one)
		}
		response.Results = append(response.Results, topic)
	}
	s.answer(func() { done(response) })
}

// ends says that every partition ends at 100, but for those of the topic lost.
func (s *shareCoordinators) ends(partitions []kafka.TopicPartition, done func([]int64, []error)) {
	offsets, errs := make([]int64, len(partitions)), make([]error, len(partitions))
	for i, p := range partitions {
		if offsets[i] = 100; p.Topic == "lost" {
			errs[i] = kafka.NotLeaderOrFollower
		}
	}
	done(offsets, errs)
}

// shareCoordinator slow|quick|refuses|accepts: slow ones answer when they are quick again.
func (w *world) shareCoordinator(args []string, _ options) {
	s := w.shares
	switch args[0] {
	case "slow":
		s.slow = true
	case "quick":
		held := s.held
		s.slow, s.held = false, nil
		for _, answer := range held {
			answer()
		}
	case "refuses":
		s.refuses = kafka.CoordinatorNotAvailable
	case "accepts":
		s.refuses = kafka.None
	}
}

// sharebeat LABEL GROUP [epoch=] [topics=t+u] [rack=] [as=] [often]: the first one of a member, or one with epoch=0, joins.
func (w *world) shareBeat(args []string, o options) {
	m := w.member(args[0])
	if m.id == "" {
		m.id, m.generation = args[0], 0
	}
	request := wire.NewShareGroupHeartbeatRequest()
	request.GroupID, request.MemberID, request.MemberEpoch = args[1], o.get("as", m.id), int32(o.number("epoch", int(m.generation)))
	if topics, said := o["topics"]; said || request.MemberEpoch == 0 {
		if topics == "" {
			topics = "t"
		}
		request.SubscribedTopicNames = strings.Split(topics, "+")
	}
	if rack, ok := o["rack"]; ok {
		request.RackID = &rack
	}
	w.c.ShareGroupHeartbeat(request, Caller{ClientID: args[0], Host: "/h", Version: 1}, func(r *wire.ShareGroupHeartbeatResponse, err error) {
		if err != nil {
			w.say("%s: %v", args[0], kafka.CodeOf(err))
			return
		}
		m.id, m.generation = *r.MemberID, r.MemberEpoch
		assigned, often := "", ""
		if r.Assignment != nil {
			assigned = ", assigned nothing"
			if len(r.Assignment.TopicPartitions) > 0 {
				assigned = ", assigned"
			}
			for _, t := range r.Assignment.TopicPartitions {
				assigned += " " + w.topic(t.TopicID, t.Partitions)
			}
		}
		if slices.Contains(args, "often") {
			often = fmt.Sprintf(", beats every %d ms", r.HeartbeatIntervalMs)
		}
		w.say("%s: epoch %d%s%s", args[0], r.MemberEpoch, assigned, often)
	})
}

func (w *world) describeShares(args []string, _ options) {
	w.c.ShareGroupDescribe(args[0], func(g wire.ShareGroupDescribeResponseGroups, err error) {
		if err != nil {
			w.say("describe: %v", err)
			return
		}
		w.say("describe: %s %s, epoch %d, assigned in %d by %s", g.GroupID, g.GroupState, g.GroupEpoch, g.AssignmentEpoch, g.AssignorName)
		for _, m := range g.Members {
			has := []string{}
			for _, t := range m.Assignment.TopicPartitions {
				has = append(has, fmt.Sprintf("%s%v", t.TopicName, t.Partitions))
			}
			w.say("  %s epoch %d reads %v, has %v", w.label(m.MemberID), m.MemberEpoch, m.SubscribedTopicNames, has)
		}
	})
}

// shareoffsets GROUP [topic/partition…] [v=]
func (w *world) shareOffsets(args []string, o options) {
	request := &wire.DescribeShareGroupOffsetsRequestGroups{GroupID: args[0]}
	for _, word := range args[1:] {
		topic, partition, _ := placeOf(word)
		request.Topics = append(request.Topics, wire.DescribeShareGroupOffsetsRequestTopics{TopicName: topic, Partitions: []int32{partition}})
	}
	w.c.DescribeShareGroupOffsets(request, o.number("v", 1) > 0, func(r wire.DescribeShareGroupOffsetsResponseGroups, err error) {
		if err != nil {
			w.say("offsets: %v", kafka.CodeOf(err))
			return
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				w.say("offsets: %s/%d begins at %d, leader epoch %d, lag %d, %v", t.TopicName, p.PartitionIndex, p.StartOffset, p.LeaderEpoch, p.Lag, p.ErrorCode)
			}
		}
		if len(r.Topics) == 0 {
			w.say("offsets: nothing")
		}
	})
}

// alter GROUP topic/partition=offset…
func (w *world) alterShares(args []string, _ options) {
	request := &wire.AlterShareGroupOffsetsRequest{GroupID: args[0]}
	for _, word := range args[1:] {
		topic, partition, offset := placeOf(word)
		request.Topics = append(request.Topics, wire.AlterShareGroupOffsetsRequestTopics{TopicName: topic, Partitions: []wire.AlterShareGroupOffsetsRequestPartitions{{PartitionIndex: partition, StartOffset: offset}}})
	}
	w.c.AlterShareGroupOffsets(request, func(r *wire.AlterShareGroupOffsetsResponse, err error) {
		if err != nil {
			w.say("alter: %v", kafka.CodeOf(err))
			return
		}
		for _, t := range r.Responses {
			for _, p := range t.Partitions {
				w.say("alter: %s/%d %v", t.TopicName, p.PartitionIndex, p.ErrorCode)
			}
		}
	})
}

// forgetshares GROUP TOPIC…
func (w *world) forgetShares(args []string, _ options) {
	request := &wire.DeleteShareGroupOffsetsRequest{GroupID: args[0]}
	for _, topic := range args[1:] {
		request.Topics = append(request.Topics, wire.DeleteShareGroupOffsetsRequestTopics{TopicName: topic})
	}
	w.c.DeleteShareGroupOffsets(request, func(r *wire.DeleteShareGroupOffsetsResponse, err error) {
		if err != nil {
			w.say("forget: %v", kafka.CodeOf(err))
			return
		}
		for _, t := range r.Responses {
			w.say("forget: %s %v", t.TopicName, t.ErrorCode)
		}
	})
}

// shareRecord says what a record of a share group holds, false for any other.
func (w *world) shareRecord(value wire.Message) (string, bool) {
	switch v := value.(type) {
	case *wire.ShareGroupMetadataValue:
		return fmt.Sprintf("epoch %d", v.Epoch), true
	case *wire.ShareGroupMemberMetadataValue:
		return fmt.Sprintf("%s%s reads %v", v.ClientID, v.ClientHost, v.SubscribedTopicNames), true
	case *wire.ShareGroupTargetAssignmentMetadataValue:
		return fmt.Sprintf("epoch %d%s", v.AssignmentEpoch, map[bool]string{true: ", the next need not wait"}[v.AssignmentTimestamp == 0]), true
	case *wire.ShareGroupTargetAssignmentMemberValue:
		to := []string{}
		for _, t := range v.TopicPartitions {
			to = append(to, w.topic(t.TopicID, t.Partitions))
		}
		return fmt.Sprint(to), true
	case *wire.ShareGroupCurrentMemberAssignmentValue:
		has := []string{}
		for _, t := range v.AssignedPartitions {
			has = append(has, w.topic(t.TopicID, t.Partitions))
		}
		return fmt.Sprintf("epoch %d after %d, has %v", v.MemberEpoch, v.PreviousMemberEpoch, has), true
	case *wire.ShareGroupStatePartitionMetadataValue:
		begins, has, loses := []string{}, []string{}, []string{}
		for _, t := range v.InitializingTopics {
			begins = append(begins, fmt.Sprintf("%s%v", t.TopicName, t.Partitions))
		}
		for _, t := range v.InitializedTopics {
			has = append(has, fmt.Sprintf("%s%v", t.TopicName, t.Partitions))
		}
		for _, t := range v.DeletingTopics {
			loses = append(loses, t.TopicName)
		}
		return fmt.Sprintf("initializing %v, initialized %v, deleting %v", begins, has, loses), true
	}
	return "", false
}

// TestShareTimingBounds holds that a node does not start with times of share groups outside of their bounds.
func TestShareTimingBounds(t *testing.T) {
	for _, settings := range []map[string]string{
		{"group.share.session.timeout.ms": "44999"}, {"group.share.heartbeat.interval.ms": "15001"}, {"group.share.assignment.interval.ms": "15001"},
	} {
		if _, err := ParseConfig(func(key string) string { return settings[key] }); err == nil {
			t.Errorf("%v was taken", settings)
		}
	}
}

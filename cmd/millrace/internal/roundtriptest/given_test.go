//go:build unix

package roundtriptest_test

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// give creates or checks what a row "given ..." names. Each such row then waits for a minute.
func (s *stage) give(what string) {
	switch what {
	case "a minute":
	case "a dead-letter record for each partition and topic":
		s.writeDeadLetters()
	case "streams groups":
		s.createStreamsGroups()
	case "that the streams groups were reset":
		s.checkStreamsGroups()
	default:
		s.Fatalf("unknown row: given %s", what)
	}
}

// writeDeadLetters gives the share group partitions a dead-letter record for each partition of wide, and the group topics one for each topic.
func (s *stage) writeDeadLetters() {
	s.cluster.CreateTopic("dlq.letters", 1, "errors.deadletterqueue.group.enable", "true")
	client := s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	write := func(group, topic string, partition int) {
		original := &kgo.Record{Topic: topic, Partition: int32(partition), Key: []byte("k"), Value: []byte("1")}
		s.must(client.ProduceSync(s.Context(), original).FirstErr())
		letter := &kgo.Record{Topic: "dlq.letters", Key: original.Key, Value: original.Value}
		for key, value := range map[string]any{"group": group, "topic": topic, "partition": partition, "offset": original.Offset} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + key, Value: fmt.Append(nil, value)})
		}
		s.must(client.ProduceSync(s.Context(), letter).FirstErr())
	}
	for i := range s.items {
		write("partitions", "wide", i)
		write("topics", fmt.Sprint("t", i), 0)
	}
	for _, group := range []string{"partitions", "topics"} {
		s.must(s.command([]string{"config", "set", "group", group, "errors.deadletterqueue.topic.name=dlq.letters"}))
	}
}

// createStreamsGroups creates the empty streams groups app0, app1, ..., each with an input topic, an offset and a changelog.
func (s *stage) createStreamsGroups() {
	client := s.cluster.Client()
	for i := range s.items {
		group, input := fmt.Sprint("app", i), fmt.Sprint("t", i)
		beat := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		beat.Group, beat.MemberID = group, "member"
		leave := *beat
		leave.MemberEpoch = -1
		beat.RebalanceTimeoutMillis, beat.ProcessID = int32(time.Minute.Milliseconds()), new("process")
		beat.ActiveTasks, beat.StandbyTasks, beat.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		beat.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{input}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: group + "-store-changelog"}}},
		}}
		for _, request := range []*kmsg.StreamsGroupHeartbeatRequest{beat, &leave} {
			response, err := client.Broker(1).Request(s.Context(), request)
			s.must(err)
			s.must(kerr.ErrorForCode(response.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode))
		}
		s.must(kadm.NewClient(client).CommitAllOffsets(s.Context(), group, kadm.OffsetsList{{Topic: input, At: 1, LeaderEpoch: -1}}.Offsets()))
	}
}

// checkStreamsGroups fails unless each streams group is at the start of its input, and has no changelog.
func (s *stage) checkStreamsGroups() {
	admin := kadm.NewClient(s.cluster.Client())
	topics, err := admin.ListTopics(s.Context())
	s.must(err)
	for i := range s.items {
		group := fmt.Sprint("app", i)
		offsets, err := admin.FetchOffsets(s.Context(), group)
		s.must(err)
		if offset, found := offsets.Lookup(fmt.Sprint("t", i), 0); !found || offset.At != 0 || topics.Has(group+"-store-changelog") {
			s.Errorf("%s has the offsets %v, or still has its changelog", group, offsets)
		}
	}
}

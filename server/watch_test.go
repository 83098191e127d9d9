package server

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/observe/watch"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The table of findings has members of the consumer protocol. This test has the other kinds.
func TestMembersOfAllKindsAreWatched(t *testing.T) {
	t.Parallel()
	s := memoryNode(t, vfs.NewMem(), "group.initial.rebalance.delay.ms", "0", "group.streams.initial.rebalance.delay.ms", "0",
		"offsets.topic.num.partitions", "1", "share.coordinator.state.topic.num.partitions", "1")
	client := clientOf(t, s)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []kgo.Opt{kgo.ConsumerGroup("classic"), kgo.ShareGroup("share")} {
		member, err := kgo.NewClient(kgo.SeedBrokers(s.Addr("PLAINTEXT").String()), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(100*time.Millisecond), kind)
		if err != nil {
			t.Fatal(err)
		}
		defer member.Close()
		go func() {
			for !member.PollFetches(context.Background()).IsClientClosed() { // a share group has a position after its first acknowledgement
			}
		}()
	}
	beat := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	beat.Group, beat.MemberID, beat.ProcessID, beat.RebalanceTimeoutMillis = "streams", kafka.NewUUID().String(), new("p"), 60_000
	beat.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}},
	}
	readers := map[string]*group.Reader{}
	for deadline := time.Now().Add(time.Minute); len(readers) < 3; time.Sleep(50 * time.Millisecond) {
		client.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
		if answer, err := beat.RequestWith(t.Context(), client.Broker(1)); err == nil && answer.ErrorCode == 0 {
			beat.MemberEpoch, beat.Topology = answer.MemberEpoch, nil
		}
		for _, r := range s.node.groups.Readers(t.Context(), time.Now(), nil, 10).Groups {
			if l := r.Partitions[kafka.TopicPartition{Topic: "t"}]; l != nil && len(l.Members) == 1 && (!r.Share || l.Unfinished != nil) {
				readers[r.Name] = r
			}
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the groups with the partition are %v", readers)
		}
	}
	if !readers["streams"].Streams || !readers["share"].Share || readers["classic"].Streams || readers["classic"].Share {
		t.Errorf("the kinds are wrong: %+v, %+v, %+v", readers["streams"], readers["share"], readers["classic"])
	}
	if some := s.node.groups.Readers(t.Context(), time.Now(), nil, 2); len(some.Groups) != 2 || some.Omitted != 1 {
		t.Errorf("a limit of two partitions gives %d groups, and leaves out %d", len(some.Groups), some.Omitted)
	}

	// Records that arrive between the question for a share group's lag and that for the ends are no progress of the group.
	later := make([]*kgo.Record, 100)
	for i := range later {
		later[i] = &kgo.Record{Topic: "t"}
	}
	if err := client.ProduceSync(t.Context(), later...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	new(watch.LagMeter).Measure(t.Context(), s.Parts(), []*group.Reader{readers["share"]}, time.Now())
	if l := readers["share"].Partitions[kafka.TopicPartition{Topic: "t"}]; *l.End-*l.Unfinished > later[0].Offset {
		t.Errorf("the share group has finished %d of %d records", *l.End-*l.Unfinished, later[0].Offset)
	}
}

// Behind the mapped port of a container, the advertised address is one for clients alone.
func TestTheOnlyBrokerReachesItselfWhateverItAdvertises(t *testing.T) {
	t.Parallel()
	s := memoryNode(t, vfs.NewMem(), "advertised.listeners", "PLAINTEXT://"+testrun.Address(t))
	if _, err := s.node.brokers.Call(t.Context(), 1, peer.Requests, wire.NewMetadataRequest()); err != nil {
		t.Error(err)
	}
}

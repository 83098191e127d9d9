package tools

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Each side has a streams group {p}g that its application has left, and {p}busy with a member.
func TestOursTreatStreamsGroupsAsKafkas(t *testing.T) {
	kafkas, our := startJava(t), linkOurs(t)
	n := node.StartNodes(t, map[string]string{"group.streams.initial.rebalance.delay.ms": "0", "group.streams.session.timeout.ms": "60000"})
	client := join(t, n.Addr)
	admin := kadm.NewClient(client)
	for _, prefix := range []string{kafkasPrefix, ourPrefix} {
		if _, err := admin.CreateTopics(t.Context(), 2, -1, nil, prefix+"t"); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: prefix + "t", Key: []byte("k"), Value: []byte("a")}, &kgo.Record{Topic: prefix + "t", Key: []byte("k"), Value: []byte("b")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		leave := countWords(t, client, prefix+"g", prefix+"t")
		leave()
		offsets := offsets0(prefix + "t")
		offsets.AddOffset(prefix+"t", 1, 0, -1)
		if err := admin.CommitAllOffsets(t.Context(), prefix+"g", offsets); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(countWords(t, client, prefix+"busy", prefix+"t"))
	}
	var calls []call
	for _, group := range []string{"{p}g", "{p}busy"} {
		for _, what := range []string{"", "--offsets --verbose", "--members", "--members --verbose", "--state", "--state --verbose"} {
			calls = append(calls, streamsGroups("--describe --group "+group+" "+what).unordered())
		}
	}
	reset := func(args string) call {
		return streamsGroups("--reset-offsets --dry-run --group {p}g " + args).unordered()
	}
	calls = append(calls,
		reset("--all-input-topics --to-earliest"), reset("--all-input-topics --to-latest"), reset("--input-topic {p}t:0 --shift-by 9"),
		reset("--input-topic {p}t --shift-by 1"), reset("--all-input-topics --to-current"), reset("--input-topic {p}t --by-duration PT1H"),
		reset("--input-topic {p}g-words-repartition --to-latest"), reset("--input-topic {p}t:9 --to-latest").differing(traced), reset("--input-topic {p}nothing --to-latest").differing(traced),
		reset("--input-topic {p}t --to-latest --export"), reset("--all-input-topics --to-datetime soon").differing(traced),
		streamsGroups("--reset-offsets --dry-run --group {p}busy --all-input-topics --to-latest"),
		streamsGroups("--delete-offsets --group {p}g --input-topic {p}t:1"),
		streamsGroups("--delete-offsets --group {p}g --all-input-topics"),
		streamsGroups("--delete-offsets --group {p}busy --input-topic {p}t").unordered(),
		streamsGroups("--reset-offsets --execute --group {p}g --input-topic {p}t --to-latest --delete-all-internal-topics").unordered(),
		streamsGroups("--delete --group {p}busy --group {p}g --group {p}nothing").unordered(),
		topics("--list --topic {p}g.*"),
	)
	at, s := place{broker: n.Addr}, scenario{calls: calls}
	theirs, ours := s.run(t, at, kafkas, kafkasPrefix), s.run(t, at, our, ourPrefix)
	for i, c := range calls {
		for _, difference := range c.compare(theirs[i], ours[i]) {
			t.Errorf("%s %s: %s\nKafka's: %s\nours: %s", c.tool, c.args, difference, theirs[i], ours[i])
		}
	}
}

// countWords is a member of a streams group that has all tasks, until the test ends it.
func countWords(t *testing.T, client *kgo.Client, group, topic string) (leave func()) {
	t.Helper()
	var coordinator kadm.FindCoordinatorResponse
	if err := kafkaerr.Settled(t.Context(), func() error {
		coordinator = kadm.NewClient(client).FindGroupCoordinators(t.Context(), group)[group]
		return coordinator.Err
	}); err != nil {
		t.Fatal(err)
	}
	beat := func(epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID, r.MemberEpoch = group, "the-member", epoch
		if epoch == 0 {
			process, repartition, changelog := "the-process", kmsg.NewTopicInfo(), kmsg.NewTopicInfo()
			repartition.Topic, changelog.Topic = group+"-words-repartition", group+"-words-changelog"
			reads, counts := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology(), kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
			reads.SubtopologyID, reads.SourceTopics, reads.RepartitionSinkTopics = "0", []string{topic}, []string{repartition.Topic}
			counts.SubtopologyID, counts.RepartitionSourceTopics, counts.StateChangelogTopics = "1", []kmsg.TopicInfo{repartition}, []kmsg.TopicInfo{changelog}
			topology := kmsg.NewStreamsGroupHeartbeatRequestTopology()
			topology.Subtopologies = append(topology.Subtopologies, reads, counts)
			r.RebalanceTimeoutMillis, r.Topology, r.ProcessID = 60000, &topology, &process
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks, r.ClientTags = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.StreamsGroupHeartbeatRequestClientTag{}
		}
		var answer *kmsg.StreamsGroupHeartbeatResponse
		if err := kafkaerr.Settled(context.Background(), func() error {
			response, err := client.Broker(int(coordinator.NodeID)).RetriableRequest(context.Background(), r) // the client does not route it
			if err != nil {
				return err
			}
			answer = response.(*kmsg.StreamsGroupHeartbeatResponse)
			return kerr.ErrorForCode(answer.ErrorCode)
		}); err != nil {
			t.Fatal(err)
		}
		return answer
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) { // the coordinator makes the internal topics meanwhile
		if r := beat(0); len(r.ActiveTasks) == 2 {
			ctx, cancel := context.WithCancel(context.Background())
			ended := make(chan struct{})
			go func() { // Kafka's tools may take longer than a session
				defer close(ended)
				for ctx.Err() == nil {
					again := kmsg.NewPtrStreamsGroupHeartbeatRequest()
					again.Group, again.MemberID, again.MemberEpoch = group, "the-member", r.MemberEpoch
					client.Broker(int(coordinator.NodeID)).RetriableRequest(ctx, again)
					select {
					case <-ctx.Done():
					case <-time.After(5 * time.Second):
					}
				}
			}()
			return func() { cancel(); <-ended; beat(-1) }
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the member of %s gets no tasks", group)
		}
	}
}

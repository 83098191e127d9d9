package nodetest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// TestSeparateRoles: controllers that hold no data, and brokers that have no vote. The quorum's leader is killed, then a broker, and
// nothing that was acknowledged is lost.
func TestSeparateRoles(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.Controllers(3), kafkatest.InMemory(), kafkatest.Property("default.replication.factor", "3"))
	client := c.Client(kgo.RetryTimeout(10*time.Second), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.AlwaysRetryEOF()) // a node may be killed before its first answer on a connection
	c.CreateTopic("orders", 3, "min.insync.replicas", "2")
	written := 0
	write := func(n int) {
		t.Helper()
		for range n {
			produceOne(t, client, "orders")
			written++
		}
	}
	write(10)
	voters, observers := quorumOf(t, client)
	if fmt.Sprint(voters) != "[4 5 6]" || fmt.Sprint(observers) != "[1 2 3]" {
		t.Errorf("voters %v and observers %v, want [4 5 6] and [1 2 3]", voters, observers)
	}

	leader := controllerOf(t, client)
	c.KillNode(leader)
	t.Logf("a topic is created %v after the active controller was killed", create(t, client, "after").Round(time.Millisecond))
	write(10)
	c.KillNode(2)
	write(10)
	c.StartNode(2)
	c.StartNode(leader)
	write(10)
	reader := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for read := 0; read < written; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatalf("read %d of %d records: %v", read, written, err)
		}
		read += fetches.NumRecords()
	}
}

// quorumOf returns who votes on the metadata and who follows it without a vote.
func quorumOf(t *testing.T, client *kgo.Client) (voters, observers []int32) {
	t.Helper()
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response, err := request.RequestWith(t.Context(), client)
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		t.Fatalf("%+v, %v", response, err)
	}
	for _, v := range response.Topics[0].Partitions[0].CurrentVoters {
		voters = append(voters, v.ReplicaID)
	}
	for _, v := range response.Topics[0].Partitions[0].Observers {
		observers = append(observers, v.ReplicaID)
	}
	return voters, observers
}

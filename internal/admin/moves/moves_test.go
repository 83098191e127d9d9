package moves

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The requests are tested against a cluster in server/internal/nodetest.

func TestTheReassignmentsOfAnotherKafka(t *testing.T) {
	reply := kmsg.NewPtrListPartitionReassignmentsResponse()
	reply.Topics = []kmsg.ListPartitionReassignmentsResponseTopic{
		{Topic: "u", Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{{Partition: 1, RemovingReplicas: []int32{3}}}},
		{Topic: "t", Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{{AddingReplicas: []int32{4, 5}, RemovingReplicas: []int32{1}}}},
	}
	var response wire.ListPartitionReassignmentsResponse
	if err := withTags(&response, reply); err != nil || response.Balance != nil {
		t.Fatal(response.Balance, err)
	}
	want := []Move{{Topic: "t", From: 1, To: 4, ByHand: true}, {Topic: "t", From: -1, To: 5, ByHand: true}, {Topic: "u", Partition: 1, From: 3, To: -1, ByHand: true}}
	if got := reassignments(&response); !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}

// During an upgrade and after a restart, brokers disagree. The newer word counts, whichever comes first.
func TestTheNewerRegistrationCounts(t *testing.T) {
	results := []*wire.DescribeClusterResponse{
		{Brokers: []wire.DescribeClusterResponseBrokers{{BrokerID: 1, Host: "old", BrokerEpoch: -1}}},
		{Brokers: []wire.DescribeClusterResponseBrokers{{BrokerID: 1, Host: "new", BrokerEpoch: 9}},
			Processes: []wire.DescribeClusterResponseProcesses{{NodeID: 1, Version: "v2", StartedMs: 5}}},
		{Brokers: []wire.DescribeClusterResponseBrokers{{BrokerID: 1, Host: "old", BrokerEpoch: 4, IsFenced: true}},
			Processes: []wire.DescribeClusterResponseProcesses{{NodeID: 1}}},
	}
	for range 2 {
		nodes := nodeSet{}
		for _, a := range results {
			nodes.add(a)
		}
		if n := nodes[1]; n.Host != "new" || n.Epoch != 9 || n.Fenced || n.Version != "v2" || n.Started.UnixMilli() != 5 {
			t.Errorf("%+v", n)
		}
		slices.Reverse(results)
	}
}

package cli

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Agree waits until every broker has the metadata that the controller has now, because the next command may ask any of them.
// A broker answers a request for the controller when it has the metadata of the answer.
func Agree(t *testing.T, addresses ...string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	testrun.Await(t, time.Minute, "all brokers have the controller's metadata", func() bool {
		cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client)
		if err != nil {
			return false
		}
		for _, b := range cluster.Brokers {
			answer, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(t.Context(), client.Broker(int(b.NodeID)))
			if err != nil || answer.ErrorCode != 0 {
				return false
			}
		}
		return true
	})
}

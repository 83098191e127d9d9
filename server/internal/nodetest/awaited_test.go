package nodetest_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestARestartAwaitsTheNodesThatAreAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(4), kafkatest.Controllers(3),
			kafkatest.Property("default.replication.factor", "4"))
		awaited := func(node int, want string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			got, err := c.Node(node).Awaited(t.Context())
			if err != nil || !strings.HasPrefix(got, want) || want == "" && got != "" {
				t.Errorf("node %d awaits %q, %v; want %q", node, got, err, want)
			}
		}
		awaited(7, "") // the controllers are 5, 6 and 7
		c.KillNode(5)
		awaited(6, "the voters [5]")
		awaited(7, "the voters [5]")
		awaited(4, "")
		c.StartNode(5)
		awaited(7, "")
		c.CreateTopic("t", 1)
		c.KillNode(4)
		awaited(3, "the brokers [4]")
		c.StartNode(4)
		awaited(3, "")
	})
}

// A partition lacks the copy of a lost broker until the move away from that broker is complete.
func TestARestartAwaitsTheReplacementOfALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t, kafkatest.Controllers(1))
		b.KillNode(3)
		time.Sleep(10 * time.Second)
		var away kadm.AlterPartitionAssignmentsReq
		for p := range int32(balancedPartitions) {
			away.Assign("t", p, []int32{1, 2})
		}
		if moved, err := kadm.NewClient(b.Client()).AlterPartitionAssignments(t.Context(), away); err != nil || moved.Error() != nil {
			t.Fatal(err, moved)
		}
		synctest.Wait()
		if got, err := b.Node(1).Awaited(t.Context()); !strings.HasPrefix(got, "the brokers [3]") {
			t.Errorf("node 1 has the only copy of some partitions, and awaits %q, %v", got, err)
		}
		testrun.Await(t, 2*time.Minute, "node 1 may stop", func() bool {
			got, err := b.Node(1).Awaited(t.Context())
			return got == "" && err == nil
		})
	})
}

// The metadata of a broker is stale then, and would keep it waiting for ever.
func TestABrokerWithoutAQuorumCannotTellWhomToAwait(t *testing.T) {
	for _, killed := range [][]int{{3, 4}, {4, 5}, {3, 5}, {3, 4, 5}} {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(2), kafkatest.Controllers(3),
				kafkatest.Property("default.replication.factor", "2"))
			c.CreateTopic("t", 1)
			c.KillNode(2)
			time.Sleep(10 * time.Second)
			for _, node := range killed {
				c.KillNode(node)
			}
			time.Sleep(30 * time.Second)
			if got, err := c.Node(1).Awaited(t.Context()); err == nil {
				t.Errorf("without %v, the broker awaits %q", killed, got)
			}
		})
	}
}

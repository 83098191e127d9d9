package server_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

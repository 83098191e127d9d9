package findingtest_test

import (
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
)

const ordersCopy = "link/eu/" + ordersPartition

// The rows of links.
func init() {
	add(scenario{
		code: finding.LinkStalled, name: "the source is away",
		play: func(s *scene) {
			s.shortenDelay()
			source := s.linkOrders()
			source.KillNode(1)
			s.see(ordersCopy)
			s.seeSaying("link/eu", "does not follow the topics and groups")
			s.follow("link pause eu")
		},
	}, scenario{
		code: finding.LinkStalled, name: "the source sends no records", stalls: "link",
		play: func(s *scene) {
			s.shortenDelay()
			source := s.linkOrders()
			s.millrace("link", "pause", "eu")
			s.writeAt(source, 10)
			rigs.Control(source).Disk(1).Stall(testhooks.DiskReads, "/data/orders-0/*.log")
			s.millrace("link", "resume", "eu")
			s.see(ordersCopy)
			s.byHand("repair the source", rigs.Control(source).Disk(1).Repair)
		},
	}, scenario{
		code: finding.LinkStopped,
		play: func(s *scene) {
			source := s.linkOrders()
			_, err := kadm.NewClient(source.Client()).DeleteTopic(s.Context(), "orders")
			s.must(err)
			source.CreateTopic("orders", 1)
			s.see(ordersCopy)
			s.follow("link restart eu orders")
		},
	}, scenario{
		code: finding.LinkIncomplete,
		play: func(s *scene) {
			s.shortenDelay()
			source := s.linkOrders()
			s.cluster.CreateTopic("orders.old", 1)
			source.CreateTopic("orders.old", 1)
			s.seeSaying("link/eu/topic/orders.old", "a topic of this name exists here")
			s.follow("link alter eu", "PATTERNS", "orders")
		},
	}, scenario{
		code: finding.LinkStandbyNotReady,
		play: func(s *scene) {
			s.shortenDelay()
			s.linkOrders("--standby", "--sync", "quotas")
			s.millrace("link", "pause", "eu")
			s.seeSaying("link/eu", "the link is paused")
			s.follow("link resume eu")
		},
	}, scenario{
		code: finding.LinkUnverified,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("old-schemas", 1, "cleanup.policy", "compact")
			s.linkOrders()
			s.seeSaying("link/eu", "may belong to a schema registry")
			s.follow("link status eu")
			s.byHand("resolve it", func() {
				s.millrace("topic", "delete", "old-schemas", "--yes")
				s.millrace("link", "verify", "eu")
			})
		},
	}, scenario{
		code: finding.ConnectorPositionAhead,
		play: func(s *scene) {
			source := s.linkOrders("--set", "link.refresh.ms=100")
			s.cluster.CreateTopic("orders.items", 1) // so the link cannot copy that of the source
			source.CreateTopic("orders.items", 1)
			source.CreateTopic("orders.positions", 1, "cleanup.policy", "compact")
			position := &kgo.Record{Topic: "orders.positions", Key: []byte(`["shop",{"server":"db"}]`), Value: []byte(`{"lsn":7}`)}
			s.must(source.Client().ProduceSync(s.Context(), position).FirstErr())
			s.await("the copy", func() bool { return s.endOf("orders.positions") == 1 })
			s.millrace("link", "promote", "eu", "--all", "--force", "--yes")
			s.seeSaying("link/eu", "left behind: shop")
			source.StopNode(1)
			s.follow("link alter eu")
		},
	}, scenario{
		code: finding.LinkMissedRecords,
		play: func(s *scene) {
			source := s.linkOrders()
			s.millrace("link", "pause", "eu")
			time.Sleep(time.Second)
			s.writeAt(source, 10)
			s.deleteRecords(kadm.NewClient(source.Client()), "orders", 15)
			s.millrace("link", "resume", "eu")
			s.seeSaying(ordersCopy, "5 offsets of orders-0")
			s.byHand("raise the retention of orders at the source", func() {
				s.millrace("config", "set", "topic", "orders", "retention.ms=30d", "-b", source.Addrs()[0])
			})
		},
	})
}

// linkOrders starts a source with ten records in orders, and returns when the link eu has copied them.
func (s *scene) linkOrders(flags ...string) (source *kafkatest.Cluster) {
	source = s.another(1)
	source.CreateTopic("orders", 1)
	s.writeAt(source, 10)
	s.millrace(append([]string{"link", "create", "eu", "--from", source.Addrs()[0], "--topics", "orders.*"}, flags...)...)
	s.await("the copy", func() bool { return s.endOf("orders") == 10 })
	return source
}

// writeAt writes records to orders in another cluster.
func (s *scene) writeAt(c *kafkatest.Cluster, n int) {
	client := c.Client(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for range n {
		s.must(client.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 1000)}).FirstErr())
	}
}

// endOf returns the end of partition 0 of a topic, or 0 if that is unknown.
func (s *scene) endOf(topic string) int64 {
	ends, _ := s.admin.ListEndOffsets(s.Context(), topic)
	return max(0, ends[topic][0].Offset)
}

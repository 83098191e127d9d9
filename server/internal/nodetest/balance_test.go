package nodetest_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server"
)

// balanced is a cluster in a bubble, with a topic whose partitions are equally large.
type balanced struct {
	*kafkatest.Cluster
	t      *testing.T
	client *kgo.Client
}

const (
	balancedPartitions = 12
	balancedRecords    = 20 // in each partition
	balancedRecord     = 10_000
	balancedRate       = 50_000
)

func startBalanced(t *testing.T, options ...kafkatest.Option) *balanced {
	c := kafkatest.Start(t, append([]kafkatest.Option{kafkatest.InMemory(), kafkatest.Brokers(3),
		kafkatest.Property("default.replication.factor", "2"), kafkatest.Property("balance.bytes.per.second", "50000")}, options...)...)
	b := &balanced{c, t, c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(2*balancedRecord), kgo.MetadataMinAge(100*time.Millisecond))}
	c.CreateTopic("t", balancedPartitions)
	var records []*kgo.Record
	for i := range balancedPartitions * balancedRecords {
		value := bytes.Repeat([]byte{byte(i / balancedPartitions)}, balancedRecord)
		records = append(records, &kgo.Record{Topic: "t", Partition: int32(i % balancedPartitions), Value: value})
	}
	if err := b.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return b
}

// await returns the first status that is good.
func (b *balanced) await(what string, good func(*moves.Status) bool) *moves.Status {
	b.t.Helper()
	for begun := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		status, err := moves.Read(b.t.Context(), b.client)
		if err == nil && good(status) {
			return status
		}
		if time.Since(begun) > 2*time.Minute {
			testrun.TimedOut(b.t, "waited in vain until %s: %+v, %v", what, status, err)
		}
	}
}

func brokerIn(s *moves.Status, id int) moves.Broker {
	if i := slices.IndexFunc(s.Brokers, func(b moves.Broker) bool { return b.ID == int32(id) }); i >= 0 {
		return s.Brokers[i]
	}
	return moves.Broker{}
}

// checkRecords reads the whole topic.
func (b *balanced) checkRecords() {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	consumer := b.Client(kgo.ConsumeTopics("t"))
	for read := 0; read < balancedPartitions*balancedRecords; {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			b.t.Fatalf("only %d records are left", read)
		}
		for _, r := range fetches.Records() {
			if read++; !bytes.Equal(r.Value, bytes.Repeat([]byte{byte(r.Offset)}, balancedRecord)) {
				b.t.Fatalf("partition %d has another record at offset %d", r.Partition, r.Offset)
			}
		}
	}
}

// TestABrokerComesAndGoes: a new broker gets its share at the rate that is set, with nothing typed. Then it drains and unregisters.
func TestABrokerComesAndGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t)
		id := b.AddBroker()
		s := b.await("replicas move", func(s *moves.Status) bool { return len(s.Moving) > 0 })
		begun := time.Now()
		if m := s.Moving[0]; s.Mode != "needed" || brokerIn(s, id).Setting != "fill" || m.To != 4 || m.ByHand || m.Bytes < 200_000 ||
			!strings.HasPrefix(m.Why, "broker 4 is new") || s.Left < 20*time.Second || s.Left > 30*time.Second {
			t.Errorf("the status is %+v", s)
		}
		b.await("something is copied", func(s *moves.Status) bool { return len(s.Moving) > 0 && s.Moving[0].Done > 0 })
		b.await("all has arrived", func(s *moves.Status) bool { return len(s.Moving) == 0 && s.Planned == 0 })
		took := time.Since(begun)
		s = b.await("the broker is filled", func(s *moves.Status) bool { return brokerIn(s, id).Setting == "" && brokerIn(s, id).Bytes > 1_200_000 })
		if got := brokerIn(s, id); got.Replicas != 6 {
			t.Errorf("the new broker has %+v of 24 replicas", got)
		}
		if rate := float64(brokerIn(s, id).Bytes) / took.Seconds(); rate < 0.9*balancedRate || rate > 1.1*balancedRate {
			t.Errorf("it took in %.0f bytes a second at a rate of %d", rate, balancedRate)
		}

		if err := b.Node(id).Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.CreateTopic("later", 8)
		if got := holders(t, b.client, "later"); slices.Contains(got, 4) {
			t.Errorf("a new topic is placed on %v", got)
		}
		b.await("the broker is empty", func(s *moves.Status) bool { return brokerIn(s, id).Replicas == 0 && b.Node(id).Replicas() == 0 })
		if err := b.Node(id).Retire(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.StopNode(id)
		b.await("the broker is unregistered", func(s *moves.Status) bool { return len(s.Brokers) == 3 })
		b.checkRecords()

		b.StartNode(id)
		b.await("it is filled again", func(s *moves.Status) bool { return brokerIn(s, id).Setting == "fill" && len(s.Moving) > 0 })
	})
}

// TestABrokerWithAWrongAddressIsNotFilled: the new broker advertises the address of broker 1, as one with a copy of its file does.
func TestABrokerWithAWrongAddressIsNotFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t, kafkatest.NodeProperty(4, "advertised.listeners", "PLAINTEXT://127.0.0.1:9092"))
		id := b.AddBroker()
		s := b.await("the status says why", func(s *moves.Status) bool { return strings.HasPrefix(s.Note, "broker 4 is not filled") })
		if brokerIn(s, id).Replicas > 0 || len(s.Moving) > 0 {
			t.Errorf("the status is %+v", s)
		}
		t.Log(s.Note)
	})
}

// TestADeadBrokerIsDrained: in mode off nothing is filled, but a drain acts, is set through another broker, and copies from the leaders.
func TestADeadBrokerIsDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t, kafkatest.Property("balance.mode", "off"), kafkatest.Property("balance.bytes.per.second", "1000000"))
		id := b.AddBroker()
		b.KillNode(3)
		s := b.await("broker 3 is fenced", func(s *moves.Status) bool { return brokerIn(s, 3).Fenced })
		if s.Mode != "off" || brokerIn(s, id) != (moves.Broker{ID: 4, Registered: true}) {
			t.Errorf("in mode off the status is %+v", s)
		}
		for _, id := range []int32{3, 2} {
			if err := moves.SetBroker(t.Context(), b.client, id, "drain"); err != nil {
				t.Fatal(err)
			}
		}
		err := moves.SetBroker(t.Context(), b.client, 1, "drain")
		if err == nil || !strings.Contains(err.Error(), "broker 1 cannot be drained") {
			t.Errorf("the drain that would leave one broker for two replicas: %v", err)
		}
		b.await("both are empty", func(s *moves.Status) bool { return brokerIn(s, 2).Replicas+brokerIn(s, 3).Replicas == 0 })
		b.checkRecords()
		if err := b.Node(2).CancelDrain(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.await("the drain is over", func(s *moves.Status) bool { return brokerIn(s, 2).Setting == "" })
	})
}

// TestMovesByHandAreThrottled: unless the mode is off.
func TestMovesByHandAreThrottled(t *testing.T) {
	for mode, throttled := range map[string]bool{"needed": true, "off": false} {
		synctest.Test(t, func(t *testing.T) {
			b := startBalanced(t, kafkatest.Property("balance.mode", mode))
			begun := time.Now()
			alter(t, b.client, kadm.AlterPartitionAssignmentsReq{"t": {0: {1, 2, 3}}})
			if throttled {
				b.await("the move is listed", func(s *moves.Status) bool { return len(s.Moving) == 1 && s.Moving[0].ByHand && s.Moving[0].From == -1 })
			}
			settled(t, b.client)
			if took := time.Since(begun); (took > 3*time.Second) != throttled {
				t.Errorf("mode %s: 200 kB moved in %v", mode, took)
			}
		})
	}
}

// TestASingleReplicaTakesWritesWhileItMoves: the replica that arrives does not count for min.insync.replicas.
func TestASingleReplicaTakesWritesWhileItMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t, kafkatest.Property("default.replication.factor", "1"), kafkatest.Property("min.insync.replicas", "2"))
		if err := b.Node(3).Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		s := b.await("replicas move", func(s *moves.Status) bool { return len(s.Moving) > 0 })
		begun := time.Now()
		err := b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: s.Moving[0].Partition}).FirstErr()
		if took := time.Since(begun); err != nil || took > 100*time.Millisecond {
			t.Errorf("a write with acks=all took %v: %v", took, err)
		}
	})
}

// TestNodesAndLogsAreDescribed: the private tags of DescribeCluster and DescribeLogDirs, with controllers that no client reaches.
func TestNodesAndLogsAreDescribed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t, kafkatest.Controllers(1))
		b.checkRecords()
		dirs, err := moves.Loads(t.Context(), b.client)
		if err != nil || len(dirs) != 3 {
			t.Fatal(dirs, err)
		}
		read := 0.0
		for _, d := range dirs {
			for _, r := range d.Replicas {
				if read += r.Read; r.Size < 200_000 || r.Written < 3300 || r.Written > 3400 { // over the least period, a minute
					t.Errorf("broker %d has %+v", d.Broker, r)
				}
			}
		}
		if want := float64(balancedPartitions*balancedRecords*balancedRecord) / 60; read < want || read > 1.02*want {
			t.Errorf("%.0f bytes a second were read, want %.0f", read, want)
		}

		before, err := moves.Nodes(t.Context(), b.client)
		if err != nil || len(before) != 4 {
			t.Fatal(before, err)
		}
		for i, n := range before {
			if n.Broker != (i < 3) || n.Voter != (i == 3) || (n.Epoch >= 0) != n.Broker || n.Version != server.Version() || n.Host == "" {
				t.Errorf("node %+v", n)
			}
		}
		time.Sleep(time.Second)
		b.StopNode(2)
		b.StartNode(2)
		time.Sleep(time.Second) // the other brokers learn of it
		after, err := moves.Nodes(t.Context(), b.client)
		if err != nil || after[0] != before[0] || after[1].Epoch <= before[1].Epoch || !after[1].Started.After(before[1].Started) {
			t.Errorf("after a restart of node 2: %+v, %v; before: %+v", after, err, before)
		}
	})
}

// TestARetiringVoterGivesUpItsVote: while three others remain.
func TestARetiringVoterGivesUpItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(5), kafkatest.Property("controller.quorum.auto.join.enable", "true"))
		client := c.Client(kgo.MetadataMinAge(100 * time.Millisecond))
		time.Sleep(time.Second) // the leader has heard every voter
		raiseKRaftVersion(t, client)
		time.Sleep(time.Second)
		for id := 5; id >= 3; id-- {
			if err := c.Node(id).Retire(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.StopNode(id)
		}
		time.Sleep(3 * time.Second)
		nodes, err := moves.Nodes(t.Context(), client)
		if err != nil || len(nodes) != 3 || nodes[2].ID != 3 || nodes[2].Broker || !nodes[2].Voter {
			t.Errorf("the nodes are %+v, %v", nodes, err)
		}
	})
}

// Each of them knows of five voters as it asks. The order of their requests differs from round to round.
func TestVotersThatRetireAtOnceLeaveThree(t *testing.T) {
	for range 8 {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(5))
			client := c.Client(kgo.MetadataMinAge(100 * time.Millisecond))
			time.Sleep(time.Second) // the leader has heard every voter
			raiseKRaftVersion(t, client)
			time.Sleep(time.Second)
			var retiring sync.WaitGroup
			for id := 3; id <= 5; id++ {
				retiring.Go(func() {
					if err := c.Node(id).Retire(t.Context()); err != nil {
						t.Error(err)
					}
				})
			}
			retiring.Wait()
			time.Sleep(10 * time.Second)
			nodes, err := moves.Nodes(t.Context(), client)
			if voters := slices.DeleteFunc(nodes, func(n moves.Node) bool { return !n.Voter }); err != nil || len(voters) != 3 {
				t.Errorf("the voters are %+v, %v", voters, err)
			}
		})
	}
}

func TestTheStateOfABrokerIsRefusedInAFile(t *testing.T) {
	_, err := server.NewConfig(config.PropertiesOf("process.roles", "broker,controller", "node.id", "1", "balance.broker", "hold"))
	if err == nil || !strings.Contains(err.Error(), "balance.broker cannot be set in a file") {
		t.Error(err)
	}
}

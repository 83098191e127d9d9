package kafkatest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
)

// replicated is a cluster of three nodes with a topic that has a replica on each, and a client that writes numbers to it.
type replicated struct {
	*kafkatest.Cluster
	t          *testing.T
	ctx        context.Context
	client     *kgo.Client
	partitions int32
	written    int
}

func startReplicated(t *testing.T, partitions int32) *replicated {
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory(), kafkatest.Property("default.replication.factor", "3"), kafkatest.Property("min.insync.replicas", "2"))
	c.CreateTopic("t", partitions)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond), kgo.ProduceRequestTimeout(5*time.Second))
	return &replicated{Cluster: c, t: t, ctx: ctx, client: client, partitions: partitions}
}

// write writes some numbers to every partition, each after the one before it was acknowledged by all in-sync replicas.
func (c *replicated) write(when string) {
	c.t.Helper()
	begun := time.Now()
	for range 20 {
		var records []*kgo.Record
		for p := range c.partitions {
			records = append(records, &kgo.Record{Partition: p, Value: fmt.Appendf(nil, "%d", c.written)})
		}
		if err := c.client.ProduceSync(c.ctx, records...).FirstErr(); err != nil {
			c.t.Fatalf("%s, record %d: %v", when, c.written, err)
		}
		c.written++
	}
	c.t.Logf("%s: %v", when, time.Since(begun).Round(time.Millisecond))
}

// readAll reads every partition from its beginning, and fails the test unless it finds each number once and in order.
func (c *replicated) readAll() {
	c.t.Helper()
	reader := c.Client(kgo.ConsumeTopics("t"))
	next := make([]int, c.partitions)
	for read := 0; read < c.written*int(c.partitions); {
		fetches := reader.PollFetches(c.ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("after %d of %d records: %v", read, c.written*int(c.partitions), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprint(next[r.Partition]); string(r.Value) != want {
				c.t.Fatalf("partition %d has %s at offset %d; want %s", r.Partition, r.Value, r.Offset, want)
			}
			next[r.Partition]++
			read++
		})
	}
}

// TestAKilledBrokerLosesNothing: writes with acks=all go on when any one of three nodes is killed, and everything that was
// acknowledged is there, once and in order, also when the node is back and another one is killed.
func TestAKilledBrokerLosesNothing(t *testing.T) {
	t.Parallel()
	c := startReplicated(t, 6)
	c.write("three nodes")
	for id := 1; id <= 3; id++ {
		c.KillNode(id)
		c.write(fmt.Sprint("without node ", id))
		c.StartNode(id)
		c.write(fmt.Sprint("with node ", id, " again"))
	}
	c.readAll()
}

// TestAPowerCutOfAllLosesNothing: the power of all nodes fails at once, and what was acknowledged is there when they are back,
// without an unclean election.
func TestAPowerCutOfAllLosesNothing(t *testing.T) {
	t.Parallel()
	c := startReplicated(t, 6)
	for seed := range uint64(2) {
		c.write("before a power cut")
		c.Crash(seed)
	}
	c.write("after the last one")
	c.readAll()
}

// TestARollingRestart: nodes stop cleanly one after the other, and writes go on.
func TestARollingRestart(t *testing.T) {
	t.Parallel()
	c := startReplicated(t, 6)
	for id := 1; id <= 3; id++ {
		c.StopNode(id)
		c.write(fmt.Sprint("without node ", id))
		c.StartNode(id)
	}
	c.write("at the end")
	c.readAll()
}

// TestFaults kills, stops and starts nodes, and cuts the power of all, in an order that a seed decides, and writes records in between.
// FAULT_SEED and FAULT_ROUNDS make other runs of it, and longer ones.
func TestFaults(t *testing.T) {
	t.Parallel()
	seed, rounds := uint64(1), 4
	if text := os.Getenv("FAULT_SEED"); text != "" {
		fmt.Sscan(text, &seed)
	}
	if text := os.Getenv("FAULT_ROUNDS"); text != "" {
		fmt.Sscan(text, &rounds)
	}
	t.Log("seed ", seed)
	r := rand.New(rand.NewPCG(seed, 3))
	c := startReplicated(t, 6)
	c.write("three nodes")
	for range rounds {
		id := 1 + r.IntN(3)
		switch r.IntN(4) {
		case 0:
			c.StopNode(id)
			c.write(fmt.Sprint("stopped ", id))
			c.StartNode(id)
		case 1:
			c.Crash(r.Uint64())
		default:
			c.KillNode(id)
			if r.IntN(2) == 0 {
				c.write(fmt.Sprint("killed ", id))
			}
			c.StartNode(id)
		}
		if r.IntN(2) == 0 {
			c.write("all are back")
		}
	}
	c.write("at the end")
	c.readAll()
}

package nodetest_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// flip turns a bit of a partition's first segment over, on the disk of a running node.
func flip(t *testing.T, c *kafkatest.Cluster, node int, partition string, at int64) {
	t.Helper()
	f, err := filesOf(c.Node(node)).OpenFile("/data/"+partition+"/00000000000000000000.log", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << 3
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

// partition returns what the cluster says of partition 0 of a topic.
func partition(t *testing.T, c *kgo.Client, topic string) kadm.PartitionDetail {
	t.Helper()
	details, err := kadm.NewClient(c).ListTopics(t.Context(), topic)
	if err != nil {
		return kadm.PartitionDetail{Leader: -1}
	}
	return details[topic].Partitions[0]
}

// TestAFlippedBitIsHealed: one bit of one replica turns over at rest. Its node finds that when it recovers, when the batch is read for
// the first time, or by the scrubber; the replica is rebuilt from another one, and no client is given the bad batch.
func TestAFlippedBitIsHealed(t *testing.T) {
	t.Parallel()
	const records = 60
	for _, way := range []struct {
		name         string
		leads, kills bool
		scrub        string // bytes per second
	}{{"a leader recovers", true, true, "0"}, {"a follower recovers", false, true, "0"}, {"a leader is read", true, false, "0"}, {"a follower is scrubbed", false, false, "100000000"}} {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory(), kafkatest.Property("default.replication.factor", "3"), kafkatest.Property("min.insync.replicas", "2"),
				kafkatest.Property("log.scrub.bytes.per.second", way.scrub), kafkatest.Property("log.scrub.interval.ms", "100"))
			c.CreateTopic("t", 1)
			client := c.Client(kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(100*time.Millisecond))
			for i := range records {
				if err := client.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprintf("%0200d", i))).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			node := int(partition(t, client, "t").Replicas[0]) // who leads when nothing is amiss
			if !way.leads {
				node = 1 + node%3
			}
			flip(t, c, node, "t-0", 3000)
			if way.kills {
				c.KillNode(node)
			} else {
				c.StopNode(node)
			}
			c.StartNode(node)
			await(t, "a full ISR", func() bool { return len(partition(t, client, "t").ISR) == 3 })
			if way.leads {
				await(t, "the leadership back", func() bool {
					kadm.NewClient(client).ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}})
					return partition(t, client, "t").Leader == int32(node)
				})
			}
			readWhole(t, c, "t", records)
			whole := files(t, c, 1+node%3, "t-0")
			await(t, "equal logs", func() bool { return files(t, c, node, "t-0") == whole })
			await(t, "a full ISR", func() bool { return len(partition(t, client, "t").ISR) == 3 })
			readWhole(t, c, "t", records)
		})
	}
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for begun := time.Now(); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Since(begun) > 60*time.Second {
			testrun.TimedOut(t, "never: %s", what)
		}
	}
}

// files returns what the first segment of a partition holds on one node, "" while there is none.
func files(t *testing.T, c *kafkatest.Cluster, node int, partition string) string {
	f, err := filesOf(c.Node(node)).OpenFile("/data/"+partition+"/00000000000000000000.log", os.O_RDONLY, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	size, _ := f.Size()
	b := make([]byte, size)
	f.ReadAt(b, 0)
	return string(b)
}

// readWhole reads a topic from its beginning: each number once and in order, and no error on the way that says that a batch is bad.
func readWhole(t *testing.T, c *kafkatest.Cluster, topic string, records int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reader := c.Client(kgo.ConsumeTopics(topic), kgo.MetadataMinAge(100*time.Millisecond))
	for next := 0; next < records; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", next, records, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("%0200d", next); string(r.Value) != want {
				t.Fatalf("offset %d has %s; want %s", r.Offset, r.Value, want)
			}
			next++
		})
	}
}

package nodetest_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// hang has every sync of a node's files below a directory hang until the function that it returns is called.
func hang(c *kafkatest.Cluster, node int, dir string) (resume func()) {
	disk, goOn := filesOf(c.Node(node)).(*vfs.Mem), make(chan struct{})
	disk.SetSyncHook(func(name string) {
		if strings.HasPrefix(name, dir) {
			<-goOn
		}
	})
	return func() {
		disk.SetSyncHook(nil)
		close(goOn)
	}
}

// TestAStalledDisk: a disk of a node hangs. Others lead what is on it soon after log.sync.stall.timeout.ms, the node keeps what is on its other disk, nothing
// that was acknowledged is lost, and all replicas are in sync again when the disk answers. So it is with the disk of the active
// controller, too, though that gives up all it leads.
func TestAStalledDisk(t *testing.T) {
	const partitions = 12
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory(), kafkatest.Property("default.replication.factor", "3"), kafkatest.Property("min.insync.replicas", "2"),
		kafkatest.Property("log.dirs", "/data,/more"), kafkatest.Property("log.sync.stall.timeout.ms", "2000"))
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond), kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second))
	create := kmsg.NewPtrCreateTopicsRequest()
	create.TimeoutMillis, create.Topics = 20_000, []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}}
	for p := range int32(partitions) {
		create.Topics[0].ReplicaAssignment = append(create.Topics[0].ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1 + p%3, 1 + (p+1)%3, 1 + (p+2)%3}})
	}
	if response, err := create.RequestWith(t.Context(), client); err != nil || response.Topics[0].ErrorCode != 0 {
		t.Fatalf("create: %+v, %v", response, err)
	}
	written := 0
	write := func() time.Duration {
		begun := time.Now()
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Partition: p, Value: fmt.Appendf(nil, "%d", written)})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		written++
		return time.Since(begun)
	}
	topic := func() kadm.PartitionDetails {
		details, err := kadm.NewClient(client).ListTopics(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		return details["t"].Partitions
	}
	write()
	active := controllerOf(t, client)
	for _, dir := range []string{"/more", "/data"} {
		before := topic()
		resume := hang(c, active, dir)
		took := write()
		t.Logf("%s of node %d hangs: the next write took %v", dir, active, took.Round(time.Millisecond))
		if took > 20*time.Second { // a few, on a machine that has time
			resume()
			testrun.TimedOut(t, "it took %v", took)
		}
		hangs := func(p int32) bool {
			_, err := filesOf(c.Node(active)).Stat(fmt.Sprintf("%s/t-%d", dir, p))
			return err == nil
		}
		var after kadm.PartitionDetails
		await(t, "it is known that others lead what hangs", func() bool {
			after = topic()
			for p, now := range after {
				if now.Leader == int32(active) && hangs(p) {
					return false
				}
			}
			return true
		})
		moved, kept := 0, 0
		for p, now := range after {
			switch {
			case before[p].Leader != int32(active):
			case hangs(p):
				moved++
			case dir == "/more" && now.Leader != int32(active):
				t.Errorf("partition %d has the leader %d, though its disk is well", p, now.Leader)
			default:
				kept++
			}
		}
		if moved == 0 || kept == 0 && dir == "/more" {
			t.Errorf("%d leaderships moved and %d stayed: the test shows nothing", moved, kept)
		}
		write()
		resume()
		await(t, "full ISRs", func() bool {
			for _, p := range topic() {
				if len(p.ISR) < 3 {
					return false
				}
			}
			return true
		})
		write()
	}
	reader, next := c.Client(kgo.ConsumeTopics("t")), make([]int, partitions)
	for read := 0; read < written*partitions; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != fmt.Sprint(next[r.Partition]) {
				t.Fatalf("partition %d has %s where %d must follow", r.Partition, r.Value, next[r.Partition])
			}
			next[r.Partition]++
			read++
		})
	}
}

// TestTheDiskOfTheActiveControllerHangs: another controller takes over, so that topics can be created. When the disk answers again the node
// votes as before.
func TestTheDiskOfTheActiveControllerHangs(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory())
	old := controllerOf(t, c.Client())
	broker := c.Client(kgo.SeedBrokers(c.Addrs()[old%3])).SeedBrokers()[0] // of another node
	resume := sync.OnceFunc(hang(c, old, "/"))
	defer resume()
	t.Logf("the disk hangs: a topic is created after %v", create(t, broker, "during").Round(time.Millisecond))
	now := controllerOf(t, broker)
	if now == old {
		t.Errorf("node %d leads the quorum, and its disk hangs", now)
	}
	resume()
	c.KillNode(6 - old - now) // the two that are left are a majority only when both vote
	create(t, c.Client(kgo.SeedBrokers(c.Addrs()[old-1], c.Addrs()[now-1])), "afterwards")
}

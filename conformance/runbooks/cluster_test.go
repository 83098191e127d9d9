package runbooks

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const timeout = 2 * time.Minute

// cluster is either system. The procedures concern its node 1.
type cluster struct {
	t       *testing.T
	addrs   string
	dirs    []string
	isKafka bool
	// whileStopped stops the node cleanly, calls a function, and starts the node again.
	whileStopped func(func())
	// acceptLoss takes the name of a partition's directory and runbook.lost.
	acceptLoss func(name, lost string)
}

func startMillrace(t *testing.T, nodes int, settings map[string]string) *cluster {
	all := node.StartCluster(t, nodes, settings)
	c := &cluster{t: t, addrs: all.Addr, dirs: []string{all.Dir}}
	first := &node.Node{Process: all.Process, Addr: strings.Split(all.Addr, ",")[0], Properties: all.Properties}
	c.whileStopped = func(do func()) {
		c.must(first.Stop(t, timeout))
		do()
		first.Restart(t)
	}
	c.acceptLoss = func(name, lost string) {
		want := "Lost: offsets " + lost + "."
		if nodes > 1 {
			want = "needs to be given up" // the command must refuse
		} else if lost == "" {
			return
		}
		out, errOut, err := node.Run(t, "", "log", "accept-loss", "--config", first.Properties, name)
		if !strings.Contains(out+errOut, want) {
			t.Fatalf("accept-loss %s: %v\n%s%s\nwant %q", name, err, out, errOut, want)
		}
	}
	return c
}

func startKafka(t *testing.T, nodes int, settings map[string]string) *cluster {
	settings["transaction.state.log.num.partitions"] = "1" // each start would load 50
	k := oracle.StartCluster(t, nodes, settings)
	c := &cluster{t: t, addrs: k.Addr, dirs: []string{k.Dir}, isKafka: true, acceptLoss: func(string, string) {}}
	c.whileStopped = func(do func()) {
		_ = k.Stop(t, timeout) // a JVM exits with 143
		do()
		k.Restart(t)
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// remove deletes what matches a pattern. Something must match, or the procedure would test nothing.
func (c *cluster) remove(pattern string) {
	names, _ := filepath.Glob(pattern)
	if len(names) == 0 {
		c.t.Fatalf("nothing matches %s", pattern)
	}
	for _, name := range names {
		c.must(os.RemoveAll(name))
	}
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	c.t.Cleanup(cancel)
	return ctx
}

func (c *cluster) client(more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(strings.Split(c.addrs, ",")...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1), kgo.RetryTimeout(timeout), kgo.RequestRetries(100))...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

// await polls at a pace that leaves the nodes some CPU.
func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	testrun.Await(c.t, timeout, what, func() bool {
		time.Sleep(50 * time.Millisecond)
		return done()
	})
}

// replica is the one of a topic on node 1.
type replica struct {
	*cluster
	topic string
	copy  string // the directory of its older copy
}

// dir returns its directory, or "" if it has none.
func (r *replica) dir() string {
	for _, logDir := range r.dirs {
		dir := filepath.Join(logDir, r.topic+"-0")
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	return ""
}

func (r *replica) create(assignment []int32) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: r.topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: assignment}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.bytes", Value: kmsg.StringPtr("1048576")}},
	}}
	response, err := request.RequestWith(r.context(), r.client())
	r.must(err)
	r.must(kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// A segment has room for one large record. A small one is large enough for an entry in the offset index.
const large, small = 600_000, 5000

// write returns the offset of the record.
func (r *replica) write(client *kgo.Client, key string, size int) int64 {
	r.t.Helper()
	record := &kgo.Record{Topic: r.topic, Key: []byte(key), Value: make([]byte, size)}
	r.must(client.ProduceSync(r.context(), record).FirstErr())
	return record.Offset
}

// writeInTransaction leaves the transaction open.
func (r *replica) writeInTransaction(key string) *kgo.Client {
	client := r.client(kgo.TransactionalID(r.topic+key), kgo.TransactionTimeout(15*time.Minute))
	r.must(client.BeginTransaction())
	r.write(client, key, small)
	return client
}

func (r *replica) writeFirstSegments() {
	client := r.client()
	r.write(client, "0", large)
	r.write(client, "1", small)
	r.must(r.writeInTransaction("2").EndTransaction(r.context(), kgo.TryAbort))
	r.awaitAbort(kadm.NewClient(client), r.topic+"2")
	r.write(client, "4", large)
	r.write(client, "5", small)
}

// awaitAbort waits for the marker, and until the coordinator has recorded that it wrote it. If the coordinator stopped in between, its
// successor would write the marker again, which would shift the offsets of the last segment.
func (r *replica) awaitAbort(admin *kadm.Client, transactionalID string) {
	r.await("the abort of transaction "+transactionalID, func() bool {
		ends, _ := admin.ListCommittedOffsets(r.context(), r.topic)
		transactions, _ := admin.DescribeTransactions(r.context(), transactionalID)
		return ends[r.topic][0].Offset == 4 && transactions[transactionalID].State == "CompleteAbort"
	})
}

func (r *replica) writeLastSegment() {
	if offset := r.write(r.client(), "6", large); offset != 6 {
		r.t.Fatalf("the last segment of %s begins at offset %d; the procedures expect 6", r.topic, offset)
	}
	r.writeInTransaction("7")
}

func (r *replica) awaitISR(size int) {
	admin := kadm.NewClient(r.client())
	r.await("a full ISR of "+r.topic, func() bool {
		topics, _ := admin.ListTopics(r.context(), r.topic)
		return len(topics[r.topic].Partitions[0].ISR) == size
	})
}

// awaitLastSegment waits until a follower has been re-replicated. No client reads from it meanwhile, so it must notice the loss by itself.
func (r *replica) awaitLastSegment(replicas int) {
	if replicas > 1 {
		r.await("the re-replication of "+r.topic, func() bool {
			info, err := os.Stat(filepath.Join(r.dir(), "00000000000000000006.log"))
			return err == nil && info.Size() > large+small
		})
	}
	r.awaitISR(replicas)
}

// readFromNodeOne returns the keys up to the last stable offset, as a read_committed consumer gets them from the replica itself (KIP-392).
func (r *replica) readFromNodeOne() (keys []string) {
	client := r.client()
	admin, offset := kadm.NewClient(client), int64(-1)
	r.await("the records of "+r.topic, func() bool {
		topics, _ := admin.ListTopics(r.context(), r.topic)
		starts, _ := admin.ListStartOffsets(r.context(), r.topic)
		ends, _ := admin.ListEndOffsets(r.context(), r.topic)
		if len(starts) == 0 || len(ends) == 0 || starts.Error() != nil || ends.Error() != nil {
			return false
		}
		offset = max(offset, starts[r.topic][0].Offset)
		asked, request := kmsg.NewFetchRequestTopicPartition(), kmsg.NewPtrFetchRequest()
		asked.FetchOffset, asked.PartitionMaxBytes, request.IsolationLevel = offset, 4<<20, 1
		request.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: topics[r.topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		response, err := request.RequestWith(r.context(), client.Broker(1))
		if err != nil || len(response.Topics) == 0 {
			return false
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: r.topic}
		fetched, next := kgo.ProcessFetchPartition(options, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		for _, record := range fetched.Records {
			keys = append(keys, string(record.Key))
		}
		offset = next
		return fetched.Err == nil && fetched.HighWatermark >= ends[r.topic][0].Offset && offset >= fetched.LastStableOffset
	})
	return keys
}

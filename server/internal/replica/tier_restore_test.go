package replica

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// inEpoch is a tiered topic of one partition that nodes lead in a later epoch, the first of them now.
func inEpoch(epoch int32, nodes ...int32) []wire.Message {
	return append(topicRecords("t", idT, 0, tieredSettings...), partitionRecord(idT, 0, epoch, nodes...))
}

// storeWith has 20 records of a topic copied, and returns the offset behind those that object storage has.
func storeWith(t *testing.T) (store *tier.Memory, end int64) {
	t.Helper()
	store = tier.NewMemory()
	n := tieredNode(t, vfs.NewMem(), store, nil)
	defer n.close()
	n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
	n.fill("t", 0, 20)
	end = n.copied("t").Copied()
	if end < 10 || end >= 20 {
		t.Fatalf("object storage has records up to %d", end)
	}
	return store, end
}

// TestANewDiskOfATieredPartition: the records that object storage has are read again, and new ones come behind them. Until it has
// answered, requests fail with an error that clients retry.
func TestANewDiskOfATieredPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, end := storeWith(t)
		var away atomic.Bool
		away.Store(true)
		store := &tier.Fail{Store: memory, Rule: func(string, string) error {
			if away.Load() {
				return errStore
			}
			return nil
		}}
		mem := vfs.NewMem()
		n := tieredNode(t, mem, store, nil)
		n.apply(inEpoch(1, 1)...)
		time.Sleep(time.Minute)
		check(t, "append", kafka.CodeOf(n.append("t", 0, -1, "x").Err), kafka.KafkaStorageError)
		check(t, "fetch", kafka.CodeOf(n.fetch(fetchOf("t", 5)).Responses[0].Err), kafka.KafkaStorageError)
		_, err := n.m.ListOffsets(OffsetQuery{Topic: "t", CurrentLeaderEpoch: -1, Timestamp: kafka.TimestampLatest, ReplicaID: consumerReplica})
		check(t, "latest", kafka.CodeOf(err), kafka.KafkaStorageError)
		_, err = n.m.OffsetForLeaderEpoch("t", 0, -1, 0)
		check(t, "the end of epoch 0", kafka.CodeOf(err), kafka.KafkaStorageError)
		_, err = n.m.CurrentLeaderLog(idT, 0)
		check(t, "a share group", kafka.CodeOf(err), kafka.KafkaStorageError)
		first := fetchOf("t", 0)
		first.MaxWait = time.Hour
		waiting := n.fetchAsync(first)

		away.Store(false)
		<-waiting
		check(t, "a fetch that waited", values(t, &first.Responses[0])[0], number(0))
		check(t, "latest", n.offsetFor("t", kafka.TimestampLatest).Offset, end)
		check(t, "earliest", n.offsetFor("t", kafka.TimestampEarliest).Offset, int64(0))
		old, err := n.m.OffsetForLeaderEpoch("t", 0, -1, 0)
		check(t, "the end of epoch 0", fmt.Sprint(old, err), fmt.Sprint(EpochEnd{0, end}, nil))
		o := record.NewBuilderOptions() // a producer that was at work before
		o.ProducerID, o.ProducerEpoch, o.BaseSequence = 7, 0, 20
		b := record.NewBuilder(o)
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(number(int(end)))})
		e := <-n.appendAsync("t", 0, -1, b.Build(nil))
		check(t, "append", fmt.Sprint(e.BaseOffset, e.Err), fmt.Sprint(end, nil))
		n.fill("t", int(end)+1, 40)
		n.checkAll("t", 40)
		n.copied("t")
		n.checkAll("t", 40)
		disk := killed(mem)
		n.close()
		n = tieredNode(t, disk, store, nil)
		defer n.close()
		n.apply(inEpoch(2, 1)...)
		n.checkAll("t", 40)
	})
}

// TestANewTopicDoesNotWaitForObjectStorage, nor does one that is not tiered.
func TestANewTopicDoesNotWaitForObjectStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := tieredNode(t, vfs.NewMem(), &tier.Fail{Store: tier.NewMemory(), Rule: func(string, string) error { return errStore }}, nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 3)
		n.apply(append(topicRecords("u", idU, 0), partitionRecord(idU, 0, 5, 1))...)
		n.fill("u", 0, 3)
		n.checkAll("t", 3)
		n.checkAll("u", 3)
	})
}

// TestAllReplicasOfATieredPartitionAreNew: the followers begin where their leader does.
func TestAllReplicasOfATieredPartitionAreNew(t *testing.T) {
	store, end := storeWith(t)
	c := cliqueOf(t, 2, withTier(t, store, nil))
	defer c.close()
	away := func(node int32, away bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.cut[node] = away
	}
	away(2, true)
	c.apply(inEpoch(3, 1, 2)...)
	leader, follower := c.nodes[1], c.nodes[2]
	p := leader.partition("t")
	until(t, "the leader knows where its log begins", func() bool { return p.tiering.Load().Settled() })
	p.mu.Lock()
	check(t, "its log begins, and is committed to", fmt.Sprint(p.log.StartOffset(), p.highWatermark.Load(), p.leaderState.HighWatermark()), fmt.Sprint(end, end, end))
	p.mu.Unlock()
	away(2, false)
	leader.fill("t", int(end), 30)
	untilStored(t, "the follower has the same log", func() bool {
		p := follower.partition("t")
		return p.log.StartOffset() == end && p.log.EndOffset() == 30
	})
	leader.checkAll("t", 30)
	change := wire.NewPartitionChangeRecord()
	change.TopicID, change.PartitionID, change.Leader = idT, 0, 2
	c.apply(change)
	untilStored(t, "the next leader knows what is committed", func() bool { return follower.partition("t").highWatermark.Load() == 30 })
	follower.checkAll("t", 30)
}

// TestACrashWhileALogBeginsBehindObjectStorage: whatever it leaves on the disk, the next start has all that object storage has.
func TestACrashWhileALogBeginsBehindObjectStorage(t *testing.T) {
	memory, end := storeWith(t)
	mem := vfs.NewMem()
	fail := vfs.NewFail(mem)
	var mu sync.Mutex
	var disks []*vfs.Mem
	var whats []string
	n := tieredNode(t, fail, copyOf(t, memory), nil)
	if _, err := n.m.dirs[0].SaveLogStartOffsets(); err != nil { // without that file, logs begin where their first segment does
		t.Fatal(err)
	}
	fail.Add(&vfs.Rule{Ops: vfs.OpRename | vfs.OpRemove | vfs.OpCreate | vfs.OpWrite | vfs.OpSync | vfs.OpSyncDir, Hook: func(op vfs.Op, name string) {
		mu.Lock()
		defer mu.Unlock()
		disks = append(disks, killed(mem), mem.CrashClone(vfs.CrashOptions{}))
		whats = append(whats, fmt.Sprintf("killed before %s of %s", op, name), fmt.Sprintf("power lost before %s of %s", op, name))
	}})
	n.apply(inEpoch(1, 1)...)
	until(t, "the log begins behind object storage", func() bool { return n.partition("t").tiering.Load().Settled() })
	n.fill("t", int(end), int(end)+1)
	fail.Clear()
	n.close()
	if len(disks) < 20 {
		t.Errorf("only %d crashes", len(disks))
	}
	for i, disk := range disks {
		n := tieredNode(t, disk, copyOf(t, memory), nil)
		n.apply(inEpoch(2, 1)...)
		p := n.partition("t")
		until(t, whats[i], func() bool { return p.tiering.Load().Settled() })
		if start, next := p.log.StartOffset(), int(p.log.EndOffset()); start != end || strings.Contains(n.logs.String(), "level=ERROR") {
			t.Errorf("%s: the log begins at %d, not %d\n%s", whats[i], start, end, n.logs)
		} else {
			n.fill("t", next, next+2)
			n.checkAll("t", next+2)
		}
		n.close()
	}
}

package transactions

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestMirrorMaker lets Apache Kafka's MirrorMaker 2 copy a topic from one node to another, exactly once, while transactions are
// committed and aborted at the source, and it and the target are killed. The copy has each committed record once, in order, and a
// group that moves over misses none.
func TestMirrorMaker(t *testing.T) {
	settings := map[string]string{"transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4"}
	source, target := node.StartNodes(t, settings), node.StartNodes(t, settings)
	createTopics(t, connect(t, source.Addr), 2, "orders")
	start := func() *process.Process {
		return startJava(t, "MirrorMaker 2", "org.apache.kafka.connect.mirror.MirrorMaker",
			"clusters=a,b", "a.bootstrap.servers="+source.Addr, "b.bootstrap.servers="+target.Addr, "a->b.enabled=true", "b->a.enabled=false", "a->b.topics=orders", "b->a.emit.heartbeats.enabled=false",
			"dedicated.mode.enable.internal.rest=true", "listeners=http://"+process.FreeAddr(t), "b.exactly.once.source.support=enabled", "a->b.consumer.isolation.level=read_committed",
			"replication.factor=-1", "checkpoints.topic.replication.factor=-1", "heartbeats.topic.replication.factor=-1", "offset-syncs.topic.replication.factor=-1",
			"offset.storage.replication.factor=-1", "status.storage.replication.factor=-1", "config.storage.replication.factor=-1",
			"b.session.timeout.ms=6000", "b.heartbeat.interval.ms=1000", "b.scheduled.rebalance.max.delay.ms=0", "b.plugin.discovery=service_load", "a.plugin.discovery=service_load",
			"refresh.topics.interval.seconds=1", "refresh.groups.interval.seconds=1", "emit.checkpoints.interval.seconds=1",
			"sync.group.offsets.enabled=true", "sync.group.offsets.interval.seconds=1", "offset.lag.max=0")
	}
	mirror := start()

	producer := connect(t, source.Addr, kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	committed, n := make([][]string, 2), 0
	// transact writes a transaction; every third is aborted.
	transact := func() {
		t.Helper()
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		n++
		commit := n%3 != 0
		var records []*kgo.Record
		for i := range 10 {
			value := fmt.Sprintf("%d.%d", n, i)
			records = append(records, &kgo.Record{Topic: "orders", Partition: int32(i % 2), Value: []byte(value)})
			if commit {
				committed[i%2] = append(committed[i%2], value)
			}
		}
		err := producer.ProduceSync(t.Context(), records...).FirstErr()
		if err == nil {
			err = producer.EndTransaction(t.Context(), kgo.TransactionEndTry(commit))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	reader := connect(t, target.Addr, kgo.ConsumeRegex(), kgo.ConsumeTopics(`^a\.orders$`), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	came := make([][]string, 2)
	offsets := map[string]int64{} // of the copies
	poll := func(wait time.Duration) {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		defer cancel()
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			came[r.Partition] = append(came[r.Partition], string(r.Value))
			offsets[string(r.Value)] = r.Offset
		})
	}
	// awaitAll waits for what is committed by now, while more is written.
	awaitAll := func(what string, writing bool) {
		t.Helper()
		wanted := []int{len(committed[0]), len(committed[1])}
		for deadline := time.Now().Add(patience); len(came[0]) < wanted[0] || len(came[1]) < wanted[1]; {
			if mirror.Exited() || time.Now().After(deadline) {
				for p, records := range came {
					if len(records) > len(committed[p]) || !slices.Equal(records, committed[p][:len(records)]) {
						t.Errorf("partition %d: a record is lost, doubled or out of order", p)
					}
				}
				mirror.GiveUp(t, "%s: of %v records came %d and %d", what, wanted, len(came[0]), len(came[1]))
			}
			if writing {
				transact()
			}
			poll(200 * time.Millisecond)
		}
	}
	transact()
	awaitAll("the first transaction", true)
	target.Kill()
	target.Restart(t)
	transact()
	awaitAll("after the target was killed", true)
	mirror.Kill()
	mirror = start()
	// At least one of two transactions is committed, so the new process has records to copy.
	transact()
	transact()
	awaitAll("after MirrorMaker was killed", true)
	awaitAll("all", false)
	poll(2 * time.Second) // does one come twice?
	for p := range committed {
		if !slices.Equal(came[p], committed[p]) {
			t.Errorf("partition %d: %d records came, %d were committed, or in another order", p, len(came[p]), len(committed[p]))
		}
	}

	// A group that has read all but the last record of partition 0 continues at the copy. MirrorMaker translates only offsets that follow
	// an offset sync. It drops syncs while ten are in flight, and loses them in a kill, so the earlier records may have none.
	unread := committed[0][len(committed[0])-1]
	at := offsetOf(t, source.Addr, unread)
	commits := kadm.Offsets{}
	commits.AddOffset("orders", 0, at, -1)
	if err := kadm.NewClient(producer).CommitAllOffsets(t.Context(), "bakery", commits); err != nil {
		t.Fatal(err)
	}
	moved := int64(-1)
	for deadline := time.Now().Add(patience); moved < 0; time.Sleep(200 * time.Millisecond) {
		there, err := kadm.NewClient(reader).FetchOffsets(t.Context(), "bakery")
		if o, ok := there.Lookup("a.orders", 0); err == nil && ok {
			moved = o.At
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the offset of the group did not come: %v %v", there, err)
		}
	}
	if next := offsets[unread]; moved > next {
		t.Errorf("the group goes on at %d of the copy, and %d is the next record that it has not read", moved, next)
	}
	t.Logf("%d transactions; the group is at %d of %s", n, moved, strconv.Quote("a.orders"))
}

// offsetOf finds a record of partition 0 of the source.
func offsetOf(t *testing.T, addr, value string) int64 {
	t.Helper()
	client := connect(t, addr, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().AtStart()}}))
	at := int64(-1)
	for at < 0 && t.Context().Err() == nil {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			if string(r.Value) == value {
				at = r.Offset
			}
		})
	}
	return at
}

package replica

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// copyOf returns a store with the same objects.
func copyOf(t *testing.T, store tier.Store) *tier.Memory {
	t.Helper()
	to := tier.NewMemory()
	err := store.List(t.Context(), "cluster/", func(o tier.Object) error {
		b, err := store.Get(t.Context(), o.Key, 0, o.Size)
		if err != nil {
			return err
		}
		return to.Put(t.Context(), o.Key, bytesAt(b), o.Size)
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

type bytesAt []byte

func (b bytesAt) ReadAt(p []byte, off int64) (int, error) { return copy(p, b[off:]), nil }

// TestALeaderIsKilledAtEveryCallOfTheStore, in the middle of copies and deletions, and so is its disk: the next leader has all that was
// acknowledged.
func TestALeaderIsKilledAtEveryCallOfTheStore(t *testing.T) {
	for at := int64(1); ; at++ {
		dead := false
		synctest.Test(t, func(t *testing.T) {
			mem, memory := vfs.NewMem(), tier.NewMemory()
			var calls, acked, promised atomic.Int64
			var disks []*vfs.Mem
			var stored *tier.Memory
			store := &tier.Fail{Store: memory}
			store.Rule = func(op, key string) error {
				n := calls.Add(1)
				if n == at {
					dead = true
					promised.Store(acked.Load())
					disks = append(disks, killed(mem), mem.CrashClone(vfs.CrashOptions{}))
					stored = copyOf(t, memory)
				}
				if n >= at {
					return errStore
				}
				return nil
			}
			n := tieredNode(t, mem, store, nil)
			n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
			for i := 0; i < 20 && calls.Load() < at; i += 5 {
				for j := i; j < i+5; j++ {
					n.fill("t", j, j+1)
					acked.Add(1)
				}
				time.Sleep(3 * time.Second)
				n.trim()
				time.Sleep(time.Second)
			}
			n.close()
			for i, disk := range disks {
				next := tieredNode(t, disk, copyOf(t, stored), nil)
				next.apply(inEpoch(1, 1)...)
				synctest.Wait() // an empty log takes records when object storage has answered
				count := int(next.partition("t").log.EndOffset())
				if int64(count) < promised.Load() {
					t.Errorf("call %d, disk %d: %d records are left of %d", at, i, count, promised.Load())
				}
				next.checkAll("t", count)
				next.fill("t", count, count+10)
				next.copied("t")
				next.checkAll("t", count+10)
				next.close()
			}
		})
		if !dead || t.Failed() {
			t.Logf("%d calls", at-1)
			return
		}
	}
}

// TestUncleanElectionOfATieredPartition: what the old leader had copied and the new one does not have is not read, and does not let newer records go.
func TestUncleanElectionOfATieredPartition(t *testing.T) {
	store := tier.NewMemory()
	c := cliqueOf(t, 2, withTier(t, store, nil))
	defer c.close()
	c.apply(topicRecords("t", idT, 0, append([]string{"unclean.leader.election.enable", "true"}, tieredSettings...)...)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2))
	old, next := c.nodes[1], c.nodes[2]
	old.fill("t", 0, 21)
	old.copied("t")
	untilStored(t, "the follower has all, and deletes what its leader has deleted", func() bool {
		p := next.partition("t")
		return p.log.EndOffset() == 21 && p.log.StartOffset() == old.partition("t").log.StartOffset()
	})
	c.mu.Lock()
	c.cut[2] = true
	c.mu.Unlock()
	alone := wire.NewPartitionChangeRecord()
	alone.TopicID, alone.PartitionID, alone.Isr = idT, 0, []int32{1}
	c.apply(alone)
	old.fill("t", 21, 40)
	check(t, "copied up to", old.copied("t").Copied() > 30, true)

	c.mu.Lock()
	c.cut[1], c.cut[2] = true, false
	c.mu.Unlock()
	unclean := wire.NewPartitionChangeRecord()
	unclean.TopicID, unclean.PartitionID, unclean.Leader, unclean.Isr = idT, 0, 2, []int32{2}
	c.apply(unclean)
	var want []string
	for i := range 21 {
		want = append(want, number(i))
	}
	for i := range 12 {
		value := fmt.Sprint("after the election ", i)
		want = append(want, value)
		check(t, "append", next.append("t", 0, 1, value).Err, nil)
		next.trim()
	}
	check(t, "before anything is copied", next.consume("t", 0), want)
	next.copied("t")
	check(t, "after that", next.consume("t", 0), want)

	c.mu.Lock()
	c.cut[1] = false
	c.mu.Unlock()
	until(t, "the old leader is in sync", func() bool { return len(c.isr("t", 0)) == 2 })
	back := wire.NewPartitionChangeRecord()
	back.TopicID, back.PartitionID, back.Leader = idT, 0, 1
	c.apply(back)
	check(t, "from the old leader", old.consume("t", 0), want)
}

// TestReadersGoThroughWhileSegmentsAreCopiedAndDeleted: a reader that begins at the first record gets every record once.
func TestReadersGoThroughWhileSegmentsAreCopiedAndDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), func(o *Options) { o.Broker.Tier.Interval = time.Millisecond })
	defer n.close()
	n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
	const count = 1500
	var beside sync.WaitGroup
	defer beside.Wait()
	var over atomic.Bool
	defer over.Store(true)
	beside.Go(func() {
		for !over.Load() {
			n.trim()
		}
	})
	for reader := range 3 {
		beside.Go(func() {
			next, p := 0, n.partition("t")
			for next < count && !t.Failed() {
				for _, v := range n.consumeTo("t", int64(next), p.highWatermark.Load()) {
					if v != number(next) {
						t.Errorf("reader %d gets %q at offset %d", reader, v, next)
						return
					}
					next++
				}
			}
		})
	}
	n.fill("t", 0, count*3/4)
	untilStored(t, "half of the records are copied and deleted", func() bool { return n.partition("t").log.StartOffset() >= count/2 })
	n.fill("t", count*3/4, count)
}

// TestTransactionsAcrossTheBorder: a reader of committed records gets those, wherever the records and the markers are.
func TestTransactionsAcrossTheBorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		var want []string
		write := func(pid int64, sequence int32, value string) {
			o := record.NewBuilderOptions()
			o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = pid, 0, sequence, true
			b := record.NewBuilder(o)
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
			if e := <-n.appendAsync("t", 0, -1, b.Build(nil)); e.Err != nil {
				t.Fatal(e.Err)
			}
		}
		end := func(pid int64, commit bool) {
			done := make(chan error, 1)
			req := &AppendRequest{Acks: -1, Timeout: time.Minute, Internal: true, Origin: commitlog.Coordinator, Done: func(r *AppendRequest) { done <- r.Entries[0].Err }}
			marker := record.AppendMarker(nil, 0, 0, record.Marker{ProducerID: pid, Commit: commit, Timestamp: time.Now().UnixMilli()})
			req.Entries = []AppendEntry{{Topic: "t", Records: marker}}
			n.m.Append(req)
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		// Every third transaction is aborted, and each lasts until two others have begun.
		const transactions = 30
		for i := range transactions + 2 {
			if i < transactions {
				for j := range 3 {
					value := fmt.Sprintf("transaction %d record %d", i, j)
					write(int64(100+i), int32(j), value)
					if i%3 != 0 {
						want = append(want, value)
					}
				}
			}
			if i >= 2 {
				end(int64(100+i-2), (i-2)%3 != 0)
			}
			if i%5 == 0 { // what is below the last stable offset is copied
				time.Sleep(2 * time.Second)
				n.trim()
			}
		}
		n.copied("t")
		if start := n.partition("t").log.StartOffset(); start < 80 {
			t.Fatalf("the local log begins at %d", start)
		}
		check(t, "committed records", n.committed("t"), want)
	})
}

// committed reads as a consumer with read_committed does.
func (n *node) committed(topic string) (all []string) {
	p := n.partition(topic)
	for offset := int64(0); offset < p.highWatermark.Load(); {
		req := fetchOf(topic, offset)
		req.Isolation, req.MaxWait, req.Partitions[0].MaxBytes = kafka.ReadCommitted, time.Second, 400
		r := &n.fetch(req).Responses[0]
		if r.Err != nil {
			n.t.Fatal(r.Err)
		}
		if r.Slice.Range == nil {
			continue
		}
		b := make([]byte, r.Slice.Range.Len())
		r.Slice.Range.ReadAt(b, 0)
		r.Slice.Range.Release()
		aborted, over := slices.Clone(r.Aborted), map[int64]bool{}
		slices.SortFunc(aborted, func(a, b commitlog.AbortedTxn) int { return int(a.FirstOffset - b.FirstOffset) })
		for len(b) > 0 {
			batch, rest, err := record.Next(b)
			if err != nil {
				n.t.Fatal(err)
			}
			b = rest
			for len(aborted) > 0 && aborted[0].FirstOffset <= batch.LastOffset() {
				over[aborted[0].ProducerID] = true
				aborted = aborted[1:]
			}
			if batch.Control() {
				delete(over, batch.ProducerID())
				continue
			}
			if batch.LastOffset() < offset || over[batch.ProducerID()] {
				continue
			}
			for one, err := range batch.Records(nil) {
				if err != nil {
					n.t.Fatal(err)
				}
				all = append(all, string(one.Value))
			}
		}
		offset = r.Slice.NextOffset
	}
	return all
}

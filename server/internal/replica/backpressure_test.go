package replica

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

var bulkValue = strings.Repeat("x", 500_000)

func TestABusyDiskSlowsItsProducersAndDoesNotCountAsHung(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const producers, perBatch = 40, 250 * time.Millisecond // 2 MB/s
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 2)...)
		n.append("t", 1, -1, "first")
		bulk, _ := n.m.find("t", kafka.TopicID{}, 0)
		var written atomic.Int64
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/t-0/*.log", Hook: func(vfs.Op, string) {
			end := bulk.log.EndOffset()
			time.Sleep(time.Duration(end-written.Swap(end)) * perBatch)
		}})
		begun := time.Now()
		var all sync.WaitGroup
		for range producers {
			all.Go(func() { check(t, "a large write", n.append("t", 0, -1, bulkValue).Err, nil) })
		}
		synctest.Wait()
		check(t, "a small write", n.append("t", 1, -1, "small").Err, nil)
		if waited := time.Since(begun); waited >= perBatch {
			t.Errorf("a small write has waited for %v", waited)
		}
		all.Wait()
		if took := time.Since(begun); took > producers*perBatch*11/10 {
			t.Errorf("the disk was idle for a part of %v", took)
		}
		check(t, "hangs", n.cluster.stalls(), 0)
		fail.Clear()
	})
}

func TestABusyDiskSlowsTheProducersOfATopicWithDurabilityCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches, perBatch = 40, 250 * time.Millisecond // 2 MB/s
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 2, "durability", "cache")...)
		n.apply(topicRecords("u", idU, 1)...)
		bulk, _ := n.m.find("t", kafka.TopicID{}, 0)
		var written atomic.Int64
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/t-0/*.log", Hook: func(vfs.Op, string) {
			end := bulk.log.EndOffset()
			time.Sleep(time.Duration(end-written.Swap(end)) * perBatch)
		}})
		begun := time.Now()
		for i := range batches {
			check(t, "a large write", n.append("t", 0, 1, bulkValue).Err, nil)
			before := time.Now()
			check(t, "a small write", n.append("t", 1, 1, "small").Err, nil)
			check(t, "its wait", time.Since(before), time.Duration(0))
			if i%3 == 0 { // the rounds of another topic do not empty this backlog
				n.appendAsync("u", 0, -1, batchOf("durable"))
				synctest.Wait()
			}
		}
		if took := time.Since(begun); took > batches*perBatch {
			t.Errorf("the disk was idle for a part of %v", took)
		}
		n.m.dirs[0].Checkpoint()
		time.Sleep(batches * perBatch)
		check(t, "flushed", bulk.log.Flushed(), int64(batches))
		check(t, "hangs", n.cluster.stalls(), 0)
		fail.Clear()
	})
}

func TestALightLoadOnManyPartitionsWithDurabilityCacheWaitsForNoFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 20
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, partitions, "durability", "cache")...)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/t-*/*.log", Hook: func(vfs.Op, string) { time.Sleep(time.Second) }})
		begun := time.Now()
		for i := range int32(5 * partitions) {
			check(t, "a write", n.append("t", i%partitions, 1, bulkValue[:100_000]).Err, nil)
		}
		check(t, "the wait", time.Since(begun), time.Duration(0))
		fail.Clear()
	})
}

func TestRequestsThatWaitForAHungDiskEndWithoutAnAppend(t *testing.T) {
	for want, leader := range map[kafka.ErrorCode]int32{kafka.RequestTimedOut: 1, kafka.NotLeaderOrFollower: 2} {
		synctest.Test(t, func(t *testing.T) {
			fail := vfs.NewFail(vfs.NewMem())
			n := newNode(t, fail, nil).load()
			defer n.close()
			n.apply(topicRecords("t", idT, 0)...)
			n.apply(partitionRecord(idT, 0, 0, 1, 2))
			hangs := make(chan struct{})
			defer close(hangs)
			fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/t-0/*.log", Hook: func(vfs.Op, string) { <-hangs }})
			for range 6 { // the first hangs, and the others fill the backlog
				n.appendAsync("t", 0, 1, batchOf(bulkValue))
				synctest.Wait()
			}
			begun, waiting := time.Now(), make(chan AppendEntry, 1)
			go func() { waiting <- n.append("t", 0, 1, bulkValue) }()
			time.Sleep(n.m.broker.SyncStallTimeout)
			synctest.Wait()
			check(t, "hangs", n.cluster.stalls(), 1)
			wait := time.Minute // the request's timeout
			if leader != 1 {
				n.apply(partitionRecord(idT, 0, 1, leader, 1))
				wait = time.Since(begun)
			}
			e := <-waiting
			if took := time.Since(begun); kafka.CodeOf(e.Err) != want || e.BaseOffset != -1 || took > wait+backpressureRecheck {
				t.Errorf("got %v at the offset %d after %v, want %v after %v", e.Err, e.BaseOffset, took, want, wait)
			}
		})
	}
}

func TestRefusedRecordsDoNotSlowAnIdleDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1, "max.message.bytes", "1000")...)
		begun := time.Now()
		for range 10 {
			check(t, "error", kafka.CodeOf(n.append("t", 0, -1, bulkValue).Err), kafka.MessageTooLarge)
		}
		check(t, "took", time.Since(begun), time.Duration(0))
		check(t, "backlog", n.m.dirs[0].Backlog(true).SyncBegan(), int64(0))
	})
}

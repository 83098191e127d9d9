package replica

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestAppendAndFetch(t *testing.T) {
	for _, durability := range []string{"disk", "cache"} {
		for _, acks := range []int16{0, 1, -1} {
			t.Run(fmt.Sprintf("%s acks=%d", durability, acks), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNode(t, vfs.NewMem(), nil).load()
					defer n.close()
					n.apply(topicRecords("t", idT, 2, "durability", durability)...)
					for i := range 3 {
						e := n.append("t", 1, acks, fmt.Sprint("a", i), fmt.Sprint("b", i))
						check(t, "error", e.Err, nil)
						check(t, "base offset", e.BaseOffset, 2*i)
						check(t, "log start offset", e.LogStartOffset, 0)
					}
					synctest.Wait() // with acks=0 the disk comes later
					req := n.fetch(fetchOf("t", 0, 2))
					check(t, "partitions", len(req.Responses), 2)
					check(t, "values of 0", values(t, &req.Responses[0]), []string{})
					r := &req.Responses[1]
					check(t, "high watermark", r.HighWatermark, 6)
					check(t, "last stable offset", r.LastStableOffset, 6)
					check(t, "values of 1", values(t, r), []string{"a1", "b1", "a2", "b2"})
				})
			})
		}
	}
}

func TestAppendErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1, "min.insync.replicas", "2")...)
		n.apply(topicRecords("u", idU, 0)...)
		n.apply(partitionRecord(idU, 0, 3, 7, 8)) // lives elsewhere
		r := partitionRecord(idU, 1, 4, 1, 7, 8)
		r.Isr = []int32{1}
		n.apply(r)
		n.apply(partitionRecord(idU, 2, 5, 7, 1)) // a follower here
		settings := topicRecords("u", idU, 0, "min.insync.replicas", "2")
		n.apply(settings[1:]...)

		check(t, "min ISR counts at most the replicas (KIP-966)", n.append("t", 0, -1, "x").Err, nil)
		check(t, "too few in sync", kafka.CodeOf(n.append("u", 1, -1, "x").Err), kafka.NotEnoughReplicas)
		check(t, "too few in sync, acks=1", n.append("u", 1, 1, "x").Err, nil)
		check(t, "no such topic", n.append("none", 0, 1, "x").Err, kafka.UnknownTopicOrPartition)
		check(t, "no such partition", n.append("t", 5, 1, "x").Err, kafka.UnknownTopicOrPartition)
		e := n.append("u", 0, 1, "x")
		check(t, "elsewhere", e.Err, kafka.NotLeaderOrFollower)
		check(t, "elsewhere, hint", e.Leader, LeaderHint{true, 7, 3})
		e = n.append("u", 2, 1, "x")
		check(t, "follower", e.Err, kafka.NotLeaderOrFollower)
		check(t, "follower, hint", e.Leader, LeaderHint{true, 7, 5})
		check(t, "internal topic", kafka.CodeOf(n.append(kafka.ConsumerOffsetsTopic, 0, 1, "x").Err), kafka.InvalidTopicException)

		var got AppendEntry
		req := &AppendRequest{Acks: 1, Timeout: time.Second, Version: 13, Done: func(r *AppendRequest) { got = r.Entries[0] }}
		req.Entries = []AppendEntry{{TopicID: kafka.TopicID{1}, Records: batchOf("x")}}
		n.m.Append(req)
		check(t, "no such id", got.Err, kafka.UnknownTopicID)
		check(t, "base offset with an error", got.BaseOffset, -1)
	})
}

// TestStrictMinISR: with fewer in-sync replicas than min.insync.replicas nothing more is committed.
func TestStrictMinISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
		r := partitionRecord(idT, 0, 0, 1, 2)
		r.Isr = []int32{1}
		n.apply(r)
		check(t, "acks=1", n.append("t", 0, 1, "x").Err, nil)
		req := n.fetch(fetchOf("t", 0))
		check(t, "high watermark", req.Responses[0].HighWatermark, 0)
		check(t, "values", values(t, &req.Responses[0]), []string{})
		n.apply(topicRecords("t", idT, 0, "min.insync.replicas", "1")[1:]...)
		req = n.fetch(fetchOf("t", 0))
		check(t, "high watermark with a lower minimum", req.Responses[0].HighWatermark, 1)
		check(t, "values with a lower minimum", values(t, &req.Responses[0]), []string{"x"})
	})
}

// A broker that is behind applies several changes of the metadata as one. Replica 2 lacks the record, and may be elected after each of these.
func TestAChangeOfRoleAndOfMinISRAtOnceCommitsNothing(t *testing.T) {
	change := func(leader int32, isr ...int32) wire.Message {
		c := &wire.PartitionChangeRecord{}
		c.SetDefaults()
		c.TopicID, c.PartitionID, c.Leader, c.Isr = idT, 0, leader, isr
		return c
	}
	minimum := func(n string) wire.Message { return topicRecords("t", idT, 0, "min.insync.replicas", n)[1] }
	const sameLeader = -2
	for name, c := range map[string]struct {
		minimum string
		isr     []int32
		changes []wire.Message
	}{
		"the leader goes, then the minimum falls":     {"2", []int32{1}, []wire.Message{change(2, 2), minimum("1")}},
		"the minimum rises, then the follower leaves": {"1", []int32{1, 2}, []wire.Message{minimum("2"), change(sameLeader, 1)}},
	} {
		off := "off"
		ofBrokers := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), Name: "balance.mode", Value: &off}
		for also, more := range map[string][]wire.Message{"alone": nil, "with a setting of the brokers": {ofBrokers}} {
			t.Run(name+"/"+also, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNode(t, vfs.NewMem(), nil).load()
					defer n.close()
					n.apply(topicRecords("t", idT, 0, "min.insync.replicas", c.minimum)...)
					r := partitionRecord(idT, 0, 0, 1, 2)
					r.Isr = c.isr
					n.apply(r)
					check(t, "acks=1", n.append("t", 0, 1, "x").Err, nil)
					n.apply(slices.Concat(more, c.changes)...)
					synctest.Wait()
					check(t, "high watermark", n.m.topics.byName("t").partition(0).highWatermark.Load(), 0)
				})
			})
		}
	}
}

// TestWaitsForTheDisk: nothing is acknowledged or shown before its sync returns; what the sync's end reaches is.
func TestWaitsForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		check(t, "first", n.append("t", 0, 1, "a").Err, nil)
		synctest.Wait()
		time.Sleep(time.Second)
		slow := &vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(300 * time.Millisecond)}
		fail.Add(slow)
		begun := time.Now()
		one, all := n.appendAsync("t", 0, 1, batchOf("b")), n.appendAsync("t", 0, -1, batchOf("c"))
		check(t, "acks=0 does not wait", n.append("t", 0, 0, "d").BaseOffset, 3)
		synctest.Wait()
		select {
		case <-one:
			t.Error("acks=1 was answered before the sync")
		case <-all:
			t.Error("acks=all was answered before the sync")
		default:
		}
		req := n.fetch(fetchOf("t", 0))
		check(t, "values before the sync", values(t, &req.Responses[0]), []string{"a"})
		check(t, "acks=1", (<-one).Err, nil)
		check(t, "acks=all", (<-all).Err, nil)
		if took := time.Since(begun); took < 300*time.Millisecond {
			t.Errorf("acknowledged after %v, before the sync", took)
		}
		fail.Clear()
	})
}

func TestAppendTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, func(o *Options) { o.Broker.SyncStallTimeout = 100 * time.Millisecond }).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 2)...)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(4 * time.Second)})
		begun := time.Now()
		fetched := 0
		done := make(chan struct{}, 2)
		req := &AppendRequest{Acks: -1, Timeout: time.Second, Version: 12, Done: func(*AppendRequest) { fetched++; done <- struct{}{} }}
		req.Entries = []AppendEntry{{Topic: "t", Records: batchOf("x")}, {Topic: "t", Partition: 1, Records: batchOf("y")}, {Topic: "none", Records: batchOf("z")}}
		n.m.Append(req)
		for i := range req.Entries {
			if req.Entries[i].Records != nil {
				t.Errorf("entry %d keeps its records while the request waits", i)
			}
		}
		<-done
		check(t, "took", time.Since(begun), time.Second)
		check(t, "parked", req.Entries[0].Err, kafka.RequestTimedOut)
		check(t, "parked, offset", req.Entries[0].BaseOffset, 0)
		check(t, "also parked", req.Entries[1].Err, kafka.RequestTimedOut)
		check(t, "not parked", req.Entries[2].Err, kafka.UnknownTopicOrPartition)
		time.Sleep(10 * time.Second)
		check(t, "answers", fetched, 1)

		// The same request again, answered in time: its timer must not fire for it.
		fail.Clear()
		for i := range req.Entries {
			req.Entries[i].Records, req.Entries[i].Err = batchOf("again"), nil
		}
		req.Timeout = time.Minute
		n.m.Append(req)
		<-done
		check(t, "again", req.Entries[0].Err, nil)
		time.Sleep(2 * time.Minute)
		check(t, "answers", fetched, 2)
	})
}

// TestAppendWithoutTime: a client that gives no time for an acknowledgement has one when the disk has the records.
func TestAppendWithoutTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(time.Second)})
		for _, acks := range []int16{1, -1} {
			for _, timeout := range []time.Duration{-1, 0, 100 * time.Millisecond} {
				done := make(chan error, 1)
				req := &AppendRequest{Acks: acks, Timeout: timeout, Version: 12, Done: func(r *AppendRequest) { done <- r.Entries[0].Err }}
				req.Entries = []AppendEntry{{Topic: "t", Records: batchOf("x")}}
				n.m.Append(req)
				check(t, fmt.Sprintf("acks=%d in %v", acks, timeout), <-done, nil)
			}
		}
		fail.Clear()
	})
}

// TestAcknowledgedIsSeen: who is told that the leader has a record finds it, also where another append comes between the sync
// and the watermark.
func TestAcknowledgedIsSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		n.append("t", 0, 1, "x")
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: floorFile + "*", Hook: delay(time.Second)})
		large := n.appendAsync("t", 0, 1, batchOf(strings.Repeat("too large for the journal", journalShare)))
		synctest.Wait() // the disk has it, and the floor is being written
		n.appendAsync("t", 0, 1, batchOf("y"))
		check(t, "answer", (<-large).Err, nil)
		end, err := n.m.ListOffsets(OffsetQuery{Topic: "t", CurrentLeaderEpoch: -1, ReplicaID: -1, Timestamp: kafka.TimestampLatest})
		check(t, "error", err, nil)
		check(t, fmt.Sprintf("the end, %d, is behind it", end.Offset), end.Offset >= 2, true) // the other one may have been committed, too
		fail.Clear()
	})
}

// TestLeadershipEnds: who waits in a leadership that is over is told so.
func TestLeadershipEnds(t *testing.T) {
	for _, end := range []string{"moves", "deleted"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fail := vfs.NewFail(vfs.NewMem())
				n := newNode(t, fail, nil).load()
				defer n.close()
				n.apply(topicRecords("t", idT, 1)...)
				fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(time.Second)})
				parked := n.appendAsync("t", 0, -1, batchOf("x"))
				synctest.Wait()
				fetching := fetchOf("t", 0)
				fetching.MaxWait = time.Hour
				fetched := n.fetchAsync(fetching)
				want := error(kafka.NotLeaderOrFollower)
				if end == "moves" {
					n.apply(partitionRecord(idT, 0, 1, 2, 1))
				} else {
					want = kafka.UnknownTopicOrPartition
					n.apply(removeTopic(idT))
				}
				check(t, "append", (<-parked).Err, want)
				<-fetched
				if end == "deleted" {
					check(t, "fetch", fetching.Responses[0].Err, want)
				} else {
					check(t, "fetch from a follower is served", fetching.Responses[0].Err, nil)
				}
			})
		})
	}
}

// TestNoneCommitsAloneWhileAnotherIsAdded: a watermark that is raised while the role changes is that of the new role.
func TestNoneCommitsAloneWhileAnotherIsAdded(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1)...)
	check(t, "append", n.append("t", 0, -1, "a").Err, nil)
	p, _ := n.m.find("t", kafka.TopicID{}, 0)
	p.highWatermark.Store(0) // as before the round that flushed the record has raised it

	p.mu.Lock()
	raised := make(chan struct{})
	go func() {
		defer close(raised)
		p.raiseHighWatermark()
	}()
	for over, stacks := false, make([]byte, 1<<20); !over; runtime.Gosched() {
		select {
		case <-raised:
			over = true
		default:
			all := string(stacks[:runtime.Stack(stacks, true)])
			over = slices.ContainsFunc(strings.Split(all, "\n\n"), func(s string) bool {
				return strings.Contains(s, "[sync.Mutex.Lock") && strings.Contains(s, "(*Partition).raiseHighWatermark")
			})
		}
	}
	r := *p.role.Load()
	r.replicas, r.isr = []int32{1, 2}, []int32{1, 2}
	p.role.Store(&r)
	p.mu.Unlock()
	<-raised
	check(t, "high watermark", p.highWatermark.Load(), 0)
}

// TestTheRoleChangesBeforeTheWait: an append whose role has changed before it waits is acknowledged only when the replica has led
// since then, whatever the watermark says.
func TestTheRoleChangesBeforeTheWait(t *testing.T) {
	follow := func(n *node, p *Partition) {
		n.apply(partitionRecord(idT, 0, 1, 2, 1))
		check(n.t, "truncate", p.truncate(1, 1), nil)
	}
	for what, c := range map[string]struct {
		change func(n *node, p *Partition)
		want   error
	}{
		"another leader": {follow, kafka.NotLeaderOrFollower},
		"another leader in between": {func(n *node, p *Partition) {
			follow(n, p)
			n.apply(partitionRecord(idT, 0, 2, 1))
		}, kafka.NotLeaderOrFollower},
		"other records in the place": {func(n *node, p *Partition) {
			follow(n, p)
			n.apply(partitionRecord(idT, 0, 2, 1))
			check(n.t, "append", n.append("t", 0, -1, "c", "d").Err, nil)
		}, kafka.NotLeaderOrFollower},
		"deleted":                          {func(n *node, _ *Partition) { n.apply(removeTopic(idT)) }, kafka.UnknownTopicOrPartition},
		"offline":                          {func(_ *node, p *Partition) { p.dir.Fail(errors.New("broken")) }, kafka.KafkaStorageError},
		"the same leader in another epoch": {func(n *node, _ *Partition) { n.apply(partitionRecord(idT, 0, 1, 1)) }, nil},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, vfs.NewMem(), nil).load()
				defer n.close()
				n.apply(topicRecords("t", idT, 1)...)
				check(t, "append", n.append("t", 0, -1, "a").Err, nil)
				p, _ := n.m.find("t", kafka.TopicID{}, 0)
				req := &AppendRequest{Acks: -1, Version: 12, Entries: []AppendEntry{{Topic: "t", Records: batchOf("b")}}}
				req.pending.Store(1)
				info, err := p.append(req, &req.Entries[0], new(batchOrder), time.Now())
				check(t, "append", err, nil)
				c.change(n, p)
				p.awaitAck(req, &req.Entries[0], info.Position)
				p.dir.StartSync()
				synctest.Wait()
				check(t, "answer", kafka.CodeOf(req.Entries[0].Err), kafka.CodeOf(c.want))
				check(t, "what is waited for", req.pending.Load(), 1)
			})
		})
	}
}

// TestSyncFails: a failed sync is final. Nothing is acknowledged, the directory is offline, the other one goes on.
func TestSyncFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil, dir1, dir2).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 2)...)
		check(t, "partition 0", n.append("t", 0, -1, "a").Err, nil)
		check(t, "partition 1", n.append("t", 1, -1, "a").Err, nil)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/t-0/*.log", Err: syscall.EIO})
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/millrace-journal.*", Err: syscall.EIO})
		waits := fetchOf("t", 1, 1)
		waits.MaxWait = time.Hour
		fetched := n.fetchAsync(waits)
		e := n.append("t", 0, -1, "b")
		check(t, "failed sync", kafka.CodeOf(e.Err), kafka.KafkaStorageError)
		<-fetched
		check(t, "parked fetch of the failed", kafka.CodeOf(waits.Responses[0].Err), kafka.KafkaStorageError)
		check(t, "parked fetch of the other", waits.Responses[1].Err, nil)
		fail.Clear()
		check(t, "append after it", kafka.CodeOf(n.append("t", 0, 0, "c").Err), kafka.KafkaStorageError)
		check(t, "the other directory", n.append("t", 1, -1, "b").Err, nil)
		synctest.Wait() // who waited is answered first
		failed, left := n.cluster.failures()
		check(t, "told the cluster", failed, []string{"d1"})
		check(t, "directories left", left, 1)
		infos := n.m.DescribeLogDirs(nil)
		check(t, "described", kafka.CodeOf(infos[0].Err), kafka.KafkaStorageError)
		check(t, "described", infos[1].Err, nil)
	})
}

// TestSyncStalls: a sync that hangs makes the node give up its leaderships, once, and is told of when it returns.
func TestSyncStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(8 * time.Second)})
		done := n.appendAsync("t", 0, 1, batchOf("x"))
		time.Sleep(4900 * time.Millisecond)
		check(t, "stalled before the limit", n.cluster.stalls(), 0)
		time.Sleep(200 * time.Millisecond)
		synctest.Wait()
		check(t, "stalled", n.cluster.stalls(), 1)
		check(t, "answer", (<-done).Err, nil)
		synctest.Wait()
		check(t, "resumed", n.cluster.resumes(), 1)
		fail.Clear()
	})
}

// TestAnAppendDoesNotWaitForASyncThatHangs: whichever file of the directory it is, a request is told in its own time that its
// records are not acknowledged.
func TestAnAppendDoesNotWaitForASyncThatHangs(t *testing.T) {
	for _, file := range []string{"*.log", "millrace-journal.*", floorFile + "*", recoveryPointFile + "*", highWatermarkFile + "*"} {
		t.Run(file, func(t *testing.T) {
			fail := vfs.NewFail(vfs.NewMem())
			n := newNode(t, fail, func(o *Options) {
				o.Broker.SyncStallTimeout, o.Broker.HighWatermarkCheckpointInterval = 50*time.Millisecond, time.Millisecond
			}).load()
			defer n.close()
			n.apply(topicRecords("t", idT, 2)...)
			n.append("t", 0, 1, "a")
			n.append("t", 1, 1, "a")
			hangs, goOn := make(chan struct{}), make(chan struct{})
			var once sync.Once
			fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: file, Hook: func(vfs.Op, string) {
				once.Do(func() { close(hangs) })
				<-goOn
			}})
			d := n.m.dirs[0]
			var others sync.WaitGroup
			defer others.Wait()
			defer close(goOn)
			n.appendAsync("t", 0, 1, batchOf("into the journal"))
			n.appendAsync("t", 1, 1, batchOf(strings.Repeat("too large for it", journalShare/16)))
			others.Go(d.Checkpoint)
			d.HighWatermarkMoved()
			select {
			case <-hangs:
			case <-time.After(time.Minute):
				testrun.TimedOut(t, "nobody syncs %s", file)
			}
			answered := make(chan error, 1)
			go func() {
				var err error
				for i := 0; i < 3 && (err == nil || err == kafka.RequestTimedOut); i++ { // long enough for the timer of the floor to fire
					done := make(chan error, 1)
					request := &AppendRequest{Acks: 1, Timeout: 50 * time.Millisecond, Version: 12, Done: func(r *AppendRequest) { done <- r.Entries[0].Err }}
					request.Entries = []AppendEntry{{Topic: "t", Partition: 1, Records: batchOf("c")}}
					n.m.Append(request)
					err = <-done
				}
				answered <- err
			}()
			select {
			case err := <-answered:
				if err != nil && err != kafka.RequestTimedOut {
					t.Errorf("the append is answered with %v", err)
				}
			case <-time.After(time.Minute):
				defer testrun.TimedOut(t, "the append waits for the sync of %s", file)
			}
		})
	}
}

// TestGroupCommit: one round covers all that came while the last one ran.
func TestGroupCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 10)...)
		time.Sleep(time.Second)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(time.Second)})
		before := n.m.Dirs()[0]
		begun := time.Now()
		var fetched []<-chan AppendEntry
		for i := range 100 {
			fetched = append(fetched, n.appendAsync("t", int32(i%10), -1, batchOf("x")))
			synctest.Wait() // the first is being synced alone
		}
		for _, a := range fetched {
			check(t, "answer", (<-a).Err, nil)
		}
		check(t, "took", time.Since(begun), 2*time.Second)
		// One round flushes the first log, and one all ten. SyncRounds may also count a round for the durable floors, which is due now.
		check(t, "flushed logs", n.m.Dirs()[0].SyncedLogs-before.SyncedLogs, 1+10)
		fail.Clear()
	})
}

// TestCacheClassIsFlushedInTheBackground: by flush.messages, and before a recovery point is saved.
func TestCacheClassIsFlushedInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1, "durability", "cache", "flush.messages", "3")...)
		p, _ := n.m.find("t", kafka.TopicID{}, 0)
		n.append("t", 0, 1, "a")
		n.append("t", 0, 1, "b")
		synctest.Wait()
		check(t, "flushed", p.log.Flushed(), 0)
		n.append("t", 0, 1, "c")
		synctest.Wait()
		check(t, "flushed by flush.messages", p.log.Flushed(), 3)
		n.append("t", 0, 1, "d")
		time.Sleep(2 * time.Minute)
		check(t, "flushed before the recovery point is saved", p.log.Flushed(), 4)
	})
}

// TestFlushMessagesHoldsUpTheAcknowledgement: in class cache, too, as many records as flush.messages says are never
// acknowledged, nor read, while a power loss could take them.
func TestFlushMessagesHoldsUpTheAcknowledgement(t *testing.T) {
	for _, messages := range []int64{1, 3} {
		for _, acks := range []int16{1, -1} {
			t.Run(fmt.Sprint(messages, "/", acks), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fail := vfs.NewFail(vfs.NewMem())
					n := newNode(t, fail, nil).load()
					defer n.close()
					n.apply(topicRecords("t", idT, 1, "durability", "cache", "flush.messages", fmt.Sprint(messages))...)
					p, _ := n.m.find("t", kafka.TopicID{}, 0)
					fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(time.Second)})
					var fetched []<-chan AppendEntry
					for range 10 {
						fetched = append(fetched, n.appendAsync("t", 0, acks, batchOf("x")))
						synctest.Wait()
					}
					maxBytes := int64(0)
					for i, a := range fetched {
						check(t, "append", (<-a).Err, nil)
						maxBytes = max(maxBytes, int64(i+1)-p.log.Flushed(), p.highWatermark.Load()-p.log.Flushed())
					}
					check(t, "acknowledged, or shown, and not flushed", maxBytes, messages-1)
					fail.Clear()
				})
			})
		}
	}
}

// TestAppendSkipsEntriesWithAnError: what the caller has refused already is neither appended nor answered again.
func TestAppendSkipsEntriesWithAnError(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1)...)
	done := make(chan struct{})
	req := &AppendRequest{Acks: -1, Timeout: time.Minute, Version: 12, Done: func(*AppendRequest) { close(done) }, Entries: []AppendEntry{
		{Topic: "t", Records: batchOf("refused"), Err: kafka.TopicAuthorizationFailed}, {Topic: "t", Records: batchOf("taken")},
	}}
	n.m.Append(req)
	<-done
	check(t, "answers", []error{req.Entries[0].Err, req.Entries[1].Err}, []error{kafka.TopicAuthorizationFailed, nil})
	check(t, "the log", n.stored("t", 0), []string{"taken"})
}

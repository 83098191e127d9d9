package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestHungWriteStopsNoRoleChange: while a write to one log hangs, every kind of image takes effect. Only one that creates or
// deletes replicas waits for the disk, and not for long.
func TestHungWriteStopsNoRoleChange(t *testing.T) {
	n, hangs, goOn := hangingNode(t, 100, 7)
	publish := func(what string, limit time.Duration, records ...wire.Message) {
		t.Helper()
		begun := time.Now()
		n.apply(records...)
		if took := time.Since(begun); took > limit {
			close(goOn)
			testrun.TimedOut(t, "%s: the image was published after %v", what, took)
		}
	}
	roles := func(epoch int32, nodes ...int32) (records []wire.Message) {
		for p := range int32(100) {
			records = append(records, partitionRecord(idT, p, epoch, nodes...))
		}
		return records
	}
	const atOnce, patience = 5 * time.Second, 10 * time.Second // on a busy machine; a write that hangs does so for good
	publish("100 followers", atOnce, roles(1, 2, 1)...)
	check(t, "an append to a follower", n.append("t", 8, 1, "c").Err, kafka.NotLeaderOrFollower)
	publish("100 leaders", atOnce, roles(2, 1)...)
	check(t, "an append in the new epoch", n.append("t", 8, 1, "c").Err, nil)
	publish("another class", atOnce, topicRecords("t", idT, 0, "durability", "cache")[1:]...)
	publish("a new topic", patience, topicRecords("u", idU, 1)...)
	check(t, "an append to the new topic", n.append("u", 0, 1, "a").Err, nil)
	publish("no topic", patience, removeTopic(idT))
	publish("a topic while the disk hangs", patience, topicRecords("w", kafka.TopicID{6: 0x40, 15: 9}, 1)...)
	check(t, "an append to it", n.append("w", 0, 1, "a").Err, kafka.NotLeaderOrFollower)
	_, err := n.m.LeaderLog("w", 0, 0)
	check(t, "a coordinator in it, which asks again after that error", err, kafka.NotLeaderOrFollower)

	close(goOn)
	check(t, "the append that hung", (<-hangs).Err, kafka.UnknownTopicOrPartition)
	d := n.m.dirs[0]
	d.Queue(func() {}).Wait()
	check(t, "an append once the disk answers", n.append("w", 0, 1, "a").Err, nil)
	_, err = n.m.LeaderLog("w", 0, 0)
	check(t, "and a coordinator", err, nil)
	n.close()
}

// hangingNode makes a node with topic t, where an append to one partition hangs in its write until goOn is closed.
func hangingNode(t *testing.T, partitions int, which int32) (n *node, response <-chan AppendEntry, goOn chan struct{}) {
	fail := vfs.NewFail(vfs.NewMem())
	n = newNode(t, fail, func(o *Options) { o.Budget = nil }).load()
	n.apply(topicRecords("t", idT, partitions)...)
	for p := range int32(partitions) {
		check(t, "append", n.append("t", p, 1, "a").Err, nil)
	}
	hangs, goOn := make(chan struct{}), make(chan struct{})
	fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: fmt.Sprintf("d1/t-%d/*.log", which), Hook: func(vfs.Op, string) {
		select {
		case hangs <- struct{}{}:
		case <-goOn:
		}
		<-goOn
	}})
	answered := make(chan AppendEntry, 1)
	go func() { answered <- n.append("t", which, -1, "b") }()
	<-hangs
	return n, answered, goOn
}

// TestAnAppendOfAnOldEpochIsRefused: one that waited for the log while the role changed finds that its epoch is over.
func TestAnAppendOfAnOldEpochIsRefused(t *testing.T) {
	n, first, goOn := hangingNode(t, 1, 0)
	p, _ := n.m.find("t", kafka.TopicID{}, 0)
	old := p.currentRole()
	n.apply(partitionRecord(idT, 0, 1, 2, 1))
	req := &AppendRequest{Acks: 1, Version: 12, Entries: []AppendEntry{{Topic: "t", Records: batchOf("c")}}}
	second := make(chan error)
	go func() {
		_, err := p.appendAs(old, req, &req.Entries[0], new(batchOrder), time.Now()) // as if it had looked at the role before
		second <- err
	}()
	close(goOn)
	check(t, "the one that hung", (<-first).Err, kafka.NotLeaderOrFollower)
	check(t, "the one behind it", <-second, commitlog.ErrWriterFenced)
	check(t, "the log's end", p.log.EndOffset(), 2)
	n.close()
}

// TestAMarkerWaitsForAHungLogAlone: the coordinator that sends it goes on.
func TestAMarkerWaitsForAHungLogAlone(t *testing.T) {
	n, first, goOn := hangingNode(t, 1, 0)
	sent, written := make(chan struct{}), make(chan []error, 1)
	go func() {
		n.m.WriteMarker(record.Marker{ProducerID: 1}, 0, []kafka.TopicPartition{{Topic: "t", Partition: 0}}, time.Minute, func(errs []error) { written <- errs })
		close(sent)
	}()
	select {
	case <-sent:
	case <-time.After(time.Minute):
		defer testrun.TimedOut(t, "the coordinator waits")
	}
	close(goOn)
	check(t, "the append that hung", (<-first).Err, nil)
	check(t, "the marker", (<-written)[0], nil)
	n.close()
}

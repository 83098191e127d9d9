package replica

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// committed collects what done functions were told. Those of different rounds are told side by side.
type committed struct {
	mu   sync.Mutex
	told []string
}

func (c *committed) done(name string) func(error) {
	return func(err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.told = append(c.told, fmt.Sprintf("%s: %v", name, kafka.CodeOf(err)))
	}
}

// take returns what was told since the last time, in the order of the alphabet.
func (c *committed) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	told := slices.Sorted(slices.Values(c.told))
	c.told = nil
	return told
}

func TestALedPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topic = "__consumer_offsets"
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords(topic, idT, 1)...)
		_, err := n.m.LeaderLog(topic, 0, 1)
		check(t, "another epoch", kafka.CodeOf(err), kafka.NotLeaderOrFollower)
		_, err = n.m.LeaderLog(topic, 1, 0)
		check(t, "no such partition", kafka.CodeOf(err), kafka.UnknownTopicOrPartition)
		led, err := n.m.LeaderLog(topic, 0, 0)
		if err != nil {
			t.Fatal(err)
		}

		var told committed
		for i, want := range []int64{0, 2} {
			base, err := led.Append(batchOf("a", "b"), told.done(fmt.Sprint("batch ", i)))
			check(t, "error", err, nil)
			check(t, "base offset", base, want)
		}
		led.Await(4, told.done("await 4"))
		synctest.Wait()
		check(t, "committed", told.take(), []string{"await 4: NONE", "batch 0: NONE", "batch 1: NONE"})
		led.Await(4, told.done("await 4"))
		check(t, "at once", told.take(), []string{"await 4: NONE"})

		start, end := led.Bounds()
		check(t, "bounds", []int64{start, end}, []int64{0, 4})
		b, err := led.Read(2, make([]byte, 0, 10)) // smaller than the batch
		check(t, "read error", err, nil)
		check(t, "read from", record.Batch(b).BaseOffset(), 2)
		b, err = led.Read(0, make([]byte, 0, 1000))
		check(t, "read error", err, nil)
		check(t, "read both", len(b), 2*record.Batch(b).Length())
		b, err = led.Read(4, make([]byte, 0, 1000))
		check(t, "read error", err, nil)
		check(t, "at the end", len(b), 0)

		check(t, "the largest batch", led.MaxBatchBytes(), 1048588)
		size := "5000"
		n.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: topic, Name: "max.message.bytes", Value: &size})
		check(t, "the largest batch as the topic says now", led.MaxBatchBytes(), 5000)
		base, err := led.Append(batchOf(strings.Repeat("x", 5000)), told.done("too large"))
		check(t, "a larger one", []any{base, kafka.CodeOf(err)}, []any{int64(-1), kafka.MessageTooLarge})
		_, end = led.Bounds()
		check(t, "which is not there", end, 4)

		// The same node leads again, in another epoch: the old leadership writes nothing any more, and who waits is told.
		led.Await(9, told.done("await 9"))
		n.apply(partitionRecord(idT, 0, 2, 1))
		_, err = led.Append(batchOf("c"), told.done("late"))
		check(t, "an append of an old leadership", kafka.CodeOf(err), kafka.NotLeaderOrFollower)
		n.apply(removeTopic(idT))
		synctest.Wait()
		check(t, "who waits is told", told.take(), []string{"await 9: UNKNOWN_TOPIC_OR_PARTITION"})
	})
}

// TestAwaitWhatIsBeingCommitted: what is committed between the look at the watermark and the place on the list of who waits
// is told all the same.
func TestAwaitWhatIsBeingCommitted(t *testing.T) {
	const topic = "__consumer_offsets"
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, nil).load()
	defer n.close()
	n.apply(topicRecords(topic, idT, 1)...)
	led, err := n.m.LeaderLog(topic, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	goOn := make(chan struct{})
	fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Times: 1, Hook: func(vfs.Op, string) { <-goOn }})
	req := &AppendRequest{Internal: true, Version: 12, Done: func(*AppendRequest) {}} // acks=0: it waits for nothing
	req.Entries = []AppendEntry{{Topic: topic, Records: batchOf("a")}}
	n.m.Append(req)

	p := led.partition
	p.waitMu.Lock()
	told := make(chan error, 1)
	go led.Await(1, func(err error) { told <- err })
	for stacks := make([]byte, 1<<20); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*Partition).park")); {
		runtime.Gosched()
	}
	close(goOn)
	for p.highWatermark.Load() < 1 {
		runtime.Gosched()
	}
	p.waitMu.Unlock()
	select {
	case err := <-told:
		check(t, "told", err, nil)
	case <-time.After(time.Minute):
		defer testrun.TimedOut(t, "nobody says that it is committed")
	}
}

// TestACoordinatorThatWaitsKeepsNoAnswerBack: what a coordinator does when its records are committed may wait for another log. Those
// whose records became durable in the same sync are answered all the same.
func TestACoordinatorThatWaitsKeepsNoAnswerBack(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 3)...)
	led, err := n.m.LeaderLog("t", 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	syncing, goOn, release := make(chan struct{}), make(chan struct{}), make(chan struct{})
	defer close(release)
	fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Times: 1, Hook: func(vfs.Op, string) {
		close(syncing)
		<-goOn
	}})
	first := n.appendAsync("t", 2, -1, batchOf("a"))
	<-syncing
	if _, err := led.Append(batchOf("a"), func(error) { <-release }); err != nil {
		t.Fatal(err)
	}
	n.m.WriteMarker(record.Marker{ProducerID: 1}, 0, []kafka.TopicPartition{{Topic: "t", Partition: 0}}, time.Minute, func([]error) { <-release })
	second := n.appendAsync("t", 1, -1, batchOf("a"))
	close(goOn)
	for _, response := range []<-chan AppendEntry{first, second} {
		select {
		case e := <-response:
			check(t, "append", e.Err, nil)
		case <-time.After(time.Minute):
			testrun.TimedOut(t, "an append is not answered")
		}
	}
}

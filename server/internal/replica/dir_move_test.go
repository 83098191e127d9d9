package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// dirOf names the directories that say they have a partition, and with a + those where a copy of it grows.
func (n *node) dirOf(topic string, partition int32) string {
	var dirs []string
	for _, d := range n.m.DescribeLogDirs(func(t string, p int32) bool { return t == topic && p == partition }) {
		for _, r := range d.Replicas {
			if r.Future {
				dirs = append(dirs, d.Dir.Path+"+")
			} else {
				dirs = append(dirs, d.Dir.Path)
			}
		}
	}
	return strings.Join(dirs, " ")
}

// awaitDir waits until a partition is in one directory alone.
func (n *node) awaitDir(topic string, partition int32, want string) {
	n.t.Helper()
	for begun := time.Now(); n.dirOf(topic, partition) != want; time.Sleep(time.Millisecond) {
		if time.Since(begun) > time.Minute {
			testrun.TimedOut(n.t, "%s-%d is in %s, not in %s\n%s", topic, partition, n.dirOf(topic, partition), want, n.logs)
		}
	}
}

// readAll returns the records of a partition from its start on.
func (n *node) readAll(topic string, partition int32) (all []string) {
	n.t.Helper()
	p, err := n.m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		n.t.Fatal(err)
	}
	for offset := p.log.StartOffset(); offset < p.highWatermark.Load(); {
		r := fetchOf(topic, offset)
		r.Partitions[0].Partition = partition
		got := &n.fetch(r).Responses[0]
		if errors.Is(got.Err, errMoved) { // just now: a client asks again
			if p, err = n.m.find(topic, kafka.TopicID{}, partition); err != nil {
				n.t.Fatal(err)
			}
			continue
		}
		if got.Err != nil {
			n.t.Fatalf("%v\n%s", got.Err, n.logs)
		}
		next := got.Slice.NextOffset
		read := values(n.t, got)
		if len(read) == 0 {
			n.t.Fatalf("nothing can be read at %d", offset)
		}
		all, offset = append(all, read...), next
	}
	return all
}

// TestReplicaMovesBetweenDirectories: writers and a parked fetch notice nothing, and every record is there, in order and once.
func TestReplicaMovesBetweenDirectories(t *testing.T) {
	fsys := vfs.NewMem()
	n := newNode(t, fsys, nil, dir1, dir2).load()
	n.apply(topicRecords("t", idT, 1, "index.interval.bytes", "1", "segment.index.bytes", "240")...)
	home, other := n.dirOf("t", 0), "d2"
	if home == "d2" {
		other = "d1"
	}
	stop, sent := make(chan struct{}), make(chan []string, 1)
	go func() {
		var all []string
		defer func() { sent <- all }()
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			value := fmt.Sprint(i)
			if e := n.append("t", 0, -1, value); e.Err != nil || e.BaseOffset != int64(i) {
				t.Errorf("append %d: at %d, %v", i, e.BaseOffset, e.Err)
				return
			}
			all = append(all, value)
		}
	}()
	for _, to := range []string{other, home, other} {
		if err := n.m.MoveReplica("t", 0, to); err != nil {
			t.Fatal(err)
		}
		n.awaitDir("t", 0, to)
	}
	until(t, "the controller is told of the last move", func() bool {
		n.cluster.mu.Lock()
		defer n.cluster.mu.Unlock()
		return n.cluster.assigned[kafka.TopicIDPartition{TopicID: idT}] == map[string]Dir{"d1": dir1, "d2": dir2}[other].ID
	})
	close(stop)
	all := <-sent
	if got := n.readAll("t", 0); !slices.Equal(got, all) {
		t.Errorf("%d records were acknowledged, and %d are there", len(all), len(got))
	}
	n.close()

	again := newNode(t, fsys, nil, dir1, dir2).load()
	again.apply(topicRecords("t", idT, 1)...)
	check(t, "after a restart it is in", again.dirOf("t", 0), other)
	if got := again.readAll("t", 0); !slices.Equal(got, all) {
		t.Errorf("after a restart %d records are there, not %d", len(got), len(all))
	}
	again.close()
}

func TestMoveReplicaRefuses(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil, dir1, dir2).load()
	n.apply(topicRecords("t", idT, 1)...)
	long := strings.Repeat("x", 240)
	n.apply(append(topicRecords(long, idU, 1), partitionRecord(idT, 1, 0, 2))...)
	for _, test := range []struct {
		topic     string
		partition int32
		dir       string
		want      kafka.ErrorCode
	}{
		{"t", 0, "d3", kafka.LogDirNotFound}, {"t", 7, "d2", kafka.UnknownTopicOrPartition}, {"nowhere", 0, "d2", kafka.UnknownTopicOrPartition},
		{"t", 1, "d2", kafka.ReplicaNotAvailable}, {long, 0, "d2", kafka.InvalidTopicException}, {"t", 0, n.dirOf("t", 0), kafka.None},
	} {
		if got := kafka.CodeOf(n.m.MoveReplica(test.topic, test.partition, test.dir)); got != test.want {
			t.Errorf("%.10s-%d to %s: %s, want %s", test.topic, test.partition, test.dir, got, test.want)
		}
	}
	// The replica that was not there yet comes where it was wanted.
	n.apply(partitionRecord(idT, 1, 1, 1))
	check(t, "a new replica is in", n.dirOf("t", 1), "d2")
	n.close()
}

// TestAMoveThatEndsWithTheBroker: the next start begins it anew, and nothing of the partial copy stays.
func TestAMoveThatEndsWithTheBroker(t *testing.T) {
	fsys := vfs.NewMem()
	n := newNode(t, fsys, nil, dir1, dir2).load()
	n.apply(topicRecords("t", idT, 1)...)
	home, other := n.dirOf("t", 0), "d2"
	if home == "d2" {
		other = "d1"
	}
	for i := range 30 {
		n.append("t", 0, 1, strings.Repeat(fmt.Sprint(i%10), 100_000))
	}
	n.m.throttles.set(Rates{NoRate, NoRate, 100_000}, NoRate)
	if err := n.m.MoveReplica("t", 0, other); err != nil {
		t.Fatal(err)
	}
	until(t, "a copy grows", func() bool { return strings.Contains(n.dirOf("t", 0), "+") })
	n.close()
	n = newNode(t, fsys, nil, dir1, dir2).load()
	n.apply(topicRecords("t", idT, 1)...)
	n.awaitDir("t", 0, other)
	check(t, "records", len(n.readAll("t", 0)), 30)
	n.close()
}

// TestACrashAtAnyPointOfAMove: whatever the disk has kept, the partition is whole, and in one directory.
func TestACrashAtAnyPointOfAMove(t *testing.T) {
	testrun.NeedsWhole(t)
	dice := rand.New(rand.NewPCG(5, 5))
	type clone struct {
		disk  *vfs.Mem
		what  string
		acked int
	}
	var mu sync.Mutex
	var clones []clone
	acked := 0
	fsys := vfs.NewMem()
	n := newNode(t, fsys, nil, dir1, dir2).load()
	n.apply(topicRecords("t", idT, 1, "index.interval.bytes", "1", "segment.index.bytes", "80")...)
	take := func(what string) {
		mu.Lock()
		defer mu.Unlock()
		options := vfs.CrashOptions{}
		if len(clones)%2 == 1 {
			options.Rand = rand.New(rand.NewPCG(dice.Uint64(), 0))
		}
		clones = append(clones, clone{fsys.CrashClone(options), what, acked})
	}
	write := func(count int) {
		for range count {
			if e := n.append("t", 0, -1, fmt.Sprint(acked)); e.Err != nil {
				t.Fatal(e.Err)
			}
			mu.Lock()
			acked++
			mu.Unlock()
		}
	}
	write(60)
	fsys.SetSyncHook(func(name string) { take("at the sync of " + name) })
	for _, to := range []string{"d2", "d1", "d2"} {
		if err := n.m.MoveReplica("t", 0, to); err != nil {
			t.Fatal(err)
		}
		write(5)
		n.awaitDir("t", 0, to)
		write(5)
		take("after a move to " + to)
	}
	fsys.SetSyncHook(nil)
	n.close()
	t.Logf("%d crashes", len(clones))
	for i, c := range clones {
		n := newNode(t, c.disk, nil, dir1, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		got := n.readAll("t", 0)
		for j := range max(len(got), c.acked) {
			if j >= len(got) || got[j] != fmt.Sprint(j) {
				t.Fatalf("crash %d, %s: %d records were acknowledged, and of %d the one at %d is wrong\n%s", i, c.what, c.acked, len(got), j, n.logs)
			}
		}
		n.close()
	}
}

// TestTheSweepOfAStartSparesAMove: after a clean stop, a node looks for leftovers when it already serves. A growing copy is not a leftover.
func TestTheSweepOfAStartSparesAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil, dir1, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		for i := range 30 {
			n.append("t", 0, 1, strings.Repeat(fmt.Sprint(i%10), 100_000))
		}
		n.close()
		leftover := "d2/" + commitlog.DeleteDirName(kafka.TopicPartition{Topic: "u"})
		check(t, "make a leftover", mem.MkdirAll(leftover, 0o755), nil)
		n = newNode(t, mem, nil, dir1, dir2).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		n.m.throttles.set(Rates{NoRate, NoRate, 100_000}, NoRate)
		check(t, "move", n.m.MoveReplica("t", 0, "d2"), nil)
		for _, swept := range []bool{false, true} {
			time.Sleep(4 * time.Second)
			_, err := mem.Stat(leftover)
			check(t, "swept", err != nil, swept)
			check(t, "a copy grows", n.dirOf("t", 0), "d1 d2+")
		}
		n.m.throttles.set(Rates{NoRate, NoRate, NoRate}, NoRate)
		n.awaitDir("t", 0, "d2")
		check(t, "records", len(n.readAll("t", 0)), 30)
	})
}

// TestAppendsDoNotWaitForACopyThatHangs: the disk that a replica is to move to hangs when the copy is to take over.
func TestAppendsDoNotWaitForACopyThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil, dir1, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		home, other := n.dirOf("t", 0), "d2"
		if home == "d2" {
			other = "d1"
		}
		check(t, "append", n.append("t", 0, -1, "a").Err, nil)
		hangs, goOn := make(chan struct{}), make(chan struct{})
		fail.Add(&vfs.Rule{Ops: vfs.OpRename, Path: "*-future", Times: 1, Hook: func(vfs.Op, string) { close(hangs); <-goOn }})
		if err := n.m.MoveReplica("t", 0, other); err != nil {
			t.Fatal(err)
		}
		<-hangs
		answered := make(chan AppendEntry, 1)
		go func() { answered <- n.append("t", 0, -1, "b") }()
		select {
		case e := <-answered:
			check(t, "append while it hangs", e.Err, nil)
		case <-time.After(time.Minute):
			t.Error("an append waits for a disk that its partition is not on")
		}
		close(goOn)
		n.awaitDir("t", 0, other)
		check(t, "records", n.readAll("t", 0), []string{"a", "b"})
		n.close()
	})
}

// TestACoordinatorGoesOnWhileItsLogMoves: what it reads, and waits for, is in the log that takes the place of the old one.
func TestACoordinatorGoesOnWhileItsLogMoves(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	topic := topicRecords("t", idT, 1, "file.delete.delay.ms", "0")
	n := newNode(t, fail, nil, dir1, dir2).load()
	n.apply(topic...)
	const batches = 30
	for i := range batches {
		check(t, "append", n.append("t", 0, -1, fmt.Sprint(i)).Err, nil)
	}
	n.close()
	n = newNode(t, fail, nil, dir1, dir2).load() // nothing of the log is known but what is on the disk
	defer n.close()
	n.apply(topic...)
	home, other := n.dirOf("t", 0), "d2"
	if home == "d2" {
		other = "d1"
	}
	led, err := n.m.LeaderLog("t", 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := led.Read(0, make([]byte, 0, 1)); err != nil { // the log is in use from here on
		t.Fatal(err)
	}
	reads, goOn := make(chan struct{}), make(chan struct{})
	fail.Add(&vfs.Rule{Ops: vfs.OpRead, Path: home + "/t-0/*", Times: 1, Hook: func(vfs.Op, string) { close(reads); <-goOn }})
	got := make(chan string, 1)
	go func() {
		b, err := led.Read(20, make([]byte, 0, 1))
		if err != nil {
			got <- err.Error()
			return
		}
		got <- fmt.Sprint("the batch at ", record.Batch(b).BaseOffset())
	}()
	<-reads
	if err := n.m.MoveReplica("t", 0, other); err != nil {
		t.Fatal(err)
	}
	n.awaitDir("t", 0, other)
	until(t, "the old log is deleted", func() bool {
		names, err := fail.ReadDir(home)
		return err == nil && !slices.ContainsFunc(names, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "t-0") })
	})
	close(goOn)
	check(t, "what is read meanwhile", <-got, "the batch at 20")

	var told committed
	req := led.request(told.done("await")) // as Await does, for a replica that it has found a moment before
	req.pending.Store(1)
	e := &req.Entries[0]
	e.BaseOffset = batches + 1
	led.partition.awaitAck(req, e, batches+1)
	if req.release() {
		req.Done(req)
	}
	check(t, "before the record is there", told.take(), []string{})
	check(t, "append", n.append("t", 0, -1, "more").Err, nil)
	until(t, "who waits is told", func() bool {
		told.mu.Lock()
		defer told.mu.Unlock()
		return len(told.told) > 0
	})
	check(t, "and what", told.take(), []string{"await: NONE"})
}

// TestACoordinatorEndsWhenItsMovedLogIsTakenAway: neither a read nor a wait goes on looking for the log.
func TestACoordinatorEndsWhenItsMovedLogIsTakenAway(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil, dir1, dir2).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1)...)
	check(t, "append", n.append("t", 0, -1, "a").Err, nil)
	led, err := n.m.LeaderLog("t", 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	other := "d2"
	if n.dirOf("t", 0) == "d2" {
		other = "d1"
	}
	if err := n.m.MoveReplica("t", 0, other); err != nil {
		t.Fatal(err)
	}
	n.awaitDir("t", 0, other)
	n.apply(removeTopic(idT))
	if _, err := led.Read(0, make([]byte, 0, 100)); kafka.CodeOf(err) != kafka.NotLeaderOrFollower {
		t.Errorf("a read: %v", err)
	}
	var told committed
	led.Await(2, told.done("await"))
	check(t, "who waits", told.take(), []string{"await: NOT_LEADER_OR_FOLLOWER"})
}

// TestAMoveToASlowDiskGivesUp: appends never wait longer than swapTimeout, and the move ends after a few attempts.
func TestAMoveToASlowDiskGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil, dir1, dir2).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		check(t, "home", n.dirOf("t", 0), "d1")
		fail.Add(&vfs.Rule{Ops: vfs.OpRename, Path: "*-future", Hook: delay(4 * swapTimeout)})
		check(t, "move", n.m.MoveReplica("t", 0, "d2"), nil)
		for range 200 {
			begun := time.Now()
			check(t, "append", n.append("t", 0, -1, "a").Err, nil)
			if waited := time.Since(begun); waited > swapTimeout {
				t.Errorf("an append waited for %v", waited)
			}
			time.Sleep(time.Second)
		}
		check(t, "the replica is in", n.dirOf("t", 0), "d1")
		check(t, "logged", strings.Count(n.logs.String(), "the target disk is too slow"), 1)
	})
}

func TestAVerificationSurvivesAMove(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil, dir1, dir2).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1)...)
	e := sequencedEntry(0, 0, true)
	e.Guard, e.Err = n.m.BeginVerification(&e, &record.Header{ProducerID: 7}, false)
	for _, to := range []string{"d1", "d2"} {
		if err := n.m.MoveReplica("t", 0, to); err != nil {
			t.Fatal(err)
		}
		n.awaitDir("t", 0, to)
	}
	check(t, "the first batch of the transaction", n.produce(nil, e), kafka.None)
}

package coordinator

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
)

func TestAnswersWaitForTheCommit(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	first, second, read := w.put("a", 1), w.put("a", 2), w.get("a")
	for _, a := range []*answer{first, second, read} {
		w.expect(a, "")
	}
	w.log.Commit(1)
	w.expect(first, "a=1")
	w.expect(second, "")
	w.expect(read, "")
	w.log.Commit(1)
	w.expect(second, "a=2")
	w.expect(read, "a is 2")
	w.expect(w.get("a"), "a is 2") // nothing in flight: at once
}

func TestCommitsInsideOfAppend(t *testing.T) {
	w := newWorld(t)
	w.log.Direct = true
	w.Lead(0, 1)
	held := false
	w.Do(0, func(*tally, time.Time) Result {
		return Result{Records: []Record{put("a", 1)}, Then: []func(error){func(err error) {
			// An answer may lead to the next request, so no lock is held.
			w.expect(w.put("b", 2), "b=2")
			held = true
		}}}
	}, func(err error) { t.Error(err) })
	if !held {
		t.Error("no answer")
	}
}

func TestRequestsThatWaitShareABatch(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	// While the first request is decided, others queue up: all of them go into one batch.
	inside, others := make(chan struct{}), sync.WaitGroup{}
	others.Go(func() {
		w.Do(0, func(*tally, time.Time) Result {
			close(inside)
			for w.find(0).queued.Load() < 7 {
				runtime.Gosched() // the others reach the lock by themselves, and tell nobody
			}
			return Result{Records: []Record{put("first", 1)}}
		}, func(err error) { t.Error(err) })
	})
	<-inside
	for i := range 7 {
		others.Go(func() { w.put(fmt.Sprint(i), int64(i)) })
	}
	others.Wait()
	if n := len(w.log.Batches); n != 1 {
		t.Errorf("8 requests made %d batches, want 1", n)
	}
	if n := w.log.Batches[0].Count(); n != 8 {
		t.Errorf("the batch has %d records, want 8", n)
	}
}

func TestALingeringBatch(t *testing.T) {
	w := newWorld(t, func(o *Options[*tally]) { o.Linger = 10 * time.Millisecond })
	w.Lead(0, 1)
	a, b := w.put("a", 1), w.put("b", 2)
	if len(w.log.Batches) != 0 {
		t.Fatal("appended at once")
	}
	if next := w.Tick(w.now); !next.Equal(w.now.Add(10 * time.Millisecond)) {
		t.Errorf("wakes at %v, want 10 ms from now", next.Sub(w.now))
	}
	w.now = w.now.Add(10 * time.Millisecond)
	w.Tick(w.now)
	if len(w.log.Batches) != 1 {
		t.Fatalf("%d batches, want 1", len(w.log.Batches))
	}
	w.log.Commit(1)
	w.expect(a, "a=1")
	w.expect(b, "b=2")
}

func TestAnAppendThatFailsChangesNothing(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	w.put("a", 1)
	w.log.Commit(1)
	undone := false
	w.log.Refuse = kafka.NotEnoughReplicas
	a := w.do(func(m *tally) (Result, string) {
		return Result{Records: []Record{put("a", 2), drop("a"), put("b", 3)}, Undo: func() { undone = true }}, "done"
	})
	w.expect(a, "COORDINATOR_NOT_AVAILABLE")
	if !undone {
		t.Error("Undo was not called")
	}
	w.log.Refuse = nil
	w.expect(w.get("a"), "a is 1")
	w.expect(w.get("b"), "b is 0")
	c := w.put("c", 1) // offsets go on where the log ends
	w.log.Commit(1)
	w.expect(c, "c=1")
}

func TestErrorsAsAClientIsToldThem(t *testing.T) {
	for err, want := range map[error]kafka.ErrorCode{
		kafka.NotEnoughReplicas:       kafka.CoordinatorNotAvailable,
		kafka.UnknownTopicOrPartition: kafka.CoordinatorNotAvailable,
		kafka.NotLeaderOrFollower:     kafka.NotCoordinator,
		kafka.KafkaStorageError:       kafka.NotCoordinator,
		kafka.MessageTooLarge:         kafka.UnknownServerError,
		errors.New("a bug"):           kafka.UnknownServerError,
	} {
		w := newWorld(t)
		w.Lead(0, 1)
		w.log.Refuse = err
		w.expect(w.put("a", 1), want.String())
	}
}

func TestATooLargeChange(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	var many []Record
	for i := range 200 {
		many = append(many, put(fmt.Sprintf("name-%03d", i), int64(i)))
	}
	w.expect(w.do(func(*tally) (Result, string) { return Result{Records: many}, "done" }), "UNKNOWN_SERVER_ERROR")
	w.expect(w.get("name-000"), "name-000 is 0")
	a := w.do(func(*tally) (Result, string) { return Result{Records: many, Split: true}, "done" })
	if n := len(w.log.Batches); n < 3 {
		t.Errorf("%d batches", n)
	}
	w.log.Commit(len(w.log.Batches) - 1)
	w.expect(a, "")
	w.log.Commit(1)
	w.expect(a, "done")
	for _, b := range w.log.Batches {
		if len(b) > 4096 {
			t.Errorf("a batch of %d bytes", len(b))
		}
	}
}

// A commit of very many partitions is taken as long as it fits into a batch, to the byte.
func TestABatchMayBeFull(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	w.log.Direct, w.log.Max = true, 1<<20
	var many []Record
	for i := range 300 {
		many = append(many, put(fmt.Sprint("name-", i), int64(i)))
	}
	all := func() *answer { return w.do(func(*tally) (Result, string) { return Result{Records: many}, "done" }) }
	w.expect(all(), "done")
	w.log.Max = len(w.log.Batches[0])
	w.expect(all(), "done")
	w.log.Max--
	w.expect(all(), "UNKNOWN_SERVER_ERROR")
}

// What is stored compressed may be larger, as long as the log takes it.
func TestALargeChangeThatIsCompressed(t *testing.T) {
	w := newWorld(t, func(o *Options[*tally]) { o.Codec = record.CodecGzip })
	w.Lead(0, 1)
	w.log.Direct = true
	change := func(name string, r *rand.Rand) *answer {
		var many []Record
		for i := range 200 {
			one := put(fmt.Sprint(name, i), int64(i))
			if r != nil {
				one.Key.(*wire.OffsetCommitKey).Topic = fmt.Sprint(r.Uint64(), r.Uint64(), r.Uint64())
			}
			many = append(many, one)
		}
		return w.do(func(*tally) (Result, string) { return Result{Records: many}, "done" })
	}
	w.expect(w.put("before", 1), "before=1")
	w.expect(change("alike-", nil), "done")
	w.expect(w.get("alike-199"), "alike-199 is 199")
	w.expect(change("unlike-", rand.New(rand.NewPCG(1, 1))), "UNKNOWN_SERVER_ERROR")
	w.expect(w.get("unlike-199"), "unlike-199 is 0")
	w.expect(w.put("before", 2), "before=2")
	w.log = w.log.Next()
	w.Lead(0, 2)
	w.expect(w.get("alike-199"), "alike-199 is 199")
}

// How large a batch may be is the log's to say, and may change.
func TestALargerBatchOnceTheLogTakesIt(t *testing.T) {
	w := newWorld(t, func(o *Options[*tally]) { o.KeptBytes = func() int { return 5000 } })
	w.Lead(0, 1)
	w.log.Direct = true
	var many []Record
	for i := range 200 {
		many = append(many, put(fmt.Sprintf("name-%03d", i), int64(i)))
	}
	all := func() *answer { return w.do(func(*tally) (Result, string) { return Result{Records: many}, "done" }) }
	w.expect(all(), "UNKNOWN_SERVER_ERROR")
	kept := &w.find(0).kept
	w.expect(w.put("a", 1), "a=1")
	if kept.builder == nil || cap(kept.bytes) == 0 {
		t.Error("the memory of a small batch is not kept")
	}
	w.log.Max = 100_000
	w.expect(all(), "done")
	if kept.builder != nil || kept.bytes != nil {
		t.Errorf("%d bytes are kept, more than 5000", cap(kept.bytes))
	}
	w.expect(w.get("name-199"), "name-199 is 199")
	w.expect(w.put("a", 2), "a=2")
}

func TestARecordThatContradictsTheState(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	bad := put("b", 1)
	bad.Value.(*wire.OffsetCommitValue).Metadata = "impossible"
	w.expect(w.do(func(*tally) (Result, string) { return Result{Records: []Record{put("a", 1), bad}}, "done" }), "UNKNOWN_SERVER_ERROR")
	w.expect(w.get("a"), "a is 0")
	if len(w.log.Batches) != 0 {
		t.Error("it is in the log")
	}
}

func TestLeadershipMovesAndComesBack(t *testing.T) {
	w := newWorld(t)
	w.expect(w.get("a"), "NOT_COORDINATOR")
	w.Lead(0, 1)
	w.put("a", 1)
	w.log.Commit(1)
	lost, kept := w.put("a", 2), w.get("a")
	parked := &answer{}
	w.do(func(m *tally) (Result, string) {
		m.waiters = append(m.waiters, parked.of("never"))
		return Result{}, "parked"
	})
	w.log.Lose(0)
	w.expect(lost, "NOT_COORDINATOR")
	w.expect(kept, "NOT_COORDINATOR")
	w.expect(w.get("a"), "NOT_COORDINATOR") // also before anybody calls Resign
	w.expect(parked, "NOT_COORDINATOR")
	w.Resign(0, 2)
	w.expect(w.get("a"), "NOT_COORDINATOR")

	w.log = w.log.Next()
	w.lazy = true
	w.Lead(0, 3)
	w.expect(w.get("a"), "COORDINATOR_LOAD_IN_PROGRESS")
	if w.States() != (States{Loading: 1}) {
		t.Error("it is not loading")
	}
	w.loads[0]()
	w.expect(w.get("a"), "a is 1")
	w.Lead(0, 2) // old news
	w.expect(w.get("a"), "a is 1")
}

func TestLeadershipEndsWhileLoading(t *testing.T) {
	w := newWorld(t)
	w.lazy = true
	w.Lead(0, 1)
	w.Resign(0, 2)
	w.Lead(0, 3)
	w.log.Direct = true
	w.loads[0]() // of epoch 1: must not make anything active
	w.expect(w.get("a"), "COORDINATOR_LOAD_IN_PROGRESS")
	w.loads[1]()
	w.expect(w.put("a", 1), "a=1")
}

func TestWhoIsLoadingIsToldOfChangesWhenItIsLoaded(t *testing.T) {
	w := newWorld(t)
	w.log.Direct, w.lazy = true, true
	w.Lead(0, 1)
	told := 0
	w.All(func(m *tally, _ time.Time) {
		if !m.loaded {
			t.Error("it is told before it is loaded")
		}
		told++
	})
	if told != 0 {
		t.Error("it is told while it is loading")
	}
	w.loads[0]()
	if told != 1 {
		t.Errorf("it is told %d times", told)
	}
}

// TestAHungWriteStopsNoPublisher: while the log of a partition hangs in a write, changes are noted and leaderships end, and
// both take effect once the write returns.
func TestAHungWriteStopsNoPublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		log := &hangingLog{}
		w := newWorld(t, func(o *Options[*tally]) {
			o.Go, o.Open = nil, func(int32, int32) (Log, error) { return log, nil }
		})
		log.Log = w.log
		w.Lead(0, 1)
		synctest.Wait()
		log.hang = hang
		a := w.later(func() *answer { return w.put("a", 1) })
		synctest.Wait()
		var told []int
		for i := range 3 {
			w.All(func(m *tally, _ time.Time) { told = append(told, i) })
		}
		if len(told) > 0 {
			t.Errorf("told %v while the write hangs", told)
		}
		log.hang = nil
		hang <- struct{}{}
		synctest.Wait()
		if !slices.Equal(told, []int{0, 1, 2}) {
			t.Errorf("told %v once it is over", told)
		}
		w.log.Commit(1)
		w.expect(*a, "a=1")

		log.hang = hang
		a = w.later(func() *answer { return w.put("a", 2) })
		synctest.Wait()
		w.Resign(0, 2)
		w.expect(w.get("a"), "NOT_COORDINATOR")
		hang <- struct{}{}
		synctest.Wait()
		w.expect(*a, "NOT_COORDINATOR")
	})
}

// TestAHungLoadKeepsNoPlace: the disk of one partition hangs while it is loaded. Another partition is loaded after a while.
func TestAHungLoadKeepsNoPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		w := newWorld(t, func(o *Options[*tally]) {
			o.Go, o.Loaders = nil, 1
			o.Open = func(partition, _ int32) (Log, error) {
				if partition == 0 {
					<-hang
				}
				return &memlog.Log{Max: 4096, Direct: true}, nil
			}
		})
		w.Lead(0, 1)
		synctest.Wait()
		w.Lead(1, 1)
		time.Sleep(loadSlotTimeout)
		synctest.Wait()
		if n := w.Loads().Count; n != 1 {
			t.Errorf("%d partitions are loaded while the disk of one hangs", n)
		}
		close(hang)
		synctest.Wait()
		if n := w.Loads().Count; n != 2 {
			t.Errorf("%d partitions are loaded once both disks answer", n)
		}
	})
}

// TestAHungWriteStopsNoTimersOfOthers: the log of one partition hangs in a write that a timer began. The timers of another partition come.
func TestAHungWriteStopsNoTimersOfOthers(t *testing.T) {
	hung := &hangingLog{Log: &memlog.Log{Max: 4096, Direct: true}, hang: make(chan struct{})}
	led := false
	w := newWorld(t, func(o *Options[*tally]) {
		o.Now = time.Now
		o.Go = func(f func()) {
			if led {
				go f()
			} else {
				f()
			}
		}
		o.Open = func(partition, _ int32) (Log, error) {
			if partition == 0 {
				return hung, nil
			}
			return &memlog.Log{Max: 4096, Direct: true}, nil
		}
	})
	w.Lead(0, 1)
	w.Lead(1, 1)
	led = true
	w.Start()
	for partition := range int32(2) {
		fired := make(chan struct{})
		w.Do(partition, func(m *tally, now time.Time) Result {
			m.onFire = func(Timer, time.Time) Result {
				close(fired)
				return Result{Records: []Record{put("a", 1)}}
			}
			m.shard.Timers.Set(Timer{Group: "a"}, now.Add(time.Millisecond))
			return Result{}
		}, func(err error) { t.Error(err) })
		select {
		case <-fired:
		case <-time.After(time.Minute):
			defer testrun.TimedOut(t, "the timer of partition %d does not come", partition)
		}
	}
	close(hung.hang)
	w.Close()
}

// TestAHungWritePutsTimersOff: while its lock was held over a write, a shard could not hear the members that its timers judge.
func TestAHungWritePutsTimersOff(t *testing.T) {
	ticked := make(chan struct{})
	w := newWorld(t)
	w.Lead(0, 1)
	w.do(func(m *tally) (Result, string) {
		m.shard.Timers.Set(Timer{Group: "a"}, w.now.Add(10*time.Second))
		return Result{}, ""
	})
	w.o.Go = func(f func()) {
		go func() {
			f()
			close(ticked)
		}()
	}
	s := w.find(0)
	s.mu.Lock()
	w.tickAsync(s, w.now.Add(time.Second), 0)
	w.tickAsync(s, w.now.Add(2*time.Second), 0) // for which the first one looks as well
	w.now = w.now.Add(time.Minute)
	s.mu.Unlock()
	<-ticked
	if len(w.machine().expired) != 0 {
		t.Error("a member was judged by a coordinator that could not hear it")
	}
	if at, _ := s.timers.At(Timer{Group: "a"}); at.Sub(w.now) != 9*time.Second {
		t.Errorf("the timer comes in %v", at.Sub(w.now))
	}
	s.mu.Lock()
	s.tick(w.now, time.Minute)
	if at, _ := s.timers.At(Timer{Group: "a"}); at.Sub(w.now) != 9*time.Second {
		t.Errorf("after the loop has noticed the same pause, the timer comes in %v", at.Sub(w.now))
	}
}

func TestWhatWasLoadedIsNotAnsweredBeforeItIsCommitted(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	w.put("a", 1)
	w.log.Lose(1)
	w.log = w.log.Next()
	w.log.High = 0 // the new leader does not know yet
	w.Lead(0, 2)
	a := w.get("a")
	w.expect(a, "")
	w.log.Commit(1)
	w.expect(a, "a is 1")
}

func TestAWriteThatIsNotCommittedInTime(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	a := w.put("a", 1)
	if next := w.Tick(w.now); next.IsZero() {
		t.Fatal("nobody looks at the time")
	}
	w.now = w.now.Add(5 * time.Second)
	w.Tick(w.now)
	w.expect(a, "COORDINATOR_NOT_AVAILABLE")
	b := w.get("a") // still in flight: nothing of it may be told
	w.Tick(w.now)
	w.expect(b, "") // and who comes now waits as long as others did
	c := w.get("a")
	w.now = w.now.Add(5*time.Second - 1)
	w.Tick(w.now)
	w.expect(c, "")
	w.now = w.now.Add(1)
	w.Tick(w.now)
	w.expect(c, "COORDINATOR_NOT_AVAILABLE")
	b = w.get("a")
	w.log.Commit(1)
	w.expect(b, "a is 1")
	w.expect(a, "COORDINATOR_NOT_AVAILABLE")
}

func TestTimers(t *testing.T) {
	w := newWorld(t)
	w.log.Direct = true
	w.Lead(0, 1)
	at := func(name string, d time.Duration) {
		w.do(func(m *tally) (Result, string) {
			m.shard.Timers.Set(Timer{Group: name}, w.now.Add(d))
			return Result{}, ""
		})
	}
	at("c", 30*time.Millisecond)
	at("a", 10*time.Millisecond)
	at("b", 10*time.Millisecond)
	at("moved", 10*time.Millisecond)
	at("moved", time.Minute)
	at("gone", 10*time.Millisecond)
	w.do(func(m *tally) (Result, string) { m.shard.Timers.Cancel(Timer{Group: "gone"}); return Result{}, "" })
	w.machine().onFire = func(t Timer, _ time.Time) Result { return Result{Records: []Record{put(t.Group, 1)}} }

	if next := w.Tick(w.now); !next.Equal(w.now.Add(10 * time.Millisecond)) {
		t.Errorf("wakes in %v", next.Sub(w.now))
	}
	w.now = w.now.Add(10 * time.Millisecond)
	if next := w.Tick(w.now); !next.Equal(w.now.Add(20 * time.Millisecond)) {
		t.Errorf("wakes in %v", next.Sub(w.now))
	}
	w.now = w.now.Add(20 * time.Millisecond)
	w.Tick(w.now)
	if got := fmt.Sprint(w.machine().expired); got != fmt.Sprint([]Timer{{Group: "a"}, {Group: "b"}, {Group: "c"}}) {
		t.Errorf("expired %s", got)
	}
	w.expect(w.get("c"), "c is 1")
	w.expect(w.get("gone"), "gone is 0")
}

func TestATimerWhoseRecordsCannotBeAppendedComesAgain(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	w.do(func(m *tally) (Result, string) {
		m.shard.Timers.Set(Timer{Group: "a"}, w.now.Add(time.Second))
		return Result{}, ""
	})
	w.machine().onFire = func(t Timer, _ time.Time) Result { return Result{Records: []Record{put(t.Group, 1)}} }
	w.log.Refuse = kafka.KafkaStorageError
	w.now = w.now.Add(time.Second)
	next := w.Tick(w.now)
	if next.IsZero() {
		t.Fatal("the timer is lost")
	}
	w.log.Refuse, w.log.Direct = nil, true
	w.now = next
	w.Tick(w.now)
	w.expect(w.get("a"), "a is 1")
}

// TestATimerThatFoundNothingToDoComesAgain: what it found rests on a batch that was replayed and could not be appended.
func TestATimerThatFoundNothingToDoComesAgain(t *testing.T) {
	w := newWorld(t, func(o *Options[*tally]) { o.Linger = time.Second })
	w.Lead(0, 1)
	w.log.Direct = true
	w.put("a", 1)
	w.now = w.now.Add(time.Second)
	w.Tick(w.now)
	w.do(func(m *tally) (Result, string) {
		m.shard.Timers.Set(Timer{Group: "a"}, w.now.Add(time.Second/2))
		return Result{Records: []Record{drop("a")}}, "dropped"
	})
	w.machine().onFire = func(t Timer, _ time.Time) Result {
		if w.machine().get(t.Group) == 0 {
			return Result{}
		}
		return Result{Records: []Record{put(t.Group, 2)}}
	}
	w.now = w.now.Add(time.Second / 2)
	w.Tick(w.now) // the timer finds a gone, and the batch that says so still waits
	w.log.Refuse = kafka.KafkaStorageError
	w.now = w.now.Add(time.Second / 2)
	next := w.Tick(w.now)
	if next.IsZero() {
		t.Fatal("the timer is lost")
	}
	w.log.Refuse = nil
	for range 3 {
		if next.IsZero() {
			break
		}
		w.now = next
		next = w.Tick(w.now)
	}
	w.expect(w.get("a"), "a is 2")
}

func TestASleepingProcessPutsTimersOff(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	w.do(func(m *tally) (Result, string) {
		m.shard.Timers.Set(Timer{Group: "a"}, w.now.Add(10*time.Second))
		return Result{}, ""
	})
	next := w.Tick(w.now)
	if d := next.Sub(w.now); d > time.Second {
		t.Errorf("sleeps %v: it cannot notice how long it was away", d)
	}
	w.now = next.Add(time.Minute) // the process was stopped
	w.Tick(w.now)
	if len(w.machine().expired) != 0 {
		t.Error("a member was judged by a coordinator that could not hear it")
	}
	for range 12 {
		w.now = w.now.Add(time.Second)
		w.Tick(w.now)
	}
	if len(w.machine().expired) != 1 {
		t.Error("the timer never came")
	}
}

func TestTheLoopWakesForANewTimer(t *testing.T) {
	w := newWorld(t, func(o *Options[*tally]) { o.Now = time.Now })
	w.Start()
	defer w.Close()
	w.Lead(0, 1)
	fired := make(chan struct{})
	w.Do(0, func(m *tally, now time.Time) Result {
		m.onFire = func(Timer, time.Time) Result { close(fired); return Result{} }
		m.shard.Timers.Set(Timer{Group: "a"}, now.Add(time.Millisecond))
		return Result{}
	}, func(err error) { t.Error(err) })
	<-fired
}

// TestTheLoopRests: while it waits for a timer, and while others are put off, the loop does not turn for nothing.
func TestTheLoopRests(t *testing.T) {
	var turns atomic.Int32
	w := newWorld(t, func(o *Options[*tally]) { o.Now = func() time.Time { turns.Add(1); return time.Now() } })
	w.Start()
	defer w.Close()
	w.Lead(0, 1)
	fired := make(chan struct{})
	set := func(group string, d time.Duration) {
		w.Do(0, func(m *tally, now time.Time) Result {
			m.onFire = func(Timer, time.Time) Result { close(fired); return Result{} }
			m.shard.Timers.Set(Timer{Group: group}, now.Add(d))
			return Result{}
		}, func(err error) { t.Error(err) })
	}
	set("a", 300*time.Millisecond)
	const others = 50
	for range others {
		set("b", time.Hour)
	}
	<-fired
	if n := turns.Load(); n > 4*others {
		t.Errorf("the clock was looked at %d times for %d requests and one timer", n, others+1)
	}
}

func TestTransactionsAreReplayedWhenTheyEnd(t *testing.T) {
	w := newWorld(t)
	w.log.Direct = true
	w.Lead(0, 1)
	p := Producer{ID: 7, Epoch: 2}
	for _, step := range []struct {
		res  Result
		want string
	}{
		{Result{Records: []Record{put("a", 1)}, Producer: &p}, "a is 0"},
		{Result{Marker: &Marker{Producer: p, Commit: true}}, "a is 1"},
		{Result{Records: []Record{put("a", 2)}, Producer: &p}, "a is 1"},
		{Result{Marker: &Marker{Producer: p}}, "a is 1"},
		{Result{Records: []Record{put("a", 3)}}, "a is 3"},
	} {
		w.expect(w.do(func(*tally) (Result, string) { return step.res, "done" }), "done")
		w.expect(w.get("a"), step.want)
	}
	b := w.log.Batches[0]
	if !b.Transactional() || b.ProducerID() != 7 || b.ProducerEpoch() != 2 {
		t.Errorf("batch %v", b)
	}
	w.log = w.log.Next()
	w.Lead(0, 2)
	w.expect(w.get("a"), "a is 3")
}

// TestALogThatIsNotLedAnyMore: a broker that comes back finds itself leading in its last epoch, and then in another one. That is
// no failure, and nobody is to be woken by it.
func TestALogThatIsNotLedAnyMore(t *testing.T) {
	w := newWorld(t, func(o *Options[*tally]) {
		led := o.Open
		o.Open = func(partition, epoch int32) (Log, error) {
			if epoch < 2 {
				return nil, kafka.NotLeaderOrFollower.Errorf("epoch %d is over", epoch)
			}
			return led(partition, epoch)
		}
	})
	w.log.Direct = true
	w.Lead(0, 1)
	w.expect(w.get("a"), "NOT_COORDINATOR")
	w.Lead(0, 2)
	w.expect(w.get("a"), "a is 0")
	if strings.Contains(w.said.String(), "ERROR") {
		t.Error(w.said.String())
	}
}

// TestALogThatAppearsLater: the disk is slow, and the replica of a new partition is not there yet when its coordinator is to load it. The
// coordinator begins as soon as it is: no other leadership comes to begin it.
func TestALogThatAppearsLater(t *testing.T) {
	there := false
	w := newWorld(t, func(o *Options[*tally]) {
		led := o.Open
		o.Open = func(partition, epoch int32) (Log, error) {
			if !there {
				return nil, kafka.NotLeaderOrFollower
			}
			return led(partition, epoch)
		}
	})
	w.log.Direct = true
	w.Lead(0, 1)
	told := false
	w.All(func(*tally, time.Time) { told = true })
	for range 10 {
		next := w.Tick(w.now)
		if !next.After(w.now) || next.Sub(w.now) > time.Second {
			t.Fatalf("the next look is in %v", next.Sub(w.now))
		}
		w.now = next
	}
	w.expect(w.get("a"), "NOT_COORDINATOR")
	there = true
	w.now = w.now.Add(time.Second)
	w.Tick(w.now)
	w.expect(w.get("a"), "a is 0")
	if !told {
		t.Error("it was not told of a change that came before")
	}

	there = false
	w.Lead(0, 2)
	w.Resign(0, 3)
	if next := w.Tick(w.now); !next.IsZero() {
		t.Errorf("a leadership that has ended is looked at again in %v", next.Sub(w.now))
	}
}

// shortLog is a log that is short of file descriptors: so many reads succeed, and then one fails.
type shortLog struct {
	*memlog.Log
	reads int
}

func (l *shortLog) Read(offset int64, buf []byte) ([]byte, error) {
	if l.reads--; l.reads == -1 {
		return nil, fmt.Errorf("%w: open: %w", kafka.KafkaStorageError, syscall.EMFILE)
	}
	return l.Log.Read(offset, buf)
}

// TestALoadWithoutDescriptors: a log that cannot be read for want of a file descriptor is loaded once there is one, from its beginning.
func TestALoadWithoutDescriptors(t *testing.T) {
	short := &shortLog{}
	w := newWorld(t, func(o *Options[*tally]) { o.Open = func(int32, int32) (Log, error) { return short, nil } })
	short.Log = w.log
	w.log.Direct = true
	w.Lead(0, 1)
	for i := range int64(20) {
		w.put(fmt.Sprint("a", i), i)
	}
	w.log = w.log.Next()
	short.Log, short.reads = w.log, 1
	w.Lead(0, 2)
	if short.reads >= 0 {
		t.Fatal("all was read at once")
	}
	w.expect(w.get("a0"), "NOT_COORDINATOR")
	if n := w.machine().counts.Len(); n != 0 {
		t.Errorf("%d records of the first load are there", n)
	}
	w.now = w.Tick(w.now)
	w.Tick(w.now)
	w.expect(w.get("a19"), "a19 is 19")
	if n := w.machine().counts.Len(); n != 20 {
		t.Errorf("%d records were loaded", n)
	}
}

// importedLog has bytes that the coordinator did not write.
type importedLog struct {
	*memlog.Log
	bytes []byte
}

func (l importedLog) Read(int64, []byte) ([]byte, error) { return l.bytes, nil }

func TestALogThatCannotBeLoaded(t *testing.T) {
	t.Run("damaged", func(t *testing.T) {
		w := newWorld(t)
		w.log.Direct = true
		w.Lead(0, 1)
		w.put("a", 1)
		w.log.Batches[0][record.HeaderLen+3] ^= 1
		w.log = w.log.Next()
		w.Lead(0, 2)
		w.expect(w.get("a"), "NOT_COORDINATOR")
		if !strings.Contains(w.said.String(), "could not load") || w.States() != (States{Failed: 1}) {
			t.Errorf("and nobody says so: %+v", w.States())
		}
	})
	t.Run("a marker that compaction has emptied", func(t *testing.T) {
		w := newWorld(t)
		w.log.Direct = true
		h, err := record.ParseHeader(record.AppendMarker(nil, 0, 0, record.Marker{ProducerID: 7, ProducerEpoch: 2}))
		if err != nil {
			t.Fatal(err)
		}
		w.log.Append(record.Emptied(nil, &h), func(error) {})
		w.Lead(0, 1)
		w.expect(w.get("a"), "a is 0")
	})
	t.Run("a message of format 0", func(t *testing.T) {
		m := make([]byte, 18) // offset, size, CRC, magic, attributes
		for _, field := range [][]byte{wire.AppendCoordinatorKey(nil, put("a", 1).Key), wire.AppendCoordinatorValue(nil, put("a", 1).Value, 1)} {
			m = append(binary.BigEndian.AppendUint32(m, uint32(len(field))), field...)
		}
		binary.BigEndian.PutUint32(m[8:], uint32(len(m)-record.LogOverhead))
		binary.BigEndian.PutUint32(m[12:], crc32.ChecksumIEEE(m[16:]))
		w := newWorld(t, func(o *Options[*tally]) {
			o.Open = func(int32, int32) (Log, error) { return importedLog{&memlog.Log{End: 1, High: 1}, m}, nil }
		})
		w.Lead(0, 1)
		w.expect(w.get("a"), "a is 1")
	})
	t.Run("records of a newer version", func(t *testing.T) {
		w := newWorld(t)
		w.log.Direct = true
		b := record.NewBuilder(record.NewBuilderOptions())
		b.Append(record.Record{Key: []byte{0x7f, 0, 1}, Value: []byte{1}})
		b.Append(record.Record{Value: []byte{1}})
		b.Append(record.Record{Key: wire.AppendCoordinatorKey(nil, put("a", 1).Key), Value: wire.AppendCoordinatorValue(nil, put("a", 1).Value, 4)})
		w.log.Append(b.Build(nil), func(error) {})
		w.Lead(0, 1)
		w.expect(w.get("a"), "a is 1")
	})
}

func TestSomebodyElseWritesToTheLog(t *testing.T) {
	w := newWorld(t)
	w.Lead(0, 1)
	w.log.Skew = 1
	a := w.put("a", 1)
	w.expect(a, "NOT_COORDINATOR")
	w.log.Skew = 0
	w.log.Commit(2)
	w.expect(w.get("a"), "a is 1") // loaded again, with what is really there
}

func TestAPanicOfAMachineEndsNothingElse(t *testing.T) {
	w := newWorld(t)
	w.log.Direct = true
	w.Lead(0, 1)
	w.put("a", 1)
	w.expect(w.do(func(*tally) (Result, string) { panic("a bug") }), "UNKNOWN_SERVER_ERROR")
	w.expect(w.get("a"), "a is 1")
}

func TestAPanicOfALoadEndsNothingElse(t *testing.T) {
	w := newWorld(t)
	w.log.Direct = true
	fatal := put("a", 1)
	fatal.Value.(*wire.OffsetCommitValue).Metadata = "fatal"
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Key: wire.AppendCoordinatorKey(nil, fatal.Key), Value: wire.AppendCoordinatorValue(nil, fatal.Value, 4)})
	w.log.Append(b.Build(nil), func(error) {})
	w.Lead(0, 1)
	w.expect(w.get("a"), "NOT_COORDINATOR")
	if !strings.Contains(w.said.String(), "a panic: a bug") || w.States() != (States{Failed: 1}) {
		t.Errorf("%+v, and said: %s", w.States(), &w.said)
	}
}

func TestCloseAnswersEverybody(t *testing.T) {
	w := newWorld(t)
	w.Start()
	w.Lead(0, 1)
	a := w.put("a", 1)
	w.Close()
	w.expect(a, "NOT_COORDINATOR")
	w.Lead(0, 2)
	w.expect(w.get("a"), "NOT_COORDINATOR")
}

func TestWorkAside(t *testing.T) {
	release, did := make(chan struct{}), make(chan string, 4)
	w := newWorld(t, func(o *Options[*tally]) { o.Go = func(work func()) { go work() } }) // one loader
	w.Start()
	work := func(name string) {
		w.RunAsync(func() (then func()) {
			did <- name
			<-release
			return func() { did <- name + " told" }
		})
	}
	work("a")
	work("a")
	if got := <-did; got != "a" || len(did) > 0 {
		t.Errorf("%s, and %d more at the same time", got, len(did))
	}
	close(release)
	w.Close() // waits for both
	if len(did) != 3 {
		t.Errorf("%d of 3 were done when it was closed", len(did))
	}
	for len(did) > 0 {
		<-did
	}
	work("b")
	w.Runtime.loads.Wait()
	if len(did) > 0 {
		t.Errorf("%s was done after it was closed", <-did)
	}
}

// While a shard is locked, of those who ask only one stays, however many there were.
func TestWhoAsksDoesNotPileUp(t *testing.T) {
	const asks = 10
	ended := make(chan struct{}, asks)
	w := newWorld(t, func(o *Options[*tally]) {
		o.Go = func(work func()) {
			go func() {
				work()
				ended <- struct{}{}
			}()
		}
	})
	w.Lead(0, 1)
	<-ended // it is loaded
	ctx, leave := context.WithCancel(t.Context())
	w.find(0).mu.Lock()
	answered := make(chan error, asks)
	for range asks {
		w.Query(ctx, 0, func(*tally, time.Time) Result { return Reply(func(err error) { answered <- err }) }, func(err error) { answered <- err })
	}
	for len(w.find(0).queryToken) == 0 {
		runtime.Gosched() // one of them comes to the lock by itself, and tells nobody
	}
	leave()
	for range asks - 1 {
		<-ended
	}
	w.find(0).mu.Unlock()
	if err := <-answered; err != nil {
		t.Error(err)
	}
	<-ended
	if len(answered) > 0 {
		t.Errorf("%d more were answered", len(answered))
	}
}

// Random requests, commits, refused appends and lost leaderships at any point: what is answered as done is there for
// ever, what is read was committed, and the state is what the log says.
func TestNothingAnsweredIsLost(t *testing.T) {
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t, func(o *Options[*tally]) {
			if seed%3 == 0 {
				o.Linger = 5 * time.Millisecond
			}
		})
		epoch := int32(1)
		w.Lead(0, epoch)
		acknowledged := map[string]int64{} // the highest count that was answered as done
		sent := map[string]int64{}
		for range 300 {
			name := string(rune('a' + r.IntN(3)))
			switch k := r.IntN(20); {
			case k < 9:
				sent[name]++
				n := sent[name]
				w.Do(0, func(m *tally, _ time.Time) Result {
					if m.get(name) >= n {
						t.Fatalf("seed %d: %s is %d before %d was decided", seed, name, m.get(name), n)
					}
					return Result{Records: []Record{put(name, n)}, Then: []func(error){func(err error) {
						if err == nil {
							acknowledged[name] = max(acknowledged[name], n)
						}
					}}}
				}, func(error) {})
			case k < 13:
				w.Do(0, func(m *tally, _ time.Time) Result {
					n := m.get(name)
					return Reply(func(err error) {
						if err != nil {
							return
						}
						if n < acknowledged[name] && w.log.High < w.log.End {
							return // read before the later one was decided
						}
						// What was read must be in the committed part of the log.
						if at := committed(w.log, name); n > at {
							t.Fatalf("seed %d: read %s=%d, but only %d is committed", seed, name, n, at)
						}
					})
				}, func(error) {})
			case k < 16:
				w.log.Commit(1 + r.IntN(3))
			case k < 17:
				w.log.Refuse = []error{kafka.NotEnoughReplicas, kafka.KafkaStorageError, nil}[r.IntN(3)]
			case k < 18:
				w.now = w.now.Add(time.Duration(r.IntN(3000)) * time.Millisecond)
				w.Tick(w.now)
			case k < 19 && r.IntN(4) == 0:
				w.log.Lose(r.IntN(3))
				if r.IntN(2) == 0 {
					w.Resign(0, epoch+1)
				}
				epoch += 2
				w.log = w.log.Next()
				w.Lead(0, epoch)
				for name, n := range acknowledged {
					if at := committed(w.log, name); at < n {
						t.Fatalf("seed %d: %s=%d was acknowledged, the log has %d", seed, name, n, at)
					}
				}
			}
		}
		w.log.Refuse = nil
		w.find(0).mu.Lock()
		w.find(0).flush()
		w.find(0).leave()
		w.log.Commit(1000)
		for name := range sent {
			if got, want := w.machine().get(name), committed(w.log, name); got != want {
				t.Fatalf("seed %d: the state says %s=%d, the log %d", seed, name, got, want)
			}
		}
	}
}

// committed is the last count of a name below the high watermark.
func committed(l *memlog.Log, name string) int64 {
	n := int64(0)
	for _, b := range l.Batches {
		if b.NextOffset() > l.High {
			break
		}
		for r, err := range b.Records(nil) {
			if err != nil {
				panic(err)
			}
			key, _ := wire.DecodeCoordinatorKey(wire.GroupRecords, r.Key)
			if value, _, _ := wire.DecodeCoordinatorValue(wire.GroupRecords, 1, r.Value); key.(*wire.OffsetCommitKey).Group == name {
				n = value.(*wire.OffsetCommitValue).Offset
			}
		}
	}
	return n
}

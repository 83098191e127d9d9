package replicas

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/sim/events"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestSeedsInsideTheModel runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsInsideTheModel(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](4, 20))
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		r, err := RunInsideModel(seed, Options{})
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestSeedsInsideTheModel ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		if seed == first && seeds > 1 {
			if again, _ := RunInsideModel(seed, Options{}); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
		sum.Acked += r.Acked
		sum.FullDisks += r.FullDisks
		sum.Restores += r.Restores
	}
	t.Logf("%d seeds: %d records acknowledged, %d full disks, %d older disks", seeds, sum.Acked, sum.FullDisks, sum.Restores)
	if seeds >= 4 && (sum.Acked < 20*int(seeds) || sum.FullDisks < int(seeds)) {
		t.Error("the runs did not do enough")
	}
}

func TestRegressionSeeds(t *testing.T) {
	testrun.Replay(t, TestSeedsInsideTheModel, 58) // the longest log has missed a deletion
}

func TestWritesContinueWithOneFullDiskOfThree(t *testing.T) {
	w := newWorld(new(timeline), 1, Options{Brokers: 3, RecordsOnly: true})
	w.mix = &mix{inside: true, factor: 3, minISR: 2, acksOne: 2, calm: 1} // the handover must keep records with acks=1 too
	_, err := w.outcome(1, func() {
		w.boot()
		w.run(time.Second)
		w.head.createTopic()
		for p := range int32(partitions) {
			w.produce(p)
		}
		for _, n := range w.nodes {
			w.await(w.converged)
			n.setFull(true)
			w.run(w.now + 500*time.Millisecond)
			before := w.ledger.end
			w.run(w.now + 500*time.Millisecond)
			for p, end := range w.ledger.end {
				if end == before[p] {
					w.fail("partition %d takes no acks=all write while the disk of broker %d is full", p, n.id)
				}
			}
			n.setFull(false)
		}
		w.await(w.converged)
		w.rest = true
		w.run(w.now + restFor)
		for p := range int32(partitions) {
			w.checkDrawn(p)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// A disk that another program keeps full has no space for metadata either.
func TestALeaderOnAFullDiskGivesWayWithoutNewMetadata(t *testing.T) {
	w := newWorld(new(timeline), 1, Options{Brokers: 3, RecordsOnly: true})
	w.mix = &mix{inside: true, factor: 3, minISR: 2, calm: 1}
	_, err := w.outcome(1, func() {
		w.boot()
		w.run(time.Second)
		w.head.createTopic()
		w.produce(0)
		w.await(w.converged)
		before := w.head.partition(0)
		n, ids := w.nodes[before.Leader-1], before.Replicas
		n.deafUntil = time.Hour
		w.reassignTo(0, []int32{ids[0], ids[2], ids[1]})
		if w.head.partition(0).PartitionEpoch == before.PartitionEpoch {
			w.fail("the partition has not changed, so the history shows nothing")
		}
		n.setFull(true)
		w.run(w.now + 2*time.Second)
		if now := w.head.partition(0); electable(now.ISR, now.ELR, n.id) || now.Leader < 1 {
			w.fail("the disk of broker %d is full, and the partition is %+v", n.id, now)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

func TestAStartThatRunsOutOfSpaceLosesNothing(t *testing.T) {
	w := newWorld(new(timeline), 1, Options{Brokers: 1, RecordsOnly: true, DrawsSettings: true})
	w.mix = &mix{factor: 1, minISR: 1, transactional: true, calm: 1}
	clear(w.drawn)
	w.drawn["log.flush.offset.checkpoint.interval.ms"] = "3600000" // no producer snapshot is synced
	_, err := w.outcome(1, func() {
		w.boot()
		w.run(time.Second)
		w.head.createTopic()
		for range 20 {
			w.produce(0)
		}
		w.run(12 * time.Second)
		w.rest = true
		n := w.nodes[0]
		n.crash(n.disk.PowerOff(vfs.CrashOptions{}))
		n.setFull(true)
		n.start()
		if n.recovery != outOfSpace {
			w.fail("the start has had enough space, so the history shows nothing")
		}
		n.setFull(false)
		w.await(w.settled)
		w.checkDrawn(0)
	})
	if err != nil {
		t.Error(err)
	}
}

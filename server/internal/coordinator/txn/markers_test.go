package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// TestMarkersAfterTwoDecisionsAreTakenBack: the record that completes a transaction shares its batch with the end of the next one.
// When the log refuses that batch, the first transaction is still to be completed.
func TestMarkersAfterTwoDecisionsAreTakenBack(t *testing.T) {
	w := newWorld(t, nil)
	w.run("init a")
	w.run("add a 1001/0 t/0 v=2")
	w.run("hold")
	w.run("end a 1001/0 commit v=2")
	w.run("refuse")
	w.run("release") // the markers are written, but not that they are
	var ended error
	runtimeOf(w.c).Do(0, func(s *Shard, now time.Time) coordinator.Result {
		first := complete(s.find("a"), clock{nowMs: now.UnixMilli()})
		next, err := end(first, first.Producer, false, clock{nowMs: now.UnixMilli(), version: 2, newID: kafka.NoProducerID})
		if err != nil {
			t.Fatal(err)
		}
		res := s.become("a", first, now, func(error) {})
		second := s.become("a", next, now, func(err error) { ended = err })
		return coordinator.Result{Records: slices.Concat(res.Records, second.Records), Then: slices.Concat(res.Then, second.Then)}
	}, func(err error) { t.Fatal(err) })
	if ended == nil {
		t.Fatal("the log took the batch")
	}
	w.run("accept")
	w.run("advance 10s")
	if state := w.c.shardOf(t).find("a").state; state != CompleteCommit {
		t.Errorf("the transaction is %s, not completed", state)
	}
}

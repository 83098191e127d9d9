package txn

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// TestATimeoutIsNotOfTheWallClock: the clock was ahead when a transaction began, as the stored time says, and has been set back. Nobody ends the
// transaction, and it is aborted when its timeout is over: neither an hour later, nor later after each change of the coordinator.
func TestATimeoutIsNotOfTheWallClock(t *testing.T) {
	for _, loaded := range []bool{false, true} {
		w := newWorld(t, nil)
		w.run("init a timeout=15000")
		w.run("add a 1001/0 t/0 v=2")
		runtimeOf(w.c).Do(0, func(s *Shard, now time.Time) coordinator.Result {
			ahead := *s.find("a")
			ahead.startMs += time.Hour.Milliseconds()
			return s.become("a", &ahead, now, func(error) {})
		}, func(err error) { t.Fatal(err) })
		if loaded {
			w.run("reload")
		}
		w.run("advance 10s")
		if state := w.c.shardOf(t).find("a").state; state != Ongoing {
			t.Errorf("loaded: %v: the transaction is %s after 10 of 15 seconds", loaded, state)
		}
		w.run("advance 20s")
		if state := w.c.shardOf(t).find("a").state; state != CompleteAbort {
			t.Errorf("loaded: %v: the transaction is %s after 30 seconds, though it had 15", loaded, state)
		}
	}
}

// TestATransactionIsNotLateBecauseTheClockWasSet: a clock that is set ahead ends no transaction that has time left.
func TestATransactionIsNotLateBecauseTheClockWasSet(t *testing.T) {
	w := newWorld(t, nil)
	w.run("init a timeout=60000")
	w.run("add a 1001/0 t/0 v=2")
	runtimeOf(w.c).Do(0, func(s *Shard, now time.Time) coordinator.Result {
		behind := *s.find("a") // what the clock that was set makes of the time at which it began
		behind.startMs -= time.Hour.Milliseconds()
		return s.become("a", &behind, now, func(error) {})
	}, func(err error) { t.Fatal(err) })
	w.run("advance 30s")
	if state := w.c.shardOf(t).find("a").state; state != Ongoing {
		t.Errorf("the transaction is %s after 30 of 60 seconds", state)
	}
}

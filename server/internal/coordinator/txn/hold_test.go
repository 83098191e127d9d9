package txn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// transact opens and ends a transaction. The channel gets the answer to EndTxn.
func (w *world) transact(id string, commit bool) chan error {
	ended := make(chan error, 1)
	w.c.InitProducerID(id, 60_000, nil, func(p Producer, _ error) {
		w.c.AddPartitions(id, p, []kafka.TopicPartition{{Topic: "t"}}, 2, func(error) {
			w.c.EndTxn(id, p, commit, 2, func(_ Producer, err error) { ended <- err })
		})
	})
	return ended
}

func (w *world) holdCommits() chan backupproto.Outcome {
	outcome := make(chan backupproto.Outcome, 1)
	w.c.HoldCommits(func(o backupproto.Outcome) { outcome <- o })
	return outcome
}

func TestAHoldWaitsForEarlierCommitsAndDelaysLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.hold = true
		<-w.transact("early", true)
		w.hold = false
		outcome, late, aborted := w.holdCommits(), w.transact("late", true), w.transact("aborted", false)
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if len(outcome) != 0 || len(late) != 0 || len(aborted) != 1 {
			t.Fatalf("answers to the hold %d, to the commit %d, to the abort %d; want only the last", len(outcome), len(late), len(aborted))
		}
		w.held[0]()
		if got := <-outcome; got != backupproto.Held || len(late) != 0 {
			t.Fatalf("outcome %d, with %d answers to the commit", got, len(late))
		}
		if got := w.c.ReleaseCommits(); got != backupproto.Held || len(late) != 1 || <-late != nil {
			t.Fatalf("the release has the outcome %d, or the commit has failed", got)
		}
	})
}

func TestOnlyTheListOfCommitsDuringAHoldSkipsTheWaitForReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		const waits = -1
		lists := func(want int, states ...string) {
			t.Helper()
			request, got := wire.NewListTransactionsRequest(), waits
			request.StateFilters = states
			w.c.ListTransactions(request, func(r *wire.ListTransactionsResponse) { got = len(r.TransactionStates) })
			if got != want {
				t.Errorf("%d transactions in %v, want %d", got, states, want)
			}
		}
		w.hold = true
		<-w.transact("early", true)
		w.log.Direct = false
		w.transact("unreplicated", true)
		lists(waits, "PrepareCommit")
		outcome := w.holdCommits()
		lists(1, "PrepareCommit")
		lists(waits, "PrepareCommit", "Ongoing")
		lists(waits)
		w.held[0]()
		lists(0, "PrepareCommit")
		if got := <-outcome; got != backupproto.Held {
			t.Errorf("the hold has the outcome %d", got)
		}
		w.c.ReleaseCommits()
	})
}

func TestAHoldEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWorld(t, nil), time.Now()
		w.hold = true // the markers never arrive
		<-w.transact("early", true)
		outcome := w.holdCommits()
		if err := <-w.transact("late", true); err != nil || time.Since(began) != 250*time.Millisecond {
			t.Errorf("the commit ended after %v with %v", time.Since(began), err)
		}
		if held, released := <-outcome, w.c.ReleaseCommits(); held != backupproto.Expired || released != backupproto.Expired {
			t.Errorf("outcomes %d and %d, want Expired", held, released)
		}
	})
}

func TestHoldsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		for i, want := range []backupproto.Outcome{backupproto.Held, backupproto.Held, backupproto.Limited, backupproto.Held} {
			if got := <-w.holdCommits(); got != want {
				t.Errorf("after %d s: outcome %d, want %d", 4*i, got, want)
			}
			w.c.ReleaseCommits()
			w.advance(4 * time.Second)
		}
		if got := <-newWorld(t, map[string]string{backupproto.HoldMaxKey: "0"}).holdCommits(); got != backupproto.Limited {
			t.Errorf("with holds turned off: outcome %d", got)
		}
	})
}

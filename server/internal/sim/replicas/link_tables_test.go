package replicas

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

func runLinkedTables(t *testing.T, seed uint64, o Options) (r Report, err error) {
	synctest.Test(t, func(*testing.T) {
		r, err = RunLinkedTables(seed, o, func(d time.Duration) {
			time.Sleep(d)
			synctest.Wait()
		})
	})
	return r, err
}

// TestSeedsWithLinkedTables runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsWithLinkedTables(t *testing.T) {
	const enough = 8
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](1, enough))
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		r, err := runLinkedTables(t, seed, Options{})
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run LinkedTables ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		sum.Crashes, sum.Moves = sum.Crashes+r.Crashes, sum.Moves+r.Moves
		sum.Stale, sum.Restarts = sum.Stale+r.Stale, sum.Restarts+r.Restarts
		sum.Acked, sum.Swaps, sum.Forced, sum.Diverged = sum.Acked+r.Acked, sum.Swaps+r.Swaps, sum.Forced+r.Forced, sum.Diverged+r.Diverged
		if seed == first {
			if again, _ := runLinkedTables(t, seed, Options{}); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
	}
	if t.Logf("%d seeds: %+v", seeds, sum); seeds >= enough && min(sum.Stale, sum.Moves, sum.Swaps, sum.Diverged) == 0 {
		t.Error("the runs did not do enough")
	}
}

// In this seed, retention empties the old side after a forced promotion and before it is linked back.
func TestACopyThatStartsAboveItsSourceIsRestarted(t *testing.T) {
	if _, err := runLinkedTables(t, 20, Options{}); err != nil {
		t.Error(err)
	}
}

func TestPlantedBugsOfCopiesAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, bug := range []struct {
		name string
		Options
		says string
	}{
		{"shares producer ids", Options{Bug: SharesProducerIDs}, "was acknowledged"},
		{"cuts a compacted log", Options{Broken: replica.TruncatesCompactedCopy}, `another table|has "" for the key`},
		{"trusts the way back", Options{Broken: replica.TrustsWayBack}, "which was deleted"},
		{"keeps an earlier copy", Options{Broken: replica.KeepsEarlierCopy}, "which was deleted"},
		{"forgets its lag", Options{Broken: replica.ForgetsLag}, "which was deleted"},
	} {
		t.Run(bug.name, func(t *testing.T) {
			findPlanted(t, bug.Options, bug.says, func(seed uint64, o Options) (Report, error) { return runLinkedTables(t, seed, o) })
		})
	}
}

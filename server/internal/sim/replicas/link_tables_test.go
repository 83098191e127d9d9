package replicas

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

// TestSeedsWithLinkedTables runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsWithLinkedTables(t *testing.T) {
	const enough = 4
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", enough)
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		r, err := RunLinkedTables(seed, 0)
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run LinkedTables ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		sum.Crashes, sum.Moves = sum.Crashes+r.Crashes, sum.Moves+r.Moves
		sum.Stale, sum.Restarts = sum.Stale+r.Stale, sum.Restarts+r.Restarts
		if seed == first {
			if again, _ := RunLinkedTables(seed, 0); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
	}
	if t.Logf("%d seeds, in the copy: %+v", seeds, sum); seeds >= enough && (sum.Stale == 0 || sum.Moves == 0) {
		t.Error("the runs did not do enough")
	}
}

func TestPlantedBugsOfCopiesAreFound(t *testing.T) {
	if !planted.Enabled {
		t.Skip("needs the build tag planted")
	}
	bugs := map[string]replica.Broken{"keeps an earlier copy": replica.KeepsEarlierCopy, "forgets its lag": replica.ForgetsLag}
	for name, broken := range bugs {
		t.Run(name, func(t *testing.T) {
			for seed := number("SIM_SEED", 1); seed <= 500; seed++ {
				if _, err := RunLinkedTables(seed, broken); err != nil {
					if t.Logf("found by %v", err); !strings.Contains(err.Error(), "which was deleted") {
						t.Error("want a violation about a deleted key")
					}
					return
				}
			}
			t.Error("not found within 500 seeds")
		})
	}
}

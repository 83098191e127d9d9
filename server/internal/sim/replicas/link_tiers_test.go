package replicas

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/sim/events"
)

// TestSeedsWithLinkedTiers runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsWithLinkedTiers(t *testing.T) {
	const enough = 3
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", enough)
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		synctest.Test(t, func(t *testing.T) {
			r, err := RunLinkedTiers(seed, Options{}, func(d time.Duration) {
				time.Sleep(d)
				synctest.Wait()
			})
			if err != nil {
				t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run LinkedTiers ./server/internal/sim/replicas",
					r.Mix, err, seed)
				if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
					t.Log(strings.Join(v.Last, "\n"))
				}
			}
			sum.Crashes, sum.Moves, sum.Tiered = sum.Crashes+r.Crashes, sum.Moves+r.Moves, sum.Tiered+r.Tiered
			sum.Restarts, sum.Diverged = sum.Restarts+r.Restarts, sum.Diverged+r.Diverged
		})
		if seed == first+seeds-1 && seeds >= enough && seeds < 20 && sum.Restarts == 0 { // few seeds begin a copy anew
			seeds++
		}
	}
	if t.Logf("%d seeds: %+v", seeds, sum); seeds >= enough && min(sum.Crashes, sum.Tiered, sum.Restarts) == 0 {
		t.Error("the runs did not do enough")
	}
}

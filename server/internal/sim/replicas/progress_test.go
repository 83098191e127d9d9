package replicas

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

// TestSeedsWithLastingFaults runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsWithLastingFaults(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](6, 30))
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		r, err := RunWithLastingFaults(seed, Options{})
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestSeedsWithLastingFaults ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		if seed == first && seeds > 1 {
			if again, _ := RunWithLastingFaults(seed, Options{}); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
		sum.Controllers += r.Controllers
		sum.ThinLines += r.ThinLines
		sum.Resignations += r.Resignations
		sum.Waits += r.Waits
	}
	t.Logf("%d seeds: %d new controllers, %d thin lines, %d resignations; %d of %d partitions had to wait for their third replica",
		seeds, sum.Controllers, sum.ThinLines, sum.Resignations, sum.Waits, seeds*partitions)
	if seeds >= 30 && (sum.Controllers == 0 || sum.ThinLines == 0 || sum.Waits > int(seeds)) {
		t.Error("the runs did not do enough, or excused too much")
	}
}

func TestAPlantedResignationToDeadFollowersIsFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	findPlanted(t, Options{Bug: TrustsUnfenced}, "commits no write", RunWithLastingFaults)
}

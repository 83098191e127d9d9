package replicas

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

// TestSeedsWithFailovers runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsWithFailovers(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](4, 30))
	leaders := 0
	for seed := first; seed < first+seeds; seed++ {
		r, err := RunWithFailovers(seed, Options{})
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestSeedsWithFailovers ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		leaders += r.Leaders
	}
	t.Logf("%d seeds: %d elections", seeds, leaders)
	if seeds >= 4 && leaders < 5*int(seeds) {
		t.Error("the runs did not do enough")
	}
}

func TestAPlantedElectionByTheLatestEpochIsFound(t *testing.T) {
	testrun.NeedsWhole(t)
	findPlanted(t, Options{Bug: ElectsLatestEpoch}, "was before|clients saw|out of range", RunWithFailovers)
}

package replicas

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

func runPipelines(seed uint64, o Options) (Report, error) {
	return Run(seed, Options{Brokers: 3, RecordsOnly: true, Pipelines: true, Broken: o.Broken})
}

// TestSeedsWithPipelines runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func TestSeedsWithPipelines(t *testing.T) {
	first, seeds, delivered := number("SIM_SEED", 1), number("SIM_SEEDS", 10), 0
	for seed := first; seed < first+seeds; seed++ {
		r, err := runPipelines(seed, Options{})
		if err != nil {
			t.Errorf("%v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestSeedsWithPipelines ./server/internal/sim/replicas", err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		delivered += r.Pipelined
		if seed == first && seeds > 1 {
			if again, _ := runPipelines(seed, Options{}); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
	}
	t.Logf("%d seeds, %d pipelined batches", seeds, delivered)
	if delivered < 2*maxPipelines*int(seeds) {
		t.Error("the runs did not do enough")
	}
}

func TestPlantedOvertakingIsFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, bug := range []struct {
		name   string
		broken replica.PlantedBugs
		says   string
	}{
		{"loses a batch", replica.LetsBatchesOvertake, "transactional: false.* as delivered"},
		{"loses a batch of a transaction", replica.LetsBatchesOvertake, "transactional: true.* as delivered"},
		{"answers out of order", replica.LetsBatchesOvertake, "OUT_OF_ORDER_SEQUENCE_NUMBER"},
		{"loses a batch between two leaders", replica.AcceptsAnyGap, "as delivered"},
	} {
		t.Run(bug.name, func(t *testing.T) { findPlanted(t, Options{Broken: bug.broken}, bug.says, runPipelines) })
	}
}

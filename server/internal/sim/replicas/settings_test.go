package replicas

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

func TestEveryNumericSettingIsDrawnOrHasAReason(t *testing.T) {
	if err := settings.Check(); err != nil {
		t.Error(err)
	}
}

// TestSeedsWithDrawnSettings runs SIM_SEEDS seeds from SIM_SEED on, or a few. They take turns at the three stories.
func TestSeedsWithDrawnSettings(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](6, 15))
	stories := []func(uint64, Options) (Report, error){Run, RunInsideModel, RunDrawn}
	o := Options{Brokers: 3, DrawsSettings: true}
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		run := stories[seed%3]
		r, err := run(seed, o)
		if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
			t.Log(strings.Join(v.Last, "\n"))
		}
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run %s ./server/internal/sim/replicas", r.Mix, err, seed, t.Name())
		}
		if seed < first+3 && seeds > 1 {
			if again, _ := run(seed, o); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
		sum.Acked += r.Acked
		sum.Delayed += r.Delayed
		sum.Paused += r.Paused
	}
	t.Logf("%d seeds: %d records acknowledged, %d commits delayed, %d pauses between fsyncs", seeds, sum.Acked, sum.Delayed, sum.Paused)
	if seeds >= 6 && min(sum.Acked, sum.Delayed, sum.Paused) < int(seeds) {
		t.Error("the runs did not do enough")
	}
}

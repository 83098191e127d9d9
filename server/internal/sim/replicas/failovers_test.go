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
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](6, 30))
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

// TestSeedsWithWitnesses runs SIM_SEEDS seeds from SIM_SEED on, or a few. They have busy producers, an operator, three to five replicas
// and no restored disk.
func TestSeedsWithWitnesses(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](2, 8))
	for seed := first; seed < first+seeds; seed++ {
		w := newWorld(new(timeline), seed, Options{}.ofMix())
		w.drawMix()
		m := w.mix
		m.factor, m.slow, m.forgets, m.unclean = 3+int(seed%3), false, nil, false
		m.varyElections(seed)
		m.cache = m.cache && !m.withoutELR // only the ELR shows that the last replica may have lost its tail
		w.Brokers = min(m.factor+w.rng.IntN(2), maxBrokers)
		if _, err := w.outcome(seed, w.drawnStory); err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestSeedsWithWitnesses ./server/internal/sim/replicas",
				m, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
	}
}

func TestAPlantedElectionByTheLatestEpochIsFound(t *testing.T) {
	testrun.NeedsWhole(t)
	findPlanted(t, Options{Bug: ElectsLatestEpoch}, "was before|clients saw|out of range", RunWithFailovers)
}

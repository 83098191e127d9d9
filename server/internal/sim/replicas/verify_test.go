package replicas

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Some planted bugs leave in-sync replicas that differ. They show that the invariant of the aftermath is put to the test.
func TestPlantedBugsThatMakeReplicasDifferAreFoundByVerify(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	// To be quick, each search begins at a seed that ends it now.
	for _, c := range []struct {
		name   string
		broken replica.PlantedBugs
		run    func(*testing.T, uint64, Options) (Report, error)
		first  uint64
	}{
		{"misses a tombstone", replica.MissesTombstones, runDrawing("forgets"), 41},
		{"deletes records by itself", replica.DeletesAlone, runDrawing("slow"), 270},
		{"keeps an earlier copy", replica.KeepsEarlierCopy, runLinkedTables, 90},
	} {
		t.Run(c.name, func(t *testing.T) {
			first, seeds := number("SIM_SEED", c.first), number("SIM_SEEDS", 1000)
			for seed := first; seed < first+seeds; seed++ {
				if r, err := c.run(t, seed, Options{Broken: c.broken}); r.Differing > 0 {
					t.Logf("%d partitions differ after %.200v", r.Differing, err)
					return
				}
			}
			t.Errorf("not found within %d seeds", seeds)
		})
	}
}

func TestAPlantedComparisonThatOverlooksADifferenceIsFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	defer func() {
		if p := fmt.Sprint(recover()); !strings.Contains(p, "the comparison overlooks") {
			t.Errorf("the search ends with %s", p)
		}
	}()
	for seed := uint64(41); seed < 1000; seed++ {
		runDrawing("forgets")(t, seed, Options{Broken: replica.MissesTombstones, Bug: FindsAllEqual})
	}
}

// runDrawing runs the seeds that draw a word and several replicas, and leaves the others out.
func runDrawing(word string) func(*testing.T, uint64, Options) (Report, error) {
	return func(_ *testing.T, seed uint64, o Options) (Report, error) {
		if mix := strings.Fields(mixOf(seed)); !slices.Contains(mix, word) || slices.Contains(mix, "replicas=1") {
			return Report{}, nil
		}
		return RunDrawn(seed, o)
	}
}

package replicas

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Some planted bugs leave in-sync replicas that differ, and the comparison must say so. The others lose records on all replicas alike:
// it must then overlook nothing that the dumb twin sees.
func TestPlantedBugsThatMakeReplicasDifferAreFoundByVerify(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	drawn := func(word string) func(*testing.T, uint64, Options) (Report, error) {
		return func(_ *testing.T, seed uint64, o Options) (Report, error) {
			if mix := strings.Fields(mixOf(seed)); !slices.Contains(mix, word) || slices.Contains(mix, "replicas=1") {
				return Report{}, nil
			}
			return RunDrawn(seed, o)
		}
	}
	plain := func(_ *testing.T, seed uint64, o Options) (Report, error) {
		o.Brokers, o.RecordsOnly = 3, true
		return Run(seed, o)
	}
	// To be quick, each search begins at a seed that ends it now.
	for _, c := range []struct {
		name    string
		bugs    Options
		run     func(*testing.T, uint64, Options) (Report, error)
		first   uint64
		differs bool
	}{
		{"misses a tombstone", Options{Broken: replica.MissesTombstones}, drawn("forgets"), 18, true},
		{"deletes records by itself", Options{Broken: replica.DeletesAlone}, drawn("slow"), 130, true},
		{"keeps an earlier copy", Options{Broken: replica.KeepsEarlierCopy}, runLinkedTables, 49, true},
		{"keeps the journal of what it cuts", Options{Broken: replica.KeepsJournal}, plain, 20136, false},
		{"acknowledges before the sync", Options{Broken: replica.AcksUnsynced}, plain, 1, false},
		{"cuts at the own watermark", Options{Broken: replica.CutsAtHighWatermark}, plain, 1, false},
		{"elects an older copy of a disk", Options{Bug: TrustsRestored, Broken: replica.BelievesLeader}, drawn("slow"), 80, false},
		{"cuts a compacted copy", Options{Broken: replica.CutsCompactedCopy}, runLinkedTables, 5, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.bugs.Aftermath = true
			first, seeds := number("SIM_SEED", c.first), number("SIM_SEEDS", 1000)
			for seed := first; seed < first+seeds; seed++ {
				r, err := c.run(t, seed, c.bugs)
				if r.Overlooked > 0 {
					t.Fatalf("seed %d: the replicas differ, and the comparison does not say so", seed)
				}
				if err != nil && (r.Differing > 0 || !c.differs) {
					t.Logf("%d partitions differ after %.200v", r.Differing, err)
					return
				}
			}
			t.Errorf("not found within %d seeds", seeds)
		})
	}
}

package replicas

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// These planted bugs leave in-sync replicas that differ. The others lose or repeat records on all replicas alike, or replication repairs
// what they have done.
func TestPlantedBugsThatMakeReplicasDifferAreFoundByVerify(t *testing.T) {
	if !planted.Enabled {
		t.Skip("needs the build tag planted")
	}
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
	for _, c := range []struct {
		name  string
		bugs  Options
		run   func(*testing.T, uint64, Options) (Report, error)
		first uint64
	}{
		{"misses a tombstone", Options{Broken: replica.MissesTombstones}, drawn("forgets"), 1},
		{"keeps the journal of what it cuts", Options{Broken: replica.KeepsJournal}, plain, 20105},
		{"acknowledges before the sync", Options{Broken: replica.AcksUnsynced}, plain, 1},
		{"cuts at the own watermark", Options{Broken: replica.CutsAtHighWatermark}, plain, 1},
		{"elects an older copy of a disk", Options{Bug: TrustsRestored, Broken: replica.BelievesLeader}, drawn("slow"), 1},
		{"deletes records by itself", Options{Broken: replica.DeletesAlone}, drawn("slow"), 1},
		{"cuts a compacted copy", Options{Broken: replica.CutsCompactedCopy}, runLinkedTables, 1},
		{"keeps an earlier copy", Options{Broken: replica.KeepsEarlierCopy}, runLinkedTables, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.bugs.Aftermath = true
			first, seeds := number("SIM_SEED", c.first), number("SIM_SEEDS", 1000)
			for seed := first; seed < first+seeds; seed++ {
				r, err := c.run(t, seed, c.bugs)
				if err != nil {
					t.Logf("seed %d: %d: %.150v", seed, r.Differing, strings.SplitN(err.Error(), "\n", 2)[0])
				}
				if r.Overlooked > 0 {
					t.Fatalf("seed %d: the replicas differ, and the comparison does not say so", seed)
				}
				if r.Differing > 0 {
					t.Logf("seed %d", seed)
					return
				}
			}
			t.Errorf("no difference within %d seeds", seeds)
		})
	}
}

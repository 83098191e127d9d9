package replicas

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
)

func TestPlantedBugsOfSessionsAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, bug := range []struct {
		name   string
		broken replica.PlantedBugs
		says   string
	}{
		{"misses records", replica.MissesRecords, "leaves out news"},
		{"misses the end of the lease", replica.IdlesWithoutLease, "reader -1 leaves out news"},
		{"skips a check of lag", replica.SkipsLagCheck, "the check of lag leaves out"},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := uint64(1); seed <= 300; seed++ {
				if _, err := Run(seed, Options{Brokers: 3, Broken: bug.broken}); err != nil {
					t.Logf("found by %v", err)
					if !strings.Contains(err.Error(), bug.says) {
						t.Errorf("want a violation that says %q", bug.says)
					}
					return
				}
			}
			t.Error("not found within 300 seeds")
		})
	}
}

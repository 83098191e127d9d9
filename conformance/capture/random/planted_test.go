package random

import (
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func plantedBinary(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "millrace")
	_, complaint, err := process.Run(20*time.Minute, "go", "build", "-C", "../../..", "-tags", "planted", "-o", path, "./cmd/millrace")
	if err != nil {
		t.Fatalf("building with planted bugs: %v\n%s", err, complaint)
	}
	return path
}

// wrongRows matches the failures that name a row. A planted bug may also fail the task, which does not count.
var wrongRows = regexp.MustCompile(`(lacks|has|of) version \d+`)

// TestPlantedBugs runs ordinary seeds until one gives wrong rows. That seed must pass without the bug.
func TestPlantedBugs(t *testing.T) {
	const seeds = 60
	testrun.NeedsLong(t)
	first := testrun.Seed(t)
	shared := startCluster(t, plantedBinary)
	bugs := map[mysqlserver.Product][]string{
		mysqlserver.MySQL8:  {"no-fence", "xa-at-prepare", "no-padding"},
		mysqlserver.MariaDB: {"no-fence"}, // its fence has code of its own
	}
	for product, names := range bugs {
		for _, bug := range names {
			t.Run(string(product)+"/"+bug, func(t *testing.T) {
				t.Parallel()
				e := newMySQL(t, product)
				with, without := &lane{cluster: shared, t: t, planted: bug}, &lane{cluster: shared, t: t}
				for i, p := range plans(t, e, first, seeds, true) {
					if failure := with.try(t, e, p); failure != nil && wrongRows.MatchString(failure.text) {
						t.Logf("found in trial %d, SEED=%d, after %d episodes of %s: %s", i+1, p.seed, failure.begun, p, failure.text)
						without.judge(t, e, p)
						return
					}
				}
				t.Errorf("%d seeds have not found the bug", seeds)
			})
		}
	}
}

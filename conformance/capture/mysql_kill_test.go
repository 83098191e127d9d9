package capture

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The worker is killed under four writers, first in the snapshot and then in the log. Small batches cut transactions.
// KILLS sets their number for each kind of worker.
func TestMySQLKillsLoseNoChange(t *testing.T) {
	t.Parallel()
	eachProduct(t, mysqlserver.MySQL8, func(t *testing.T, p mysqlserver.Product) {
		t.Parallel()
		for _, support := range []string{"enabled", "disabled"} {
			t.Run("exactly once "+support, func(t *testing.T) {
				if support == "disabled" {
					testrun.NeedsLong(t)
				}
				t.Parallel()
				killMySQLCapture(t, p, support, size("KILLS", 2, 50))
			})
		}
	})
}

func killMySQLCapture(t *testing.T, p mysqlserver.Product, support string, kills int) {
	c, start := clusterForKills(t, support)
	r := newMySQLRig(t, "shop", mysqlserver.Start(t, p), c, start())
	r.fill(100 * kills)
	stop := r.scribble(200 * kills)
	r.put("max.batch.size=100", "incremental.snapshot.chunk.size=100")
	inSnapshot, inTransaction := 0, 0
	for kill := range kills {
		if kill == (kills+4)/5 { // a copy waits for the log, and on a busy machine the writers are faster than such small batches
			stop()
			r.drain()
			stop = r.scribble(200 * kills)
		}
		var seen []string // the first is where the task has resumed
		r.w.Until(fmt.Sprint("progress before kill ", kill), func() bool {
			if offset := r.call("GET", "/offsets"); strings.Contains(offset, "pos:") {
				seen = slices.Compact(append(seen, offset))
			}
			return len(seen) > 2
		})
		inSnapshot += strings.Count(seen[0], `"snapshot":`)
		inTransaction += strings.Count(seen[0], `"partial":`)
		r.w.Kill()
		r.w = start()
	}
	stop()
	r.drain()
	t.Logf("%d kills: %d in the snapshot, %d inside a transaction", kills, inSnapshot, inTransaction)
	for _, table := range []string{"a", "journal"} {
		if support == "enabled" {
			r.mirrorsOnce(table)
		} else {
			r.mirrors(table)
		}
	}
}

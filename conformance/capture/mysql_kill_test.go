package capture

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
)

// The worker is killed under four writers, first in the snapshot and then in the log. Batches are smaller than most transactions.
// KILLS sets their number for each kind of worker.
func TestMySQLKillsLoseNoChange(t *testing.T) {
	t.Parallel()
	eachProduct(t, func(t *testing.T, p mysqlserver.Product) {
		t.Parallel()
		for _, support := range []string{"enabled", "disabled"} {
			t.Run("exactly once "+support, func(t *testing.T) {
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
	r.put("max.batch.size=20", "incremental.snapshot.chunk.size=50")
	inSnapshot, inTransaction := 0, 0
	for kill := range kills {
		if kill == (kills+4)/5 {
			r.drain()
		}
		seen := map[string]bool{}
		r.w.Until(fmt.Sprint("progress before kill ", kill), func() bool {
			seen[r.call("GET", "/offsets")] = true
			return len(seen) > 2
		})
		r.w.Kill()
		r.w = start()
		offset := r.call("GET", "/offsets")
		inSnapshot += strings.Count(offset, `"snapshot":`)
		inTransaction += strings.Count(offset, `"partial":`)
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

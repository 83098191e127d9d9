package capture

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// clusterForKills returns a cluster that soon notices a dead worker, and a function that starts a worker with more settings.
func clusterForKills(t *testing.T, exactlyOnce string, more ...string) (c *cluster, start func() *worker) {
	c = &cluster{t, node.Start(t, map[string]string{"auto.create.topics.enable": "true", "num.partitions": "1",
		"group.min.session.timeout.ms": "1000", "group.initial.rebalance.delay.ms": "0"})}
	more = append(more, "exactly.once.source.support", exactlyOnce, "session.timeout.ms", "2000", "heartbeat.interval.ms", "300")
	return c, func() *worker { return c.worker(more...) }
}

// size returns the number in a variable of the environment, or else long with LONG=1, or else short.
func size(variable string, short, long int) int {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return n
	}
	if testrun.Long() {
		return long
	}
	return short
}

// The worker is killed under four writers, first in the snapshot and then in the log. A trigger writes each change to a second table
// too, so the loss of a change shows although a later one has replaced it. KILLS sets their number for each kind of worker.
func TestKillsLoseNoChange(t *testing.T) {
	t.Parallel()
	server := connect.StartPostgres(t)
	kills := size("KILLS", 2, 50)
	rows := 2000 * kills
	for _, support := range []string{"enabled", "disabled"} {
		t.Run("exactly once "+support, func(t *testing.T) {
			t.Parallel()
			c, start := clusterForKills(t, support)
			r := rig{newDatabase(t, server), c, start()}
			r.fill("a", "int PRIMARY KEY", rows)
			r.fill("journal", "serial PRIMARY KEY", 0)
			r.exec(`CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO journal DEFAULT VALUES; RETURN NULL; END';
				CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON a FOR EACH ROW EXECUTE FUNCTION note()`)
			stop := r.scribble(2*rows, "a")
			r.put("max.batch.size=100", fmt.Sprint("snapshot.transaction.max.ms=", 50*kills))
			inSnapshot := 0
			for kill := range kills {
				if kill == (kills+4)/5 {
					r.drain()
				}
				seen := map[string]bool{}
				r.w.Until(fmt.Sprint("progress before kill ", kill), func() bool {
					if offset := r.call("GET", "/offsets"); strings.Contains(offset, "timeline") {
						seen[offset] = true
					}
					return len(seen) > 2
				})
				inSnapshot += strings.Count(r.call("GET", "/offsets"), "INITIAL")
				r.w.Kill()
				r.w = start()
			}
			stop()
			r.drain()
			t.Logf("%d kills, %d of them in the snapshot", kills, inSnapshot)
			for _, table := range []string{"a", "journal"} {
				if support == "enabled" {
					r.mirrorsExactly(table)
				} else {
					r.mirrors(table)
				}
			}
		})
	}
}

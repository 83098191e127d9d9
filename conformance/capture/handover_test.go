package capture

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const insertRows = "INSERT INTO t SELECT FROM generate_series(1, %d)"

// handover is a connector that passes between workers.
type handover struct {
	name     string
	db, open *database // open has a transaction that spans each change of workers
	busy     bool      // the workers are stopped as soon as they have begun a large transaction
}

// Debezium's worker is replaced by ours, and ours by Debezium's, under each offset.mismatch.strategy.
// No row is lost, and the snapshot is not repeated.
func TestHandOverFromDebeziumAndBack(t *testing.T) {
	testrun.NeedsLong(t)
	server, c := connect.StartPostgres(t), startCluster(t)
	other, w := newDatabase(t, server), c.workerIn(debezium(t))
	var all []handover
	for i, strategy := range []string{"no_validation", "trust_offset", "trust_slot", "trust_greater_lsn", "no_validation"} {
		db := newDatabase(t, server)
		h := handover{fmt.Sprint(strategy, "_", i), db, db.session(), i == 4}
		db.exec("CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES")
		w.create(h.name, db.settings("offset.mismatch.strategy="+strategy))
		w.await(h.name, "the stream", func() bool { return db.streams(db.name()) })
		all = append(all, h)
	}
	for _, next := range [][]string{nil, debezium(t)} {
		for _, h := range all {
			h.open.exec("BEGIN;" + fmt.Sprintf(insertRows, 2))
			h.catchUp(c, w)
		}
		if ours := next != nil; ours { // it stores positions that belong to no change
			lsn := other.lsn()
			other.exec("CREATE TABLE noise AS SELECT generate_series(1, 500000)")
			for _, h := range all {
				w.awaitStored(h.name, lsn+1)
			}
		}
		busy := all[len(all)-1]
		lsn := busy.db.lsn()
		busy.db.exec(fmt.Sprintf(insertRows, 20_000))
		w.awaitStored(busy.name, lsn+1000)
		_ = w.Stop(t, patience) // the JVM exits with the signal's code
		for _, h := range all {
			h.open.exec(fmt.Sprintf(insertRows, 2) + "; COMMIT")
			h.db.exec(fmt.Sprintf(insertRows, 2))
		}
		w = c.workerIn(next)
		for _, h := range all {
			h.verify(w, h.catchUp(c, w))
		}
	}
}

// catchUp inserts a row, waits for its record, and returns the number of records of each row.
func (h handover) catchUp(c *cluster, w *worker) (counts map[int64]int) {
	lsn := h.db.lsn()
	last := h.db.number("INSERT INTO t DEFAULT VALUES RETURNING id")
	w.awaitStored(h.name, lsn)
	w.await(h.name, "the last row", func() bool {
		counts = map[int64]int{}
		for _, r := range c.records(h.db.name() + ".") {
			var key struct{ ID int64 }
			check(c.t, json.Unmarshal(r.Key, &key))
			counts[key.ID]++
		}
		return counts[last] > 0
	})
	return counts
}

func (h handover) verify(w *worker, counts map[int64]int) {
	var lost, repeated []int64
	for id := h.db.number("SELECT max(id) FROM t"); id > 0; id-- {
		if counts[id] == 0 {
			lost = append(lost, id)
		} else if counts[id] > 1 {
			repeated = append(repeated, id)
		}
	}
	report := w.t.Logf
	if len(lost) > 0 || counts[1] > 1 || len(repeated) > 0 && !h.busy {
		report = w.t.Errorf
	}
	report("%s in %s: %d rows, %d lost %v, %d repeated %v", h.name, w.Name, len(counts),
		len(lost), lost[:min(5, len(lost))], len(repeated), repeated[:min(5, len(repeated))])
}

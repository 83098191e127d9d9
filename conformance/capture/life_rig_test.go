package capture

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// rig is a database with one connector of the same name.
type rig struct {
	*database
	c *cluster
	w *worker
}

func (r rig) props(more ...string) map[string]string {
	quick := []string{"status.update.interval.ms=100", "retriable.restart.connector.wait.ms=200", "publication.autocreate.mode=filtered"}
	return r.settings(append(quick, more...)...)
}

func (r rig) put(more ...string) { r.w.create(r.name(), r.props(more...)) }

func (r rig) call(method, path string) string { return r.w.ask(r.name(), method, path) }

func (r rig) says(expression string) {
	r.t.Helper()
	(&worker{r.t, r.w.Worker}).says(r.name(), expression)
}

func (r rig) until(query string, args ...any) {
	r.t.Helper()
	r.w.await(r.name(), query, func() bool { return r.number(query, args...) > 0 })
}

// stop returns when the connector has let go of its slot.
func (r rig) stop() {
	r.call("PUT", "/stop")
	r.w.Until("the stop", func() bool {
		return r.w.States(r.name()) == "STOPPED" && r.number("SELECT count(*) FROM pg_replication_slots WHERE slot_name = $1 AND active", r.name()) == 0
	})
}

// disconnect ends all sessions of the connector.
func (r rig) disconnect() {
	r.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'millrace-capture'")
}

// drain waits until all snapshots are done and all changes are in the topics.
func (r rig) drain() {
	r.t.Helper()
	r.w.awaitStored(r.name(), r.number("SELECT (pg_logical_emit_message(true, 'drain', '') - '0/0')::bigint"))
	r.w.await(r.name(), "the snapshots", func() bool {
		offset := r.call("GET", "/offsets")
		return strings.Contains(offset, "timeline") && !strings.Contains(offset, `"table":`)
	})
}

// fill creates a table with the even keys below 2n. Each write takes a new v from a sequence.
func (r rig) fill(table, keyType string, n int) {
	r.exec(fmt.Sprintf(`CREATE SEQUENCE IF NOT EXISTS versions; CREATE TABLE %s (id %s, v bigint DEFAULT nextval('versions'));
		INSERT INTO %[1]s SELECT 2 * generate_series(0, %[3]d - 1); ANALYZE %[1]s`, table, keyType, n))
}

// scribble has four writers change the keys below a limit, with savepoints and rollbacks, until stop is called.
func (r rig) scribble(limit int, tables ...string) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	seed := testrun.Seed(r.t)
	var writers sync.WaitGroup
	for i := range uint64(4) {
		db, random := r.session(), rand.New(rand.NewPCG(seed, i))
		db.exec("SET deadlock_timeout = 20")
		writers.Go(func() {
			for ctx.Err() == nil {
				sql := "BEGIN;"
				for range 1 + random.IntN(6) {
					sql += strings.NewReplacer("$t", tables[random.IntN(len(tables))], "$a", fmt.Sprint(random.IntN(limit)),
						"$b", fmt.Sprint(random.IntN(limit))).Replace(scribbles[random.IntN(len(scribbles))]) + ";"
				}
				if _, err := db.conn.Exec(r.t.Context(), sql+"SELECT pg_sleep(0.02); COMMIT"); err != nil { // a key that exists, or a deadlock
					_, _ = db.conn.Exec(r.t.Context(), "ROLLBACK")
				}
			}
		})
	}
	stop = func() { cancel(); writers.Wait() }
	r.t.Cleanup(stop)
	return stop
}

var scribbles = []string{
	"INSERT INTO $t VALUES ('$a') ON CONFLICT DO NOTHING",
	"DELETE FROM $t WHERE id = '$a'",
	"SAVEPOINT s; UPDATE $t SET v = DEFAULT WHERE id = '$a'",
	"UPDATE $t SET id = '$b', v = DEFAULT WHERE id = '$a'",
	"SAVEPOINT s; DELETE FROM $t WHERE id = '$a'; ROLLBACK TO s",
}

// tally is what a consumer has met.
type tally struct {
	ops      map[string]int
	misfits  int // a read or an insertion of a row that it had, an update or a deletion of one that it lacked, or a repeated version
	overlaps int // the misfits of a copy beside the log: a row's first record, or its first read with the version that it has
	stale    int // an older version of a row after a newer one
}

// replay returns the version of each row that the records of a topic leave.
func (c *cluster) replay(topic string) (map[string]int64, tally) {
	seen, read := map[string]bool{}, map[string]bool{}
	rows, sum := map[string]int64{}, tally{ops: map[string]int{}}
	for _, record := range c.records(topic) {
		if record.Value == nil || record.Topic != topic {
			continue
		}
		var change struct {
			Op            string
			Before, After struct {
				ID json.Number
				V  int64
			}
		}
		check(c.t, json.Unmarshal(record.Value, &change))
		id := string(change.After.ID)
		sum.ops[change.Op]++
		if change.Op == "d" {
			id = string(change.Before.ID)
		}
		v, had := rows[id]
		if had != (change.Op == "u" || change.Op == "d") || had && v == change.After.V {
			sum.misfits++
			if !seen[id] || change.Op == "r" && !read[id] && v == change.After.V {
				sum.overlaps++
			}
		}
		rows[id] = change.After.V
		seen[id] = true
		read[id] = read[id] || change.Op == "r"
		if change.Op == "d" {
			delete(rows, id)
		} else if change.After.V < v {
			sum.stale++
		}
	}
	return rows, sum
}

// mirrors checks that the records of a table add up to its rows.
func (r rig) mirrors(table string) tally {
	r.t.Helper()
	rows, sum := r.c.replay(r.name() + ".public." + table)
	var id string
	var v int64
	result, _ := r.conn.Query(r.t.Context(), "SELECT id::text, v FROM "+table)
	count, err := pgx.ForEachRow(result, []any{&id, &v}, func() error {
		if rows[id] != v {
			return fmt.Errorf("key %s of %s has version %d, and %d in the topic", id, table, v, rows[id])
		}
		return nil
	})
	check(r.t, err)
	if int(count.RowsAffected()) != len(rows) {
		r.t.Fatalf("%s has %d rows, and its topic %d", table, count.RowsAffected(), len(rows))
	}
	r.t.Logf("%s: %+v", table, sum)
	return sum
}

// mirrorsExactly also checks that no change is missing or repeated on the way.
func (r rig) mirrorsExactly(table string) {
	r.t.Helper()
	if sum := r.mirrors(table); sum.misfits+sum.stale > 0 {
		r.t.Errorf("the records of %s do not follow from each other: %+v", table, sum)
	}
}

// refuses checks that the validation of some settings has an error that matches an expression.
func (r rig) refuses(expression string, more ...string) {
	r.t.Helper()
	if refusal := r.w.try(r.name(), r.props(more...)); !regexp.MustCompile(expression).MatchString(refusal) {
		r.t.Fatalf("want a refusal like %q, and got %q", expression, refusal)
	}
}

// lacks checks that no record of a table has a text.
func (r rig) lacks(text string) {
	r.t.Helper()
	for _, record := range r.c.records(r.name() + ".public.") {
		if strings.Contains(string(record.Key)+string(record.Value), text) {
			r.t.Fatalf("the topic %s has %q: %s", record.Topic, text, record.Value)
		}
	}
}

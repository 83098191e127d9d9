package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// rowWriters insert rows in transactions of random length.
type rowWriters struct {
	group           sync.WaitGroup
	stop            atomic.Bool
	mu              sync.Mutex
	committed, late int // rows; late: after a higher id
	highest         int64
}

func (w *rowWriters) run(ctx context.Context, conn *pgx.Conn, random *rand.Rand) error {
	work := func() { // between the statements; now and then for long
		time.Sleep(time.Duration(random.IntN(40)+400*(random.IntN(40)/39)) * time.Millisecond)
	}
	for !w.stop.Load() {
		tx, err := conn.Begin(ctx)
		if err != nil {
			return err
		}
		ids := make([]int64, 1+random.IntN(3))
		for i := range ids {
			work()
			if err := tx.QueryRow(ctx, "SELECT nextval('t_id_seq')").Scan(&ids[i]); err != nil {
				return err
			}
			work()
			insert := fmt.Sprintf("INSERT INTO t (id) VALUES (%d);", ids[i])
			if random.IntN(4) == 0 {
				insert = "SAVEPOINT s;" + insert + "ROLLBACK TO s;" + insert
			}
			if _, err := tx.Exec(ctx, insert); err != nil {
				return err
			}
		}
		work()
		end := tx.Commit
		if random.IntN(10) == 0 {
			end, ids = tx.Rollback, nil
		}
		if err := end(ctx); err != nil {
			return err
		}
		w.mu.Lock()
		for _, id := range ids {
			if w.committed++; id < w.highest {
				w.late++
			}
			w.highest = max(w.highest, id)
		}
		w.mu.Unlock()
	}
	return nil
}

// Ten writers fill a table while a worker with four sources is killed, JDBC_KILLS times. Two of the sources read columns from a clock that goes through
// the night in which Berlin's clocks went back. Each topic must get each committed row once.
func testKilledSource(t *testing.T, db *database) {
	kills := number(t, "JDBC_KILLS", 2)
	shifted := shiftedClock(db)
	setClock(db, "01:50+02")
	db.exec(`CREATE TABLE t (id bigserial PRIMARY KEY, at timestamptz NOT NULL DEFAULT now(), zoned timestamptz NOT NULL DEFAULT clock.now(),
		local timestamp NOT NULL DEFAULT (clock.now() AT TIME ZONE 'Europe/Berlin')); CREATE INDEX ON t (at); CREATE INDEX ON t (zoned); CREATE INDEX ON t (local)`)
	const both = "mode=timestamp+incrementing; timestamp.column.name="
	sources := map[string]string{"id": "mode=incrementing", "at": both + "at", "zoned": shifted + both + "zoned", "local": shifted + both + "local"}

	broker := node.Start(t, map[string]string{"group.min.session.timeout.ms": "1000"})
	topics := []string{"id-t", "at-t", "zoned-t", "local-t"}
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, topics...); err != nil {
		t.Fatal(err)
	}
	begin := func() *worker {
		return start(t, false, broker.Addr, "workers", "exactly.once.source.support", "enabled", "session.timeout.ms", "2000", "heartbeat.interval.ms", "200", "errors.restart", "backoff")
	}
	running := begin()
	for name, settings := range sources {
		body, _ := json.Marshal(db.settings(settings + "; connector.class=JdbcSourceConnector; exactly.once.support=required; poll.interval.ms=0; batch.max.rows=20; topic.prefix=" + name + "-;" +
			"value.converter=org.apache.kafka.connect.json.JsonConverter; value.converter.schemas.enable=false; connection.password=plain; connection.user=" + db.name()))
		if code, v := running.call("PUT", "/connectors/"+name+"/config", string(body)); code != 201 {
			t.Fatalf("%d %v", code, v)
		}
	}

	var writers rowWriters
	stop := func() { writers.stop.Store(true); writers.group.Wait() }
	defer stop()
	for i := range uint64(10) {
		conn := db.session().conn
		writers.group.Go(func() {
			if err := writers.run(t.Context(), conn, rand.New(rand.NewPCG(i, 0))); err != nil {
				t.Error(err)
			}
		})
	}

	seen := map[string]map[int64]bool{}
	for _, topic := range topics {
		seen[topic] = map[int64]bool{}
	}
	consumeUntil := func(what string, done func() bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		for !done() {
			fetches := client.PollFetches(ctx)
			if ctx.Err() != nil {
				testrun.TimedOut(t, "timed out waiting for %s\n%s", what, running.Output())
			}
			fetches.EachRecord(func(r *kgo.Record) {
				var row struct{ ID int64 }
				if err := json.Unmarshal(r.Value, &row); err != nil || seen[r.Topic][row.ID] {
					t.Fatalf("%s has %s twice, or it is not a row: %v", r.Topic, r.Value, err)
				}
				seen[r.Topic][row.ID] = true
			})
		}
	}
	// The clock jumps from 01:50+02 to 03:10+01 in equal steps. Between two steps the source sends rows that were written after the first.
	const stepsPerLife, night = 3, 140 * 60
	steps := (kills + 1) * stepsPerLife
	for step := 1; step <= steps; step++ {
		writers.mu.Lock()
		written := writers.committed
		writers.mu.Unlock()
		consumeUntil("more rows", func() bool { return len(seen["zoned-t"]) > written })
		db.exec(fmt.Sprintf("SELECT setval('clock.shift', last_value + %d) FROM clock.shift", night/steps+1))
		if step%stepsPerLife == 0 && step < steps {
			running.Kill()
			running = begin()
		}
	}
	stop()
	ids := strings.FieldsFunc(db.read("SELECT id FROM t"), func(r rune) bool { return r < '0' })
	for _, topic := range topics {
		consumeUntil("all rows in "+topic, func() bool { return len(seen[topic]) >= len(ids) })
		for _, text := range ids {
			if id, _ := strconv.ParseInt(text, 10, 64); !seen[topic][id] {
				t.Fatalf("%s lacks the row %d", topic, id)
			}
		}
	}
	db.expect("SELECT count(DISTINCT zoned < '2024-10-27 01:00Z') FROM t WHERE extract(hour FROM local) = 2", "(2)") // both times that the hour ran
	if writers.late == 0 {
		t.Error("all ids were committed in order")
	}
	t.Logf("%d kills, %d rows in each of %d topics; %d rows were committed after a higher id", kills, len(ids), len(topics), writers.late)
}

package capture

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// longSize returns the number in a variable of the environment, or long with LONG=1. Without either it skips the test.
func longSize(t *testing.T, variable string, long int) int {
	if text := os.Getenv(variable); text != "" {
		n, err := strconv.Atoi(text)
		check(t, err)
		return n
	}
	testrun.NeedsLong(t)
	return long
}

// pgbench starts 20 transactions a second. Each writes 32 kB more than usual, which gives much log for little CPU time.
func (db *database) pgbench(seconds int) *process.Process {
	var bin string
	check(db.t, db.conn.QueryRow(db.t.Context(), "SELECT setting FROM pg_config WHERE name = 'BINDIR'").Scan(&bin))
	program := filepath.Join(bin, "pgbench")
	if _, complaint, err := process.Run(patience, program, "--initialize", db.url.String()); err != nil {
		db.t.Fatalf("pgbench: %v: %s", err, complaint)
	}
	db.exec(`ALTER TABLE pgbench_tellers ADD pad text GENERATED ALWAYS AS (repeat(md5(tbalance::text), 1000)) STORED;
		ALTER TABLE pgbench_tellers ALTER pad SET STORAGE EXTERNAL`)
	return process.Start(db.t, "pgbench", exec.Command(program, "--rate=20", fmt.Sprint("--transactions=", 20*seconds), db.url.String()))
}

// The connector and its worker have their default intervals, and no heartbeat. The slot is sampled once a second.
func TestSlotKeepsLittleOfAnotherDatabasesLog(t *testing.T) {
	const limit = 64e6
	seconds := longSize(t, "PGBENCH_SECONDS", 240)
	t.Parallel()
	server, c := connect.StartPostgres(t), startCluster(t)
	r := rig{newDatabase(t, server), c, c.worker("offset.flush.interval.ms", "60000")}
	r.fill("a", "int PRIMARY KEY", 10)
	r.w.create(r.name(), r.settings())
	r.drain()

	load := newDatabase(t, server).pgbench(seconds)
	start := r.lsn()
	var kept []int64
	for tick := time.Tick(time.Second); !load.Exited(); <-tick {
		kept = append(kept, r.number("SELECT (pg_current_wal_lsn() - restart_lsn)::bigint FROM pg_replication_slots WHERE slot_name = $1", r.name()))
		if n := len(kept); n%60 == 0 {
			t.Logf("minute %d: %d MB written, at most %d MB kept", n/60, (r.lsn()-start)/1e6, slices.Max(kept[n-60:])/1e6)
		}
	}
	check(t, load.Await(t, patience))
	slices.Sort(kept)
	written, most := r.lsn()-start, slices.Max(kept)
	t.Logf("%d samples: of %d MB the slot kept a median of %d MB, and at most %d MB", len(kept), written/1e6, kept[len(kept)/2]/1e6, most/1e6)
	if most > limit || written < 2*limit {
		t.Errorf("want at most %v MB kept, of at least twice as much", limit/1e6)
	}
	r.exec("UPDATE a SET v = DEFAULT")
	r.drain()
	r.mirrorsExactly("a")
}

// After a kill the snapshot resumes at the stored offset. With exactly-once support a kill aborts at most one batch.
func TestLargeSnapshotGoesOnAfterEachKill(t *testing.T) {
	const kills, batch = 10, 2048
	rows := longSize(t, "SNAPSHOT_ROWS", 10_000_000)
	for _, support := range []string{"enabled", "disabled"} {
		t.Run("exactly once "+support, func(t *testing.T) {
			c, start := clusterForKills(t, support, "offset.flush.interval.ms", "60000", "producer.compression.type", "snappy")
			r := rig{newDatabase(t, connect.StartPostgres(t)), c, start()}
			r.exec(fmt.Sprintf("CREATE TABLE a AS SELECT generate_series(0, %d - 1) id; ALTER TABLE a ADD PRIMARY KEY (id)", rows))
			r.put()
			topic, random := r.name()+".public.a", rand.New(rand.NewPCG(testrun.Seed(t), 0))
			end, stored := c.endOf(topic), make([]int, kills)
			for i := range kills {
				r.w.await(r.name(), fmt.Sprint("the rows before kill ", i), func() bool {
					stored[i] = r.storedRows()
					return stored[i] > (i+1)*rows/(kills+1)
				})
				at := end() + int64(random.IntN(rows/100)) // not always just after a commit
				r.w.Until("more rows", func() bool { return end() > at })
				r.w.Kill()
				r.w = start()
			}
			r.drain()
			repeated, aborted := c.countsUp(topic, rows, stored)
			t.Logf("%d rows, %d kills: %d rows are repeated, and %d were aborted", rows, kills, repeated, aborted)
			if support == "enabled" && (repeated > 0 || aborted > kills*batch) {
				t.Errorf("want none repeated, and at most %d aborted", kills*batch)
			}
		})
	}
}

// storedRows returns how many rows of the table that is being copied the stored offset covers.
func (r rig) storedRows() (n int) {
	if match := regexp.MustCompile(`"rows":(\d+)`).FindStringSubmatch(r.call("GET", "/offsets")); match != nil {
		n, _ = strconv.Atoi(match[1])
	}
	return n
}

// countsUp checks that the committed keys of a topic count from 0 to rows-1 without a gap. They may step back once for each of
// stored, and not below it.
func (c *cluster) countsUp(topic string, rows int, stored []int) (repeated, aborted int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addr), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	check(c.t, err)
	defer client.Close()
	next := 0
	for offset, end := int64(0), c.endOf(topic)(); offset < end; {
		ctx, cancel := context.WithTimeout(c.t.Context(), patience)
		fetches := client.PollFetches(ctx)
		cancel()
		check(c.t, fetches.Err())
		for record := range fetches.RecordsAll() {
			aborted += int(record.Offset - offset)
			if offset = record.Offset + 1; record.Attrs.IsControl() {
				continue
			}
			var key struct{ ID int }
			if err := json.Unmarshal(record.Key, &key); err != nil {
				c.t.Fatal(err)
			}
			if key.ID < next && len(stored) > 0 && key.ID >= stored[0] {
				c.t.Logf("%d rows from key %d are repeated", next-key.ID, key.ID)
				repeated, stored = repeated+next-key.ID, stored[1:]
			} else if key.ID != next {
				c.t.Fatalf("key %d follows key %d; the offsets before the remaining kills covered %v rows", key.ID, next-1, stored)
			}
			next = key.ID + 1
		}
	}
	if next != rows {
		c.t.Errorf("the topic has %d of %d rows", next, rows)
	}
	return repeated, aborted
}

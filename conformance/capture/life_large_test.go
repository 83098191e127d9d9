package capture

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

// command runs a subcommand of `millrace capture` for the rig's connector, and returns all that it prints.
func (r rig) command(args ...string) string {
	out, complaint, err := node.Run(r.t, "", append(append([]string{"capture"}, args...), "--name", r.name(), "--url", r.w.URL())...)
	return fmt.Sprint(out, complaint, err)
}

func copyByCommand(r rig) {
	r.fill("a", "int PRIMARY KEY", 30)
	r.put("snapshot.mode=no_data", "incremental.snapshot.chunk.size=7")
	r.drain()
	for line, want := range map[string]string{"copy typo": `matches public\.typo`, "copy a --where nonsense": "is given up"} {
		if out := r.command(strings.Fields(line)...); !strings.Contains(out, want) || strings.HasSuffix(out, "<nil>") {
			r.t.Errorf("%s: %s", line, out)
		}
	}
	if out := r.command("copy", "a"); !strings.HasSuffix(out, "no table left to copy.\n<nil>") {
		r.t.Error(out)
	}
	r.command("copy", "a", "--no-wait", "--where", "pg_sleep(60) IS NULL")
	r.says("copies public.a")
	if out := r.command("cancel", "a"); !strings.Contains(out, "left to copy: 0") {
		r.t.Error(out)
	}
	r.drain()
	r.mirrorsExactly("a") // no restart of the task has repeated the copy
}

func secondRead(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, n int, floats float8[], note text);
		INSERT INTO a SELECT 1, 0, array_agg(1 + sin(i) / 9), 'x' || string_agg(md5(i::text), '') FROM generate_series(1, 1000) i`)
	r.watch("snapshot.mode=no_data", "reselect.unavailable.values=true")
	r.exec("UPDATE a SET n = 1")
	r.drain()
	r.wrote(1, `"n":1,"floats":[1.09`, `"note":"xc4ca`)
}

func secondReadOfAHiddenRow(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, n int, floats float8[]); ALTER TABLE a ENABLE ROW LEVEL SECURITY;
		INSERT INTO a SELECT 1, 0, array_agg(sin(i)) FROM generate_series(1, 1000) i; CREATE PUBLICATION dbz_publication FOR TABLE a`)
	r.watch("snapshot.mode=no_data", "reselect.unavailable.values=true", "database.initial.statements=SET ROLE pg_read_all_data")
	r.exec("UPDATE a SET n = 1")
	r.says("cannot be read again.*row-level security.*It runs")
}

// The commit waits for the connector's confirmation, so no query sees the row before the connector has published its change.
func secondReadAsASynchronousStandby(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, n int, floats float8[]);
		INSERT INTO a SELECT 1, 0, array_agg(1 + sin(i) / 9) FROM generate_series(1, 1000) i`)
	r.watch("snapshot.mode=no_data")
	r.exec("UPDATE a SET n = 1")
	r.drain()
	r.wrote(1, `"n":1,"floats":[1.09`)
	r.exec("SET synchronous_commit = local")
	defer r.alterSystem("synchronous_standby_names", "*")()
	r.until("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'")
	r.exec("BEGIN; SET LOCAL synchronous_commit = on; UPDATE a SET n = 2; COMMIT")
	r.says("cannot be read again.*synchronous_standby_names.*It runs")
	r.wrote(2, `"n":2,"floats":null`)
	last := r.c.records(r.name() + ".public.")[1]
	if !slices.ContainsFunc(last.Headers, func(h kgo.RecordHeader) bool { return h.Key == "__millrace.unchanged" }) {
		r.t.Errorf("the record does not say that it lacks a value: %v", last.Headers)
	}
}

func secondReadAfterDDL(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, n int, floats float8[]); CREATE TABLE b (LIKE a INCLUDING ALL);
		INSERT INTO a SELECT 1, 0, array_agg(sin(i)) FROM generate_series(1, 1000) i; INSERT INTO b TABLE a`)
	r.watch("snapshot.mode=no_data", "reselect.unavailable.values=true")
	r.exec("UPDATE a SET n = 1; ALTER TABLE a ALTER floats TYPE text")
	r.says("cannot be read again.*floats has another type")
	r.exec("UPDATE b SET n = 1; ALTER TABLE b RENAME TO c; CREATE TABLE b (LIKE c INCLUDING ALL)")
	r.says("cannot be read again.*another table has its name")
}

// The offset is made that of another cluster, with a job for an OID that this one lacks.
func unfinishedCopyInAnotherCluster(r rig) {
	r.fill("a", "int PRIMARY KEY", 3)
	r.put("snapshot.mode=no_data", "offset.mismatch.strategy=trust_slot")
	r.drain()
	r.stop()
	path := "/connectors/" + r.name() + "/offsets"
	_, offsets := r.w.Call("GET", path, "")
	stored, _ := json.Marshal(offsets)
	edited := strings.Replace(string(stored), `\"system\":\"`, `\"incremental\":[{\"table\":1}],\"system\":\"1`, 1)
	if code, answer := r.w.Call("PATCH", path, edited); code != 200 {
		r.t.Fatal(answer)
	}
	r.call("PUT", "/resume")
	r.says("copies were unfinished in the former database cluster")
	r.drain()
	r.mirrorsExactly("a")
}

// A first snapshot of some tables does not serve a request for another.
func signalBeforeANarrowSnapshot(r rig) {
	r.fill("a", "int PRIMARY KEY", 3)
	r.fill("b", "int PRIMARY KEY", 3)
	r.watch("snapshot.include.collection.list=public.a",
		`signal.list=[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": ["public.b"]}}]`)
	r.mirrorsExactly("b")
}

// The worker may reserve 256 MiB, and a value needs four times its size.
func testRowsBeyondTheMemory(r rig) {
	const failure = `has failed.*table public.a, column body: the value has 66.*` +
		`memory.budget.bytes.*column.exclude.list.*stays failed`
	r.exec("CREATE TABLE a (body text, id int PRIMARY KEY); INSERT INTO a VALUES ('', 1), (repeat('x', 70000000), 2)")
	r.put()
	r.says(failure)
	r.exec("DELETE FROM a WHERE id = 2")
	r.call("POST", "/restart?includeTasks=true")
	r.says("It runs")
	r.drain()
	r.exec("INSERT INTO a VALUES (repeat('x', 70000000), 3), ('', 4)")
	r.says(failure)
	r.put("event.processing.failure.handling.mode=warn")
	r.says("It runs.*skipped 1 record")
	r.drain()
	if all := r.c.records(r.name() + ".public.a"); !strings.Contains(string(all[len(all)-1].Value), `"id":4`) {
		r.t.Errorf("the last record is %s", all[len(all)-1].Value)
	}
}

// The findings agree with the server about each table whose updates fail.
func hinderedUpdates(r rig) {
	r.exec(`CREATE TABLE listed (id int PRIMARY KEY, n int); ALTER TABLE listed REPLICA IDENTITY FULL;
		CREATE TABLE filtered (LIKE listed INCLUDING ALL);
		CREATE TABLE sound (LIKE listed INCLUDING ALL); CREATE TABLE elsewhere (LIKE listed INCLUDING ALL);
		CREATE PUBLICATION dbz_publication FOR TABLE listed (id), filtered WHERE (n > 0), sound (id) WHERE (id > 0);
		CREATE TABLE root (LIKE listed INCLUDING ALL) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF root DEFAULT;
		CREATE PUBLICATION another FOR TABLE elsewhere (id), root (id) WITH (publish_via_partition_root)`)
	for _, item := range []string{"elsewhere:FULL", "elsewhere:NOTHING", "part:FULL", "part:NOTHING", "sound:NOTHING", "sound:INDEX other"} {
		refusal := r.w.try(r.name(), r.props("replica.identity.autoset.values=public."+item))
		if !strings.Contains(refusal, "does not give") {
			r.t.Errorf("%s: %q", item, refusal)
		}
	}
	r.put()
	r.says(`fail on public.listed: the column list.*fail on public.filtered: the row filter`)
	for table, fails := range map[string]bool{"listed": true, "filtered": true, "sound": false, "elsewhere": false} {
		if _, err := r.conn.Exec(r.t.Context(), "UPDATE "+table+" SET n = 1"); (err != nil) != fails {
			r.t.Errorf("%s: %v", table, err)
		}
	}
}

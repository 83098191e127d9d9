package capture

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestLifeOfAConnector(t *testing.T) {
	testrun.Needs(t, "the default servers", os.Getenv("POSTGRES_URL") == "") // the test changes its server
	t.Parallel()
	server, c := connect.StartPostgres(t), startCluster(t)
	w := c.worker()
	for name, test := range map[string]func(rig){
		"cut snapshot": cutSnapshot, "DDL in a snapshot": alterInSnapshot, "signals": snapshotsOnDemand, "joining tables": joiningTables,
		"slot created again": slotCreatedAgain, "slot of a quiet database": quietSlot, "missing SQL": missingSQL, "partitions": partitionRoot,
		"catalog ahead of the log": catalogAhead, "narrowed snapshots": narrowedSnapshots, "bad row": badRow,
		"invalidated slot": invalidatedSlot, "TLS": overTLS, "failover": failover, "dropped publication": droppedPublication,
		"snapshot at each start": snapshotAlways, "restore": restore, "blocked worker": blockedWorker, "incomplete records": incompleteRecords,
		"topic created again": topicCreatedAgain, "restart with a slot behind": restartBehind, "many tables": manyTables,
		"rows without the log": rowsWithoutTheLog, "mistyped table": mistypedTable, "restart with a new publication": restartRepublished,
		"staged and altered": stagedAndAltered, "quiet migrations": quietMigrations, "held tables": heldTables,
		"copied columns": copiedColumns, "copied tables": copiedTables, "reset of a masked connector": resetOfAMaskedConnector,
		"new columns and tables": newColumnsAndTables, "copy in a snapshot": copyInASnapshot, "excepted table": exceptedTable,
		"renamed excluded tables": renamedExcludedTables, "masked key": maskedKey, "renamed published columns": renamedPublishedColumns,
		"a copy that begins with short values": copyThatBeginsWithShortValues,
		"tables of unknown origin":             tablesOfUnknownOrigin, "moved partition": movedPartition,
		"attached tables": attachedTables, "moved partition without shapes": movedPartitionWithoutShapes,
		"attached in a blocking snapshot": attachedInBlockingSnapshot, "attached in an incremental snapshot": attachedInIncrementalSnapshot,
		"unstreamed roots": unstreamedRoots, "roots without streaming": rootsWithoutStreaming,
		"staged tables": stagedTables, "partition without a key": partitionWithoutKey, "partition with an override": partitionWithOverride,
		"partition without rights": partitionWithoutRights, "widened publication": widenedPublication,
		"override without the partition key": overrideWithoutPartitionKey, "values without a placeholder": withoutPlaceholder,
		"headers of snapshots":            onlyWholeSnapshotsHaveHeaders,
		"refused snapshot before another": refusedBeforeAnother, "changed publication": changedPublication, "joined twice": joinedTwice,
		"partition made logged": partitionMadeLogged, "foreign table": foreignTable, "inheriting tables": inheritingTables,
		"keys outside the identity": keysOutsideTheIdentity, "key ahead of the log": keyAheadOfTheLog,
		"deletions without their key": deletionsWithoutTheirKey, "partitions beyond the offset": partitionsBeyondTheOffset,
		"joined without a copy": joinedWithoutACopy, "copy by command": copyByCommand, "second read": secondRead,
		"rows beyond the memory": testRowsBeyondTheMemory, "hindered updates": hinderedUpdates,
		"second read of a hidden row": secondReadOfAHiddenRow, "signal before a narrow snapshot": signalBeforeANarrowSnapshot,
		"second read after DDL": secondReadAfterDDL, "unfinished copy in another cluster": unfinishedCopyInAnotherCluster,
		"second read as a synchronous standby": secondReadAsASynchronousStandby,
	} {
		t.Run(name, func(t *testing.T) {
			r := rig{newDatabase(t, server), &cluster{t, c.Node}, &worker{t, w.Worker}}
			defer r.call("DELETE", "")
			test(r)
		})
	}
}

func cutSnapshot(r rig) {
	r.fill("a", "int PRIMARY KEY", 500)
	r.fill("b", "text PRIMARY KEY", 500)
	r.fill("c", "oid PRIMARY KEY", 500)
	r.exec("ALTER TABLE a ADD pad text DEFAULT repeat('x', 500); ALTER TABLE b ADD pad text DEFAULT repeat('x', 500), REPLICA IDENTITY FULL")
	stop := r.scribble(1000, "a", "b", "c")
	r.put("max.batch.size=20", "snapshot.transaction.max.ms=1")
	r.drain()
	r.disconnect()
	r.drain()
	stop()
	r.drain()
	for _, table := range []string{"a", "b", "c"} {
		r.mirrorsExactly(table)
	}
}

// gate makes the snapshot wait in the table a, with its lock, until the test's session unlocks 1.
var gate = []string{"snapshot.select.statement.overrides=public.a", "snapshot.lock.timeout.ms=600000",
	"snapshot.select.statement.overrides.public.a=SELECT a.* FROM a, pg_advisory_xact_lock_shared(1)"}

func alterInSnapshot(r rig) {
	const waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
	r.fill("a", "int PRIMARY KEY", 10)
	r.fill("b", "int PRIMARY KEY", 10)
	r.exec("SELECT pg_advisory_lock(1)")
	r.put(gate...)
	r.until(waiting)
	r.says(`Task 0 copies public.a: 0 of about 10 rows, then 1 more table`)
	r.exec("SET lock_timeout = '60s'; ALTER TABLE a ADD note text")
	r.until(waiting)
	r.exec("ALTER TABLE b ALTER id TYPE bigint") // b looks empty to the waiting run
	r.exec("SELECT pg_advisory_unlock(1)")
	r.drain()
	r.mirrorsExactly("a")
	r.mirrorsExactly("b")
}

func snapshotsOnDemand(r rig) {
	r.fill("a", "int PRIMARY KEY", 300)
	r.fill("keyless", "int", 10)
	r.exec("ALTER TABLE keyless REPLICA IDENTITY FULL; CREATE TABLE signals (id serial PRIMARY KEY, type text, data text)")
	r.put("snapshot.mode=no_data", "signal.data.collection=public.signals", "table.include.list=public.a,public.keyless",
		"incremental.snapshot.chunk.size=10")
	r.drain()
	ask := func(data string) { r.exec("INSERT INTO signals VALUES (DEFAULT, 'execute-snapshot', '" + data + "')") }
	for _, table := range []string{"public.a", "public.keyless"} {
		ask(fmt.Sprintf(`{"data-collections": [%q], "additional-conditions": [{"data-collection": %[1]q, "filter": "nonsense"}]}`, table))
		r.says("The snapshot of " + table + " with .* is given up")
	}
	stop := r.scribble(600, "a")
	ask(`{"data-collections": ["public.*"]}`)
	r.says(`copies public.a: [1-9]|incremental snapshot is complete`)
	r.disconnect()
	r.drain()
	stop()
	r.drain()
	if sum := r.mirrors("a"); sum.stale > 0 {
		r.t.Errorf("%d rows came after a newer state", sum.stale)
	}
	r.mirrors("keyless")
}

func joiningTables(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.fill("b", "int PRIMARY KEY", 10)
	r.put("table.include.list=public.a")
	r.drain()
	early := r.session()
	early.exec("BEGIN; UPDATE b SET v = DEFAULT") // the log will not have this
	r.put("table.include.list=public.[a-z]", "table.poll.interval.ms=200")
	r.says("The copy waits for 1 open transaction")
	early.exec("COMMIT")
	r.fill("d", "int", 10)
	r.fill("c", "int PRIMARY KEY", 10)
	r.says("snapshot is complete .table: public.c")
	r.exec("UPDATE d SET v = 1") // it would fail if d were published
	r.says("The changes of public.d are not captured")
	r.drain()
	r.mirrorsExactly("a")
	r.mirrors("b")
	r.mirrors("c")
}

// recovers expects the failure of a connector that has missed changes, and follows its advice.
func (r rig) recovers(why string, more ...string) {
	r.says("has failed.*changes after [0-9A-F/]+ are missing: the slot .*" + why + ".*snapshot.mode=when_needed")
	r.put(append(more, "snapshot.mode=when_needed")...)
	r.says("It runs, with 1 of 1")
	r.drain()
	r.mirrors("a")
}

func slotCreatedAgain(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.put()
	r.drain()
	r.stop()
	r.exec("SELECT pg_drop_replication_slot(current_database()); UPDATE a SET v = DEFAULT")
	r.exec("SELECT pg_create_logical_replication_slot(current_database(), 'pgoutput')")
	r.call("PUT", "/resume")
	r.recovers("is already at", "slot.drop.on.stop=true")
	r.stop()
	r.until("SELECT 1 - count(*) FROM pg_replication_slots WHERE slot_name = current_database()")
}

func droppedPublication(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.put()
	r.drain()
	r.stop()
	r.exec("DROP PUBLICATION dbz_publication")
	r.exec("UPDATE a SET v = DEFAULT")
	r.exec("CREATE PUBLICATION dbz_publication FOR TABLE a")
	r.call("PUT", "/resume")
	r.says("has failed.*from a time without the publication")
}

func snapshotAlways(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.fill("beats", "int", 0)
	r.put("snapshot.mode=always", "table.include.list=public.a", "heartbeat.interval.ms=50", "heartbeat.action.query=INSERT INTO beats VALUES (1)")
	r.until("SELECT count(*) FROM beats")
	r.drain()
	r.stop()
	r.exec("DELETE FROM a WHERE id = 0")
	r.call("PUT", "/resume")
	r.drain()
	if sum := r.mirrors("a"); sum.ops["r"] != 19 || len(r.c.records("__debezium-heartbeat."+r.name())) == 0 {
		r.t.Errorf("want 19 rows and heartbeats: %+v", sum)
	}
}

func quietSlot(r rig) {
	r.fill("a", "int PRIMARY KEY", 1)
	other := newDatabase(r.t, r.url)
	other.exec("BEGIN; CREATE TABLE busy (n int)")
	r.put()
	r.says(fmt.Sprintf(`Creating the slot \w+ waits for .*\[%d\]`, other.conn.PgConn().PID()))
	other.exec("COMMIT")
	r.drain()
	other.exec("BEGIN; INSERT INTO busy SELECT generate_series(1, 10000)")
	end := r.lsn()
	other.exec("COMMIT")
	r.until("SELECT count(*) FROM pg_replication_slots WHERE slot_name = $1 AND confirmed_flush_lsn - '0/0' >= $2", r.name(), end)
	r.stop()
	r.says(`The slot \w+ keeps .* of the write-ahead log.*It is stopped`)
	out, complaint, err := process.Run(patience, node.Binary(r.t), "connect", "delete", r.name(), "--url", r.w.URL())
	if err != nil || !strings.Contains(out, "SELECT pg_drop_replication_slot('"+r.name()+"');") {
		r.t.Errorf("delete says %s%s: %v", out, complaint, err)
	}
}

// servesSlotMetrics checks that the worker has the metrics of the slot.
func (r rig) servesSlotMetrics() {
	answer, err := http.Get(r.w.URL() + "/metrics")
	check(r.t, err)
	defer answer.Body.Close()
	served, err := io.ReadAll(answer.Body)
	check(r.t, err)
	for _, name := range []string{"kafka_connect_capture_slot_retained_bytes", "kafka_connect_capture_slot_headroom_bytes"} {
		if !strings.Contains(string(served), fmt.Sprintf("%s{connector=%q}", name, r.name())) {
			r.t.Errorf("/metrics lacks %s", name)
		}
	}
}

// The SQL of one validation is all that a user without any rights needs.
func missingSQL(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.fill("keyless", "int", 10)
	r.exec(`CREATE SCHEMA "x'%s"; CREATE TABLE "x'%s"."y"";" (id int PRIMARY KEY); ALTER TABLE a ENABLE ROW LEVEL SECURITY;
		CREATE ROLE ` + r.name() + " LOGIN PASSWORD 'tea'")
	login := []string{"database.user=" + r.name(), "database.password=tea", "name=" + r.name()}
	body, _ := json.Marshal(r.props(login...))
	_, answer := r.w.Call("PUT", "/connector-plugins/PostgresConnector/config/validate", string(body))
	if r.number("SELECT count(*) FROM pg_publication") > 0 {
		r.t.Error("the validation has changed the database")
	}
	var result struct {
		Configs []struct{ Value struct{ Errors []string } }
	}
	body, _ = json.Marshal(answer)
	check(r.t, json.Unmarshal(body, &result))
	for _, key := range result.Configs {
		for _, text := range key.Value.Errors {
			_, sql, _ := strings.Cut(text, "\n")
			r.t.Log(text)
			r.exec(sql)
		}
	}
	r.put(login...)
	r.drain()
	r.exec("UPDATE keyless SET v = DEFAULT")
	r.drain()
	r.mirrorsExactly("a")
	r.mirrorsExactly("keyless")
}

func partitionRoot(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, v bigserial) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF a FOR VALUES FROM (0) TO (5);
		CREATE TABLE high PARTITION OF a DEFAULT; INSERT INTO a SELECT generate_series(0, 9)`)
	if refusal := r.w.try(r.name(), r.props("table.include.list=public.a")); !strings.Contains(refusal, "publish.via.partition.root=true") {
		r.t.Fatalf("a table whose changes would give no record: %q", refusal)
	}
	r.put("table.include.list=public.a", "publish.via.partition.root=true")
	r.drain()
	r.exec("UPDATE a SET id = 20, v = DEFAULT WHERE id = 1; DELETE FROM high WHERE id = 7")
	r.drain()
	r.mirrorsExactly("a")
}

// A partition that is attached and a table that is renamed into the list are copied, once. Those that are created in place are not.
func rowsWithoutTheLog(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, v bigint) PARTITION BY RANGE (id); CREATE TABLE rest (LIKE a); INSERT INTO rest VALUES (500, 1)`)
	r.exec("ALTER TABLE a ATTACH PARTITION rest DEFAULT")
	r.put("table.include.list=public.[ac],public.b", "publish.via.partition.root=true", "publication.autocreate.mode=all_tables",
		"table.poll.interval.ms=200")
	r.drain()
	r.exec("CREATE TABLE high PARTITION OF a FOR VALUES FROM (100) TO (200); INSERT INTO a VALUES (100, 1)")
	for _, table := range []string{"c", "low", "staged"} {
		r.fill(table, "int PRIMARY KEY", 10)
	}
	r.exec("ALTER TABLE a ATTACH PARTITION low FOR VALUES FROM (0) TO (100); ALTER TABLE staged RENAME TO b")
	r.says(`incremental snapshot is complete \([^)]*\), 2 times`)
	r.disconnect()
	r.drain()
	for _, table := range []string{"a", "b", "c"} {
		r.mirrorsExactly(table)
	}
}

func mistypedTable(r rig) {
	r.fill("a", "int PRIMARY KEY", 1)
	add := func(flags ...string) (string, error) {
		_, complaint, err := node.Run(r.t, "", append([]string{"capture", "add", r.url.String(), "--url", r.w.URL()}, flags...)...)
		return complaint, err
	}
	for _, flag := range []string{"--dry-run", "--no-wait"} {
		if complaint, err := add("--tables=a,typo", flag); err == nil || !strings.Contains(complaint, `matches public\.typo`) {
			r.t.Errorf("%s: %v: %s", flag, err, complaint)
		}
	}
	r.exec(`CREATE SCHEMA s; CREATE TABLE s."é" (LIKE a INCLUDING ALL); CREATE TABLE s."ü" (LIKE a INCLUDING ALL)`)
	if complaint, err := add("--tables=s.*"); err == nil || !strings.Contains(complaint, "s.é, s.ü share topics") {
		r.t.Errorf("%v: %s", err, complaint)
	}
	r.exec(`CREATE SCHEMA p; CREATE TABLE p.t (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE TABLE p."é" PARTITION OF p.t FOR VALUES IN (1); CREATE TABLE p."ü" PARTITION OF p.t DEFAULT`)
	if complaint, err := add("--tables=p.*", "--set=publish.via.partition.root=false"); err == nil || !strings.Contains(complaint, "share topics") {
		r.t.Errorf("%v: %s", err, complaint)
	}
	for _, flags := range [][]string{{"--tables=A,public.*"}, {"--tables=p.*"}, {"--tables=later", "--set=table.required.list="}} {
		if complaint, err := add(append(flags, "--dry-run")...); err != nil {
			r.t.Errorf("%s: %v: %s", flags, err, complaint)
		}
	}
}

// wrote checks that the values in the tables' topics have some texts, and that they are n.
func (r rig) wrote(n int, texts ...string) {
	r.t.Helper()
	all := ""
	for _, record := range r.c.records(r.name() + ".public.") {
		all += string(record.Value) + "\n"
	}
	for _, text := range texts {
		if !strings.Contains(all, text) || strings.Count(all, "\n") != n {
			r.t.Fatalf("want %d records, one with %s:\n%s", n, text, all)
		}
	}
}

func catalogAhead(r rig) {
	r.exec("CREATE TYPE mood AS ENUM ('sad'); CREATE TYPE size AS ENUM ('big'); CREATE TABLE a (id int PRIMARY KEY, m mood, n int, s size)")
	r.put("publication.autocreate.mode=all_tables")
	r.drain()
	r.stop()
	r.exec("INSERT INTO a VALUES (1, 'sad', NULL, 'big'); CREATE TABLE b (k int PRIMARY KEY); INSERT INTO b VALUES (2)")
	r.exec(`ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; DROP TYPE size CASCADE; UPDATE a SET n = 3; ALTER TABLE a ALTER n SET NOT NULL;
		ALTER TABLE a RENAME id TO key; DROP TABLE b; CREATE TABLE keyless (n int)`)
	r.call("PUT", "/resume")
	r.drain()
	r.wrote(3, `{"id":1,"m":"sad","n":null,"s":"big"}`, `{"id":1,"m":"blue","n":3}`, `{"k":2}`)
	r.says("UPDATE and DELETE fail on public.keyless")
}

func narrowedSnapshots(r rig) {
	r.fill("a", "int PRIMARY KEY", 3)
	r.fill("b", "int PRIMARY KEY", 3)
	r.exec("CREATE PUBLICATION dbz_publication FOR TABLE a (id) WHERE (id = 2)")
	r.put("snapshot.mode=initial_only", "snapshot.include.collection.list=public.a", "database.initial.statements=SET TimeZone = 'Asia/Tokyo'")
	r.says("is done")
	r.stop()
	r.wrote(1, `"after":{"id":2}`, `"snapshot":"last"`)
	if r.number("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()") > 0 {
		r.t.Error("a slot keeps the log for nothing")
	}
}

func badRow(r rig) {
	r.exec("CREATE TABLE a (id int PRIMARY KEY, n numeric(5,2) NOT NULL)")
	r.put("event.converting.failure.handling.mode=fail")
	r.drain()
	r.exec("INSERT INTO a VALUES (1, 'NaN'), (2, 2)")
	r.says(`has failed.*table public.a, column n: `)
	r.put("event.converting.failure.handling.mode=fail", "event.processing.failure.handling.mode=skip")
	r.says("It runs.*skipped 1 record")
	r.drain()
	r.wrote(1, `"id":2`)
}

func incompleteRecords(r rig) {
	r.exec(`CREATE TYPE pair AS (x int); CREATE TABLE a (id int PRIMARY KEY, n numeric(5,2), p pair, pin int);
		INSERT INTO a VALUES (1, 'NaN'), (2, 'NaN')`)
	r.refuses("does not know the types of the columns public.a.p")
	r.put("column.mask.hash.v2.SHA-256.with.salt.pepper=public.a.pin", "include.unknown.datatypes=false")
	r.drain()
	if text := r.call("GET", "/explain") + r.call("GET", "/status"); strings.Contains(text, "pepper") {
		r.t.Errorf("the salt shows: %s", text)
	}
	r.says(`a value cannot be converted.*column: .*leaving out a column.*type: pair`)
}

// Only a value without a placeholder is read again. The records name the columns that still lack their values.
func withoutPlaceholder(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, n numeric(5,2) NOT NULL, floats float8[], note text, span interval);
		INSERT INTO a SELECT id, 0, array_agg(1 + sin(i) / 9), string_agg(md5(i::text), '') FROM generate_series(1, 1000) i,
		generate_series(1, 2) id GROUP BY id`)
	r.watch("snapshot.mode=no_data", "skipped.operations=d")
	r.meanwhile("UPDATE a SET n = 1 WHERE id = 1", "UPDATE a SET n = 1 WHERE id = 2", "DELETE FROM a WHERE id = 2",
		"INSERT INTO a (id, n, span) VALUES (3, 'NaN', '1 month'), (4, 4, '1 day')")
	r.wrote(4, `"floats":[1.09`, `"note":"__debezium_unavailable_value"`)
	var got []string
	for _, record := range r.c.records(r.name() + ".public.a") {
		for _, h := range record.Headers {
			if name, own := strings.CutPrefix(h.Key, "__millrace."); own && name != "writer" {
				got = append(got, fmt.Sprintf("%s %s=%s", record.Key, name, h.Value))
			}
		}
	}
	want := `{"id":1} unchanged=note | {"id":2} lost=floats | {"id":2} unchanged=floats,note | {"id":3} lost=n,span`
	if strings.Join(got, " | ") != want {
		r.t.Errorf("the headers are %q", got)
	}
}

func refusedBeforeAnother(r rig) {
	r.fill("a", "int PRIMARY KEY", 1)
	r.fill("b", "int PRIMARY KEY", 1)
	r.exec("CREATE TABLE signals (id int PRIMARY KEY, type text, data text)")
	r.watch("snapshot.mode=no_data", "signal.data.collection=public.signals")
	r.exec(`INSERT INTO signals VALUES (1, 'execute-snapshot',
		'{"data-collections": ["public.[ab]"], "additional-conditions": [{"data-collection": "public.a", "filter": "nonsense"}]}')`)
	r.drain()
	r.drain() // the task has reported since
	r.says(`findings:\[[^]]*The snapshot of public.a with .* is given up`)
}

// The server ends a connection that is silent. A filter drops the last record of each batch, which has the position.
func blockedWorker(r rig) {
	r.fill("a", "int PRIMARY KEY", 100)
	r.put("max.batch.size=10", "transforms=f", "transforms.f.type=org.apache.kafka.connect.transforms.Filter", "transforms.f.predicate=p",
		"predicates=p", "predicates.p.type=org.apache.kafka.connect.transforms.predicates.RecordIsTombstone")
	r.drain()
	r.call("PUT", "/pause")
	r.w.Until("the pause", func() bool { return !strings.Contains(r.w.States(r.name()), "RUNNING") })
	r.exec("DELETE FROM a WHERE id > 20")
	reset := r.alterSystem("wal_sender_timeout", "500ms")
	r.until("SELECT count(*) FROM pg_replication_slots WHERE slot_name = $1 AND NOT active", r.name())
	reset()
	r.says(`capture_seconds_behind:[1-9]`)
	r.call("PUT", "/resume")
	r.drain()
	r.mirrorsExactly("a")
}

func topicCreatedAgain(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.put()
	r.drain()
	client, err := kgo.NewClient(kgo.SeedBrokers(r.c.Addr))
	check(r.t, err)
	defer client.Close()
	admin, topic := kadm.NewClient(client), r.name()+".public.a"
	_, err = admin.DeleteTopic(r.t.Context(), topic)
	check(r.t, err)
	_, err = admin.CreateTopic(r.t.Context(), 1, 1, nil, topic)
	check(r.t, err)
	r.exec("UPDATE a SET v = DEFAULT")
	r.drain()
	r.mirrors("a")
}

// Small tables share their batches, also under writes.
func manyTables(r rig) {
	var tables []string
	for i := range 12 {
		tables = append(tables, fmt.Sprint("t", i))
		r.fill(tables[i], "int PRIMARY KEY", i%4*7)
	}
	stop := r.scribble(40, tables...)
	r.put("max.batch.size=16")
	r.drain()
	stop()
	r.drain()
	for _, table := range tables {
		r.mirrorsExactly(table)
	}
}

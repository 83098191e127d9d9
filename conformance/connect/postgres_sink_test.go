package connect

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

var shopOrder = sdk.StructOf("order", sdk.Field{Name: "id", Schema: sdk.Int32Schema}, sdk.Field{Name: "name", Schema: sdk.StringSchema.Optional()},
	sdk.Field{Name: "price", Schema: sdk.Decimal(2)}, sdk.Field{Name: "day", Schema: sdk.DateSchema}, sdk.Field{Name: "at", Schema: sdk.TimestampSchema.Optional()},
	sdk.Field{Name: "tags", Schema: sdk.ArrayOf(sdk.StringSchema)}, sdk.Field{Name: "raw", Schema: sdk.BytesSchema.Optional()})

func bought(id int32, name string) sdk.SinkRecord {
	var r sdk.SinkRecord
	r.Topic, r.Key = "orders", sdk.Int32(id)
	r.Value = sdk.Struct(shopOrder, sdk.Int32Value(id), sdk.StringValue(name), sdk.BytesValue([]byte{4, 210}), sdk.Int32Value(1), sdk.Int64Value(1_700_000_000_123),
		sdk.ArrayValue(sdk.StringValue(`a "b"`), sdk.StringValue(`c,\d`)), sdk.BytesValue([]byte{0, 255}))
	return r
}

func testSinkThroughCrashes(t *testing.T, db *database) {
	k := connecttest.NewSink(t, jdbc.Sink, map[string]string{"connection.url": db.jdbc(), "insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id",
		"auto.create": "true", "auto.evolve": "true", "delete.enabled": "true", "retry.backoff.ms": "10", "batch.size": "7"})
	k.Put(bought(1, "tea"))
	const tea = `(1,tea,12.34,1970-01-02,"2023-11-14 22:13:20.123","{""a \\""b\\"""",""c,\\\\d""}","\\x00ff")`
	if got := db.read("SELECT id, name, price, day, at, tags, raw FROM orders"); got != tea {
		t.Errorf("the table has %s, want %s", got, tea)
	}
	for i := range int32(60) { // what was not committed comes again: the last value of each key stays
		k.Put(bought(i%10, fmt.Sprint("v", i)))
		if i%9 == 0 {
			k.Crash()
		}
		if i%13 == 0 { // all connections break
			db.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND datname = current_database()")
		}
	}
	k.Flush()
	if got := db.read("SELECT id, name FROM orders ORDER BY id"); got != "(0,v50) (1,v51) (2,v52) (3,v53) (4,v54) (5,v55) (6,v56) (7,v57) (8,v58) (9,v59)" {
		t.Errorf("the table has %s", got)
	}
	gone := bought(3, "")
	gone.Value = sdk.Datum{}
	free := sdk.SinkRecord{Record: sdk.Record{Topic: "orders", Key: sdk.Int32(4), Value: sdk.Free(map[string]any{"name": "free", "more": map[string]any{"a": 1}})}}
	bad := sdk.SinkRecord{Record: sdk.Record{Topic: "orders", Key: sdk.Int32(5), Value: sdk.Free(map[string]any{"day": "no day"})}}
	db.exec("ALTER TABLE orders ALTER price DROP NOT NULL, ALTER day DROP NOT NULL, ALTER tags DROP NOT NULL")
	k.Put(gone, free, bad, bought(6, "after"))
	if r := k.Rejected(); len(r) != 1 || !strings.Contains(r[0].Err.Error(), "no day") {
		t.Errorf("rejected: %v", r)
	}
	if got := db.read(`SELECT id, name, more FROM orders WHERE id IN (3, 4, 5, 6) ORDER BY id`); got != `(4,free,"{""a"": 1}") (5,v55,) (6,after,)` {
		t.Errorf("the table has %s", got)
	}
}

func testSinkWithoutTable(t *testing.T, db *database) {
	k := connecttest.NewSink(t, jdbc.Sink, map[string]string{"connection.url": db.jdbc(), "table.name.format": "t_${topic}"})
	if err := k.Err(bought(1, "tea")); !strings.Contains(err.Error(), "no table t_orders, and auto.create is false") {
		t.Error(err)
	}
	k.Crash()
	db.exec("CREATE TABLE t_orders (id bigint, name text)")
	if err := k.Err(); !strings.Contains(err.Error(), "lacks columns, and auto.evolve is false") {
		t.Error(err)
	}
}

func freeRecord(topic string, fields map[string]any) sdk.SinkRecord {
	return sdk.SinkRecord{Record: sdk.Record{Topic: topic, Value: sdk.Free(fields)}}
}

func testRefusedRecords(t *testing.T, db *database) {
	db.exec(`CREATE TABLE t (v text PRIMARY KEY, tags text[], n int);
		CREATE FUNCTION judge() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF NEW.v = 'raise' THEN RAISE 'no'; END IF;
			IF NEW.v = 'own code' THEN RAISE 'no' USING ERRCODE = 'U0001'; END IF;
			RETURN NEW; END $$;
		CREATE TRIGGER judge BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION judge();
		ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (v <> 'policy'); GRANT INSERT ON t TO public`)
	k := db.sink("trim.sensitive.log=true; connection.password=plain; connection.user=" + db.name())
	for _, fields := range []map[string]any{
		{"v": "a", "tags": []any{"x", `y "z"`, nil}}, {"v": "raise"}, {"v": "own code"}, {"v": "policy"}, {"v": "n", "n": "secret"},
		{"v": db.read("SELECT md5(i::text) FROM generate_series(1, 200) i")}, {"v": "b", "tags": []any{}},
	} {
		k.Append(freeRecord("t", fields))
	}
	k.Put()
	var codes []string
	for _, r := range k.Rejected() {
		_, code, _ := strings.Cut(r.Err.Error(), "SQLSTATE ")
		if codes = append(codes, fmt.Sprintf("%.5s", code)); strings.Contains(r.Err.Error(), "secret") {
			t.Errorf("the error quotes a value: %v", r.Err)
		}
	}
	if got := strings.Join(codes, " "); got != "P0001 U0001 42501 22P02 54000" {
		t.Errorf("rejected: %v", k.Rejected())
	}
	db.expect("SELECT v, cardinality(tags), tags[2] = 'y \"z\"' FROM t ORDER BY v", "(a,3,t) (b,0,)")
}

func testLongNames(t *testing.T, db *database) {
	long := strings.Repeat("x", 63)
	k := db.sink("auto.create=true; auto.evolve=true")
	k.Put(freeRecord(long+"a", map[string]any{long + "1": 1, long + "2": 2}), freeRecord(long+"b", map[string]any{"v": 3}))
	k.Flush()
	k.Crash()
	k.Put(freeRecord(long+"a", map[string]any{long + "2": 4}))
	var tables []string
	for name := range strings.FieldsSeq(db.read("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")) {
		tables = append(tables, db.read("SELECT * FROM "+strings.Trim(name, "()")))
	}
	if slices.Sort(tables); strings.Join(tables, "; ") != "(1,2) (,4); (3)" {
		t.Errorf("the tables have %q", tables)
	}

	// Earlier versions left it to PostgreSQL to truncate names. Such a table is still written, but for one topic only.
	old := strings.Repeat("y", 63)
	db.exec("CREATE TABLE " + old + "a (" + old + "1 int)")
	k = db.sink("auto.create=true; auto.evolve=true")
	k.Put(freeRecord(old+"a", map[string]any{old + "1": 1}), freeRecord(old+"a", map[string]any{old + "2": 2}))
	if r := k.Rejected(); len(r) != 1 || !strings.Contains(r[0].Err.Error(), "both map to the column") {
		t.Errorf("rejected: %v", r)
	}
	other := freeRecord(old+"b", map[string]any{old + "1": 3})
	for _, k := range []*connecttest.Sink{k, db.sink("topics=" + old + "a, " + old + "b")} {
		if err := k.Err(other); !strings.Contains(err.Error(), "both map to the table") {
			t.Error(err)
		}
	}
	db.expect("SELECT * FROM "+old, "(1)")
}

func testSinkSettings(t *testing.T, db *database) {
	db.exec(`CREATE TABLE t (local timestamp, zoned timestamptz); CREATE VIEW w AS SELECT * FROM t; CREATE TABLE "Earlier" ("Name" text, micros bigint);
		CREATE TABLE parts (v int) PARTITION BY LIST (v); CREATE TABLE part PARTITION OF parts DEFAULT`)
	times := sdk.StructOf("", sdk.Field{Name: "local", Schema: sdk.TimestampSchema}, sdk.Field{Name: "zoned", Schema: sdk.TimestampSchema})
	epoch := sdk.SinkRecord{Record: sdk.Record{Topic: "w", Value: sdk.Struct(times, sdk.Int64Value(0), sdk.Int64Value(0))}}
	db.sink("db.timezone=Asia/Tokyo; table.types=VIEW").Put(epoch)
	db.sink("").Put(epoch)
	db.expect("SELECT extract(hour FROM local)::int, zoned = 'epoch' FROM t", "(9,t) (0,t)")
	k := db.sink("table.types=TABLE")
	k.Put(freeRecord("parts", map[string]any{"v": 1}))
	if err := k.Err(epoch); !strings.Contains(err.Error(), "w is a VIEW, which table.types does not allow") {
		t.Error(err)
	}

	fields := map[string]any{"Name": "x", "micros": 1_000_001}
	db.sink("quote.sql.identifiers=never; auto.create=true; timestamp.fields.list=micros").Put(freeRecord("Orders", fields), freeRecord("Earlier", fields), freeRecord("a; DROP TABLE t", fields))
	db.expect("SELECT name, micros FROM orders", `(x,"1970-01-01 00:00:01.000001")`)
	db.expect(`SELECT "Name", micros FROM "Earlier"`, "(x,1000001)")
	db.expect(`SELECT name FROM "a; drop table t"`, "(x)")
}

// A task creates a table while another one's CREATE TABLE is not committed yet. PostgreSQL reports that as a violated constraint.
func testTasksCreateOneTable(t *testing.T, db *database) {
	other := db.session()
	other.exec("BEGIN; CREATE TABLE t (v bigint)")
	done := make(chan error)
	go func() {
		_, err := other.conn.Exec(t.Context(), `DO $$ BEGIN
			WHILE NOT EXISTS (SELECT FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))) LOOP PERFORM pg_sleep(0.02); END LOOP; END $$; COMMIT`)
		done <- err
	}()
	k := db.sink("auto.create=true")
	k.Put(freeRecord("t", map[string]any{"v": 1}))
	if err := <-done; err != nil || len(k.Rejected()) > 0 {
		t.Error(err, k.Rejected())
	}
	db.expect("SELECT v FROM t", "(1)")
}

// The trigger imitates another task, which creates the table with fewer columns after this task has found none.
func testTableOfAnotherTask(t *testing.T, db *database) {
	db.exec(`CREATE SEQUENCE calls;
		CREATE FUNCTION other() RETURNS event_trigger LANGUAGE plpgsql AS
			$$ BEGIN IF nextval('calls') = 1 THEN CREATE TABLE t (id INT PRIMARY KEY); END IF; END $$;
		CREATE EVENT TRIGGER other ON ddl_command_start EXECUTE FUNCTION other()`)
	newSinkTask(t, jdbc.Sink, db.settings(upsertByID+"auto.create=true; auto.evolve=true")).Put(jsonRows(t, "t", `{"id":1,"v":2}`)...)
	db.expect("SELECT * FROM t", "(1,2)")
}

package connect

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// anyDatabase is a database of PostgreSQL or MySQL.
type anyDatabase interface {
	exec(sql string)
	expect(query, want string)
	settings(text string) map[string]string
}

// commonCases run with each database.
var commonCases = map[string]func(*testing.T, anyDatabase){
	"ChangeEvents": testChangeEvents, "Unavailable": testUnavailableValues, "KeysInHeaders": testKeysInHeaders,
	"FirstRecord": testFirstRecord, "ReplayedEvents": testReplayedEvents, "Truncation": testTruncation,
	"SplitKeyChange": testSplitKeyChange, "ConcurrentTasks": testConcurrentTasks, "DroppedTask": testDroppedTask,
	"Defaults": testDefaults, "ExistingColumns": testExistingColumns, "IntendedText": testIntendedText, "MissingRows": testMissingRows,
	"LetterCase": testLetterCase, "Cascades": testCascades, "DeferredDeletions": testDeferredDeletions,
	"ReplayWithASecondKey":       testReplayWithASecondKey,
	"ProgressThatCannotBeStored": testProgressThatCannotBeStored, "UnchangedWithoutAPlaceholder": testUnchangedWithoutAPlaceholder,
	"ReplayWithForeignKeys": testReplayWithForeignKeys, "FineTimes": testFineTimes, "AvroTimes": testAvroTimes,
	"ReplayBeforeTheFirstCommit":  testReplayBeforeTheFirstCommit,
	"PositionsStayWithTheirTable": testPositionsStayWithTheirTable, "PositionsKeepTheirLocalTime": testPositionsKeepTheirLocalTime,
	"KeysOfExistingRows": testKeysOfExistingRows, "NanosecondsInKeys": testNanosecondsInKeys,
	"LongNumbers": testLongNumbers, "RoundedDecimals": testRoundedDecimals, "DefaultBeyondADay": testDefaultBeyondADay,
}

func debeziumSink(t *testing.T, db anyDatabase, more string) sinkTask {
	return newSinkTask(t, jdbc.DebeziumSink, db.settings(
		"insert.mode=upsert; primary.key.mode=record_key; schema.evolution=basic; errors.tolerance=all;"+more))
}

// changeEvent returns an event of the table shop.t, whose columns are id, c0, c1 and so on.
func changeEvent(op string, id int32, columns ...sdk.Datum) []sdk.SinkRecord {
	fields, values := []sdk.Field{{Name: "id", Schema: sdk.Int32Schema}}, []sdk.Value{sdk.Int32Value(id)}
	key := sdk.Struct(sdk.StructOf("shop.t.Key", fields...), values...)
	for i, c := range columns {
		fields, values = append(fields, sdk.Field{Name: fmt.Sprint("c", i), Schema: c.Schema}), append(values, c.Value)
	}
	after := sdk.Struct(sdk.StructOf("shop.t.Value", fields...).Optional(), values...)
	if op == "d" || op == "t" {
		after.Value = sdk.Value{}
	}
	source := sdk.Struct(sdk.StructOf("", sdk.Field{Name: "table", Schema: sdk.StringSchema}), sdk.StringValue("t"))
	envelope := sdk.StructOf("shop.t.Envelope", sdk.Field{Name: "after", Schema: after.Schema},
		sdk.Field{Name: "source", Schema: source.Schema}, sdk.Field{Name: "op", Schema: sdk.StringSchema})
	value := sdk.Struct(envelope, after.Value, source.Value, sdk.StringValue(op))
	all := []sdk.SinkRecord{{Record: sdk.Record{Topic: "shop.t", Key: key, Value: value}}}
	if op == "d" {
		all = append(all, sdk.SinkRecord{Record: sdk.Record{Topic: "shop.t", Key: key}})
	}
	return all
}

func logical(name string, d sdk.Datum) sdk.Datum {
	return sdk.Datum{Schema: d.Schema.Named("io.debezium." + name), Value: d.Value}
}

// A column of UUIDs or JSON becomes a text only at a string that it cannot read, even if earlier records had the same schema.
func testPlainProtobufStrings(t *testing.T, db *database) {
	const id = "00000000-0000-0000-0000-00000000000a"
	const types = "SELECT pg_typeof(c0), pg_typeof(c1) FROM shop_t WHERE id = 1"
	plain := sdk.StringSchema.WithParam(convert.ProtobufTag, "1")
	event := func(key int32, uuid, document string) []sdk.SinkRecord {
		return changeEvent("c", key, sdk.Datum{Schema: plain, Value: sdk.StringValue(uuid)}, sdk.Datum{Schema: plain, Value: sdk.StringValue(document)})
	}
	k := debeziumSink(t, db, "schema.evolution=basic")
	k.Put(changeEvent("c", 1, logical("data.Uuid", sdk.String(id)), logical("data.Json", sdk.String("{}")))...)
	k.Put(event(2, id, "[]")...)
	db.expect(types, "(uuid,jsonb)")
	k.Put(slices.Concat(event(3, id, "[]"), event(4, id, "XXX"))...)
	db.expect(types, "(uuid,text)")
	k.Put(event(5, "XXX", "[]")...)
	db.expect(types, "(text,text)")
	db.expect("SELECT c1 FROM shop_t ORDER BY id", "({}) ([]) ([]) (XXX) ([])")
}

func testChangeEvents(t *testing.T, db anyDatabase) {
	const absent = "__debezium_unavailable_value"
	event := func(op string, id int32, text, large string) []sdk.SinkRecord {
		return changeEvent(op, id, sdk.Datum{Schema: sdk.StringSchema.Optional(), Value: sdk.StringValue(text)},
			logical("data.Json", sdk.String(large)), sdk.Bytes([]byte(large)))
	}
	const rows = "SELECT id, c0, c1, length(c2) FROM shop_t ORDER BY id"
	mentions(t, debeziumSink(t, db, "schema.evolution=none").Err(event("r", 1, "a", "1")...).Error(), "schema.evolution is none")

	k := debeziumSink(t, db, "delete.enabled=true; truncate.enabled=true")
	k.Put(slices.Concat(changeEvent("t", 0), event("r", 9, "z", "9"), changeEvent("t", 0), event("r", 1, "a", "[1]"), event("c", 2, "b", "2"),
		event("u", 1, "c", absent), event("u", 1, "c", absent), event("u", 1, absent, absent), changeEvent("d", 2))...)
	db.expect(rows, "(1,c,[1],3)")
	if len(k.Rejected()) > 0 || strings.Contains(k.log.String(), "level=WARN") {
		t.Errorf("%v\n%s", k.Rejected(), k.log)
	}
	mentions(t, k.log.String(), "changed a table", "deleting all rows")
	k.Put(event("u", 3, absent, "3")...)
	mentions(t, k.log.String(), "lacks a large value", "column=c0")
	k.rejects(event("c", 4, absent, "4"), "REPLICA IDENTITY FULL", "c0", `id="4"`)
	k.rejects(event("c", 5, "e", "{"), "table: shop_t", "c1", `id="5"`)
	k.rejects(jsonRows(t, "shop.t", `{"op":"c","after":{"id":6}}`), "schemas.enable=true")
	debeziumSink(t, db, "").Put(slices.Concat(changeEvent("d", 1), changeEvent("t", 0))...)
	db.expect(rows, "(1,c,[1],3) (3,,3,1)")

	// After a crash an update comes again for a row that a later record has deleted.
	before := len(k.Rejected())
	k.Put(slices.Concat(event("u", 2, "b", absent), changeEvent("d", 2))...)
	if len(k.Rejected()) > before {
		t.Error(k.Rejected()[before:])
	}

	debeziumSink(t, db, "delete.enabled=true; table.name.format=my_${source.table}; field.exclude.list=shop.t:c1,c2,other:c0").
		Put(slices.Concat(event("c", 1, "a", "1"), event("c", 2, "b", "2"), changeEvent("d", 1))...)
	db.expect("SELECT * FROM my_t", "(2,b)")

	flat := event("c", 1, "a", "1")[0]
	flat.Value.Value, _ = flat.Value.Field("after")
	flat.Value.Schema, flat.Headers = flat.Value.StructSchema(), []sdk.Header{{Key: "h", Value: sdk.Int32(8)}}
	debeziumSink(t, db, "collection.name.format=flat; primary.key.mode=record_header; field.include.list=c0").Put(flat, flat)
	db.expect("SELECT * FROM flat", "(8,a)")

	db.exec("CREATE TABLE narrow (id INT PRIMARY KEY, c0 DECIMAL(3,1), c1 VARCHAR(2))")
	k = debeziumSink(t, db, "collection.name.format=narrow")
	k.rejects(changeEvent("c", 1, sdk.Datum{Schema: sdk.Decimal(2), Value: sdk.DecimalValue(big.NewInt(125))}), "c0", "more digits")
	k.rejects(changeEvent("c", 1, sdk.Int32(1), sdk.String("abc")), "c1")
	k.rejects(changeEvent("c", 1, sdk.Int32(100)), "c0")
}

// A record without all columns of a row does not decide the shape of a new table.
func testFirstRecord(t *testing.T, db anyDatabase) {
	k := newSinkTask(t, jdbc.Sink, db.settings(upsertByID+"pk.fields=a,b; auto.create=true; auto.evolve=true"))
	k.rejects(jsonRows(t, "pairs", `{"a":1,"b":null}`, `{"a":1,"b":1}`, `{"a":1,"b":2}`), `"b" of the primary key is null`)
	db.expect("SELECT a, b FROM pairs ORDER BY b", "(1,1) (1,2)")

	all := jsonRows(t, "t", "null", `{"v":2}`)
	all[0].Key, all[1].Key = sdk.Int32(1), sdk.Int32(1)
	const deleting = upsertByID + "pk.mode=record_key; delete.enabled=true;"
	mentions(t, newSinkTask(t, jdbc.Sink, db.settings(deleting)).Err(all[0]).Error(), "no table t")
	newSinkTask(t, jdbc.Sink, db.settings(deleting+"auto.create=true")).Put(all...)
	db.expect("SELECT * FROM t", "(1,2)")
}

// Truncations, changes of keys and updates without their large values come again after crashes.
func testReplayedEvents(t *testing.T, db anyDatabase) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT)")
	k := debeziumSink(t, db, "delete.enabled=true; truncate.enabled=true; batch.size=4")
	k.Strict = true
	random, values := rand.New(rand.NewPCG(1, 0)), make([]string, 6) // by id; "": no row
	for step := range 200 {
		switch id, to, dice := random.Int32N(6), random.Int32N(6), random.IntN(20); {
		case dice == 0:
			k.Put(changeEvent("t", 0)...)
			clear(values)
		case values[id] == "":
			values[id] = fmt.Sprint("v", step)
			k.Put(changeEvent("c", id, sdk.String(values[id]))...)
		case dice < 6:
			k.Put(changeEvent("d", id)...)
			values[id] = ""
		case dice < 12 && values[to] == "":
			k.Put(keyChange(id, to, values[id])...)
			values[id], values[to] = "", values[id]
		default:
			k.Put(changeEvent("u", id, sdk.String("__debezium_unavailable_value"))...)
		}
		if step%20 < 19 {
			continue
		}
		k.Crash()
		k.Flush()
		var want []string
		for id, v := range values {
			if v != "" {
				want = append(want, fmt.Sprintf("(%d,%s)", id, v))
			}
		}
		db.expect("SELECT * FROM shop_t ORDER BY id", strings.Join(want, " "))
	}
}

// The row in the other partition may be newer than the truncation.
func testTruncation(t *testing.T, db anyDatabase) {
	k, row := debeziumSink(t, db, "truncate.enabled=true"), changeEvent("c", 1)[0]
	row.Partition = new(int32(1))
	k.Put(row)
	k.rejects(changeEvent("t", 0), "2 partitions", "table: shop_t")
	db.expect("SELECT * FROM shop_t", "(1)")
}

func testPostgresRounding(t *testing.T, db *database) {
	db.exec("CREATE DOMAIN price AS NUMERIC(5,1); CREATE TABLE shop_t (id INT PRIMARY KEY, c0 price, c1 REAL, c2 REAL)")
	k := debeziumSink(t, db, "")
	k.rejects(changeEvent("c", 1, sdk.String("1.25")), "c0", "more digits")
	k.Put(changeEvent("c", 1, sdk.String("1.2"), sdk.Int32(16777217), sdk.String("NaN"))...)
	if !strings.Contains(k.log.String(), "column=c1") || strings.Contains(k.log.String(), "column=c2") {
		t.Errorf("want a warning about c1 only: %s", k.log)
	}
}

// Columns get wider types while the task runs, as its messages advise.
func testWidenedColumns(t *testing.T, db *database) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 REAL, c1 DATE, c2 INT, c3 INT)")
	k := debeziumSink(t, db, "")
	put := func(id int32, c0, c1, c2, c3 string) {
		k.Put(changeEvent("c", id, sdk.String(c0), sdk.String(c1), sdk.String(c2), sdk.String(c3))...)
	}
	put(1, "1", "2024-01-01", "1", "1")
	db.exec("ALTER TABLE shop_t ALTER c0 TYPE FLOAT8, ALTER c1 TYPE TIMESTAMP, ALTER c2 TYPE TEXT, ALTER c3 TYPE BIGINT")
	put(2, "16777217", "2024-01-01 10:30:00", "007", "1")
	db.expect("SELECT c0, c1::time, c2 FROM shop_t WHERE id = 2", "(16777217,10:30:00,007)")
	put(3, "1", "2024-01-01", "1", "3000000000")
	db.expect("SELECT c3 FROM shop_t WHERE id = 3", "(3000000000)")
}

// One batch has more kinds of statements than the sink keeps prepared.
func testManyShapes(t *testing.T, db *database) {
	const columns = "abcdefghi"
	db.exec(`CREATE FUNCTION named() RETURNS BIGINT LANGUAGE sql AS 'SELECT count(*) FROM pg_prepared_statements';
		CREATE TABLE t (id INT, named BIGINT DEFAULT named())`)
	var rows []sdk.SinkRecord
	for id := range 300 {
		fields := map[string]any{"id": id}
		for bit, name := range columns {
			if id&(1<<bit) != 0 {
				fields[string(name)] = 1 << bit
			}
		}
		rows = append(rows, freeRecord("t", fields), freeRecord("t", map[string]any{"id": 0}))
	}
	for threshold, named := range map[string]string{"0": "= 0", "5": "BETWEEN 200 AND 260"} {
		db.sink("auto.evolve=true; connection.url=" + db.jdbc() + "?prepareThreshold=" + threshold).Put(rows...)
		db.expect("SELECT count(*), max(named) "+named+" FROM t WHERE id = (SELECT sum(n) FROM unnest(ARRAY[0,a,b,c,d,e,f,g,h,i]) n)",
			"(600,t)")
		db.exec("DELETE FROM t")
	}
}

func testMySQLWidenedColumns(t *testing.T, db *mysqlDatabase) {
	k := debeziumSink(t, db, "")
	k.Put(changeEvent("c", 1, sdk.Int32(1))...)
	db.exec("ALTER TABLE shop_t MODIFY c0 TEXT")
	k.Put(changeEvent("u", 1, sdk.String("007"))...)
	db.expect("SELECT c0 FROM shop_t", "(007)")
}

// logicalCase is a value, and its text in each database. "" in MySQL: the same; "-": it is refused.
type logicalCase struct {
	value           sdk.Datum
	postgres, mysql string
}

func logicalCases() []logicalCase {
	const id = "0190a0b0-0000-7000-8000-000000000001"
	decimal := sdk.StructOf("io.debezium.data.VariableScaleDecimal",
		sdk.Field{Name: "scale", Schema: sdk.Int32Schema}, sdk.Field{Name: "value", Schema: sdk.BytesSchema})
	point := sdk.StructOf("io.debezium.data.geometry.Point",
		sdk.Field{Name: "x", Schema: sdk.Float64Schema}, sdk.Field{Name: "y", Schema: sdk.Float64Schema})
	array := func(d sdk.Datum) sdk.Datum {
		return sdk.Datum{Schema: sdk.ArrayOf(d.Schema), Value: sdk.ArrayValue(d.Value)}
	}
	bits := sdk.Datum{Schema: sdk.BytesSchema.WithParam("length", "10"), Value: sdk.BytesValue([]byte{2, 1})}
	return []logicalCase{
		{logical("time.Date", sdk.Int32(-1)), "1969-12-31", ""},
		{logical("time.Date", sdk.Int32(2146033979)), "infinity", "-"},
		{logical("time.Time", sdk.Int32(86_400_000)), "24:00:00", "24:00:00.000000"},
		{logical("time.MicroTime", sdk.Int64(3723000004)), "01:02:03.000004", ""},
		{logical("time.ZonedTime", sdk.String("01:02:03Z")), "01:02:03+00", "01:02:03Z"},
		{logical("time.MicroDuration", sdk.Int64(-360000000001)), "-100:00:00.000001", ""},
		{logical("time.Timestamp", sdk.Int64(1711852200000)), "2024-03-31 02:30:00", "2024-03-31 02:30:00.000000"}, // Berlin skips it
		{logical("time.MicroTimestamp", sdk.Int64(-1)), "1969-12-31 23:59:59.999999", ""},
		{logical("time.MicroTimestamp", sdk.Int64(math.MaxInt64)), "infinity", "-"},
		{logical("time.NanoTimestamp", sdk.Int64(1000)), "1970-01-01 00:00:00.000001", ""},
		{logical("time.IsoTimestamp", sdk.String("2024-01-01T00:00:00.000001Z")), "2024-01-01 00:00:00.000001", ""},
		{logical("time.ZonedTimestamp", sdk.String("2100-01-01T00:00:00.5Z")), "2100-01-01 00:00:00.5+00", "2100-01-01 01:00:00.500000"},
		{logical("time.ZonedTimestamp", sdk.String("-0043-03-15T00:00:00Z")), "0044-03-15 00:00:00+00 BC", "-"},
		{sdk.Datum{Schema: sdk.TimestampSchema, Value: sdk.Int64Value(1)}, "1970-01-01 00:00:00.001", "1970-01-01 00:00:00.001000"},
		{array(sdk.Datum{Schema: sdk.DateSchema, Value: sdk.Int32Value(1)}), "{1970-01-02}", `["1970-01-02"]`},
		{sdk.Datum{Schema: sdk.DateSchema, Value: sdk.Int32Value(2146033979)}, "infinity", "-"},
		{logical("time.IsoDate", sdk.String("-0043-03-15Z")), "0044-03-15 BC", "-"},
		{logical("time.IsoDate", sdk.String("0000-03-15Z")), "0001-03-15 BC", "-"},
		{logical("time.IsoDate", sdk.String("+5877611-06-21Z")), "infinity", "-"},
		{logical("time.IsoTime", sdk.String("00:02:03.000004Z")), "00:02:03.000004", ""},
		{logical("time.IsoTimestamp", sdk.String("+10000-01-01T00:00:00Z")), "10000-01-01 00:00:00", "-"},
		{logical("time.IsoTimestamp", sdk.String("-292275055-05-16T23:00:00Z")), "-infinity", "-"},
		{logical("data.Uuid", sdk.String(id)), id, ""},
		{logical("data.Bits", bits), "0100000010", ""},
		{sdk.Struct(decimal, sdk.Int32Value(30), sdk.DecimalValue(big.NewInt(-15))), "-0." + strings.Repeat("0", 28) + "15", ""},
		{sdk.Struct(decimal, sdk.Int32Value(31), sdk.DecimalValue(big.NewInt(1))), "0." + strings.Repeat("0", 30) + "1", "-"},
		{sdk.Struct(point, sdk.Float64Value(1.5), sdk.Float64Value(2.5)), "(1.5,2.5)", ""},
		{array(logical("time.Date", sdk.Int32(1))), "{1970-01-02}", `["1970-01-02"]`},
		{array(sdk.Datum{Schema: sdk.Decimal(1), Value: sdk.DecimalValue(big.NewInt(15))}), "{1.5}", `["1.5"]`},
		{sdk.Bool(true), "true", "1"},
	}
}

func testPostgresLogicalTypes(t *testing.T, db *database) {
	db.exec("SET timezone TO UTC")
	for _, c := range logicalCases() {
		k := debeziumSink(t, db, "use.time.zone=Europe/Berlin")
		k.Strict = true
		k.Put(changeEvent("c", 1, c.value)...)
		k.Crash()
		db.expect("SELECT c0::text FROM shop_t", db.read("SELECT '"+c.postgres+"'"))
		db.exec("DROP TABLE shop_t")
	}
}

func testMySQLLogicalTypes(t *testing.T, db *mysqlDatabase) {
	for _, c := range logicalCases() {
		if k := debeziumSink(t, db, "database.time_zone=Europe/Berlin"); c.mysql == "-" {
			k.rejects(changeEvent("c", 1, c.value), "table: shop_t", "c0", `id="1"`)
		} else {
			k.Put(changeEvent("c", 1, c.value)...)
			db.expect("SELECT c0 FROM shop_t", "("+cmp.Or(c.mysql, c.postgres)+")")
		}
		db.exec("DROP TABLE shop_t")
	}
}

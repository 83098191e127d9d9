package connect

import (
	"fmt"
	"math/big"
	"testing"
	"time"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// withEachClass runs a test with both sinks. The function that it gets opens one that upserts by the field id into the table t.
func withEachClass(t *testing.T, db anyDatabase, test func(t *testing.T, open func(more string) sinkTask)) {
	for name, c := range map[string]struct {
		class    sdk.Sink
		settings string
	}{
		"Confluent": {jdbc.Sink, "pk.mode=record_value; pk.fields=id; auto.create=true; auto.evolve=true;"},
		"Debezium":  {jdbc.DebeziumSink, "primary.key.mode=record_value; primary.key.fields=id; schema.evolution=basic;"},
	} {
		t.Run(name, func(t *testing.T) {
			db.exec("DROP TABLE IF EXISTS t")
			test(t, func(more string) sinkTask {
				return newSinkTask(t, c.class, db.settings("insert.mode=upsert;"+c.settings+more))
			})
		})
	}
}

// rowOfT has the fields id, c1, c2 and so on.
func rowOfT(id sdk.Datum, columns ...sdk.Datum) sdk.SinkRecord {
	fields, values := []sdk.Field{{Name: "id", Schema: id.Schema}}, []sdk.Value{id.Value}
	for i, c := range columns {
		fields, values = append(fields, sdk.Field{Name: fmt.Sprint("c", i+1), Schema: c.Schema}), append(values, c.Value)
	}
	return sdk.SinkRecord{Record: sdk.Record{Topic: "t", Value: sdk.Struct(sdk.StructOf("", fields...), values...)}}
}

// fails puts a record, and checks that it fails the task with these words, although rejected records are tolerated.
func (k sinkTask) fails(r sdk.SinkRecord, words ...string) {
	k.log.Helper()
	if err := k.Err(r); err == nil || len(k.Rejected()) > 0 {
		k.log.Errorf("the task goes on: %v, rejected: %v", err, k.Rejected())
	} else {
		mentions(k.log, err.Error(), words...)
	}
}

func (k sinkTask) expectLosses(causes ...string) {
	k.log.Helper()
	var got []string
	for _, l := range k.Losses() {
		got = append(got, l.Cause)
	}
	if fmt.Sprint(got) != fmt.Sprint(causes) {
		k.log.Errorf("the findings are %v, want %q", k.Losses(), causes)
	}
}

// Protobuf's times have the schemas of Kafka, and more digits.
func testFineTimes(t *testing.T, db anyDatabase) {
	at := func(rest time.Duration) sdk.Datum { // the last millisecond of 2026-06-15
		return sdk.Datum{Schema: sdk.TimestampSchema, Value: sdk.Int64Value(1781567999999).WithSubMillis(rest)}
	}
	clock := sdk.Datum{Schema: sdk.TimeSchema, Value: sdk.Int32Value(86399999).WithSubMillis(999_999)}
	withEachClass(t, db, func(t *testing.T, open func(string) sinkTask) {
		k := open("")
		k.Put(rowOfT(at(0)), rowOfT(at(100_000)), rowOfT(at(200_000)))
		db.expect("SELECT count(*) FROM t WHERE id IN ('2026-06-15 23:59:59.999', '2026-06-15 23:59:59.9991', '2026-06-15 23:59:59.9992')", "(3)")
		k.expectLosses()
		db.exec(inDialect(db, "ALTER TABLE t ADD c3 timestamp(3); ALTER TABLE t ADD c3 datetime(3)"))
		k.Put(rowOfT(at(0), at(999_999), clock, at(999_000)))
		db.expect("SELECT count(*) FROM t WHERE c1 = '2026-06-15 23:59:59.999999' AND c2 = '23:59:59.999999' AND c3 = id", "(1)")
		k.expectLosses("rounded c1", "rounded c2", "rounded c3")
		k.fails(rowOfT(at(1)), "id", "more digits", "t-0@4")
		db.expect("SELECT count(*) FROM t", "(3)")
	})
}

// Kafka Connect stores keys in milliseconds, and as doubles.
func testKeysOfExistingRows(t *testing.T, db anyDatabase) {
	for column, key := range map[string]sdk.Datum{
		inDialect(db, "timestamp(6); datetime(6)"): {Schema: sdk.TimestampSchema, Value: sdk.Int64Value(1781517600123).WithSubMillis(456_000)},
		"numeric(38,18)": {Schema: sdk.Float64Schema, Value: sdk.NumberValue([]byte("1234567890123456.78"))},
	} {
		withEachClass(t, db, func(t *testing.T, open func(string) sinkTask) {
			db.exec("CREATE TABLE t (id " + column + " PRIMARY KEY, c1 int)")
			open("").Put(rowOfT(sdk.Datum{Schema: key.Schema, Value: key.Rounded()}, sdk.Int32(1)))
			open("").fails(rowOfT(key, sdk.Int32(2)), "id", "key.precision.mode=connect")
			k := open("key.precision.mode=connect")
			k.Put(rowOfT(key, sdk.Int32(3)))
			k.expectLosses("rounded id")
			db.expect("SELECT c1 FROM t", "(3)")
			open("key.precision.mode=exact").Put(rowOfT(key, sdk.Int32(4)))
			open("").Put(rowOfT(key, sdk.Int32(5))) // the table shows that its keys are exact
			db.expect("SELECT c1 FROM t ORDER BY c1", "(3) (5)")
		})
	}
}

// No column can be widened to nanoseconds.
func testNanosecondsInKeys(t *testing.T, db anyDatabase) {
	at := sdk.String("2026-06-15 10:00:00.123456789")
	db.exec("CREATE TABLE t (id " + inDialect(db, "timestamp(6); datetime(6)") + " PRIMARY KEY, c1 int)")
	k := newSinkTask(t, jdbc.Sink, db.settings(""))
	k.Put(rowOfT(at, sdk.Int32(1)))
	k.expectLosses("rounded id")
	const upsert = "insert.mode=upsert; pk.mode=record_key; pk.fields=id; delete.enabled=true;"
	change := rowOfT(at, sdk.Int32(2))
	change.Key = at
	if _, isPostgres := db.(*database); isPostgres {
		newSinkTask(t, jdbc.Sink, db.settings(upsert)).fails(change, "id", "key.precision.mode=connect")
	} else { // MySQL has rounded the inserted time, and the sink cuts a key
		db.exec("DELETE FROM t")
	}
	k = newSinkTask(t, jdbc.Sink, db.settings(upsert+"key.precision.mode=connect"))
	k.Put(change, change)
	db.expect("SELECT c1 FROM t", "(2)")
	change.Value = sdk.Datum{}
	k.Put(change)
	db.expect("SELECT count(*) FROM t", "(0)")
}

// MySQL's TIME reaches 838 hours, and PostgreSQL refuses a table whose TIME has such a default.
func testDefaultBeyondADay(t *testing.T, db anyDatabase) {
	const hour = 3600_000_000
	shift := logical("time.MicroTime", sdk.Int64(hour))
	shift.Schema = shift.Schema.WithDefault(sdk.Int64Value(838 * hour))
	k := newSinkTask(t, jdbc.DebeziumSink, db.settings("primary.key.mode=record_value; primary.key.fields=id; schema.evolution=basic"))
	k.Put(rowOfT(sdk.Int32(1), shift))
	db.exec("INSERT INTO t (id) VALUES (2)")
	db.expect("SELECT count(*) FROM t WHERE id = 1 AND c1 = '01:00:00' OR id = 2 AND c1 = '838:00:00'", "(2)")
}

func testAvroTimes(t *testing.T, db anyDatabase) {
	avro := func(name string, n int64) sdk.Datum {
		return sdk.Datum{Schema: sdk.Int64Schema.WithLogicalType(name), Value: sdk.Int64Value(n)}
	}
	const micros = 1781517600123456
	values := []sdk.Datum{avro("timestamp-micros", micros), avro("io.debezium.time.MicroTimestamp", micros),
		avro("io.debezium.time.MicroTime", 1), avro("timestamp-nanos", micros*1000+789)}
	values[1].Schema = values[1].Schema.WithDefault(sdk.Int64Value(micros))
	plain := []sdk.Datum{sdk.Int64(1), sdk.Int64(1), sdk.Int64(1), sdk.Int64(1)}
	const integers = "(1781517600123456,1781517600123456,1,1781517600123456789)"
	withEachClass(t, db, func(t *testing.T, open func(string) sinkTask) {
		k := open("")
		k.Put(rowOfT(sdk.Int32(1), values...), rowOfT(sdk.Int32(2), values...))
		db.expect("SELECT count(*) FROM t WHERE c1 = "+inDialect(db, "'2026-06-15 10:00:00.123456Z'; c2")+
			" AND c2 = '2026-06-15 10:00:00.123456' AND c3 = '00:00:00.000001' AND c4 = 1781517600123456789", "(2)")
		k.expectLosses()
		k.Put(rowOfT(sdk.Int32(3), values[3]))
		db.expect("SELECT count(DISTINCT c1) FROM t", "(1)")
		k.expectLosses("rounded c1")
		k.rejects([]sdk.SinkRecord{rowOfT(sdk.Int32(4), values[2])}, "c1", "does not hold")
	})
	withEachClass(t, db, func(t *testing.T, open func(string) sinkTask) { // existing columns and keys keep their integers
		open("").Put(rowOfT(sdk.Int64(micros), plain...))
		open("").Put(rowOfT(values[0], values...))
		db.expect("SELECT c1, c2, c3, c4 + 0 FROM t WHERE id + 0 = 1781517600123456", integers)
		db.expect("SELECT count(*) FROM t", "(1)")
		db.exec("DROP TABLE t")
		open("logical.type.handling.mode=plain").Put(rowOfT(sdk.Int32(1), values...))
		db.expect("SELECT c1, c2, c3, c4 FROM t", integers)
	})
	db.exec("DROP TABLE t")
	newSinkTask(t, jdbc.Sink, db.settings("auto.create=true; timestamp.fields.list=id,c1")).Put(rowOfT(values[0], values[3]))
	db.expect("SELECT count(*) FROM t WHERE id = '2026-06-15 10:00:00.123456' AND c1 = id", "(1)")
}

func testLongNumbers(t *testing.T, db anyDatabase) {
	number := func(text string) sdk.Datum {
		return sdk.Datum{Schema: sdk.Float64Schema, Value: sdk.NumberValue([]byte(text))}
	}
	amount, tenth := number("1234567890123456.78"), number("0.10000000000000001")
	withEachClass(t, db, func(t *testing.T, open func(string) sinkTask) {
		db.exec("CREATE TABLE t (id numeric(38,18) PRIMARY KEY, c1 numeric(38,18), c2 numeric(8,2), c3 text, c4 double precision)")
		k := open("")
		k.Put(rowOfT(tenth, tenth, tenth, amount, tenth), rowOfT(amount, number("1.123456789012345678")))
		db.expect("SELECT id, c1 FROM t ORDER BY id",
			"(0.100000000000000000,0.100000000000000010) (1234567890123456.780000000000000000,1.123456789012345678)")
		db.expect("SELECT c2, c3, c4 FROM t WHERE id < 1", "(0.10,1234567890123456.78,0.1)")
		k.expectLosses()
		k.Put(rowOfT(tenth, tenth, tenth, tenth, amount))
		k.expectLosses("rounded c4")
		k.fails(rowOfT(number("1.1234567890123456789")), "id", "more digits")
	})
	db.exec("DELETE FROM t")
	newSinkTask(t, jdbc.Sink, db.settings("")).Put(jsonRows(t, "t", `{"id":1234567890123456.78}`)...)
	db.expect("SELECT id FROM t", "(1234567890123456.780000000000000000)")
}

func testRoundedDecimals(t *testing.T, db anyDatabase) {
	cents := sdk.Datum{Schema: sdk.Decimal(2), Value: sdk.DecimalValue(big.NewInt(125))}
	db.exec("CREATE TABLE t (id int, c1 numeric(5,1))")
	k := newSinkTask(t, jdbc.Sink, db.settings(""))
	k.Put(rowOfT(sdk.Int32(1), sdk.Float64(1.26)))
	k.expectLosses("rounded c1")
	if _, isPostgres := db.(*database); !isPostgres {
		k.rejects([]sdk.SinkRecord{rowOfT(sdk.Int32(2), cents)}, "c1", "more digits")
		return
	}
	k.fails(rowOfT(sdk.Int32(2), cents), "c1", "more digits")
	db.exec("ALTER TABLE t ADD c2 numeric(5,1)[]")
	array := sdk.Datum{Schema: sdk.ArrayOf(cents.Schema), Value: sdk.ArrayValue(sdk.Value{}, cents.Value)}
	newSinkTask(t, jdbc.DebeziumSink, db.settings("")).fails(rowOfT(sdk.Int32(3), sdk.Int32(1), array), "c2", "more digits")
	db.expect("SELECT id, c1 FROM t", "(1,1.3)")
	db.exec("DELETE FROM t; ALTER TABLE t ADD c3 numeric(10,0)")
	k = newSinkTask(t, jdbc.Sink, db.settings(""))
	k.Put(jsonRows(t, "t", `{"id":1,"c2":[1,0.30000000000000004],"c3":1998.9999999999998}`, `{"id":2,"c2":[null,0.26],"c3":1}`)...)
	db.expect("SELECT c2[2], c3 FROM t ORDER BY id", "(0.3,1999) (0.3,1)")
	k.expectLosses("rounded c2", "rounded c3")
	roundsMoneyAndIntervals(t, db)
}

func roundsMoneyAndIntervals(t *testing.T, db anyDatabase) {
	decimal := func(thousandths int64) sdk.Datum {
		return sdk.Datum{Schema: sdk.Decimal(3), Value: sdk.DecimalValue(big.NewInt(thousandths))}
	}
	withEachClass(t, db, func(t *testing.T, open func(string) sinkTask) {
		db.exec("CREATE TABLE t (id int PRIMARY KEY, c1 money, c2 interval(1))")
		k := open("")
		k.Put(rowOfT(sdk.Int32(1), decimal(12_500), sdk.String("PT1.5S")), rowOfT(sdk.Int32(2), sdk.Float64(1e15), sdk.String("1.25 hours")))
		db.expect("SELECT c1::numeric FROM t ORDER BY id", "(12.50) (1000000000000000.00)")
		k.expectLosses()
		k.Put(rowOfT(sdk.Int32(3), sdk.Float64(1.256), sdk.String("PT1.25S")))
		k.expectLosses("rounded c1", "rounded c2")
		k.fails(rowOfT(sdk.Int32(4), decimal(12_505)), "c1", "more digits")
		open("").fails(rowOfT(sdk.Int32(4), sdk.String("$1.255")), "c1", "more digits")
		db.exec("DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, c1 interval day)")
		k = open("")
		k.Put(rowOfT(sdk.Int32(1), sdk.String("P0Y0M3DT0H0M0S")))
		k.expectLosses()
		k.Put(rowOfT(sdk.Int32(2), sdk.String("3 days 04:00:00")))
		k.expectLosses("rounded c1")
		k.fails(rowOfT(sdk.Int32(3), sdk.String("72:00:00")), "c1", "plain INTERVAL")
		db.expect("SELECT extract(day FROM c1)::int FROM t", "(3) (3)")
		db.exec("DROP TABLE t; CREATE TABLE t (id interval(1) PRIMARY KEY)")
		open("").fails(rowOfT(sdk.String("PT1.25S")), "id", "more digits")
	})
}

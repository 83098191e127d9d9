package connect

import (
	"context"
	"errors"
	"io"
	"math/big"
	"slices"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// keyChange returns the deletion, the tombstone and the new row. Headers have no schemas, as from the default converter.
func keyChange(from, to int32, large string) []sdk.SinkRecord {
	header := func(name string, id int32) []sdk.Header {
		return []sdk.Header{{Key: "__debezium." + name, Value: sdk.Free(map[string]any{"id": int(id)})}}
	}
	all := slices.Concat(changeEvent("d", from), changeEvent("c", to, sdk.String(large)))
	all[0].Headers, all[1].Headers, all[2].Headers = header("newkey", to), header("newkey", to), header("oldkey", from)
	return all
}

func testUnavailableValues(t *testing.T, db anyDatabase) {
	const absent, rows = "__debezium_unavailable_value", "SELECT * FROM shop_t ORDER BY id"
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT); INSERT INTO shop_t VALUES (1, 'large'), (5, 'a')")
	newSinkTask(t, jdbc.Sink, db.settings(upsertByID)).Put(jsonRows(t, "shop_t", `{"id":1,"c0":"`+absent+`"}`)...)
	db.expect(rows, "(1,large) (5,a)")

	intolerant := func() sinkTask {
		k := debeziumSink(t, db, "delete.enabled=true; batch.size=2")
		k.Strict = true
		return k
	}
	changes := slices.Concat(keyChange(5, 6, "b"), keyChange(1, 2, absent))
	mentions(t, intolerant().Err(changes...).Error(), `id="1"`, `id="2"`, "c0", "REPLICA IDENTITY FULL")
	db.expect(rows, "(1,large) (6,b)")

	k := debeziumSink(t, db, "delete.enabled=true")
	if k.Put(changes...); len(k.Rejected()) != 3 {
		t.Errorf("rejected: %v; want the three records of one change", k.Rejected())
	}
	db.expect(rows, "(1,large) (6,b)")

	db.exec("UPDATE shop_t SET id = 2 WHERE id = 1") // as the error advises
	intolerant().Put(changes...)
	db.expect(rows, "(2,large) (6,b)")

	// The second change takes the key of a row that has stayed, and must not inherit its large value.
	k = debeziumSink(t, db, "delete.enabled=true")
	if k.Put(slices.Concat(keyChange(6, 7, absent), keyChange(2, 6, absent))...); len(k.Rejected()) != 6 {
		t.Errorf("%d records are rejected; want the six of two changes", len(k.Rejected()))
	}
	k = debeziumSink(t, db, "delete.enabled=false")
	k.Put(slices.Concat(changeEvent("d", 6), keyChange(2, 6, absent))...)
	mentions(t, k.log.String(), "may be that of another row", "column=c0")
}

// In one batch, some updates without their large values find no row. MySQL joins the two insertions into one statement.
func testMissingRows(t *testing.T, db anyDatabase) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT, c1 INT); INSERT INTO shop_t VALUES (1, 'large', 0)")
	update := func(id, n int32) []sdk.SinkRecord {
		return changeEvent("u", id, sdk.String("__debezium_unavailable_value"), sdk.Int32(n))
	}
	insert := func(id int32) []sdk.SinkRecord { return changeEvent("c", id, sdk.String("new"), sdk.Int32(0)) }
	debeziumSink(t, db, "delete.enabled=true").Put(slices.Concat(insert(2), insert(3), update(4, 1), update(1, 2), update(5, 3),
		update(4, 4), update(6, 5), insert(5), changeEvent("d", 6), update(3, 6))...)
	db.expect("SELECT * FROM shop_t ORDER BY id", "(1,large,2) (2,new,0) (3,new,6) (4,,4) (5,new,0)")
}

// The default converter of headers changes these keys.
func testKeysInHeaders(t *testing.T, db anyDatabase) {
	converter, _ := convert.Simple.New(sdk.Config{}, sdk.ForHeader)
	decimal := func(n int64) sdk.Datum {
		return sdk.Datum{Schema: sdk.Decimal(2), Value: sdk.DecimalValue(big.NewInt(n))}
	}
	moment := func(ms int64) sdk.Datum { return sdk.Datum{Schema: sdk.TimestampSchema, Value: sdk.Int64Value(ms)} }
	key := func(id sdk.Datum) sdk.Datum {
		return sdk.Struct(sdk.StructOf("", sdk.Field{Name: "id", Schema: id.Schema}), id.Value)
	}
	for _, ids := range [][2]sdk.Datum{
		{decimal(100), decimal(250)}, {sdk.Bytes([]byte{1}), sdk.Bytes([]byte{2})}, {moment(1e12), moment(2e12)},
		{sdk.String("2024-01-01"), sdk.String("2024-01-01T01:02:03.004Z")}, {sdk.String("007"), sdk.String(`{"a":1}`)},
	} {
		all := slices.Concat(changeEvent("c", 1, sdk.String("large")), keyChange(1, 2, "__debezium_unavailable_value"))
		for i, own := range []int{0, 0, 0, 1} {
			all[i].Key = key(ids[own])
			for h := range all[i].Headers {
				text, _ := converter.Encode(nil, "", nil, key(ids[1-own]))
				all[i].Headers[h].Value, _ = converter.Decode("", nil, text)
			}
		}
		t.Logf("%q", ids[0].Text())
		debeziumSink(t, db, "delete.enabled=true").Put(all...)
		db.expect("SELECT c0 FROM shop_t", "(large)")
		db.exec("DROP TABLE shop_t")
	}
}

// The halves of a change come in two polls, or in reverse order from two partitions. The task stops, and its advice gets it going.
func testSplitKeyChange(t *testing.T, db anyDatabase) {
	const absent = "__debezium_unavailable_value"
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT); INSERT INTO shop_t VALUES (1, 'large')")
	k := debeziumSink(t, db, "delete.enabled=true")
	k.Strict = true
	follow := func(advice, sql string) {
		t.Helper()
		mentions(t, k.Err().Error(), advice)
		db.exec(sql)
		k.Commit()
		k.Crash()
	}
	change := keyChange(1, 2, absent)
	k.Put(change[:2]...)
	k.Append(change[2])
	follow("copy the row", "INSERT INTO shop_t VALUES (2, 'large')")
	k.Flush()

	change = keyChange(2, 3, absent)
	k.Append(change[2], change[0], change[1])
	follow("copy the row", "INSERT INTO shop_t VALUES (3, 'large')")
	follow("delete the old row", "DELETE FROM shop_t WHERE id = 2")
	k.Flush()
	db.expect("SELECT * FROM shop_t", "(3,large)")
}

// oneDeadlock makes a table whose first insertion fails.
const oneDeadlock = `CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT); INSERT INTO shop_t VALUES (1, 'large'); CREATE SEQUENCE tries;
	CREATE FUNCTION busy() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN IF nextval('tries') = 1 THEN RAISE deadlock_detected; END IF; RETURN NEW; END $$;
	CREATE TRIGGER busy BEFORE INSERT ON shop_t FOR EACH ROW EXECUTE FUNCTION busy()`

// A retry comes between the halves of a change. It lacks the half that is refused already.
func testRetriedKeyChange(t *testing.T, db *database) {
	db.exec(oneDeadlock)
	change := keyChange(1, 2, "__debezium_unavailable_value")
	k := debeziumSink(t, db, "delete.enabled=true; flush.retry.delay.ms=0")
	k.Put(slices.Concat(change[2:], changeEvent("c", 3, sdk.String("other")), change[:2])...)
	db.expect("SELECT * FROM shop_t ORDER BY id", "(1,large) (3,other)")
}

// rebalancing takes a task's partitions away when it asks for a retry, and gives them back after a pause.
type rebalancing struct {
	sdk.SinkTask
	pause func()
}

func (r rebalancing) Put(ctx context.Context, records []sdk.SinkRecord) error {
	err := r.SinkTask.Put(ctx, records)
	if !errors.Is(err, sdk.ErrRetriable) {
		return err
	}
	if task, ok := r.SinkTask.(sdk.Assignee); ok {
		err = errors.Join(err, task.Revoked(ctx, []sdk.TopicPartition{records[0].Mark.TopicPartition()}, false))
	}
	r.pause()
	return err
}

func (r rebalancing) Close() error { return r.SinkTask.(io.Closer).Close() }

// The user follows the advice while the partition is with another task.
func testRevokedKeyChange(t *testing.T, db *database) {
	db.exec(oneDeadlock)
	class := jdbc.DebeziumSink
	class.Open = func(ctx context.Context, c sdk.Config, host *sdk.SinkContext) (sdk.SinkTask, error) {
		task, err := jdbc.DebeziumSink.Open(ctx, c, host)
		return rebalancing{task, func() { db.exec("UPDATE shop_t SET id = 2 WHERE id = 1") }}, err
	}
	k := newSinkTask(t, class, db.settings("insert.mode=upsert; primary.key.mode=record_key; delete.enabled=true; flush.retry.delay.ms=0"))
	change := keyChange(1, 2, "__debezium_unavailable_value")
	if k.Put(slices.Concat(change[:2], changeEvent("c", 3, sdk.String("other")), change[2:])...); len(k.Rejected()) != 2 {
		t.Errorf("rejected: %v; want the deletion and the tombstone", k.Rejected())
	}
}

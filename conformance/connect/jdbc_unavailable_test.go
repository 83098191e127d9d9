package connect

import (
	"slices"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connectors/postgres"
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
	newSinkTask(t, postgres.Sink, db.settings(upsertByID)).Put(jsonRows(t, "shop_t", `{"id":1,"c0":"`+absent+`"}`)...)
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
}

package connect

import (
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
)

// Each sink is a new task, which has no memory of the others.
func testLetterCase(t *testing.T, db anyDatabase) {
	event := func(topic, text string) []sdk.SinkRecord {
		all := changeEvent("c", 1, sdk.String(text))
		all[0].Topic = topic
		return all
	}
	const both, rows = "topics=customer,Customer,other", "SELECT c0 FROM customer"
	first := debeziumSink(t, db, both)
	first.Put(event("customer", "current")...)
	for _, k := range []sinkTask{first, debeziumSink(t, db, both)} {
		mentions(t, k.Err(event("Customer", "legacy")...).Error(), "both map to the table")
	}
	db.expect(rows, "(current)")

	debeziumSink(t, db, "topics=Customer,other").Put(event("Customer", "alone")...)
	db.expect(rows, "(alone)")

	// The source table is t. Its name comes from the event, and that of the other table only from a topic.
	const bySource = "collection.name.format=X${source.table}; topics="
	db.exec("CREATE TABLE xt (id INT PRIMARY KEY)")
	mentions(t, debeziumSink(t, db, bySource+"db.shop.t,db.shop.T").Err(event("db.shop.t", "new")...).Error(), "both map to the table")
	debeziumSink(t, db, bySource+"db.shop.T").Put(event("db.shop.T", "renamed")...)
	db.expect("SELECT c0 FROM xt", "(renamed)")
}

package ordinary

import "strings"

const (
	orders    = "CREATE TABLE orders (id int PRIMARY KEY, item text);"
	allOrders = "SELECT * FROM orders ORDER BY id"
)

// awaitStreaming waits until the source's slot gets the changes of its database.
func (s *setup) awaitStreaming(shop *database) {
	s.Helper()
	shop.expect(s.expand("SELECT active FROM pg_replication_slots WHERE slot_name = 'NAME' AND confirmed_flush_lsn IS NOT NULL"), "(t)")
}

func outboxSurvivesMigration(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
		INSERT INTO outbox VALUES (1, 'order', 'a', 'placed', 'first')`)
	target := s.newDatabase("copy", "")
	s.connector("source", shop.debezium()+`table.include.list=public.outbox tombstones.on.delete=false transforms=outbox
		transforms.outbox.type=io.debezium.transforms.outbox.EventRouter transforms.outbox.route.topic.replacement=NAME.${routedByValue}`)
	s.connector("sink", target.jdbcSink()+`topics=NAME.order table.name.format=latest auto.create=true insert.mode=upsert pk.mode=record_key
		pk.fields=id string.output.value.column.name=event`)
	const latest = "SELECT id, event FROM latest ORDER BY id"
	target.expect(latest, "(a,first)")
	shop.exec("ALTER TABLE outbox ADD attempts int NOT NULL DEFAULT 0")
	shop.exec("INSERT INTO outbox VALUES (2, 'order', 'a', 'paid', 'second')")
	target.expect(latest, "(a,second)")
	s.restart("source")
	shop.exec("INSERT INTO outbox VALUES (3, 'order', 'b', 'placed', 'third')")
	target.expect(latest, "(a,second) (b,third)")
	var events []string
	for _, r := range s.records("NAME.order") {
		events = append(events, member(r.Value, "payload"))
	}
	if got := strings.Join(events, " "); got != `"first" "second" "third"` {
		s.Errorf("the events are %s", got)
	}
}

func changesOnlyIntoLoadedCopy(s *setup) {
	const dump = orders + "INSERT INTO orders VALUES (1, 'tea'), (2, 'mint'), (3, 'sage')"
	shop, target := s.newDatabase("shop", dump), s.newDatabase("copy", dump)
	s.connector("source", shop.debezium()+"snapshot.mode=no_data")
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.orders")
	s.awaitStreaming(shop)
	shop.exec("UPDATE orders SET item = 'lemon' WHERE id = 2; DELETE FROM orders WHERE id = 3")
	target.expect(allOrders, "(1,tea) (2,lemon)")
	s.expectFields("NAME.public.orders", "op", `"u"`, `"d"`, "tombstone")
}

func archiveKeepsDroppedPartition(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE visits (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
		CREATE TABLE oldest PARTITION OF visits FOR VALUES FROM (0) TO (10); CREATE TABLE newest PARTITION OF visits FOR VALUES FROM (10) TO (20);
		INSERT INTO visits VALUES (1, 1), (11, 11)`)
	target := s.newDatabase("copy", "")
	s.connector("source", shop.debezium()+"publish.via.partition.root=true")
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.visits tables.exclusive=true")
	const visits = "SELECT * FROM visits ORDER BY id"
	target.expect(visits, "(1,1) (11,11)")
	shop.exec("DROP TABLE oldest; INSERT INTO visits VALUES (12, 12)")
	target.expect(visits, "(1,1) (11,11) (12,12)")
	shop.exec("ALTER TABLE visits ALTER n TYPE bigint; INSERT INTO visits VALUES (13, 5000000000)")
	target.expect(visits, "(1,1) (11,11) (12,12) (13,5000000000)")
	s.copyAgain(target, "visits", "n = 0", "id = 13")
	target.expect(visits, "(1,1) (11,11) (12,12) (13,5000000000)")
}

// copyAgain runs `capture copy`. It first spoils a row of the target, so that the caller can wait until the snapshot has arrived.
func (s *setup) copyAgain(target *database, table, change, row string) {
	s.Helper()
	target.exec("UPDATE " + table + " SET " + change + " WHERE " + row)
	s.millrace("", "capture copy "+table+" --name NAME-source --url "+s.worker)
}

func copySharesTableWithApplication(s *setup) {
	shop := s.newDatabase("shop", orders+"INSERT INTO orders VALUES (1, 'tea'), (2, 'mint')")
	target := s.newDatabase("copy", orders+"INSERT INTO orders VALUES (100, 'own')")
	s.connector("source", shop.debezium())
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.orders")
	target.expect(allOrders, "(1,tea) (2,mint) (100,own)")
	s.copyAgain(target, "orders", "item = 'spoiled'", "id = 2")
	target.expect(allOrders, "(1,tea) (2,mint) (100,own)")
	target.exec("INSERT INTO orders VALUES (101, 'own')")
	shop.exec("ALTER TABLE orders ADD note text; DELETE FROM orders WHERE id = 1; INSERT INTO orders VALUES (3, 'sage', 'new')")
	target.expect(allOrders, "(2,mint,) (3,sage,new) (100,own,) (101,own,)")
}

func compactedTopicsWithPartitions(s *setup) {
	shop := s.newDatabase("shop", orders+"INSERT INTO orders SELECT i, 'old' FROM generate_series(1, 10) i")
	target := s.newDatabase("copy", "")
	s.connector("source", shop.debezium()+`topic.creation.default.replication.factor=1 topic.creation.default.partitions=5
		topic.creation.default.cleanup.policy=compact`)
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.orders")
	target.expectAs(shop, allOrders)
	shop.exec("TRUNCATE orders")
	truncated := strings.Trim(shop.rows("SELECT pg_current_wal_lsn()"), "()")
	shop.exec("INSERT INTO orders SELECT i, 'new' FROM generate_series(6, 15) i")
	target.expectAs(shop, "SELECT * FROM orders WHERE id > 5 ORDER BY id")
	target.expect("SELECT count(*) FROM orders WHERE item = 'old'", "(5)") // the sink has no truncate.enabled
	shop.expect(s.expand("SELECT confirmed_flush_lsn > '"+truncated+"' FROM pg_replication_slots WHERE slot_name = 'NAME'"), "(t)")
}

func shardsIntoOneTopic(s *setup) {
	shard := func(n string) string {
		return "CREATE TABLE customers_shard" + n + " (id int PRIMARY KEY, name text); INSERT INTO customers_shard" + n + " VALUES (1, 'of" + n + "');"
	}
	shop, target := s.newDatabase("shop", shard("1")+shard("2")), s.newDatabase("copy", "")
	s.connector("source", shop.debezium()+`transforms=shards transforms.shards.type=io.debezium.transforms.ByLogicalTableRouter
		transforms.shards.topic.regex=(.*)customers_shard(.*) transforms.shards.topic.replacement=$1customers`)
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.customers collection.name.format=customers")
	const customers = "SELECT id, name FROM customers ORDER BY name"
	target.expect(customers, "(1,of1) (1,of2)")
	shop.exec(shard("3"))
	target.expect(customers, "(1,of1) (1,of2) (1,of3)")
}

func postgresCopyWithCascade(s *setup) {
	const schema = `CREATE TABLE customers (id int PRIMARY KEY);
		CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE);`
	shop, target := s.newDatabase("shop", schema+"INSERT INTO customers SELECT generate_series(0, 10)"), s.newDatabase("copy", schema)
	s.connector("source", shop.debezium())
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.customers,NAME.public.orders schema.evolution=none")
	for _, change := range []string{"", "INSERT INTO orders SELECT i, i % 11 FROM generate_series(1, 3300) i", "DELETE FROM customers WHERE id > 0"} {
		shop.exec(change)
		target.expectAs(shop, "SELECT * FROM customers UNION ALL SELECT -id FROM orders ORDER BY 1")
	}
	target.expectAs(shop, allOrders)
}

// unwrapping returns the settings of Confluent's sink for the rows of change events, in topics that are named after their tables.
func unwrapping(target *database) string {
	return target.jdbcSink() + `auto.create=true insert.mode=upsert pk.mode=record_key delete.enabled=true transforms=row
		transforms.row.type=io.debezium.transforms.ExtractNewRecordState transforms.row.drop.tombstones=false `
}

func unwrapIntoConfluentSink(s *setup) {
	shop := s.newDatabase("shop", orders+`CREATE TABLE readings (at timestamp(6) PRIMARY KEY, n int);
		INSERT INTO orders VALUES (1, 'tea'), (2, 'mint'); INSERT INTO readings VALUES ('2026-06-15 10:00:00', 1)`)
	target := s.newDatabase("copy", s.expand("CREATE TABLE NAME_readings (at timestamp(6) PRIMARY KEY, n int)"))
	s.connector("source", shop.debezium()+converters(avro)+`transforms=route transforms.route.regex=([^.]+)\.public\.([^.]+)
		transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter transforms.route.replacement=$1_$2`)
	s.connector("sink", unwrapping(target)+converters(avro)+"topics=NAME_orders,NAME_readings")
	compare := func() {
		s.Helper()
		for _, table := range []string{"orders", "readings"} {
			target.expect("SELECT * FROM "+s.name+"_"+table+" ORDER BY 1", shop.rows("SELECT * FROM "+table+" ORDER BY 1"))
		}
	}
	compare()
	s.restart("sink")
	shop.exec(`UPDATE orders SET item = 'lemon' WHERE id = 1; DELETE FROM orders WHERE id = 2;
		INSERT INTO readings VALUES ('2026-06-15 10:00:01.123456', 2), ('2026-06-15 10:00:01.123457', 3); DELETE FROM readings WHERE n = 2`)
	compare()
}

func unwrapProtobuf(s *setup) {
	shop, target := s.newDatabase("shop", orders+"INSERT INTO orders VALUES (1, 'tea'), (2, 'mint')"), s.newDatabase("copy", "")
	s.connector("source", shop.debezium()+converters(protobuf))
	s.connector("sink", unwrapping(target)+converters(protobuf)+"topics=NAME.public.orders table.name.format=orders")
	target.expectAs(shop, allOrders)
	shop.exec("DELETE FROM orders WHERE id = 1; INSERT INTO orders VALUES (3, NULL)")
	target.expectAs(shop, allOrders)
}

package ordinary

func excludedColumnThenNewColumn(s *setup) {
	shop := s.newDatabase("shop", "CREATE TABLE users (id int PRIMARY KEY, password_hash text); INSERT INTO users VALUES (1, 'argon2-first')")
	s.connector("source", shop.debezium()+"column.exclude.list=public.users.password_hash")
	s.expectFields("NAME.public.users", "after", `{"id":1}`)
	shop.exec("ALTER TABLE users ADD nickname text, ADD active boolean")
	shop.exec("UPDATE users SET nickname = 'tea drinker', active = true; INSERT INTO users VALUES (2, 'argon2-second', 'coffee fan', false)")
	s.expectFields("NAME.public.users", "after", `{"id":1}`, `{"id":1,"nickname":"tea drinker","active":true}`,
		`{"id":2,"nickname":"coffee fan","active":false}`)
	s.expectNoneHas("NAME.public.users", "argon2")
}

func excludedBookkeepingThenNewTable(s *setup) {
	shop := s.newDatabase("shop", `CREATE TABLE schema_migrations (version text PRIMARY KEY); INSERT INTO schema_migrations VALUES ('1');
		CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)`)
	s.connector("source", shop.debezium()+"table.exclude.list=public.schema_migrations")
	s.expectFields("NAME.public.orders", "after", `{"id":1}`)
	shop.exec(`INSERT INTO schema_migrations VALUES ('2'); CREATE TABLE invoices (id int PRIMARY KEY, total int);
		INSERT INTO invoices VALUES (7, 120); DELETE FROM invoices`)
	s.expectFields("NAME.public.invoices", "op before.id after", `"c" none {"id":7,"total":120}`, `"d" 7 null`, "tombstone")
	if records := s.records("NAME.public.schema_migrations"); records != nil {
		s.Errorf("the excluded table has %d records", len(records))
	}
}

func maskPrecedesMigration(s *setup) {
	shop := s.newDatabase("shop", "CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1)")
	s.connector("source", shop.debezium()+"column.mask.with.12.chars=public.users.phone")
	s.expectFields("NAME.public.users", "after", `{"id":1}`)
	shop.exec("ALTER TABLE users ADD phone text; UPDATE users SET phone = '+1-555-0100'")
	s.expectFields("NAME.public.users", "after", `{"id":1}`, `{"id":1,"phone":"************"}`)
	s.expectNoneHas("NAME.public.users", "555-0100")
}

func sinkMaskOverTwoTopics(s *setup) {
	target := s.newDatabase("copy", "")
	const record, address = `{"type":"record","name":"R","fields":[{"name":"id","type":"int"}`, `,{"name":"address","type":"string"}`
	s.produce("NAME_customers", ".avsc", record+address+"]}", `{"id":1,"address":"1 Mill Lane"}`)
	s.produce("NAME_visits", ".avsc", record+"]}", `{"id":5}`)
	s.connector("sink", target.jdbcSink()+converters(avro)+`topics=NAME_customers,NAME_visits auto.create=true auto.evolve=true transforms=mask
		transforms.mask.type=org.apache.kafka.connect.transforms.MaskField$Value transforms.mask.fields=address transforms.mask.replacement=hidden`)
	target.expect(s.expand("SELECT * FROM NAME_customers"), "(1,hidden)")
	target.expect(s.expand("SELECT * FROM NAME_visits"), "(5)")
	s.produce("NAME_customers", ".avsc", record+address+`,{"name":"tier","type":["null","string"],"default":null}]}`,
		`{"id":2,"address":"2 Weir Road","tier":"gold"}`)
	target.expect(s.expand("SELECT * FROM NAME_customers ORDER BY id"), "(1,hidden,) (2,hidden,gold)")
}

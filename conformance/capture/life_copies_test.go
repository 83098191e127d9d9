package capture

import "strings"

// A rename without downtime adds a column, fills it and drops the old one. The connector reads that when the catalog has only the result.
func copiedColumns(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, ssn text, pin int); INSERT INTO a VALUES (1, 'secret-1', 4711000), (2, 'secret-2', 4711001);
		ALTER TABLE a REPLICA IDENTITY FULL`)
	r.watch("column.mask.with.3.chars=a.ssn", "column.exclude.list=public.a.pin")
	r.meanwhile("ALTER TABLE a ADD tax_id text NOT NULL DEFAULT '', ADD code int", "UPDATE a SET tax_id = ssn, code = pin",
		"ALTER TABLE a DROP ssn, DROP pin", "ALTER TABLE a RENAME tax_id TO tin", "INSERT INTO a VALUES (3, 'secret-3', 4711002)")
	r.wrote(5, `"tax_id":"***"`, `"tin":"***"`)
	r.says("seems to be a copy of a hidden column")
	r.startOver()
	r.wrote(8, `"tin":"***"`)
	r.lacks("secret")
	r.lacks(":471100")
	r.put("column.mask.with.3.chars=a.ssn", "column.exclude.list=public.a.pin", `column.publish.list=public\.a\.code`, "snapshot.mode=always")
	r.w.await(r.name(), "the published column", func() bool {
		all := r.c.records(r.name() + ".public.")
		return strings.Contains(string(all[len(all)-1].Value), `"code":471100`)
	})
	r.lacks("secret")
}

// The first rows of a copy may have values that are too short to prove it.
func copyThatBeginsWithShortValues(r rig) {
	r.exec("CREATE TABLE a (id int PRIMARY KEY, email text); INSERT INTO a VALUES (1, ''), (2, 'n/a'), (3, 'secret-3')")
	r.watch("column.mask.with.3.chars=public.a.email")
	r.meanwhile("ALTER TABLE a ADD mail text", "UPDATE a SET mail = email")
	r.wrote(6, `"mail":"***"`)
	r.lacks("secret")
}

// A published column is no new one after a rename, so a row in which it equals a hidden value changes nothing.
func renamedPublishedColumns(r rig) {
	r.exec("CREATE TABLE a (id int PRIMARY KEY, email text, login text, old text); INSERT INTO a VALUES (1, 'secret-1', 'ann', 'x')")
	r.watch("column.mask.with.3.chars=public.a.email")
	r.exec("ALTER TABLE a ADD nick text; UPDATE a SET nick = 'annie'")
	r.drain()
	r.meanwhile("ALTER TABLE a RENAME login TO username; ALTER TABLE a RENAME nick TO alias; ALTER TABLE a DROP old, ADD mail text",
		"INSERT INTO a VALUES (2, 'the same', 'the same', 'the same'); UPDATE a SET mail = email WHERE id = 1")
	r.wrote(4, `"username":"the same","alias":"the same"`, `"username":"ann","alias":"annie","mail":"***"`)
	r.lacks("secret")
}

func renamedPublishedMySQLColumns(r *mysqlRig) {
	r.exec(`CREATE TABLE people (id int PRIMARY KEY, email text, login text, old text);
		INSERT INTO people VALUES (1, 'secret-1', 'ann', 'x')`)
	r.start("column.mask.with.3.chars=people.email")
	r.stopped(func() {
		r.exec(`ALTER TABLE people RENAME COLUMN login TO username, DROP old, ADD mail text;
			INSERT INTO people VALUES (2, 'the same', 'the same', NULL); UPDATE people SET mail = email WHERE id = 1`)
	})
	r.wrote("people", 1, `"username":"the same"`)
	r.wrote("people", 2, `"username":"ann","mail":"***"`) // also in the old row of the update
	r.wrote("people", 0, "secret")
}

// startOver resets the offsets, and waits for the new snapshot.
func (r rig) startOver() {
	r.stop()
	r.call("DELETE", "/offsets")
	r.call("PUT", "/resume")
	r.drain()
}

// Only the snapshot has the rows, and it does not select an excluded column otherwise.
func copyInASnapshot(r rig) {
	r.exec("CREATE TABLE a (id int PRIMARY KEY, ssn text); INSERT INTO a VALUES (1, 'secret-1')")
	r.put("column.exclude.list=public.a.ssn", "snapshot.mode=initial_only")
	r.w.await(r.name(), "the first snapshot", func() bool { return len(r.c.records(r.name()+".public.")) == 1 })
	r.stop()
	r.call("DELETE", "/offsets")
	r.exec("ALTER TABLE a ADD tax_id text, ADD city text; UPDATE a SET tax_id = ssn, city = 'Lisbon'")
	r.call("PUT", "/resume")
	r.w.await(r.name(), "the second snapshot", func() bool { return len(r.c.records(r.name()+".public.")) == 2 })
	r.wrote(2, `"city":"Lisbon"`)
	r.lacks("secret")
}

func copiedTables(r rig) {
	r.exec(`CREATE TABLE keys (id int PRIMARY KEY, token text); INSERT INTO keys VALUES (1, 'secret');
		CREATE TABLE users (id int PRIMARY KEY, ssn text); INSERT INTO users VALUES (1, 'secret')`)
	r.watch("table.exclude.list=public.keys", "column.mask.with.3.chars=public.users.ssn", "publication.autocreate.mode=all_tables")
	r.meanwhile("CREATE TABLE keys_backup AS TABLE keys", "CREATE TABLE users_backup AS TABLE users",
		"CREATE TABLE dropped AS TABLE keys", "DROP TABLE dropped")
	r.says("topic of public.keys_backup lacks .* has the columns of an excluded table")
	r.wrote(2, `"table":"users_backup"`)
	r.startOver()
	r.wrote(4, `"table":"users_backup"`)
	r.lacks("secret")
	r.watch("table.exclude.list=public.keys", "column.mask.with.3.chars=public.users.ssn", "publication.autocreate.mode=all_tables",
		`signal.list=[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": ["public.keys_backup"]}}]`)
	r.w.await(r.name(), "the released table", func() bool { return len(r.c.records(r.name()+".public.keys_backup")) == 1 })
	r.meanwhile("INSERT INTO keys_backup VALUES (2, 'released')")
	r.wrote(6, `"token":"released"`)
}

func resetOfAMaskedConnector(r rig) {
	r.exec(`CREATE TABLE users (id int PRIMARY KEY, ssn text); INSERT INTO users VALUES (1, 'secret');
		CREATE TABLE keys (token text PRIMARY KEY); INSERT INTO keys VALUES ('secret')`)
	r.watch("table.exclude.list=public.keys", "column.mask.with.3.chars=public.users.ssn")
	r.meanwhile("ALTER TABLE users RENAME ssn TO tax_id; ALTER TABLE keys RENAME TO old_keys; ALTER TABLE old_keys ADD n int")
	r.startOver()
	r.wrote(2, `"tax_id":"***"`)
	r.lacks("secret")
}

// Routine migrations of a connector that hides something need no command.
func newColumnsAndTables(r rig) {
	r.exec(`CREATE TABLE users (id int PRIMARY KEY, hash text, created timestamp DEFAULT now()); INSERT INTO users VALUES (1, 'secret-1');
		CREATE TABLE migrations (version text PRIMARY KEY)`)
	r.watch("column.exclude.list=public.users.hash,public.users.created", "table.exclude.list=public.migrations",
		"column.mask.with.3.chars=public.users.phone", "publication.autocreate.mode=all_tables")
	r.meanwhile("ALTER TABLE users ADD nickname text, ADD updated timestamp, ADD phone text",
		"UPDATE users SET nickname = 'the first', updated = created, phone = 'secret'", "UPDATE users SET nickname = 'the same', hash = 'the same'",
		"CREATE TABLE invoices (id int PRIMARY KEY); INSERT INTO invoices VALUES (7); DELETE FROM invoices")
	r.wrote(6, `"nickname":"the first","updated":1`, `"nickname":"the same"`, `"after":{"id":7}`, `"before":{"id":7}`)
	r.lacks("secret")
	r.refuses("would not hide public.users.hash", `column.exclude.list=users\..*sh`)
	r.refuses("matches the column id of public.users, which is in the key", "column.exclude.list=users.id")
}

// Views stand in for the catalog of PostgreSQL 19, with a publication FOR ALL TABLES EXCEPT (TABLE payments).
func exceptedTable(r rig) {
	r.exec(`CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE payments (id int PRIMARY KEY);
		CREATE PUBLICATION cdc FOR TABLE orders; CREATE SCHEMA v19;
		CREATE VIEW v19.pg_publication AS SELECT oid, pubname, pubowner, true AS puballtables, pubinsert, pubupdate, pubdelete, pubtruncate,
			pubviaroot FROM pg_catalog.pg_publication;
		CREATE VIEW v19.pg_publication_rel AS SELECT oid, prpubid, 'public.payments'::regclass::oid AS prrelid, true AS prexcept, xmin
			FROM pg_catalog.pg_publication_rel;
		ALTER DATABASE ` + r.name() + ` SET search_path = public, v19, pg_catalog`)
	r.refuses("leaves out public.payments with its EXCEPT clause", "publication.name=cdc", "table.required.list=public.payments")
	r.put("publication.name=cdc")
	r.says("leaves out public.payments with its EXCEPT clause")
}

func copiesOfHiddenData(r *mysqlRig) {
	r.exec(`CREATE TABLE tokens (id int PRIMARY KEY, token text); INSERT INTO tokens VALUES (1, 'secret');
		CREATE TABLE users (id int PRIMARY KEY, ssn text, pin text, card text); INSERT INTO users VALUES (1, 'secret-1', 'secret-2', 'secret-3')`)
	r.start("table.exclude.list="+r.name+".tokens", "column.mask.with.3.chars=users.ssn,users.card", "column.exclude.list=users.pin")
	r.exec("CREATE TABLE tokens_backup AS SELECT * FROM tokens; CREATE TABLE users_backup AS SELECT * FROM users")
	r.drain()
	r.stopped(func() {
		r.exec(`ALTER TABLE users ADD tax_id text, ADD city text; UPDATE users SET tax_id = ssn, city = 'Lisbon'; ALTER TABLE users DROP ssn;
			ALTER TABLE users RENAME COLUMN card TO pan; CREATE TABLE dropped AS SELECT * FROM tokens; DROP TABLE dropped`)
	})
	r.w.says(r.name, "tokens_backup lacks .* has the columns of an excluded table")
	r.stopped(func() {
		r.call("DELETE", "/offsets")
		r.exec("ALTER TABLE users ADD code text; UPDATE users SET code = pin")
	})
	r.wrote("users", 3, `"tax_id":"***"`) // also in the old row of the update
	r.wrote("users", 2, `"city":"Lisbon"`)
	r.wrote("users", 1, `"pan":"***"`)
	r.wrote("users_backup", 2, `"ssn":"***"`)
	for _, table := range []string{"users", "tokens", "dropped"} { // each is also the prefix of its backup's topic
		r.wrote(table, 0, "secret")
	}
}

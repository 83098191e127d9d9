package capture

import "strings"

// Only a and the partition have a key column that the log lacks in a deletion.
func keysOutsideTheIdentity(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, k int NOT NULL); CREATE TABLE b (LIKE a); ALTER TABLE b REPLICA IDENTITY FULL;
		CREATE TABLE c (LIKE a, PRIMARY KEY (id, k)); CREATE TABLE d (LIKE a INCLUDING ALL);
		CREATE TABLE e (LIKE a INCLUDING ALL) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF e DEFAULT;
		ALTER TABLE e REPLICA IDENTITY FULL`)
	r.watch("table.include.list=public.[a-e]", "message.key.columns=public.[abce]:k")
	r.says("Deletions from public.a, public.part get a wrong key.*REPLICA IDENTITY FULL")
}

// With REPLICA IDENTITY FULL, the log does not mark the key.
func keyAheadOfTheLog(r rig) {
	r.exec("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (n int, id int PRIMARY KEY); CREATE TABLE c (LIKE a INCLUDING ALL)")
	r.watch("replica.identity.autoset.values=.*:FULL")
	r.meanwhile("INSERT INTO a VALUES (1); INSERT INTO b VALUES (2, 2)", "ALTER TABLE a RENAME id TO key; INSERT INTO a VALUES (3)",
		"ALTER TABLE b DROP id, ADD other serial PRIMARY KEY")
	var keys []string
	for _, record := range r.c.records(r.name() + ".public.") {
		keys = append(keys, string(record.Key))
	}
	if got := strings.Join(keys, ";"); got != `{"id":1};{"key":3};` {
		r.t.Errorf("the keys are %s", got)
	}
	r.says("changes have no key.*table: public.b")
	r.meanwhile("INSERT INTO c VALUES (4); DROP TABLE c")
	r.says("changes have no key.*table: public.c")
}

package capture

// Only a and the partition have a key column that the log lacks in a deletion.
func keysOutsideTheIdentity(r rig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, k int NOT NULL); CREATE TABLE b (LIKE a); ALTER TABLE b REPLICA IDENTITY FULL;
		CREATE TABLE c (LIKE a, PRIMARY KEY (id, k)); CREATE TABLE d (LIKE a INCLUDING ALL);
		CREATE TABLE e (LIKE a INCLUDING ALL) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF e DEFAULT;
		ALTER TABLE e REPLICA IDENTITY FULL`)
	r.watch("table.include.list=public.[a-e]", "message.key.columns=public.[abce]:k")
	r.says("Deletions from public.a, public.part get a wrong key.*REPLICA IDENTITY FULL")
}

// Package postgres is the source that reads the changes of a PostgreSQL database from its write-ahead log. It has the class name, the
// settings, the records and the offsets of Debezium's connector. Package capture has the terms, and the rules for every database.
//
// A session connects, checks the publication and the slot, and then either runs one transaction of a snapshot or streams the WAL.
// While it streams, its own connection for queries reads only the catalog, and takes no lock of a table; the second read of
// reread.go is the one exception. All other queries run in the background, on connections of their own (background.go).
//
//	decide, without I/O   position.go  runs.go  stream.go  chunk.go  listing.go  identity_conflict.go  gap.go  migration.go  hidden.go
//	talk to the server    session.go  catalog.go  publication.go  slot.go  wal_fingerprint.go  snapshot.go  wal_reader.go  incremental.go
//	                      reading.go  background.go  admit.go  reread.go  log_end.go  shape.go  reader.go
//	talk to the user      config.go  probe.go  probe_columns.go  inspect.go  identity.go  progress.go
//
// The task confirms only positions that the worker has stored. So a slot that is ahead of the stored position proves that changes are
// missing.
package postgres

// Package mysql is the source that reads the changes of MySQL and MariaDB from the binary log. It has the class names, the settings,
// the records and the offsets of Debezium's two connectors. Package capture has the terms, and the rules for every database.
//
// A session chooses a server, checks that its log continues from the position, and streams that log. The server may purge its
// log, so snapshots run during streaming, without locks; window.go explains why that is correct. Each table map event describes its rows,
// so there is no schema history.
//
//	log ─ events ─► stream.go ─ committed changes ─► change.go ─ records ─► Poll
//	                (transaction_buffer.go)             │ keys                ▲
//	table ─ chunk_reader.go ─ chunks ─────────────► window.go ─ other rows ───┘
//
//	decide, without I/O   position.go  lists.go  stream.go  transaction_buffer.go  xa.go  change.go  ddl.go  window.go  gap.go  table.go  format.go
//	                      account.go  tableset.go  divergence.go  interruptions.go  replication.go  migration.go  creation.go
//	run a task            task.go  failover.go  session.go  follow.go  stream_env.go  copy.go  chunk_reader.go  log_end.go  listing.go
//	talk to the server    dial.go  link.go  server.go  history.go  fence.go  fence_mariadb.go  catalog.go  reading.go  retention.go  reader.go
//	talk to the user      config.go  probe.go  inspect.go  progress.go
//
// A gap fails the task, or starts snapshots of its tables if snapshot.mode allows that.
package mysql

// Package mysql is the source that reads the changes of MySQL and MariaDB from the binary log. It has the class names, the settings,
// the records and the offsets of Debezium's two connectors. Package capture has the rules that hold for every database.
//
// A session chooses a server, checks that its log continues from the position, and follows that log. The server may purge its
// log, so tables are copied beside it, without locks; window.go says why that is right. Each table map describes its rows, so there is
// no history of schemas.
//
//	log ─ events ─► stream.go ─ committed changes ─► change.go ─ records ─► Poll
//	                (body.go holds them back)           │ keys                ▲
//	table ─ copier.go ─ chunks ───────────────────► window.go ─ other rows ───┘
//
//	decide, without I/O   position.go  lists.go  stream.go  body.go  xa.go  change.go  ddl.go  window.go  gap.go  table.go  format.go
//	                      account.go  tableset.go  doubt.go  setback.go  replication.go  migration.go  creation.go
//	run a task            task.go  failover.go  session.go  follow.go  surroundings.go  copy.go  copier.go  lookout.go  listing.go
//	talk to the server    dial.go  link.go  server.go  history.go  fence.go  fence_mariadb.go  catalog.go  reading.go  retention.go  reader.go
//	talk to the user      config.go  probe.go  inspect.go  progress.go
//
// A gap is a part of the history whose rows the log cannot give. It fails the task, or has its tables copied if snapshot.mode says so.
package mysql

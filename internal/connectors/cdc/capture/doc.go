// Package capture has the code that the change data capture (CDC) sources share. Each database has a subfolder.
//
// One goroutine of a task runs sessions, one after the other, and passes batches to Poll, each with a position. That position is all
// that a session leaves to the next, so a lost connection and a restart of the worker take the same path. Three rules hold for
// every database:
//
//   - Other work never blocks the log reader. Snapshot chunks, statements that may wait for a lock, and the user's SQL run in a [Background].
//   - The lag is measured against the end of the server's log, on a connection of its own, and never by the absence of data.
//   - Memory for a large row is reserved before the row is read, and the reservation goes to Poll with its batch.
//
// # Terms
//
// These terms also apply in the subfolders.
//
//   - The log is PostgreSQL's write-ahead log (WAL) or MySQL's binlog.
//   - A session lasts from a connection to the database until its failure or the end of the task.
//   - A position is the task's source offset: a point in the log, and the state that must survive a restart.
//   - A snapshot reads the existing rows of a table. Messages and `millrace capture copy` call it a copy. A blocking snapshot runs
//     before streaming continues, and an incremental snapshot runs in chunks during streaming. A [Job] is its remaining work.
//   - A listing is the result of one query of the catalog for the database's tables.
//   - A gap is a range of changes that the log can no longer provide.
//   - A finding is a problem that the task reports to the user, with its remedy.
//   - A [Divergence] records that a table and its topic may differ. Stored offsets call it a doubt.
//   - A [Break] is what readers of the topic learn of a divergence. It lasts until a whole snapshot has followed it.
//   - A hidden column or table is one that a setting masks or excludes. An [Exposure] is a schema change after which a sink's
//     setting no longer matches such a column.
//   - A held table gets no automatic snapshot, because it may have hidden data. A silenced table is a held table whose changes
//     are dropped too.
//
// # Files
//
//	sessions and batches   task.go  config.go  periodic.go  background.go
//	snapshots              job.go  signal.go  chunk_size.go
//	schema changes         migration.go  divergence.go  hold.go  exposure.go
//	breaks                 breaks.go  breaks_watch.go  copies.go
//	status and lag         progress.go  warnings.go  lag.go  lag_monitor.go  watchdog.go
package capture

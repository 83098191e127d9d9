// Package capture has what the sources that read a database's log share. Each database has a subfolder.
//
// One goroutine of a task runs sessions, one after the other, and hands batches to Poll, each with a position. That position is all
// that a session leaves to the next, so a lost connection and a restart of the worker take the same path. Three rules hold for
// every database:
//
//   - Side work never blocks the log. Chunks of a copy, statements that may wait for a lock, and the user's SQL are errands.
//   - The lag is measured against the end of the server's log, on a connection of its own, and never by the absence of data.
//   - A large row is reserved before it is read, and its reservation goes to Poll with its batch.
//
// The files:
//
//	sessions and batches   task.go  config.go  duty.go  errand.go
//	copies of tables       job.go  signal.go  pace.go
//	schema changes         migration.go  doubt.go  hold.go  exposure.go
//	the report             progress.go  warnings.go  lag.go  lookout.go  vigil.go
package capture

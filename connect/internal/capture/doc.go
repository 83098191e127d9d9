// Package capture is the source that reads the changes of a PostgreSQL database from its write-ahead log. It has the class name, the
// settings, the records and the offsets of Debezium's connector.
//
// One goroutine of the task runs sessions, one after the other. A session connects, checks the publication and the slot, and then
// either copies tables (one run of the snapshot) or follows the log. It hands batches to Poll, each with a position. That position is all
// that a session leaves to the next, so a lost connection, the end of a run and a restart of the worker take the same path.
//
//	decide, without I/O   position.go  runs.go  stream.go  chunk.go  signal.go  listing.go  gap.go
//	talk to the server    session.go  catalog.go  publication.go  slot.go  trail.go  snapshot.go  follow.go  incremental.go
//	talk to the user      config.go  probe.go  inspect.go  large.go  identity.go  progress.go  warnings.go  lookout.go  vigil.go
//
// The task confirms only positions that the worker has stored. So a slot that is ahead of the stored position proves that changes are
// missing.
package capture

// Package backup copies a Kafka cluster into a store, as a series of restore points ("points").
//
// The backup is a client, and writes nothing at the source. One goroutine fetches batches (copy.go), collects them in packs (pack.go),
// and at intervals writes a point (point.go). For a point it makes attempts (attempt.go). Each step of an attempt asks all brokers at
// once, and ends before the next begins:
//
//	metadata → probe → log starts → stable offsets →
//	    [hold]  A: high watermarks → transactions → offsets of groups → transactions → B: high watermarks  [release]
//	→ end of the schemas → copy up to B → metadata from every broker
//
// Partitions end at B. If no commit marker lies between A and B, and no commit is under way in either list, every commit is wholly
// before A or wholly after B. The hold only makes that likely; no rule relies on it. cut.go evaluates what an attempt has seen.
//
//	rule                                                                      without it
//	1   No commit marker lies between A and B.                                split transactions
//	2a  The first list has no PrepareCommit.                                  duplicates
//	2b  Nor has the second.                                                   lost output
//	2c  No offset is unstable. Kafka 3 applies offsets after the commit.      duplicates
//	3a  Every coordinator has answered the probe, so the lists are complete.  split transactions
//	3b  No coordinator has moved since.                                       split transactions
//	4a  Offsets are read before B.                                            lost output
//	4b  Log starts are read before offsets. Kafka Streams purges its input.   unread records are missing
//	5a  Topics that store positions end at A (positions.go).                  a connector skips records
//	5b  Schemas end after B.                                                  a record without its schema
//	6a  Topic ids, partitions and leader epochs have not changed.             split transactions
//	6b  Every broker confirms that. A deposed leader reports an old end.      split transactions
//	7   What the attempt fetches has no gap.                                  a compacted key is lost
//	8a  A new copy begins for a new topic id,                                 other records at an offset
//	8b  after truncation at the source (KIP-320),                             other records at an offset
//	8c  when the log start has passed the copy's end,                         records are missing
//	8d  and at a gap, after being incomplete for delete.retention.ms.         a deleted key is back
//	9   A loose point takes starts, offsets and positions from an earlier     lost output
//	    attempt, whose ends the stable offsets have passed.
//
// An attempt that breaks rules 1 to 3 can give a loose point. One that breaks rule 6 or 7 is void. model_test.go runs the writer against
// a seeded source, and shows that each rule is needed.
//
// The writer does not trust its store. Before each point it reads back the small objects that the point builds on, and writes lost ones
// again (guard.go). Two more goroutines list the store hourly and read the newest point at intervals (upkeep.go). They hand damage to the
// writer, which gives up the broken copies (repair.go). A point that needs a known loss is never exact or loose. bad_day_test.go harms
// any one object or answer, and compares what the commands say with what a restore gives.
//
// Each point is preceded by the erasures that its records contain (erasures.go), and its settings have the dead letters (letters.go).
//
// format.Read alone decides what a failed read means: the object is lost, archived or unreadable, or the store fails. Readers report the
// first three, and the writer adds objects for them. None of them lets a point expire (spare.go, bad_month_test.go).
//
// format.Scan alone decides which offsets such objects take from a point. A restore, its plan, a proof and Verify all run it. `status`
// and expiry cannot read every point, so they decide by listings and checks, and may distrust a whole point (restorable.go).
// bad_life_test.go compares them all with restores, while several objects are bad and the writer goes on.
package backup

// Package sharepartition leads share partitions (KIP-932): it keeps the delivery state of records, of which members of share groups acquire
// some, process them, and acknowledge them.
//
//	           a member acquires the record          accept
//	available ──────────────────────────────▸ acquired ─────────────────▸ acknowledged
//	    ▴                                       │    │  reject, or release
//	    │  release, the lock expires,           │    │  at the delivery limit
//	    └───────────────────────────────────────┘    └─────────────────▸ archiving ──▸ archived
//	       or the member disconnects                                        │
//	                                                                        ▾
//	                                                               dead-letter queue (KIP-1191)
//
// State has the states of the records of one partition for one group. It is a pure decider (state.go, acquire.go, acknowledge.go).
// Neighbouring records in the same state are one run, so a batch that is acknowledged as a whole costs as much as one record. A partition is the
// actor around a State (partition.go, fetch.go, dead_letters.go). The Manager has the partitions and the share sessions.
//
// # What is stored
//
// Acquisitions are not stored: after a change of the leader the records are available again. An acknowledgement takes effect, and is
// answered, after its state was stored. If that fails, the record stays acquired until its lock expires. An expired lock takes effect first and
// is stored afterwards.
//
// A write that failed may have been stored. The next one can then have a lower start offset, which the share coordinator ignores: it has
// dropped the states of the records between the two.
//
// A partition has one write under way at a time. The next write contains all acknowledgements that arrived meanwhile. So the share coordinator
// receives the writes in order, and few of them. If it does not respond, acknowledgements fail after writeTimeout; other partitions are not
// affected.
//
// # The retry delay
//
// With share.retry.backoff.ms, a record that a failed delivery makes available has a due time, and is not acquired before it (retry.go).
// Due times are not stored, so the stored state stays Kafka's. A new leader counts the delays from the start of its leadership. A record
// is then late by at most one delay, and no wall clock is involved.
//
// # Extended retries
//
// Unless the user has set a delivery limit, a record that reaches the default one is not archived. It waits and is retried, until the group
// has accepted another record or an hour has passed (extended.go). It returns from archiving to available if its dead letter cannot be stored.
// A group without a dead-letter queue has its letters in an internal topic (internal_letters.go).
//
// # Fetches that wait
//
// A fetch that finds no records waits on each of its partitions. New records in the log, released records and the end of another fetch wake the
// first waiting fetch, then the next one while there are records. So one new record wakes one of two hundred members.
//
// # Memory
//
// A share partition is dropped when its group has no sessions on this node and its state is stored; only due times stay until they
// have passed. While fetches wait, a partition has one watch of its log, and no goroutine. It has at most maxRuns runs.
package sharepartition

// Package commitlog is the log of one partition: a directory of segments with its leader epochs and its producer state. It appends,
// reads, flushes, truncates, recovers and verifies. It starts no goroutine and owns no timer.
//
// A log is a sequence of segments (package segment). Appends go to the last one, the active segment. Four offsets describe its state:
//
//	start ......... recovery point ......... flushed ......... end
//	  |                   |                     |               |
//	  first record        below: durable        below: data     offset of the next record
//	  that can be read    with indexes, epochs  durable
//	                      and snapshots
//
// Invariant: recovery point <= flushed <= end, start <= end. Records between flushed and end may be lost in a power loss. Package
// replica decides whether they may be shown to consumers or acknowledged.
//
// # Terms
//
//   - The owner of a log is the code that has opened it, normally package logdir.
//   - The journal is the write-ahead log of a log directory: it makes the appends of many logs durable with one fsync.
//   - The flushed offset is the offset below which the batches are durable. The durable floor is the offset up to which a log is known to
//     have been fsynced.
//   - Damage is the corruption or loss of records that were once durable (errors.go).
//   - An unknown range is the offsets between two good batches that corrupt bytes separate.
//   - A hole is a range of offsets that is missing between two segments.
//   - To seal a segment is to write its indexes in their final form.
//   - A scrub is a background read of the whole log that verifies its batches. A batchChain checks that the offsets and the leader epoch of
//     each batch continue those of the previous batch.
//   - A pass (cleanerPass) is one run of the log cleaner over a log. It collects the last offset of each key up to the offset
//     keysCollectedTo, and then rewrites the segments below that offset.
//   - A spilled producer is one whose state was moved from memory to a file (spill.go).
//   - An interim snapshot is a producer snapshot whose offset is not the base offset of a segment. The next snapshot replaces it.
//   - A log is tiered if object storage has its records below the log start offset.
//   - dirSeq counts the changes of the entries in the log's directory, so that a flush knows whether to fsync the directory.
//
// The sections below define hot and cold logs, linked partitions and the opened record.
//
// # Files
//
// A partition's directory is byte-compatible with Kafka's:
//
//	00000000000000000000.log ...         segments, see package segment
//	00000000000000004711.snapshot        producers before offset 4711 (producer_snapshot.go)
//	00000000000000004711.gaps            replicated batches below offset 4711 may have gaps, which are not damage (gaps.go)
//	00000000000000004711.unflushed       a gap between segments from offset 4711 on is from a power loss (unflushed.go)
//	00000001800000000000.generation      only in a linked or promoted partition: which copy of its source this is (linked.go)
//	leader-epoch-checkpoint              which epoch began where (epochs.go)
//	millrace-segments                    the closed segments of a compacted log (segment_record.go)
//	millrace-txn-checksums               the checksums of the transaction indexes (txn_checksums.go)
//	partition.metadata                   the topic's id (checkpoint.go)
//	producers.spill                      producers that do not fit in memory; rebuilt at every start (spill.go)
//	00000000000000004711.timeindex.tmp   a time index while it is rebuilt (segment/rebuild.go)
//	snapshot.tmp                         a snapshot of many producers while appends write it (producer_snapshotting.go)
//	restart.tmp                          the new empty segment during a full truncation (truncate.go)
//
// # Hot and cold
//
// A log that is in use is hot: its segment list, leader epochs and producer state are in memory (hotState). A log that is not in use
// frees that memory (Cool) and keeps only its offsets and sizes; it is then cold. Its next use wakes it, which reads the state back from the
// files. After a clean shutdown a log begins cold (OpenCold), so a node with many partitions starts without touching their files.
//
// Opening a cleanly closed log lists its files, and reads only the epochs, the newest producer snapshot, and the last index entries
// of the first and the active segment. The indexes of the other segments are checked at their first use, which may be by retention or
// a truncation. So the timestamps of a segment are read only through the functions of index_rebuild.go, which rebuild a corrupt index
// and continue. A deletion or an answer needs timesOf or timesOfLocked, which also check that the time index is complete.
//
// # Bad batches
//
// A header influences a result only if its batch passes the CRC, and its offsets lie between those of its neighbours. segment.Batches
// applies that rule, and batchScan (batches.go) wraps it. Only the answers that depend on an unknown range fail:
//
//   - A read ends before the range, and a read of it fails. So followers stop there. Compaction fails there too.
//   - A search by timestamp fails if it would have to pass the range.
//   - A rebuilt index omits the range. Retention then ages it by the modification time of its segment.
//   - A replay that passes the range leaves the producer state unknown (unknown_producers.go).
//
// # After a crash
//
// Everything below the recovery point is trusted, with its indexes. Everything above is read batch by batch (recover.go). Recovery
// checks the CRCs. Since the first 17 bytes of a batch lie outside of its CRC, it also checks that each batch continues the previous
// one (batchChain in scrub.go): offsets are consecutive, also from segment to segment, lengths lead to the next batch, and epochs
// agree with the epoch file, which is made durable together with the batches. A bad batch above the durable floor is a torn write,
// and the log is truncated there. Below the durable floor it is damage, and nothing is truncated. The log then opens only if its end and its
// epochs are still known: the unknown range must end at or below the durable floor, and the epoch file must cover it. Before the
// owner truncates a log, it lowers the durable floor and the recovery point in the checkpoint.
//
// Both compaction and a crash can leave gaps between offsets; the topic's cleanup.policy decides which it was. A caller that opens a
// log without knowing the policy sets Options.PolicyUnknown, and calls ResolveGap later. The policy may have changed, so gaps below
// the offset up to which the log was once compacted (Options.Compacted) are never damage. If a power loss has left a gap between
// segments, the log is truncated there under any policy (unflushed.go).
//
// Indexes are rebuilt above the recovery point. Below it, each entry that is used is compared with the batch that it points to, and
// an index that contradicts its segment is rebuilt then (index_rebuild.go). What a killed process wrote and did not fsync is fsynced
// before a new process relies on it. Producer state and transaction indexes are replayed from the newest snapshot that can be trusted
// (replay.go). A transaction index that does not match its checksum is rebuilt before it is used, and one without a checksum is
// checked then (txn_checksums.go, txn_rebuild.go). A scrub
// compares the transaction indexes with the markers and rebuilds a wrong index (txn_audit.go).
// Compaction does the same before it relies on them (clean_audit.go).
//
// # Compaction
//
// Clean keeps the last record of each key (clean.go), in passes that need no more memory than a KeyMap has (keymap.go).
// clean_batch.go filters each batch, clean_txns.go tracks the aborted transactions, and clean_swap.go replaces the old segments with
// the new ones. From then on, gaps below Log.compactedBelow are not damage.
//
// # Copies of other clusters
//
// A linked partition mirrors a partition of another cluster, the source: its leader copies the source's batches. The leader appends
// as a follower does, with the offsets and epochs of the source (linked.go). Promotion makes the partition take writes of its own;
// the leader then appends a control record, the opened record. That record ends the copy and clears the producer state: on the
// leader, on followers and in every replay.
//
// # Locks
//
// Log.mu serializes changes of the log. It is held across writes to files. Flushes and checkpoints fsync without it. It is held
// across an fsync where the order of changes matters, for example when retention makes the snapshots durable that replace what it
// deletes, at the first roll of unflushed records, before the append of copied gaps, in a truncation, and in the rebuild of an index.
// Activity shows a watchdog what the holder of mu is doing.
//
// Log.viewMu guards what readers see, and is held for a few instructions. A reader takes only viewMu, and checks afterwards that the
// files which it has read are still those of the log (consistent_read.go). It waits for mu while a truncation removes files.
//
// txnRebuilder.checkMu is taken before mu.
//
// Log.epochFileMu is held while the epoch file is written, and is taken before viewMu.
package commitlog

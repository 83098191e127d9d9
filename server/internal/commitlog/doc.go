// Package commitlog is the log of one partition: a directory of segments with its leader epochs and its producers,
// appended to, read, flushed, cut, recovered and verified. It starts no goroutine and owns no timer.
//
// A log is a sequence of segments (package segment). Appends go to the last one, the active segment. Four offsets describe its state:
//
//	start ......... recovery point ......... flushed ......... end
//	  |                   |                     |               |
//	  first record        below: durable        below: data     offset of the next record
//	  that can be read    with indexes, epochs  durable
//	                      and snapshots
//
// Invariant: recovery point <= flushed <= end, start <= end. Records between flushed and end may be gone after a
// power loss; how far they may be shown or acknowledged is decided above (package replica).
//
// A partition's directory is byte-compatible with Kafka's:
//
//	00000000000000000000.log ...         segments, see package segment
//	00000000000000004711.snapshot        producers before offset 4711 (producer_snapshot.go)
//	00000000000000004711.gaps            only in a copy with gaps: they are no damage below offset 4711 (gaps.go)
//	00000000000000004711.unflushed       only until a clean stop: a hole from offset 4711 on is a torn tail (unflushed.go)
//	00000001800000000000.generation      only in a linked or promoted partition: which copy this is (linked.go)
//	leader-epoch-checkpoint              which epoch began where (epochs.go)
//	partition.metadata                   the topic's id (checkpoint.go)
//	producerTable.spill                      producers that do not fit in memory; rebuilt at every start (spill.go)
//	00000000000000004711.timeindex.tmp   a time index while it is rebuilt (segment/rebuild.go)
//	snapshot.tmp                         a snapshot of many producers while appends write it (producer_snapshotting.go)
//
// # Hot and cold
//
// What a log needs to work (segment list, epochs, producers) hangs on one pointer. A log that is not used gives it
// up (Cool) and keeps a few numbers; the first touch reads it back. After a clean stop a log begins cold
// (OpenCold), so a node with many partitions starts without touching their files.
//
// Opening a clean log lists its files, and reads only the epochs, the newest producer snapshot, and the index ends of the first and the
// active segment. The indexes of the other segments are checked at their first use, which may be by retention or a truncation. So the
// timestamps of a segment are read only through timesOf and timesOfLocked, which rebuild a corrupt index and continue (index_rebuild.go).
//
// # After a crash
//
// Everything below the recovery point is trusted, with its indexes. Everything above is read batch by batch (recover.go). Recovery
// checks the CRCs, and also the chain (scrub.go), since the first 17 bytes of a batch lie outside of its CRC: offsets continue, also
// from segment to segment, lengths land on the next batch, and epochs agree with the epoch file, which is made durable with the
// batches. A bad batch above the durable floor is a write that the crash tore, and the log ends there. Below the floor it is damage:
// nothing is cut, and the log does not open. Before it truncates a log, the owner lowers the floor and the recovery point of the
// checkpoint.
//
// Both compaction and a crash can leave gaps between offsets; the topic's policy decides which it was. A caller that opens a log
// without knowing the policy sets Options.PolicyUnknown, and calls ResolveGap later. The policy may have changed: gaps below the offset up
// to which the log was once compacted (Options.Compacted) are never damage. A gap between segments that a power cut has left is
// cut under any policy (unflushed.go).
//
// Indexes are rebuilt above the recovery point. Below it, each entry that is used is compared with the batch that it points to, and an
// index that contradicts its segment is rebuilt then (index_rebuild.go). What a killed process wrote and did not sync is synced before a new
// process relies on it. Producers and transaction indexes are replayed from the newest snapshot that can be trusted (replay.go).
// A scrub compares the transaction indexes with the markers, and rebuilds a wrong one (txn_audit.go). So does compaction before it
// relies on them (clean_audit.go).
//
// # Compaction
//
// Clean keeps the last record of each key (clean.go), in passes that need no more memory than a KeyMap has (keymap.go).
// clean_batch.go decides what becomes of a batch, clean_txns.go which transactions count, and clean_swap.go puts the new
// segments in the place of the old ones. Log.compactedBelow is the offset below which gaps are no damage from then on.
//
// # Copies of other clusters
//
// The leader of a linked partition appends as a follower does, with the offsets and epochs of the source (linked.go). An opened record
// ends the copy, and with it all that the log knows of producers: on the leader, on followers and in every replay.
//
// # Locks
//
// Log.mu serializes changes of the log. It is held across writes to files, and across a sync only when retention makes the snapshots
// durable that replace what it deletes, or when the order of changes matters: at the first roll of unflushed records, in a truncation,
// and in the rebuild of a transaction index.
// Log.viewMu guards what readers see, and is held for a few instructions. A reader takes only view, and checks afterwards that its
// files are still those of the log (consistent_read.go). It waits for mu while a truncation removes files.
// Log.epochFileMu is held while the epoch file is written, and is taken before view. Activity shows a watchdog what the holder of mu does.
package commitlog

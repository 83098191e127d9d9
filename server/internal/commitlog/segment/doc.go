// Package segment implements one segment of a log: a file of record batches and its three indexes.
//
// Four files share a name, the 20 digits of the base offset (the offset of the first record):
//
//	00000000000000004711.log        record batches back to back
//	00000000000000004711.index      offset  -> position of a batch     (OffsetIndex)
//	00000000000000004711.timeindex  time    -> offset                  (TimeIndex)
//	00000000000000004711.txnindex   aborted transactions, if any       (TxnIndex)
//
// Some segments have a fifth file, 00000000000000004711.snapshot: the state of the producers before offset 4711. A further suffix
// marks a transient file: .deleted waits to be unlinked, .cleaned is unfinished compaction output, .swap is complete compaction
// output that replaces the segments it covers, and .tmp is a time index that is being rebuilt.
//
// Handles, one for each log directory, keeps only the most recently used files open. The indexes of a segment are written late (when a page
// of entries is full, when the segment is sealed, or for a checkpoint), since recovery rebuilds what a crash loses.
//
// Batches is the only way in which a log reads headers from a segment. It skips corrupt bytes as an UnknownRange (batches.go).
//
// # Terms
//
//   - A file is pinned, and so stays open, between Handle.Acquire and Handle.Release.
//   - The tail of a file is its last appended bytes while they are buffered in memory and not yet written (buffered_appends.go).
//   - To seal a segment is to write its indexes in their final form.
//   - The journal is the write-ahead log of the log directory (package logdir).
package segment

// Package logdir makes the logs in one log directory durable, and recovers them after a stop or a crash.
//
// It knows a log by its name and topic id, and nothing about leaders, followers or requests. The replica that owns a log appends to
// it and requests an fsync. The directory notifies the owner when more of the log is flushed, which means durable.
//
// # Terms
//
//   - A round is one group commit. It makes everything durable that was appended while the previous round ran (sync.go).
//   - The backlog is what the next round has to fsync. Writers wait while it is full (package backlog).
//   - The journal is the directory's write-ahead log. One fsync of it makes the small appends to many logs durable (journal.go). It
//     has two files, its halves. A drain fsyncs the logs that depend on a full half, so that the half can be reused
//     (journal_drain.go). A run is one use of a half, from a switch to it until the next switch. A frame is the unit that the journal
//     writes and checksums, and has entries of many logs.
//   - A direct sync is an fsync of the segment files themselves, for the logs that a round does not write to the journal
//     (sync_direct.go). A full round is one that begins while no direct sync runs.
//   - The durable floor of a log is the offset up to which the log is known to be fsynced. One file has the durable floors of all
//     logs (durable_floor.go). An end marker in that file cancels the earlier entries of a log, there and in the journal.
//   - Damage means that flushed records are corrupt or missing. A torn write is an incomplete write that a crash has left above the
//     durable floor.
//   - The manifest summarizes all logs at a clean shutdown, so that the next start need not open them (manifest.go).
//   - The reserve is a file that only occupies space. WithReserve deletes it when an essential write finds the disk full (free_space.go).
//   - A stray log is a partition's directory that was renamed instead of deleted, so that an operator can recover its records.
//   - The compaction basis of a log records what compaction has removed from it (compaction_basis.go).
//   - A cache mark records that a log may have records that were acknowledged without an fsync (cache_mark.go).
//   - A start is a startup of the broker. A replica claims its log then, when the metadata assigns that replica to this broker (Set.Claim).
//
// The drawing shows what each call leads to:
//
//	owner                          Dir                                       disk
//	BeforeWrite, append ─────────► segment, or its buffer in memory under load
//	QueueSync, StartSync ────────► round ─┬─ small appends of many logs ───► journal      one synchronous write
//	                                      └─ direct sync of the other logs ► segments in parallel, then durable floor
//	Notices.Flushed ◄───────────── end of the journal's fsync, or of the direct sync
//	                               background writer ──────────────────────► segments, without an fsync
//	                               a half of the journal is full ──────────► segments, then durable floor (drain)
//	                               timers ─────────────────────────────────► checkpoints
//	Stop, Close ─────────────────► closed logs ────────────────────────────► manifest, clean-shutdown marker
//	Set.Claim ◄─────────────────── Set.Load ◄─────────────────────────────── manifest, or journal + durable floor + segments
//
// The packages below this one do the periodic work on a directory's logs: retention deletes, cleaner compacts, scrub verifies.
//
// # What a crash can do
//
// The CRC says whether a batch is bad. Whether a bad batch is damage or a torn write depends on whether it was acknowledged, and the
// durable floor records that. A round writes the small appends to the journal. For the other dirty logs it starts a direct sync,
// which does the following, in order:
//
//  1. It fsyncs these logs, and the durable floor entries of the previous direct sync.
//  2. It writes durable floor entries for these logs.
//  3. It notifies the owners, which advance their high watermarks and respond to requests.
//
// The logs that went to the journal get their durable floor entries from a timer (durable_floor_queue.go), so their owners are
// notified as soon as the journal is fsynced. The next round does not wait for the direct sync. But until the direct sync ends,
// rounds only write the appends of other logs to the journal.
//
// So acknowledged data is always fsynced, in its log or in the journal. Its durable floor entry is fsynced after 50 ms, or when
// the direct sync that runs at that time has ended. Until then the entry is in the page cache, or the journal serves as the durable
// floor. A start replays the journal into the logs, and fsyncs them before it opens them.
//
//   - The process is killed. The page cache survives, so the durable floors are complete, and so are the logs together with the
//     journal. What a log had buffered beyond that was not acknowledged. A bad batch above the durable floor was never acknowledged
//     with durability=disk, and is truncated.
//   - The power fails. Fsynced data survives. The durable floor entries of the last round may be missing or torn, which lowers a
//     durable floor; an entry never claims more than was fsynced before it was written. Recovery keeps every good batch, also above
//     the durable floor, so acknowledged data is complete. A torn write is truncated. So is everything that follows a hole between
//     segments above the durable floor. That holds for a compacted log too, because the log writes a marker file before such a hole
//     can arise (commitlog/unflushed.go). The journal may have any subset of the last round's frames, which is not damage either
//     (journal_missing.go).
//   - A bit flips in a log, or the disk confirms an fsync that it has not done. That leaves a bad batch below the durable floor,
//     which is damage. The log goes offline, nothing is truncated, and the broker logs what to do. The other logs are served.
//   - A log has different records than the journal at the same offset, and they are not from a later leader epoch. That is damage too
//     (journal_compare.go).
//   - A bit flips in the file of durable floors. That entry is ignored with a warning, and the one before it applies. A lower durable
//     floor detects less damage. If the entry was that of a truncation, the durable floor may be too high, and the log is then
//     reported as damaged.
//   - A bit flips in the journal. That frame is ignored with a warning. Nothing is lost if the logs have its bytes; after a kill they
//     have all but the last five seconds. Otherwise a later frame of the log, or its durable floor, reveals the gap as damage.
//   - A crash interrupts retention or DeleteRecords. The new log start offsets are saved, in one durable write for the directory,
//     before any segment below them is renamed. So a log that begins above its saved start offset has lost segments. Reads of those
//     offsets are refused and logged.
//   - Files of a log are removed. While the node runs, the next round, drain, checkpoint, append or retention pass notices that the
//     active segment is missing, and takes only that log offline, since the disk works. At a start, a log that has a durable floor
//     and no directory is offline instead of empty, and reads of a hole between segments are refused. external_changes.go covers what
//     an operator does to the files of a stopped node.
//
// A failed fsync is final, because the kernel may have dropped any dirty page. The directory stays offline until the node restarts.
//
// Before the files of a log are truncated or replaced, PrepareRewrite cancels what the journal and the durable floor say about them
// (rewrite.go). Remove does the same for a deleted replica, and a start does it for a stray log. That happens before the log's
// directory is renamed, so that the replica can come back under the same topic id.
//
// # One fault
//
// After any kind of stop, one file or directory may have a flipped bit, or be lost, truncated, stale, or swapped for
// another of its kind. A start of the node, `millrace storage export`, `storage import` and `log check` (a check) then either
// produce all acknowledged records or report damage. A second start has the same result, and no start destroys records.
// TestOneFault requires this of every file that it finds on the disk, with these exceptions:
//
//   - The last 50 ms. Without their durable floor entry, corrupt records look like a torn write. That requires a power failure, or a
//     crash together with corruption of the journal. The time grows by 50 ms for each 256 logs that use the journal at once.
//   - A used journal. A start deletes the journal. It reports the records that a corrupt journal lacked, and restoring an intact
//     copy of the journal afterwards may not help.
//   - Foreign batches. A batch does not name its log. So intact batches of another partition, or from before a truncation, are
//     accepted if they reach the durable floor and neither the journal nor the leader epochs contradict them. If they make the log
//     longer, they may raise its durable floor, and a check does not detect what a start from the manifest refuses.
//   - Older starts. If log-start-offset-checkpoint is lost or emptied, deleted records may come back. A stale version is harmless if
//     it is one of the last 255 and has kept its modification time. Otherwise it looks like the work of another program, and is
//     applied by partition name: it may bring records back, or give a log the start offset of an earlier log.
//   - Wrong epochs. A start may refuse a log because of a wrong leader epoch file, which a check does not count as damage. A start
//     that does not read the batches trusts the file.
//   - Derived files. A start trusts the producer snapshots below the recovery point. If one is replaced by another intact snapshot, the
//     log has wrong producers or wrong aborted transactions, and nothing is reported. The same can result from a segment that is put
//     back after a start has run without it, and from a wrong transaction index whose checksum is not known, as in a log of
//     Kafka (commitlog/txn_checksums.go). The scrubber and compaction rebuild such an index. A lost snapshot is rebuilt from the
//     batches that the log still has.
//   - Unread files. A start from the manifest reads few files, so a corrupt file may be refused only by a later recovery.
//
// # One failed call
//
// Any file system call may fail with ENOSPC, EMFILE or EIO, once or for a while, and a crash may follow at any later moment. A start
// on a healthy disk then finds all acknowledged records and none whose deletion was acknowledged, and reports no damage. A second
// start has the same result. The producers, the last stable offset, the aborted transactions and the leader epochs agree with the
// batches, in the running node too. Two rules keep this true:
//
//   - A failed write may have reached the disk. So the code either assumes that it has (durableFloor.put), or stops the log.
//   - If a write must be durable before the next change, it is retried first, and that change is refused until then
//     (SaveStartOffsetAfterReset, durableFloor.pendingEndMarkers).
//
// The error may fail a request. The directory and its logs stay online, and accept appends again once the error has ended. Only these
// failures take a log or the directory offline until the node restarts:
//
//   - An I/O error. The content of the disk is unknown.
//   - A failed sync. That includes ENOSPC, since the kernel may have dropped the pages.
//   - A change half done. A rename or a file truncation finds no space although the reserve is deleted, in the middle of truncating a
//     log, of swapping in a compacted segment, or of undoing an append. Only log recovery repairs such files.
//   - A stray log. A start finds no space for its new name although the reserve is deleted.
//   - A new log. It cannot be created although the reserve is deleted. The other logs stay online.
//
// A deletion needs no space: a log whose directory cannot be renamed is erased in place. But a log that becomes a stray log, or is
// restored from one, waits for space if the reserve is not enough. Later deletions in its directory wait behind it.
//
// TestFailedCall requires all this of each call in its scenarios, with two exceptions:
//
//   - An unrecorded removal. A log is removed even if there is no space for its end marker, since the removal may be the
//     way to free space. If the node stops before the end marker is written, or while the log is erased in place, the
//     next start may report the log as damaged.
//   - An undone removal. The checkpoints drop a removed log before the rename of its directory is durable. After a crash in between,
//     a replica that is back under the same topic id finds that log, with the deleted records that its segments still contain.
//
// This package and commitlog ignore the error of a file call only where the outcome does not matter:
//
//	Close                  the file was synced, was only read, or is given up
//	Remove                 of a .tmp or spill file, which a start removes; of an .unflushed or .gaps file, which stays true; of a
//	                       snapshot that matches its records, which stays listed
//	WriteBuffered,         a sync follows and returns the same error, or the log is removed
//	WriteBack
//	Sync                   of a log that has failed
//	the reserves           they are made again when there is space
//
// # Files
//
// Apache Kafka's own are .lock, meta.properties, the checkpoints and .kafka_cleanshutdown. Kafka ignores ours:
//
//	millrace-*.checksum        the checksum of a text checkpoint (checked_file.go)
//	millrace-durable-floor     how far each log was flushed (durable_floor.go)
//	millrace-journal.0 and .1  small appends; they exist while the node runs (journal.go); an erasure empties them (journal_wipe.go)
//	millrace-journal.kept.*    what the journal had of a log that was missing or damaged at a start (journal_preserved.go)
//	millrace-compaction-basis  what compaction has removed from each log (compaction_basis.go)
//	millrace-manifest          a summary of every log at a clean shutdown, so that a start opens none of them (manifest.go)
//	millrace-reserve           space that is released when the disk is full (free_space.go)
//	millrace-reserve.tails     more space, for the buffers of many busy logs; it exists while the node runs (buffer_reserve.go)
//	millrace-scrub-position    the log after which the scrubber continues; its loss is harmless (scrub/position.go)
//	millrace-stamp             when the directory was last in use, which tells it from an older copy (stamp.go)
//	millrace-starts            the log start offsets with their topic ids (log_starts.go)
//	millrace-without-metadata  the logs may be of another history; later millrace-uncompared (replica/restored_history.go)
//
// README.md lists the files whose format has no checksum, and what protects each. A new one needs a row there.
//
// # Locks
//
// durableFloor.mu, spaceMonitor.mu and the locks of the checkpoint files are held during I/O. spaceMonitor.mu may be taken while
// durableFloor.mu is held. The other locks guard memory only. Remove and Queue take only those, so a hung disk does not block the
// goroutine that applies metadata.
package logdir

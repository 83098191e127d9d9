// Package logdir makes the logs in one log directory durable, and recovers them after a stop or a crash.
//
// It knows a log by its name and topic id, and nothing about leaders, followers or requests. The replica that owns a log appends to
// it and asks for a sync; the directory reports back when more of the log is flushed.
//
//	owner                          Dir                                       disk
//	Admit, BeforeWrite, append ──► segment, or its tail in memory under load
//	QueueSync, StartSync ────────► round ─┬─ small appends of many logs ───► journal      one synchronous write
//	                                      └─ direct sync of the other logs ► segments in parallel, then floor
//	Notices.Flushed ◄───────────── end of the journal's sync, or of the direct sync
//	                               background writer ──────────────────────► segments, without a sync
//	                               a half of the journal is full ──────────► segments, then floor (drain)
//	                               timers ─────────────────────────────────► checkpoints
//	Stop, Close ─────────────────► closed logs ────────────────────────────► manifest, clean-shutdown marker
//	Set.Claim ◄─────────────────── Set.Load ◄─────────────────────────────── manifest, or journal + floor + segments
//
// The packages below this one do the periodic work on a directory's logs: retention deletes, cleaner compacts, scrub verifies.
//
// # What a crash can do
//
// The CRC says whether a batch is bad. What a bad batch means depends on whether it was acknowledged, and the durable floor records
// that (durable_floor.go). A round of group commit writes the small appends to the journal (journal.go). For the other dirty logs it starts a
// direct sync, which does the following, in order:
//
//  1. It syncs these logs, and the floor entries of the previous direct sync.
//  2. It writes floor entries for these logs.
//  3. It notifies the owners, which move their watermarks and answer requests.
//
// The logs that the journal took get their floor entries from a timer (durable_floor_queue.go), so their owners are notified as soon as it is
// synced. The next round does not wait for the direct sync, but until that ends, it only journals appends to other logs.
//
// So acknowledged data is always synced, in its log or in the journal. Its floor entry reaches the disk within 50 ms. Until then the
// entry is in the page cache, or the journal is the floor. A start writes the journal into the logs and syncs them before it opens them.
//
//   - The process is killed. The page cache survives, so the floors are complete, and so are the logs together with the journal. What
//     a log had buffered beyond that was not acknowledged. A bad batch above the floor was never acknowledged in class disk, and is cut.
//   - The power fails. Synced data survives. The floor entries of the last round may be missing or torn, which lowers a floor; an entry
//     never claims more than was synced before it was written. Recovery keeps every good batch, above the floor too, so acknowledged
//     data is complete. A torn write is a bad batch above the floor, and is cut. So is all that follows a hole between segments
//     above the floor, in a compacted log too: the log has marked itself before such a hole could arise (commitlog/unflushed.go).
//     The last round may have left any of its frames in the journal, which is no damage either (journal_missing.go).
//   - A bit flips in a log, or the disk lies about a sync. That leaves a bad batch below the floor, which is damage. The log goes
//     offline, nothing is cut, and the broker logs what to do. The other logs are served.
//   - A log has other records than the journal at the same offset, and not from a later leader epoch. That is damage too
//     (journal_compare.go).
//   - A bit flips in the floor. That entry is ignored with a warning, and the one before it applies. A lower floor detects less
//     damage. If the entry was that of a truncation, the floor may be too high, and the log is then reported as damaged.
//   - A bit flips in the journal. That frame is ignored with a warning. Nothing is lost if the logs have its bytes; after a kill they
//     have all but the last five seconds. Otherwise a later frame of the log, or its floor, reveals the gap as damage.
//   - A crash interrupts retention or DeleteRecords. The new log starts are saved, in one durable write for the directory, before any
//     segment below them is renamed. So a log that begins above its saved start has lost segments: reads of those are refused and logged.
//   - Files of a log are removed. While the node runs, the next round, drain, checkpoint, append or retention pass notices that the
//     active segment is gone, and takes only that log offline, since the disk works. At a start, a log with a floor and no
//     directory is offline instead of empty, and reads of a hole between segments are refused. external_changes.go covers what an
//     operator does to the files of a stopped node.
//
// A failed sync is final, because the kernel may have dropped any dirty page. The directory stays offline until the node restarts.
//
// Before the files of a log are truncated or replaced, Settle invalidates what the journal and the floor say about them (rewrite.go).
// Remove does the same for a deleted replica, and a start for a stray one, before its directory is renamed, so that it can come back under
// the same id.
//
// # One fault
//
// After any stop, one file or directory may be flipped, lost, cut short, stale, or swapped for another of its kind. A start, an export,
// an import and a check then give all acknowledged records or report damage. A second start says the same, and no start destroys
// records. TestOneFault requires this of everything that it finds on the disk, with these exceptions:
//
//   - The last 50 ms. Without their floor entry, harmed records look like a torn tail. That takes a power cut, or a crash and harm to
//     the journal. The time grows by 50 ms for each 256 logs that use the journal at once.
//   - A used journal. A start deletes the journal. It reports what a harmed one lacked, and a good copy that comes later may not help.
//   - Foreign batches. A batch does not name its log. Intact batches of another partition, or from before a truncation, pass if they
//     reach the floor and neither the journal nor the epochs contradict them. If they make the log longer they may raise its floor, and a
//     check misses what a start from the manifest refuses.
//   - Older starts. If log-start-offset-checkpoint is lost or emptied, deleted records may come back. A stale one does no harm if it is
//     one of the last 255 versions and has kept its time of modification. Otherwise it looks like the work of another program, and
//     applies by name: it may bring records back, or give a log the start of an earlier log.
//   - Wrong epochs. A start may refuse a log for a wrong epoch file, which a check does not count as damage. A start that does not
//     read the batches believes the file.
//   - Derived files. A start believes the producer snapshots and the transaction indexes below the recovery point. One that is wrong and
//     well formed gives other producers or other aborted transactions without a report. So may a transaction index that is lost without
//     its offset index, and a segment that is put back after a start has run without it. Scrubs and compaction rebuild such an index
//     (commitlog/txn_audit.go). A lost snapshot is rebuilt from the batches that the log still has.
//   - Unread files. A start from the manifest reads few files, so only a later recovery may refuse a harmed one.
//
// # One failed call
//
// Any file call may fail with ENOSPC, EMFILE or EIO, once or for a while, and a crash may follow at any later moment. A start on a healthy
// disk then gives all acknowledged records, none whose deletion was acknowledged, and no report of damage. A second start says the same.
// The producers, the last stable offset, the aborted transactions and the leader epochs agree with the batches, in the running node too.
// Two rules keep this true:
//
//   - A failed write may have reached the disk. So the code either assumes that it has (durableFloor.put), or stops the log.
//   - What must be durable before the next change is retried first, and that change is refused until then (SaveRestart, durableFloor.pendingEnds).
//
// The error may refuse a request. The directory and its logs stay online, and take appends again once the error has ended. Only these
// failures take a log or the directory offline until the node restarts:
//
//   - An I/O error. The content of the disk is unknown.
//   - A failed sync. That includes ENOSPC, since the kernel may have dropped the pages.
//   - A change half done. A rename or a cut finds no space although the reserve is given up, in the middle of a truncation, of the swap of a
//     compacted segment, or of undoing an append. Only recovery repairs such files.
//   - A stray log. A start finds no space for its new name although the reserve is given up.
//   - A new log. It cannot be created although the reserve is given up. The other logs stay online.
//
// A deletion needs no space: a log whose directory cannot be renamed is erased in place. But a log that is set aside or recalled waits
// for space if the reserve is not enough, and later deletions in its directory wait behind it.
//
// TestFailedCall requires all this of each call in its scenes, with two exceptions:
//
//   - An unrecorded removal. A log is removed even if the floor finds no space for its end, since that may be the way to free some. If the
//     node stops before the end is written, or while the log is erased in place, the next start may report the log as damaged.
//   - An undone removal. The checkpoints forget a removed log before the rename of its directory is durable. After a crash in between, a
//     replica that is back under the same id finds that log, with the records below its start that its segments still have.
//
// This package and commitlog ignore the error of a file call only where the outcome does not matter:
//
//	Close                  the file was synced, was only read, or is given up
//	Remove                 of a .tmp or spill file, which a start removes; of an .unflushed or .gaps file, which stays true; of a
//	                       snapshot that matches its records, which stays listed
//	WriteHeld, WriteBack   a sync follows and returns the same error, or the log is removed
//	Sync                   of a log that has failed
//	the reserves           they are made again when there is space
//
// # Files
//
// Apache Kafka's own are .lock, meta.properties, the checkpoints and .kafka_cleanshutdown. Kafka ignores ours:
//
//	millrace-durable-floor     how far each log was flushed (durable_floor.go)
//	millrace-journal.0 and .1  small appends; they exist while the node runs (journal.go); an erasure empties them (journal_wipe.go)
//	millrace-journal.kept.*    what the journal had of a log that was missing or damaged at a start (journal_kept.go)
//	millrace-compaction-basis  what compaction has removed from each log (compaction_basis.go)
//	millrace-manifest          a summary of every log at a clean stop, so that a start opens none of them (manifest.go)
//	millrace-reserve           space that is given up when the disk is full (free_space.go)
//	millrace-reserve.tails     more of it, for the tails of many busy logs; it exists while the node runs (buffer_reserve.go)
//	millrace-scrub-position    the last log that the scrubber has checked; its loss is harmless (scrub/position.go)
//	millrace-stamp             when the directory was last in use, which tells it from an older copy (stamp.go)
//	millrace-starts            the log starts with their topic ids (log_starts.go)
//	millrace-without-metadata  the logs may be of another history; later millrace-uncompared (replica/restored_history.go)
//
// # Locks
//
// durableFloor.mu, spaceMonitor.mu and the locks of the checkpoint files are held over I/O, and spaceMonitor.mu is taken under durableFloor.mu. The other locks guard
// memory only. Remove and Queue take only those, so a hung disk does not block the goroutine that applies metadata.
package logdir

package logdir

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// Owner is the replica that a log belongs to. Its methods read memory only, and take no lock.
type Owner interface {
	// Durable reports whether acknowledgements wait for the disk (durability=disk).
	Durable() bool
	// HighWatermark returns the offset that the checkpoint saves, and that compaction stays below.
	HighWatermark() int64
	// LogConfig returns the topic's settings. The pointer changes when they do.
	LogConfig() *commitlog.Config
}

// Log is the log of one replica in a directory, with what the directory tracks about it. A node may have a hundred thousand, most
// of them idle, so it has no map, channel or timer.
type Log struct {
	dir  *Dir
	name kafka.TopicPartition
	id   kafka.TopicID
	// log is nil if it could not be opened or created.
	log *commitlog.Log
	// owner is set by Attach. Until then savedHighWatermark is the high watermark.
	owner              Owner
	savedHighWatermark int64

	// basis is the compaction basis, which records what compaction has removed. It is nil if nothing was removed
	// (compaction_basis.go).
	basis atomic.Pointer[CompactionBasis]

	// sizeAtRecoveryPoint is the size of the log when its recovery point last moved.
	sizeAtRecoveryPoint atomic.Int64
	// flushedAt is the time of the last flush, in milliseconds since New; for flush.ms.
	flushedAt atomic.Int64
	// bytesToWriteBack counts the bytes that went to the journal (the write-ahead log) since the background writer last wrote this log back.
	// Guarded by backgroundWriter.mu.
	bytesToWriteBack int64
	// lastJournalUse is the value that journal.useCount had when bytes of this log last went to the journal (the write-ahead log),
	// or 0. Only the goroutine that runs a round of group commit uses it.
	lastJournalUse uint32
	// lastDirectSync is the number of the last direct sync (an fsync of segment files) that included this log. Only the
	// goroutine that runs a round uses it.
	lastDirectSync uint32
	damage         atomic.Int32
	removed        atomic.Bool
	// endMarkerHandled is true once a group commit has handled the log's removal, by cancelling its entries in the journal and the
	// durable floor.
	endMarkerHandled atomic.Bool
	// dirty is true while the log is queued for a later round of group commit.
	dirty atomic.Bool
	// durableFloorQueued is true while the log waits for its durable floor, the offset up to which it is fsynced, to be written
	// (durable_floor_queue.go).
	durableFloorQueued atomic.Bool
	// hasCacheMark is true while the log has a cache mark, because it may have records that were acknowledged from the page
	// cache (cache_mark.go).
	hasCacheMark atomic.Bool
	// resetStartOffsetUnsaved is true if the log was emptied and has restarted at another offset, and saving that start offset has failed
	// (SaveStartOffsetAfterReset).
	resetStartOffsetUnsaved atomic.Bool
	// touched is set by Touch and cleared by UnloadIfIdle. flushedSinceCheckpoint is set by a flush and cleared by Checkpoint.
	touched, flushedSinceCheckpoint atomic.Bool
	// unreadableID is true if partition.metadata exists and cannot be parsed.
	unreadableID bool
}

// The values of Log.damage.
const (
	damageNone     int32 = iota
	damageReported       // reads of a part are refused, and the broker has logged that
	damageLost           // the log is offline, and the broker has logged that
)

// NewLog returns a log that does not exist on the disk yet. Pass it to Create next.
func (d *Dir) NewLog(name kafka.TopicPartition, id kafka.TopicID) *Log {
	return &Log{dir: d, name: name, id: id}
}

// Attach gives the log its owner, the replica that it belongs to. From then on checkpoints list it, and Dir.Logs returns it if it is
// open.
func (l *Log) Attach(owner Owner) {
	l.owner = owner
	if l.log == nil {
		return
	}
	d := l.dir
	d.logsMu.Lock()
	defer d.logsMu.Unlock()
	d.logs, d.logsChanged = append(d.logs, l), true
	d.logStarts.release(l.name)
}

// Dir returns the directory of the log.
func (l *Log) Dir() *Dir { return l.dir }

// Name returns the topic and the partition.
func (l *Log) Name() kafka.TopicPartition { return l.name }

// Owner returns the replica that the log belongs to, or nil before Attach.
func (l *Log) Owner() Owner { return l.owner }

// Records returns the commit log, or nil if it could not be opened or created.
func (l *Log) Records() *commitlog.Log { return l.log }

// SavedHighWatermark returns the high watermark that the log had when it was loaded or copied.
func (l *Log) SavedHighWatermark() int64 { return l.savedHighWatermark }

func (l *Log) highWatermark() int64 {
	if l.owner == nil {
		return l.savedHighWatermark
	}
	return l.owner.HighWatermark()
}

func (l *Log) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: l.id, Partition: l.name.Partition}
}

func (l *Log) unflushed() bool { return l.log.Flushed() < l.log.EndOffset() }

// Removed reports whether Remove was called.
func (l *Log) Removed() bool { return l.removed.Load() }

// FilesLost reports whether files of the log were removed while it was open.
func (l *Log) FilesLost() bool { return l.damage.Load() == damageLost }

// Online reports whether the log is open, has its files, and lies in a directory that works.
func (l *Log) Online() bool { return l.log != nil && !l.dir.offline.Load() && !l.FilesLost() }

// Usable reports whether the log is online, and no damage was reported for it with ReportDamage.
func (l *Log) Usable() bool { return l.Online() && l.damage.Load() == damageNone }

// OfflineError is the KAFKA_STORAGE_ERROR for a log that is not online.
func (l *Log) OfflineError() error {
	if !l.dir.Offline() && (l.log == nil || l.FilesLost()) {
		return kafka.KafkaStorageError.Errorf("partition %s is offline: its log in the directory %s is corrupt or could not be "+
			"created; see the broker's log", l.name, l.dir.Path)
	}
	return kafka.KafkaStorageError.Errorf("partition %s is offline: the log directory %s failed, see the log of the broker", l.name, l.dir.Path)
}

// Touch records that the log is in use, so that the next UnloadIfIdle leaves its files open.
func (l *Log) Touch() {
	if !l.touched.Load() {
		l.touched.Store(true)
	}
}

// UnloadIfIdle closes the files and frees the memory of a log that was not touched since the last call.
func (l *Log) UnloadIfIdle() {
	if !l.touched.Swap(false) && !l.dirty.Load() {
		l.log.Cool()
	}
}

// BeforeWrite must precede every append. durable says whether its acknowledgement will wait for the disk.
func (l *Log) BeforeWrite(durable bool) error {
	if l.resetStartOffsetUnsaved.Load() {
		if err := l.SaveStartOffsetAfterReset(); err != nil {
			return fmt.Errorf("save the new start of %s: %w: %w", l.name, err, kafka.KafkaStorageError)
		}
	}
	if !durable && !l.hasCacheMark.Load() {
		if err := l.setCacheMark(); err != nil {
			return err
		}
	}
	l.Touch()
	l.dir.stall.watchWrites()
	return nil
}

// WriteFailed handles an error of a write. If the disk is full or has failed, or files of the log are missing, it returns the error
// for the client. For any other error it returns nil.
func (l *Log) WriteFailed(err error) error {
	switch {
	case isFull(err):
		l.dir.space.markFull(err)
		return l.dir.fullError()
	case IsDiskFailure(err):
		l.dir.Fail(err)
	case errors.Is(err, commitlog.ErrDamaged) && l.log.Err() != nil:
		l.markFilesLostAndNotify(err)
	default:
		return nil
	}
	return l.OfflineError()
}

// UnlinkLater schedules the deletion of the segment files that the log has dropped, for when their delay is over.
func (l *Log) UnlinkLater() { l.dir.host.UnlinkLater(l) }

// RetentionFailed handles an error from deleting segments. err may be nil.
func (l *Log) RetentionFailed(err error) {
	switch {
	case err == nil, l.Removed():
	case IsDiskFailure(err):
		l.dir.Fail(err)
	case l.dir.affectsOneLog(err) && l.log.Err() != nil:
		l.markFilesLostAndNotify(err)
	default:
		// Verdict: harmless.
		l.dir.log.Warn("retention of a log failed to delete old segments; will retry. Check the disk",
			logged.RetentionFailed, "partition", l.name, "err", err)
	}
}

// ReportDamage logs the first error that says the log is damaged, makes it not Usable, and tells the host. It ignores other errors,
// and commitlog.ErrProducersUnknown: such a log can still lead until its followers are in sync, and may be the only eligible one.
func (l *Log) ReportDamage(err error) {
	if errors.Is(err, commitlog.ErrDamaged) && !errors.Is(err, commitlog.ErrProducersUnknown) && l.damage.CompareAndSwap(damageNone, damageReported) {
		l.dir.CountDamage()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.dir.log.Error(damageAdvice, logged.HasOwnFinding, "partition", l.name, "dir", l.log.Dir(), "err", err)
		l.dir.host.Damaged(l)
	}
}

// markFilesLost takes a log offline whose files were removed. The other logs of the directory are not affected.
func (l *Log) markFilesLost(err error, notices Notices) {
	switch l.damage.Swap(damageLost) {
	case damageLost:
		return
	case damageNone:
		l.dir.CountDamage()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.dir.log.Error(lostAdvice, logged.HasOwnFinding, "partition", l.name, "dir", l.log.Dir(), "err", err)
	}
	notices.Lost(l)
}

func (l *Log) markFilesLostAndNotify(err error) {
	notices := l.dir.host.Notices()
	l.markFilesLost(err, notices)
	notices.Deliver()
}

// damageAdvice is logged for a log whose flushed records are corrupt or missing.
const damageAdvice = "a log is damaged below what was acknowledged: records that were already flushed to disk are corrupt or missing. " +
	"The replica is offline, and the broker has not truncated its files. " +
	commitlog.DamageAdvice

// lostAdvice is logged for a log whose files were removed.
const lostAdvice = "files of a log were deleted from outside the broker, so the replica is offline; the other partitions are served. " +
	commitlog.DamageAdvice

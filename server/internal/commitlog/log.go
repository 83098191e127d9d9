package commitlog

import (
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A log is hot while its segment list, leader epochs and producer state are in memory (hotState), and cold while it keeps only the
// numbers of its Summary. Cool makes an idle log cold, and its next use wakes it, which loads the state from the files.

// Options say which log to open and how. The owner is the code that opens the log and keeps its checkpoints, normally package logdir.
type Options struct {
	FS        vfs.FS // if nil, the file system of Handles is used
	Dir       string // the partition's own directory
	Partition kafka.TopicPartition
	TopicID   kafka.TopicID // if zero, the id is not known, and partition.metadata is not written
	Config    Config
	// PolicyUnknown says that Config is not yet the topic's, so cleanup.policy is not known. Whether a gap between offsets comes from
	// compaction or from a crash is then left to ResolveGap.
	PolicyUnknown bool
	// Compacted is the offset below which the log has been compacted, whatever its policy is now; 0 when it never was.
	Compacted int64
	// CopiedGaps is the offset below which batches may have been replicated from a compacted log, with gaps between their offsets.
	// Such gaps are accepted even if no .gaps file (gaps.go) records them.
	CopiedGaps int64
	Handles    *segment.Handles
	Log        *slog.Logger // nil: nothing is logged

	// RecoveryPoint is the offset below which everything was durable with its indexes when the checkpoint was written; 0 without a
	// checkpoint.
	RecoveryPoint int64
	// StartOffset is the log start offset from the checkpoint, or -1 if the checkpoint has none for this log.
	StartOffset int64
	// SavesStart says that the log's owner saves the log start offset durably, and then calls Log.MarkStartOffsetSaved. No segment below that
	// offset is deleted before the call.
	SavesStart bool
	// StartSaved says that the log's owner has always saved the log start offset before segments below it were deleted, and that
	// StartOffset (-1 means 0) is that offset. A log whose first segment begins above it has then lost records. Without StartSaved,
	// the log begins where its first segment does.
	StartSaved bool
	// DurableFloor is the durable floor: the records below this offset were reported as fsynced. A bad batch below it is damage, and a bad
	// batch above it is a write that a crash has torn. It is 0 if not known.
	DurableFloor int64
	// Clean says that the last shutdown was clean: everything is durable and complete.
	Clean bool
	// ProducerIDExpiration returns how long an idle producer is remembered; nil means Kafka's 24 hours.
	ProducerIDExpiration func() time.Duration
	// Uptime reads the monotonic clock by which the log tells recent appends from older ones (read_verify.go); nil means the real one.
	Uptime func() time.Duration
	// Progress is called during Open with the bytes scanned so far and the total. It may be nil.
	Progress func(scanned, total int64)
}

// Summary has the offsets and sizes of a cleanly closed log. From it, OpenCold can open the log without touching its files.
type Summary struct {
	StartOffset int64
	EndOffset   int64
	LastEpoch   int32
	Segments    int32 // 0 if the log had damage, so that its first use searches for the missing parts again
	Size        int64 // bytes of all .log files
	// MaxTimestamp is the greatest timestamp in the active segment, which RollIfOlderThan uses; releases up to 0.8.0 wrote that of the
	// whole log. OldestTimestamp is the greatest in the first segment, which retention uses. Both are in ms, and -1 without a
	// timestamp.
	MaxTimestamp    int64
	OldestTimestamp int64
}

// producersInMemory is how many producers of a log are kept in memory, at 250 bytes each. Any others are spilled to a file
// (spill.go).
const producersInMemory = 512

// Log is the log of one partition. Its methods are safe for concurrent use. A log is hot while its state is in memory, and cold while
// it keeps only the numbers of its Summary; the first use of a cold log loads the state from its files.
type Log struct {
	// mu serializes changes of the log. viewMu guards the state that readers see; a change of that state holds both. mu is taken
	// before viewMu. See doc.go.
	mu     sync.Mutex
	viewMu sync.Mutex
	// epochFileMu serializes the writes of the epoch file. It is taken before viewMu.
	epochFileMu sync.Mutex

	tp         kafka.TopicPartition
	topicID    kafka.TopicID
	handles    *segment.Handles
	logger     *slog.Logger
	expiration func() time.Duration
	uptime     func() time.Duration
	// compactedBelow is the offset below which compaction may have left gaps. It begins as Options.Compacted, and compaction raises
	// it.
	compactedBelow atomic.Int64
	// copiedGapsBelow is the offset below which replicated batches may have gaps, because their source was compacted (gaps.go). It is
	// valid while the log is hot.
	copiedGapsBelow atomic.Int64

	// These are the log start offset, the log end offset, the flushed offset and the recovery point. They are changed under mu,
	// except that EndFlush raises flushed under viewMu alone. Invariant: recoveryPoint <= flushed <= end, start <= end.
	start, end, flushed, recoveryPoint atomic.Int64
	// bufferedEnd is the offset after the last append that may have been buffered in memory instead of written (BufferedEndOffset). An append
	// raises it before it raises end.
	bufferedEnd atomic.Int64
	// savedStart is the log start offset that the owner has saved durably: segments wholly below it may be deleted. It is
	// math.MaxInt64 if the owner does not save the start offset.
	savedStart atomic.Int64
	// firstOpenTxn is the first offset of the oldest open transaction, or -1 if none is open. It is valid while the log is hot.
	firstOpenTxn atomic.Int64
	lastEpoch    atomic.Int32
	segments     atomic.Int32
	// producerStats has the size of the producer state. The producerTable of the hot log updates it.
	producerStats producerStats
	// segmentTruncations is incremented at the beginning and at the end of each truncation inside a segment. If it changes, a file
	// position that a reader has found earlier may hold other bytes by now.
	segmentTruncations atomic.Uint32
	// removalsInProgress is positive while files are being removed that readers still find in the segment list. Without this counter, a
	// truncation could remove a transaction index, and a reader could find no aborted transactions there, see an unchanged
	// truncationGeneration, and return that result.
	removalsInProgress atomic.Int32
	// writes is incremented at the beginning and at the end of each write of batches, so it is odd while one is in progress.
	writes atomic.Uint32
	// slowActivity is the Activity of the goroutine that holds mu, if that is a slow one, and Idle otherwise.
	slowActivity atomic.Uint32
	// writer is the writerRole that may append to the log and truncate it (writer.go).
	writer atomic.Int64
	// damages lists the corrupt or missing ranges whose reads are refused, sorted by offset. It is nil if none is known.
	damages atomic.Pointer[[]Damage]
	// verifyAt is one more than the offset that was last passed to VerifyReadsAt, or 0 before the first call.
	verifyAt atomic.Int64
	// activeScans counts the running scrubs and compaction passes, which keep the log hot. If the log became cold during one, a
	// reader could load it again. That would clean up the files of a running pass as if a crash had left them, and the scan would
	// keep old Segment objects, which no longer follow the renames of their files.
	activeScans atomic.Int32
	// opened caches the last search for the control records that mark where a mirror of another cluster's partition was promoted to
	// take writes (opened_record.go). It is nil before the first search.
	opened atomic.Pointer[openedSearch]

	// Guarded by viewMu.
	dir                    string
	config                 unique.Handle[Config]
	hot                    *hotState // nil while cold
	size                   int64     // the total size of the segments in bytes
	maxTime                int64     // see Summary.MaxTimestamp
	oldestTime             int64     // see Summary.OldestTimestamp
	truncationGeneration   uint32    // counts truncations, so that work which began before one can be discarded
	compactionSwaps        uint32    // counts the segments that compaction has swapped in
	txnIndexRebuilds       uint32    // counts the rebuilds of transaction indexes
	closed                 bool
	dropTieredEpochsOnLoad bool  // the next load must drop the epochs below the log start offset (DropEpochsBelowStartUnlessTiered)
	failed                 error // the error that has stopped all writes, or nil
}

// hotState is the in-memory state of a log that is in use. Unless a field says otherwise, its slices are replaced and not changed in
// place.
type hotState struct {
	// Changed under Log.mu and Log.viewMu.
	segs       []*segment.Segment // ascending; never empty; the last is active
	epochs     epochCache
	boundaries boundaryCache
	dirty      []*segment.Segment // the segments with bytes that are not fsynced
	// completedTxns has the transactions that have ended, but whose marker the high watermark may not have passed yet. They still
	// keep the last stable offset from advancing. The slice is sorted by marker offset, and is changed in place.
	completedTxns []txn
	// dirSeq counts the changes of the directory's entries, and dirSynced is the value of dirSeq that the last fsync of the directory
	// covered.
	dirSeq, dirSynced uint32
	newDirUnsynced    bool // the directory is new, and its entry in the parent directory is not durable yet

	// endAtLoad is the log end offset when the log was loaded. The leader epochs before it may come from the epoch file.
	endAtLoad int64
	// epochBeyondEnd says that the file had an epoch that begins after endAtLoad. A lost tail leaves such an entry, but so does a wrong
	// digit, after which the last batches would count as part of the preceding epoch.
	epochBeyondEnd bool
	// checkedEpochEnds has the offsets at which those epochs were compared with the batches, so that a follower which catches up does
	// not cause that read with each fetch (epoch_end.go). It is guarded by Log.viewMu.
	checkedEpochEnds map[int64]bool

	// failedSnapshots has the offsets of the producer snapshots whose fsync has failed (syncSnapshot). It is guarded by Log.viewMu.
	failedSnapshots map[int64]bool

	// Guarded by Log.mu.
	producers         *producerTable
	historySearchCost searchCost
	unsyncedIndexes   []*segment.Segment // the segments with index entries that are not durable
	snapshots         []int64            // offsets of the .snapshot files, ascending
	unsyncedSnapshots []int64            // those of snapshots that are not durable
	pendingSnapshot   *pendingSnapshot   // the newest snapshot while it is being written; nil otherwise
	// interimSnapshot is the offset of the snapshot that is not at the base of a segment, or -1. The next snapshot replaces it.
	interimSnapshot    int64
	bytesSinceSnapshot int64           // bytes appended since the last snapshot
	pendingDeletes     []pendingDelete // segments that wait to be unlinked
	unflushed          []int64         // offsets of the .unflushed files (unflushed.go)
	unresolvedGap      *unresolvedGap  // a gap that Open has found, and that ResolveGap must classify
	holes              []error         // the gaps between segments that Open has found (RefuseReadsOfHoles)

	// hasTxnChecksums says that TxnChecksumFile exists, or is to be written because the log has transactions. Without it: 1. the last
	// aborted transactions are truncated or compacted away, 2. the file is not written again, 3. every load rebuilds an index. It is
	// guarded by Log.mu.
	hasTxnChecksums  bool
	txnRebuilder     txnRebuilder
	unknownProducers unknownProducers
	// recoveredEpochs has the leader epochs that recovery has met above the recovery point, until loadEpochs adds them. Those batches would
	// otherwise be read once more.
	recoveredEpochs epochChanges
	// lostIndexes has the segments whose offset index was missing when the log was opened. Their transaction index may be lost too,
	// so they stay listed until recoverTxnIndexes has rebuilt it.
	lostIndexes []*segment.Segment
	// missingEnd is the *Damage of a log whose last records are missing, which makes it read-only (cold_changes.go). It is set before
	// the log becomes hot.
	missingEnd error

	// producersStale says that the log was truncated, and that its producer state is not reloaded yet. It stays set if the reload
	// finds no free file descriptor, and the next use of the log then finishes the reload. It is changed under Log.mu and Log.viewMu.
	producersStale bool
}

// pendingDelete is a segment whose files were renamed to .deleted, and wait to be unlinked.
type pendingDelete struct {
	seg *segment.Segment
	seq uint32 // the dirSeq of that rename, which must be durable before the unlink
	at  int64  // when the files may be unlinked, in ms; 0 if not yet known
}

func (h *hotState) active() *segment.Segment { return h.segs[len(h.segs)-1] }

// nextBase returns the offset at which the segment with index i ends: the base offset of the next segment, or end for the last one.
func (h *hotState) nextBase(i int, end int64) int64 { return nextBase(h.segs, i, end) }

func nextBase(segs []*segment.Segment, i int, end int64) int64 {
	if i+1 < len(segs) {
		return segs[i+1].Base
	}
	return end
}

func sizeOf(segs []*segment.Segment) (size int64) {
	for _, seg := range segs {
		size += seg.Size()
	}
	return size
}

// find returns the index of the segment that contains offset: the last one whose base offset is not above it, or else 0.
func find(segs []*segment.Segment, offset int64) int {
	lo, hi := 0, len(segs)
	for hi-lo > 1 {
		if mid := (lo + hi) / 2; segs[mid].Base > offset {
			hi = mid
		} else {
			lo = mid
		}
	}
	return lo
}

// newLog returns a Log with the settings of o, and without any state from its files.
func newLog(o *Options) *Log {
	l := &Log{
		tp: o.Partition, topicID: o.TopicID, handles: o.Handles, logger: o.Log, expiration: o.ProducerIDExpiration, uptime: o.Uptime,
		dir: o.Dir, config: unique.Make(o.Config), maxTime: record.NoTimestamp, oldestTime: record.NoTimestamp,
	}
	if l.logger == nil {
		l.logger = slog.New(slog.DiscardHandler)
	}
	if l.expiration == nil {
		l.expiration = func() time.Duration { return 24 * time.Hour }
	}
	if l.uptime == nil {
		opened := time.Now()
		l.uptime = func() time.Duration { return time.Since(opened) }
	}
	if o.Handles == nil {
		l.handles = segment.NewHandles(o.FS, 64)
	}
	l.firstOpenTxn.Store(-1)
	l.lastEpoch.Store(-1)
	l.writer.Store(int64(anyWriter))
	l.compactedBelow.Store(o.Compacted)
	l.copiedGapsBelow.Store(o.CopiedGaps)
	l.savedStart.Store(math.MaxInt64)
	if o.SavesStart {
		l.savedStart.Store(max(o.StartOffset, 0))
	}
	return l
}

func (l *Log) fs() vfs.FS { return l.handles.FS() }

func (l *Log) path(name string) string { return path.Join(l.Dir(), name) }

// Create creates the directory of a new log, with its first segment and partition.metadata. None of that is durable before the first
// flush, and it need not be: an empty log at offset 0 is not even loaded until its first use, and a log that is never used is never
// fsynced. The log begins at o.StartOffset, or at 0 if that is negative.
func Create(o Options) (*Log, error) {
	l := newLog(&o)
	if err := l.fs().MkdirAll(o.Dir, 0o755); err != nil {
		return nil, ioError(err)
	}
	start := max(o.StartOffset, 0)
	seg, err := l.createSegment(start, time.Time{})
	if err != nil {
		return nil, ioError(err)
	}
	if !o.TopicID.IsZero() {
		if err := vfs.WriteFile(l.fs(), l.path(PartitionMetadataFile), partitionMetadata(o.TopicID)); err != nil {
			return nil, ioError(err)
		}
	}
	for _, offset := range []*atomic.Int64{&l.start, &l.end, &l.flushed, &l.recoveryPoint} {
		offset.Store(start)
	}
	l.segments.Store(1)
	if start > 0 || o.Config.Preallocate { // only a plain empty log at offset 0 can begin cold
		l.hot = &hotState{segs: []*segment.Segment{seg}, epochs: epochCache{saved: -1}, dirSeq: 1, newDirUnsynced: true, interimSnapshot: -1, producers: l.newProducers()}
		return l, nil
	}
	seg.Close()
	return l, nil
}

// Open opens an existing log. Unless the last shutdown was clean, it scans the batches above the recovery point, and truncates a torn
// write at the end. Errors wrap ErrIO or ErrDamaged; after ErrDamaged nothing was truncated.
func Open(o Options, now time.Time) (*Log, error) {
	l := newLog(&o)
	if err := l.open(&o, now); err != nil {
		return nil, err
	}
	return l, nil
}

// OpenCold opens a cleanly closed log from the Summary that Close returned. The log is cold: its state is not in memory, and no file
// is touched before its first use.
func OpenCold(o Options, s Summary) *Log {
	l := newLog(&o)
	l.start.Store(s.StartOffset)
	l.savedStart.Store(max(l.savedStart.Load(), s.StartOffset))
	for _, offset := range []*atomic.Int64{&l.end, &l.flushed, &l.recoveryPoint} {
		offset.Store(s.EndOffset)
	}
	l.lastEpoch.Store(s.LastEpoch)
	l.segments.Store(s.Segments)
	l.size, l.maxTime, l.oldestTime = s.Size, s.MaxTimestamp, s.OldestTimestamp
	return l
}

// Partition returns the topic and partition of the log.
func (l *Log) Partition() kafka.TopicPartition { return l.tp }

// TopicID returns the id of the topic that the log belongs to. It distinguishes that topic from earlier and later ones of the same
// name.
func (l *Log) TopicID() kafka.TopicID { return l.topicID }

// Dir is the log's directory.
func (l *Log) Dir() string {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.dir
}

// StartOffset is the first offset that can be read.
func (l *Log) StartOffset() int64 { return l.start.Load() }

// EndOffset is the offset of the next record.
func (l *Log) EndOffset() int64 { return l.end.Load() }

// Flushed is the offset below which everything is durable.
func (l *Log) Flushed() int64 { return l.flushed.Load() }

// RecoveryPoint returns the offset below which everything is durable, including indexes, epochs and producer state. It is the value
// for recovery-point-offset-checkpoint. PrepareCheckpoint advances it.
func (l *Log) RecoveryPoint() int64 { return l.recoveryPoint.Load() }

// LastEpoch is the latest leader epoch that the log knows; -1 without one.
func (l *Log) LastEpoch() int32 { return l.lastEpoch.Load() }

// Writing reports whether a write of batches is in progress. sequence differs from one write to the next, so that a caller can detect
// a write that hangs.
func (l *Log) Writing() (sequence uint32, inProgress bool) {
	sequence = l.writes.Load()
	return sequence, sequence%2 == 1
}

// NumSegments is the number of segments.
func (l *Log) NumSegments() int { return int(l.segments.Load()) }

// Size is the length of all segments in bytes, without indexes.
func (l *Log) Size() int64 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.size
}

// Config returns the configuration in force.
func (l *Log) Config() Config {
	l.viewMu.Lock()
	c := l.config
	l.viewMu.Unlock()
	return c.Value()
}

// SetConfig changes the configuration. It takes effect with the next append.
func (l *Log) SetConfig(c Config) {
	made := unique.Make(c)
	l.viewMu.Lock()
	l.config = made
	l.viewMu.Unlock()
}

func (l *Log) isClosed() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.closed
}

// Hot reports whether the log's state (segment list, epochs and producers) is loaded in memory.
func (l *Log) Hot() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot != nil
}

// isColdAndUsable reports whether the log is cold (not loaded in memory), and is neither closed nor failed, so that its state could
// be loaded.
func (l *Log) isColdAndUsable() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot == nil && l.failed == nil && !l.closed
}

// Err returns the error that has stopped all writes to the log, or nil.
func (l *Log) Err() error {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.failed
}

// FirstUnstable returns the first offset of the oldest open transaction, but at least the log start offset. ok is false if no
// transaction is open.
func (l *Log) FirstUnstable() (offset int64, ok bool, err error) {
	h, err := l.ensureLoadedWithRetry()
	if err == nil {
		l.viewMu.Lock()
		err = h.unknownProducers.from(l.start.Load()).err()
		l.viewMu.Unlock()
	}
	if err != nil {
		return 0, false, err
	}
	offset = l.firstOpenTxn.Load()
	return max(offset, l.start.Load()), offset >= 0, nil
}

// LastStable returns the last stable offset, up to which a read_committed consumer may read. That is the high watermark, or the first
// offset of a transaction whose marker is not below the high watermark, if that is lower. The caller's high watermark must never
// decrease, except when the log is truncated. With an error the offset is only a lower bound: the records below it are stable.
func (l *Log) LastStable(highWatermark int64) (int64, error) {
	return l.lastStable(highWatermark, l.ensureLoadedWithRetry)
}

// LastStableNow is LastStable for a caller that holds a lock: it does not wait for a free file descriptor.
func (l *Log) LastStableNow(highWatermark int64) (int64, error) {
	return l.lastStable(highWatermark, l.ensureLoaded)
}

func (l *Log) lastStable(highWatermark int64, load func() (*hotState, error)) (int64, error) {
	if l.start.Load() == l.end.Load() && l.isColdAndUsable() { // an empty cold log has no transactions, and need not be loaded
		return highWatermark, nil
	}
	h, err := load()
	if err != nil {
		return min(l.start.Load(), highWatermark), err
	}
	stable := highWatermark
	if first := l.firstOpenTxn.Load(); first >= 0 {
		stable = min(stable, first)
	}
	l.viewMu.Lock()
	h.forgetCompletedTxns(highWatermark)
	for i := range h.completedTxns {
		stable = min(stable, h.completedTxns[i].first)
	}
	if unknown := h.unknownProducers.from(l.start.Load()); unknown != nil && stable > unknown.stableBelow {
		stable, err = unknown.stableBelow, unknown.err()
	} else if unknown != nil && stable < highWatermark { // the range may have the marker of the open transaction
		err = unknown.err()
	}
	l.viewMu.Unlock()
	return max(stable, min(l.start.Load(), highWatermark)), err
}

// forgetCompletedTxns drops the transactions whose marker lies below the high watermark. The caller holds Log.viewMu.
func (h *hotState) forgetCompletedTxns(highWatermark int64) {
	n := 0
	for n < len(h.completedTxns) && h.completedTxns[n].last < highWatermark {
		n++
	}
	h.completedTxns = append(h.completedTxns[:0], h.completedTxns[n:]...)
}

// Wake loads the log's state from the disk if it is not in memory, so that its next use need not wait. If that fails, the next use
// tries again and returns the error.
func (l *Log) Wake() { l.ensureLoadedWithRetry() }

// ensureLoaded returns the in-memory state of the log. It first loads that state from the disk if the log is cold.
func (l *Log) ensureLoaded() (*hotState, error) {
	l.viewMu.Lock()
	h := l.hot
	whole := h != nil && !h.producersStale
	l.viewMu.Unlock()
	if whole {
		return h, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ensureLoadedLocked()
}

// ensureLoadedWithRetry returns the in-memory state of the log, and loads it if necessary. While no file descriptor is free, it waits and
// retries. It is for callers that cannot report a transient error.
func (l *Log) ensureLoadedWithRetry() (h *hotState, err error) {
	err = l.handles.RetryOnFDLimit(func() (err error) {
		h, err = l.ensureLoaded()
		return err
	})
	return h, err
}

// ensureLoadedLocked returns the in-memory state of the log, and loads it from the disk if necessary. The caller holds mu.
func (l *Log) ensureLoadedLocked() (*hotState, error) {
	l.viewMu.Lock()
	h, failed, closed := l.hot, l.failed, l.closed
	l.viewMu.Unlock()
	switch {
	case closed:
		return nil, fmt.Errorf("%s is closed: %w", l.tp, kafka.KafkaStorageError)
	case h != nil:
		return h, l.reloadStaleProducers(h)
	case failed != nil:
		return nil, failed
	}
	return l.loadCold()
}

// writable returns the in-memory state of the log for a caller that is about to write, and loads it if necessary. It returns an error
// if the log has failed or is read-only. The caller holds mu.
func (l *Log) writable() (*hotState, error) {
	if err := l.Err(); err != nil {
		return nil, err
	}
	h, err := l.ensureLoadedLocked()
	if err == nil && h.missingEnd != nil {
		return nil, h.missingEnd
	}
	return h, err
}

// fail records that a write or an fsync has failed, and returns the error as ioError classifies it. The log takes no writes
// afterwards, since the contents of the disk are unknown. A full disk or a lack of file descriptors does not fail the log: the caller
// can retry. The caller may hold mu, but not viewMu.
func (l *Log) fail(doing string, err error) error {
	err = ioError(fmt.Errorf("%s: %s: %w", l.tp, doing, err))
	if isTransient(err) {
		return err
	}
	l.viewMu.Lock()
	if l.failed == nil {
		l.failed = err
	}
	l.viewMu.Unlock()
	return err
}

// createSegment makes an empty segment with that base offset.
func (l *Log) createSegment(base int64, now time.Time) (*segment.Segment, error) {
	c := l.Config()
	preallocate := int64(0)
	if c.Preallocate {
		preallocate = c.SegmentBytes
	}
	seg, err := segment.Create(l.handles, l.Dir(), base, preallocate, now)
	if err != nil {
		return nil, err
	}
	seg.Jitter = l.jitter(base, &c)
	return seg, nil
}

// jitter returns the amount by which segment.jitter.ms shortens the maximum age of a segment, so that many partitions do not roll at
// once. It is a hash of the partition and the base offset instead of a random number, so that runs are reproducible.
func (l *Log) jitter(base int64, c *Config) time.Duration {
	limit := min(c.SegmentJitterMs, c.SegmentMs)
	if limit <= 0 {
		return 0
	}
	sum := fnv.New64a()
	fmt.Fprintf(sum, "%s/%d", l.tp, base)
	return amount.Millis(int64(sum.Sum64() % uint64(limit)))
}

func (l *Log) newProducers() *producerTable {
	inMemory := invariants.Threshold(producersInMemory, 2)
	return newProducers(inMemory, func() *spillTable { return newSpill(l.handles, l.path(spillFile)) }, &l.producerStats)
}

// roll seals the active segment and begins one at the log's end. mu is held.
func (l *Log) roll(h *hotState, now time.Time) error {
	old, base := h.active(), l.end.Load()
	if old.Base == base {
		return nil // the active segment is empty, and the new one would have the same name
	}
	if err := l.checkActiveExists(h); err != nil {
		return err
	}
	// Write the appends that are buffered in memory before the next segment gets any records. Otherwise a kill could leave a hole
	// between the two segments, which would look like a gap from compaction.
	if err := old.Log.WriteBuffered(); err != nil {
		return l.fail("write the end of a segment", err)
	}
	if err := old.Seal(); err != nil {
		return l.fail("seal a segment", err)
	}
	if err := l.snapshotProducers(h, base); err != nil {
		return l.fail("write a producer snapshot", err)
	}
	if h.interimSnapshot == base {
		h.interimSnapshot = -1 // the snapshot is now at the base of a segment, so the next one must not replace it
	}
	if flushed := l.flushed.Load(); flushed < base {
		if err := l.markUnflushed(h, flushed); err != nil {
			return l.fail("mark the log as unflushed", err)
		}
	}
	if err := l.syncFirstSegmentName(h); err != nil {
		return l.fail("sync the directory of a new log", err)
	}
	times, err := l.indexedTimesLocked(h, old)
	if err != nil {
		return l.fail("seal a segment", err)
	}
	seg, err := l.createSegment(base, now)
	if err != nil {
		return l.undoRoll(h, base, err)
	}
	l.viewMu.Lock()
	if len(h.segs) == 1 {
		l.oldestTime = times.largest
	}
	l.maxTime = record.NoTimestamp
	h.segs = append(h.segs[:len(h.segs):len(h.segs)], seg)
	h.dirSeq++
	l.viewMu.Unlock()
	h.noteUnsyncedIndexes(old)
	l.segments.Store(int32(len(h.segs)))
	return l.saveSegmentRecord(h)
}

// undoRoll removes the file of a new segment whose creation has failed. If the file stayed while the old segment took more batches,
// the next startup would end the log at the empty segment. The next flush makes the removal durable. The caller holds mu.
func (l *Log) undoRoll(h *hotState, base int64, cause error) error {
	if err := l.fs().Remove(l.path(segment.FileName(base, segment.LogSuffix))); err != nil && !isMissing(err) {
		return l.failPermanently("begin a segment", errors.Join(cause, err))
	}
	l.viewMu.Lock()
	h.dirSeq++
	l.viewMu.Unlock()
	return l.fail("begin a segment", cause)
}

// checkActiveExists makes sure that the file of the active segment still exists. A file that was unlinked while open accepts every
// write and every fsync, and is lost once it is closed. The caller holds mu.
func (l *Log) checkActiveExists(h *hotState) error {
	if _, err := l.fs().Stat(h.active().Log.Path()); err != nil {
		return l.fail("look for the active segment", err)
	}
	return nil
}

// syncFirstSegmentName fsyncs the directory of a new log before its second segment is created. A crash that kept only the second
// segment would leave a log that begins there, as if retention had deleted the first.
func (l *Log) syncFirstSegmentName(h *hotState) error {
	l.viewMu.Lock()
	synced := h.dirSynced
	l.viewMu.Unlock()
	if synced > 0 {
		return nil
	}
	return l.syncDirNow(h)
}

func (h *hotState) noteUnsyncedIndexes(seg *segment.Segment) {
	for _, s := range h.unsyncedIndexes {
		if s == seg {
			return
		}
	}
	h.unsyncedIndexes = append(h.unsyncedIndexes, seg)
}

// noteDirty records that a segment needs an fsync. The caller holds Log.viewMu.
func (h *hotState) noteDirty(seg *segment.Segment) {
	for _, s := range h.dirty {
		if s == seg {
			return
		}
	}
	h.dirty = append(h.dirty, seg)
}

// summary returns the Summary of the log. The caller holds viewMu.
func (l *Log) summary() Summary {
	s := Summary{
		StartOffset: l.start.Load(), EndOffset: l.end.Load(), LastEpoch: l.lastEpoch.Load(), Segments: l.segments.Load(),
		Size: l.size, MaxTimestamp: l.maxTime, OldestTimestamp: l.oldestTime,
	}
	if l.damages.Load() != nil {
		s.Segments = 0
	}
	if gaps := l.deletedSegments(); len(gaps) > 0 {
		s.Size += gaps[0].lostBytes
	}
	return s
}

// Cool makes the log cold: it writes a checkpoint, frees the in-memory state and closes the files. It does so only if everything is
// flushed, and no work is pending, such as files that wait to be unlinked. It reports whether the log is cold now.
func (l *Log) Cool() bool {
	if !l.Hot() {
		return true
	}
	if l.flushed.Load() != l.end.Load() || l.Err() != nil || l.IsMissingLastRecords() {
		return false
	}
	l.mu.Lock()
	h := l.hot
	hasCompletedTxns := func() bool { // readers change the list under viewMu alone
		l.viewMu.Lock()
		defer l.viewMu.Unlock()
		return len(h.completedTxns) > 0
	}
	if h == nil || l.closed || len(h.pendingDeletes) > 0 || hasCompletedTxns() || l.segmentsBelowStart(h) > 0 || l.flushed.Load() != l.end.Load() || h.producers.verifying.pending() {
		l.mu.Unlock()
		return h == nil
	}
	err := l.writeShutdownState(h)
	// The entries of a rebuilt transaction index stay in memory if the disk is full. The log must stay hot until they are written:
	// loading it again would repeat the rebuild, and fail for as long as the disk is full.
	for i := 0; err == nil && i < len(h.segs); i++ {
		err = h.segs[i].Txns.Store()
	}
	l.mu.Unlock()
	if err == nil {
		err = l.checkpoint()
	}
	if err == nil {
		err = l.syncFiles() // segments that recovery has read, or that a failed append has truncated
	}
	if err != nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.viewMu.Lock()
	if l.hot != h || l.closed || l.activeScans.Load() > 0 || l.recoveryPoint.Load() != l.end.Load() || len(h.dirty) > 0 || h.dirSeq != h.dirSynced ||
		h.newDirUnsynced || h.epochs.changed || len(h.unsyncedIndexes) > 0 || len(h.pendingDeletes) > 0 || h.producers.verifying.pending() {
		l.viewMu.Unlock()
		return false
	}
	l.makeCold(h)
	l.viewMu.Unlock()
	l.unmarkUnflushed(h)
	return true
}

// maxReplayBytes is the size of the active segment above which a log without producers gets an empty producer snapshot when it is
// closed. Without a snapshot, opening the log reads the header of every batch, since an operator may have deleted the snapshot.
const maxReplayBytes = 256 << 10

// writeShutdownState writes what a cleanly closed log has on the disk in addition to its batches: the last index entries, and a
// producer snapshot at the log end offset. The caller holds mu.
func (l *Log) writeShutdownState(h *hotState) error {
	if err := l.reloadStaleProducers(h); err != nil {
		return err
	}
	active := h.active()
	if active.Size() > 0 {
		if err := active.Seal(); err != nil {
			return l.fail("seal a segment", err)
		}
		h.noteUnsyncedIndexes(active)
	}
	end := l.end.Load()
	if n := len(h.snapshots); (h.producers.mayNeedReload() || n > 0 || active.Size() > maxReplayBytes) && (n == 0 || h.snapshots[n-1] != end) {
		if err := l.snapshotProducers(h, end); err != nil {
			return l.fail("write a producer snapshot", err)
		}
		if active.Base != end {
			h.interimSnapshot = end
		}
		l.viewMu.Lock()
		h.dirSeq++
		l.viewMu.Unlock()
	}
	return nil
}

// makeCold closes the log's files and discards its in-memory state. The caller holds mu and viewMu.
func (l *Log) makeCold(h *hotState) {
	h.abandonSnapshot()
	h.producers.close()
	for _, s := range h.segs {
		s.Close()
	}
	for _, d := range h.pendingDeletes { // an open file keeps its space when the directory is deleted
		d.seg.Close()
	}
	l.hot = nil
}

// farFuture is passed as the current time to make every delay count as expired.
var farFuture = time.UnixMilli(math.MaxInt64)

// Close flushes the log, and writes everything that a clean shutdown requires. The log cannot be used afterwards. The returned
// Summary can be passed to OpenCold.
func (l *Log) Close(now time.Time) (Summary, error) {
	l.mu.Lock()
	h := l.hot
	if h != nil && h.missingEnd != nil { // its last records are missing, so a snapshot at its end offset would be wrong
		l.abandon(h)
	}
	if l.closed || h == nil {
		l.viewMu.Lock()
		defer l.mu.Unlock()
		defer l.viewMu.Unlock()
		l.closed = true
		return l.summary(), l.failed
	}
	if err := l.Err(); err != nil {
		h.syncJournaled(err)
		l.abandon(h)
		l.mu.Unlock()
		return Summary{}, err
	}
	err := l.writeShutdownState(h)
	l.mu.Unlock()
	if err == nil {
		err = l.flushAll()
	}
	if err == nil {
		l.mu.Lock()
		err = l.unlinkExpiredDeletes(h, farFuture, 0)
		l.mu.Unlock()
	}
	if err == nil {
		err = l.checkpoint()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		h.syncJournaled(err)
		l.abandon(h)
		return Summary{}, err
	}
	l.unmarkUnflushed(h)
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	l.makeCold(h)
	l.closed = true
	return l.summary(), nil
}

// syncJournaled fsyncs the segments with bytes that are durable only in the journal, the directory's write-ahead log. It is for a log
// that is closed without a flush, since the journal may drop the log's entries next. It does nothing if cause says that the disk has
// failed. The caller holds Log.mu.
func (h *hotState) syncJournaled(cause error) {
	if errors.Is(cause, ErrIO) && !isTransient(cause) {
		return
	}
	for _, seg := range h.segs {
		if seg.NeedsJournal() {
			seg.Log.Sync() // the caller reports the cause
		}
	}
}

// abandon closes a log that has failed, without a flush. The caller holds mu.
func (l *Log) abandon(h *hotState) {
	l.viewMu.Lock()
	l.makeCold(h)
	l.closed = true
	l.viewMu.Unlock()
}

// Delete closes the log, renames its directory with the suffix -delete, and returns the new path. The caller removes the directory
// after file.delete.delay.ms. Readers that hold a Slice can finish. The rename is durable once the parent directory is fsynced.
// renamed is "" if the directory was already removed from outside.
func (l *Log) Delete(now time.Time) (renamed string, err error) {
	return l.CloseAndRename(DeleteDirName(l.tp))
}

// CloseAndRename closes the log without a flush, renames its directory to name within the same parent, and returns the new path.
// renamed is "" if the directory was already removed from outside.
func (l *Log) CloseAndRename(name string) (renamed string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.WriteBuffered() // the directory may be kept; the error is ignored, since a deletion must work on a full disk too
	if l.hot != nil && !strings.HasSuffix(name, DeleteDirSuffix) {
		l.hot.syncJournaled(l.Err())
	}
	dir := l.Dir()
	renamed = path.Join(path.Dir(dir), name)
	defer l.beginRemoval()()
	err = l.fs().Rename(dir, renamed)
	if isMissing(err) {
		renamed, err = "", nil
	}
	if err != nil {
		return "", l.fail("rename the directory", err)
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if renamed != "" {
		l.dir = renamed
	}
	l.truncationGeneration++
	l.closed = true
	if h := l.hot; h != nil {
		for _, s := range h.segs {
			s.Moved(l.dir)
		}
		for _, d := range h.pendingDeletes {
			d.seg.Moved(l.dir)
		}
		l.makeCold(h)
	}
	return renamed, nil
}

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

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Options say which log to open and how.
type Options struct {
	FS        vfs.FS // that of Handles when nil
	Dir       string // the partition's own directory
	Partition kafka.TopicPartition
	TopicID   kafka.TopicID // zero: not known, partition.metadata is not written
	Config    Config
	// PolicyUnknown says that Config is not yet the topic's. Gaps that compaction may have left are not classified until ResolveGap.
	PolicyUnknown bool
	// Compacted is the offset below which the log has been compacted, whatever its policy is now; 0 when it never was.
	Compacted int64
	// CopiedGaps is the offset below which batches may have been copied with gaps, although no gaps file says so (gaps.go).
	CopiedGaps int64
	Handles    *segment.Handles
	Log        *slog.Logger // nil: nothing is logged

	// RecoveryPoint is the offset below which everything was durable with its indexes when the checkpoint was written; 0 without a
	// checkpoint.
	RecoveryPoint int64
	// StartOffset is the log start of the checkpoint; -1 when it lists none.
	StartOffset int64
	// SavesStart says that the owner saves the log's start and then calls StartSaved: no segment goes before.
	SavesStart bool
	// StartSaved says that the owner has always saved the log's start before segments below it were deleted, and that StartOffset (-1
	// means 0) is that start. A log whose first segment begins above it has then lost records. Otherwise the log begins where its
	// first segment does.
	StartSaved bool
	// Floor is the durable floor: the records below it were acknowledged as flushed. A bad batch below it is
	// damage, a bad batch above it the torn tail of the last writes. 0 when not known.
	Floor int64
	// Clean says that the last stop was clean: everything is durable and complete.
	Clean bool
	// ProducerIDExpiration returns how long an idle producer is remembered; nil means Kafka's 24 hours.
	ProducerIDExpiration func() time.Duration
	// Progress hears during Open how many bytes of how many were scanned. May be nil.
	Progress func(scanned, total int64)
}

// Summary is what must be known of a log that was closed cleanly in order to serve it without touching its files.
type Summary struct {
	StartOffset int64
	EndOffset   int64
	LastEpoch   int32
	Segments    int32 // 0 when parts of the log were missing: its first use looks again which
	Size        int64 // bytes of all .log files
	// MaxTimestamp is the greatest timestamp in the active segment, which CloseOlder uses; releases up to 0.8.0 wrote that of the whole log.
	// OldestTimestamp is the greatest in the first segment, which retention uses. Both are in ms, and -1 without a timestamp.
	MaxTimestamp    int64
	OldestTimestamp int64
}

// producersInMemory is how many producers of a log are kept in memory, 250 bytes each.
const producersInMemory = 512

// Log is the log of one partition. Its methods are safe for concurrent use.
type Log struct {
	// mu serializes changes of the log. view guards what readers see; a change of that holds both. mu is taken before view. See
	// doc.go.
	mu     sync.Mutex
	viewMu sync.Mutex
	// epochFileMu is held while the epoch file is written, by one at a time; before view.
	epochFileMu sync.Mutex

	tp         kafka.TopicPartition
	topicID    kafka.TopicID
	handles    *segment.Handles
	logger     *slog.Logger
	expiration func() time.Duration
	// compactedBelow is the offset below which compaction may have left gaps: Options.Compacted, and what was compacted since.
	compactedBelow atomic.Int64
	// copiedGapsBelow is the offset below which batches were copied with gaps (gaps.go). It is known while the log is hot.
	copiedGapsBelow atomic.Int64

	// Offsets; changed under mu. Invariant: recovery <= flushed <= end, start <= end.
	start, end, flushed, recovery atomic.Int64
	// heldEnd is what HeldEnd returns. It rises before end.
	heldEnd atomic.Int64
	// savedStart is the start offset that the owner has saved: segments wholly below it may be deleted. It is above every offset if the
	// owner does not save the start.
	savedStart atomic.Int64
	// firstOpenTxn is the first offset of an open transaction, -1 without one. It is known while the log is hot.
	firstOpenTxn atomic.Int64
	lastEpoch    atomic.Int32
	segments     atomic.Int32
	// producerStats are set by hotState.producers.
	producerStats producerStats
	// segmentTruncations counts the beginnings and the ends of truncations inside a segment: what a reader found before another one may
	// be other bytes by now.
	segmentTruncations atomic.Uint32
	// removals is positive while files are removed that readers still find in the log. Without it: 1. a truncation removes a transaction
	// index, 2. a reader finds no aborts there, 3. it sees the generation unchanged, and answers.
	removals atomic.Int32
	// writes counts the beginnings and the ends of writes of batches: it is odd while one is under way.
	writes atomic.Uint32
	// slowActivity is the Activity of the holder of mu, where that is a slow one; else Idle.
	slowActivity atomic.Uint32
	// writer identifies the role that may change the log's end (writer.go).
	writer atomic.Int64
	// damages are the findings of the last scrub, in order; nil without findings.
	damages atomic.Pointer[[]Damage]
	// verifyAt is one more than the offset of the last call of VerifyReadsAt.
	verifyAt atomic.Int64
	// activeScans counts the scrubs and passes of compaction, which keep the log hot. Without it: 1. the log cools, 2. a reader wakes it, 3. that
	// takes the files of a pass for those of a crash, and the walk has segments that follow no rename.
	activeScans atomic.Int32
	// opened is the result of the last search for opened records; nil before the first.
	opened atomic.Pointer[openedSearch]

	// Guarded by view.
	dir            string
	config         unique.Handle[Config]
	hot            *hotState // nil while cold
	size           int64
	maxTime        int64
	oldestTime     int64
	generation     uint32 // counts truncations: a flush that began before one does not count
	swaps          uint32 // counts the segments that compaction has put in place
	rebuilds       uint32 // see TxnIndexRebuilds
	closed         bool
	dropPastOnWake bool  // DropUntieredPast found the log cold, so the next use drops the past
	failed         error // why nothing can be written any more
}

// hotState is what a log in use needs. The slices are replaced, not changed in place, unless said otherwise.
type hotState struct {
	// Changed under mu and view.
	segs          []*segment.Segment // ascending; never empty; the last is active
	epochs        epochCache
	boundaries    boundaryCache
	dirty         []*segment.Segment // with bytes that are not synced
	completedTxns []txn              // whose marker the high watermark may not have passed; ascending by last; in place
	// dirSeq counts changes of the directory's entries, dirSynced how many of them are durable.
	dirSeq, dirSynced uint32
	created           bool // its directory's own entry is not durable

	// failedSnapshots are the snapshots whose sync failed. Used under view.
	failedSnapshots map[int64]bool

	// Used under mu.
	producers         *producerTable
	searches          searchCost
	unsyncedIndexes   []*segment.Segment // with index entries that are not durable
	snapshots         []int64            // offsets of the .snapshot files, ascending
	unsyncedSnapshots []int64            // of them, those that are not durable
	pending           *pendingSnapshot   // the last of them while it is being written; nil otherwise
	interimSnapshot   int64              // the snapshot that no segment begins with, -1 none: the next one replaces it
	sinceSnap         int64              // bytes appended since the last snapshot
	pendingDeletes    []pendingDelete    // segments waiting to be unlinked
	unflushed         []int64            // offsets of the .unflushed files (unflushed.go)
	unresolvedGap     *unresolvedGap     // what compaction may have left, or a crash; found by open
	holes             []error            // where a segment is missing, unless compaction left nothing of it; found by open

	// lostIndexes are the segments whose offset index was missing when the log was opened, until their transaction indexes are rebuilt.
	lostIndexes []*segment.Segment
	// missingEnd is the damage of a log that ends early, and so is read-only (cold_changes.go). It is set before the log becomes hot.
	missingEnd error

	// producersStale is set when the log was truncated but its producer state could not be reloaded, because no file descriptor was free. It
	// is changed under mu and view. The next use of the log finishes the reload.
	producersStale bool
}

// pendingDelete is a segment whose files are called .deleted.
type pendingDelete struct {
	seg *segment.Segment
	seq uint32 // of the directory's change that called them so
	at  int64  // ms; 0: not yet known
}

func (h *hotState) active() *segment.Segment { return h.segs[len(h.segs)-1] }

// nextBase is where the segment at i ends: the base of the one behind it, or the log's end.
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

// find returns the index of the segment that an offset belongs to.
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

// newLog makes a log of which nothing is known yet.
func newLog(o *Options) *Log {
	l := &Log{
		tp: o.Partition, topicID: o.TopicID, handles: o.Handles, logger: o.Log, expiration: o.ProducerIDExpiration,
		dir: o.Dir, config: unique.Make(o.Config), maxTime: record.NoTimestamp, oldestTime: record.NoTimestamp,
	}
	if l.logger == nil {
		l.logger = slog.New(slog.DiscardHandler)
	}
	if l.expiration == nil {
		l.expiration = func() time.Duration { return 24 * time.Hour }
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

// Create makes the directory of a new log, with its first segment and partition.metadata. None of that is durable before the first
// flush, and it need not be: the log is cold until its first use, and a log that is never used is never synced. StartOffset is its
// first offset, 0 when negative.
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
	for _, offset := range []*atomic.Int64{&l.start, &l.end, &l.flushed, &l.recovery} {
		offset.Store(start)
	}
	l.segments.Store(1)
	if start > 0 || o.Config.Preallocate { // what is not to be seen from an empty file
		l.hot = &hotState{segs: []*segment.Segment{seg}, epochs: epochCache{saved: -1}, dirSeq: 1, created: true, interimSnapshot: -1, producers: l.newProducers()}
		return l, nil
	}
	seg.Close()
	return l, nil
}

// Open opens a log. Unless the last stop was clean it scans what lies above the recovery point and cuts a torn tail.
// Errors wrap ErrDamaged (then nothing was cut) or ErrIO.
func Open(o Options, now time.Time) (*Log, error) {
	l := newLog(&o)
	if err := l.open(&o, now); err != nil {
		return nil, err
	}
	return l, nil
}

// OpenCold makes a log that was closed cleanly, of what Close returned. No file is touched before the first use.
func OpenCold(o Options, s Summary) *Log {
	l := newLog(&o)
	l.start.Store(s.StartOffset)
	l.savedStart.Store(max(l.savedStart.Load(), s.StartOffset))
	for _, offset := range []*atomic.Int64{&l.end, &l.flushed, &l.recovery} {
		offset.Store(s.EndOffset)
	}
	l.lastEpoch.Store(s.LastEpoch)
	l.segments.Store(s.Segments)
	l.size, l.maxTime, l.oldestTime = s.Size, s.MaxTimestamp, s.OldestTimestamp
	return l
}

// Partition names the log.
func (l *Log) Partition() kafka.TopicPartition { return l.tp }

// TopicID is the id of the topic's incarnation that the log belongs to.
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

// RecoveryPoint is the offset below which everything is durable together with indexes, epochs and producers: what
// the checkpoint of recovery points must say. PrepareCheckpoint moves it.
func (l *Log) RecoveryPoint() int64 { return l.recovery.Load() }

// LastEpoch is the latest leader epoch that the log knows; -1 without one.
func (l *Log) LastEpoch() int32 { return l.lastEpoch.Load() }

// Writing reports whether batches are being written. which differs from one write to the next.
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

// SetConfig changes the configuration; it acts from the next append on.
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

// Hot reports whether the log holds memory for being used.
func (l *Log) Hot() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot != nil
}

// isColdAndUsable reports whether the log is cold and could be woken.
func (l *Log) isColdAndUsable() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot == nil && l.failed == nil && !l.closed
}

// Err returns why the log takes no more writes, nil while it does.
func (l *Log) Err() error {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.failed
}

// FirstUnstable is the first offset of an open transaction; ok is false without one.
func (l *Log) FirstUnstable() (offset int64, ok bool) {
	if _, err := l.wakeWithRetry(); err != nil {
		return 0, false
	}
	offset = l.firstOpenTxn.Load()
	return max(offset, l.start.Load()), offset >= 0
}

// LastStable is how far a reader of committed records may read: the high watermark, or the first offset of a
// transaction that is not decided by a marker below it. The watermark never goes back but to where the log is cut.
func (l *Log) LastStable(highWatermark int64) int64 {
	if l.start.Load() == l.end.Load() && l.isColdAndUsable() { // nothing is in it, nor need it be looked at
		return highWatermark
	}
	h, err := l.wakeWithRetry()
	if err != nil {
		return l.start.Load()
	}
	return l.lastStable(h, highWatermark)
}

// LastStableNow is LastStable for callers that hold a lock: it does not wait for a file descriptor. ok is false when there is
// none, and the offset is not known.
func (l *Log) LastStableNow(highWatermark int64) (stable int64, ok bool) {
	if l.start.Load() == l.end.Load() && l.isColdAndUsable() {
		return highWatermark, true
	}
	h, err := l.wake()
	if vfs.IsOutOfFiles(err) {
		return 0, false
	}
	if err != nil {
		return l.start.Load(), true
	}
	return l.lastStable(h, highWatermark), true
}

func (l *Log) lastStable(h *hotState, highWatermark int64) int64 {
	stable := highWatermark
	if first := l.firstOpenTxn.Load(); first >= 0 {
		stable = min(stable, first)
	}
	l.viewMu.Lock()
	h.forgetCompletedTxns(highWatermark)
	for i := range h.completedTxns {
		stable = min(stable, h.completedTxns[i].first)
	}
	l.viewMu.Unlock()
	return max(stable, min(l.start.Load(), highWatermark))
}

// forgetCompletedTxns drops the transactions whose marker lies below the high watermark. view is held.
func (h *hotState) forgetCompletedTxns(highWatermark int64) {
	n := 0
	for n < len(h.completedTxns) && h.completedTxns[n].last < highWatermark {
		n++
	}
	h.completedTxns = append(h.completedTxns[:0], h.completedTxns[n:]...)
}

// Wake reads a cold log from the disk, so that its next use need not wait. If that fails, the next use tries again and returns the error.
func (l *Log) Wake() { l.wakeWithRetry() }

// wake returns what a log in use needs, and reads it from the disk if the log is cold.
func (l *Log) wake() (*hotState, error) {
	l.viewMu.Lock()
	h := l.hot
	whole := h != nil && !h.producersStale
	l.viewMu.Unlock()
	if whole {
		return h, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wakeLocked()
}

// wakeWithRetry is wake for those whose answer has no place for an error that passes.
func (l *Log) wakeWithRetry() (h *hotState, err error) {
	err = l.handles.RetryOnFDLimit(func() (err error) {
		h, err = l.wake()
		return err
	})
	return h, err
}

// wakeLocked is wake for a caller that holds mu.
func (l *Log) wakeLocked() (*hotState, error) {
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

// writable is wakeLocked for a caller that is about to write.
func (l *Log) writable() (*hotState, error) {
	if err := l.Err(); err != nil {
		return nil, err
	}
	h, err := l.wakeLocked()
	if err == nil && h.missingEnd != nil {
		return nil, h.missingEnd
	}
	return h, err
}

// fail records that a write or a sync failed. Nothing is written afterwards, since the contents of the disk are unknown. A full disk
// or a lack of file descriptors does not fail the log: the caller can retry. It returns the error with its class. mu may be held, view
// must not be.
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

// jitter spreads the ages at which the segments of many partitions end. It is drawn from the name, so that a run can
// be repeated.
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
		return nil // it is empty, and cannot be begun again
	}
	if err := l.checkActiveExists(h); err != nil {
		return err
	}
	// Before the next segment has any: a hole between them that a kill left would look like one that compaction did.
	if err := old.Log.WriteHeld(); err != nil {
		return l.fail("write the end of a segment", err)
	}
	if err := old.Seal(); err != nil {
		return l.fail("seal a segment", err)
	}
	if err := l.snapshot(h, base); err != nil {
		return l.fail("write a producer snapshot", err)
	}
	if h.interimSnapshot == base {
		h.interimSnapshot = -1 // the segment begins with it: the next one must not replace it
	}
	if flushed := l.flushed.Load(); flushed < base {
		if err := l.markUnflushed(h, flushed); err != nil {
			return l.fail("mark the log as unflushed", err)
		}
	}
	if err := l.syncFirstSegmentName(h); err != nil {
		return l.fail("sync the directory of a new log", err)
	}
	times, err := l.timesOfLocked(h, old)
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
	return nil
}

// undoRoll removes the file of a segment that could not be begun. The old segment may take more batches, and a start would end the log at
// the empty one. The next flush makes the removal durable. mu is held.
func (l *Log) undoRoll(h *hotState, base int64, cause error) error {
	if err := l.fs().Remove(l.path(segment.FileName(base, segment.LogSuffix))); err != nil && !isMissing(err) {
		return l.failPermanently("begin a segment", errors.Join(cause, err))
	}
	l.viewMu.Lock()
	h.dirSeq++
	l.viewMu.Unlock()
	return l.fail("begin a segment", cause)
}

// checkActiveExists makes sure that the file of the active segment still exists. A file that was unlinked while open takes every write and every
// sync, and is lost once it is closed. mu is held.
func (l *Log) checkActiveExists(h *hotState) error {
	if _, err := l.fs().Stat(h.active().Log.Path()); err != nil {
		return l.fail("look for the active segment", err)
	}
	return nil
}

// syncFirstSegmentName makes the name of a new log's first segment durable before there is a second one: a crash that kept the second
// alone would leave a log that begins there, as if retention had taken the first.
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

// noteDirty says that a segment has bytes to sync. view is held.
func (h *hotState) noteDirty(seg *segment.Segment) {
	for _, s := range h.dirty {
		if s == seg {
			return
		}
	}
	h.dirty = append(h.dirty, seg)
}

// summary describes the log. view is held.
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

// Cool releases the memory and files of a log in use, but only if everything is durable and no file waits to be removed. It reports
// whether the log is cold now.
func (l *Log) Cool() bool {
	if !l.Hot() {
		return true
	}
	if l.flushed.Load() != l.end.Load() || l.Err() != nil || l.EndsEarly() {
		return false
	}
	l.mu.Lock()
	h := l.hot
	decided := func() bool { // readers forget them under view alone
		l.viewMu.Lock()
		defer l.viewMu.Unlock()
		return len(h.completedTxns) > 0
	}
	if h == nil || l.closed || len(h.pendingDeletes) > 0 || decided() || l.segmentsBelowStart(h) > 0 || l.flushed.Load() != l.end.Load() || h.producers.verifying.pending() {
		l.mu.Unlock()
		return h == nil
	}
	err := l.writeShutdownState(h)
	for i := 0; err == nil && i < len(h.segs); i++ { // a rebuilt index may wait for space, without which the log could not wake
		err = h.segs[i].Txns.Store()
	}
	l.mu.Unlock()
	if err == nil {
		err = l.checkpoint()
	}
	if err == nil {
		err = l.syncFiles() // what a recovery has read or a failed append has cut
	}
	if err != nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.viewMu.Lock()
	if l.hot != h || l.closed || l.activeScans.Load() > 0 || l.recovery.Load() != l.end.Load() || len(h.dirty) > 0 || h.dirSeq != h.dirSynced ||
		h.created || h.epochs.changed || len(h.unsyncedIndexes) > 0 || len(h.pendingDeletes) > 0 || h.producers.verifying.pending() {
		l.viewMu.Unlock()
		return false
	}
	l.makeCold(h)
	l.viewMu.Unlock()
	l.unmarkUnflushed(h)
	return true
}

// maxReplayBytes is the size from which a log without producers gets an empty snapshot. Without a snapshot, opening it reads the header of
// every batch, since an operator may have deleted the file.
const maxReplayBytes = 256 << 10

// writeShutdownState writes what a closed log has on the disk beside its batches: indexes with their last entries and the
// producers at the end. mu is held.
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
	if n := len(h.snapshots); (h.producers.used() || n > 0 || active.Size() > maxReplayBytes) && (n == 0 || h.snapshots[n-1] != end) {
		if err := l.snapshot(h, end); err != nil {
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

// makeCold makes the log cold. mu and view are held.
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

// farFuture is when everything is due.
var farFuture = time.UnixMilli(math.MaxInt64)

// Close flushes the log and leaves its files as a clean stop leaves them. The log cannot be used any more. What it
// returns is good for OpenCold.
func (l *Log) Close(now time.Time) (Summary, error) {
	l.mu.Lock()
	h := l.hot
	if h != nil && h.missingEnd != nil { // a snapshot at its end would be false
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
		err = l.unlinkDue(h, farFuture, 0)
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

// syncJournaled syncs what only the journal has of a log that ends without a flush, since the journal may forget the log next. It leaves a failed
// disk alone. mu is held.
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

// abandon closes the files of a log that failed. mu is held.
func (l *Log) abandon(h *hotState) {
	l.viewMu.Lock()
	l.makeCold(h)
	l.closed = true
	l.viewMu.Unlock()
}

// Delete renames the directory so that the partition is gone, and returns the new name. The caller removes it after
// file.delete.delay.ms. Readers that hold ranges can finish. The rename is durable when the parent directory is synced. renamed is ""
// if the directory was already removed from outside.
func (l *Log) Delete(now time.Time) (renamed string, err error) {
	return l.CloseAndRename(DeleteDirName(l.tp))
}

// CloseAndRename does the same with a name of the caller's choice.
func (l *Log) CloseAndRename(name string) (renamed string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.WriteHeld() // the directory may be kept; a deletion must work on a full disk too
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
	l.generation++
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

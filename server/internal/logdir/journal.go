package logdir

import (
	"cmp"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// journal is the write-ahead log of a directory. It makes small appends to many logs durable with one fsync of one file,
// instead of one fsync for each log. Each round of group commit copies the bytes that are not durable yet into the
// journal. The logs themselves are fsynced later, together. Until then a log may not even have written small appends to
// its segment, but buffer them in memory (segment.AppendBufferConfig).
//
// The journal has two files, called halves. When one is full, writing switches to the other. A drain then fsyncs the logs that depend
// on the full half, so that it can be reused (journal_drain.go). A log bypasses the journal and is fsynced directly when it has much
// to write or has new files, when both halves are in use, and when the journal has no space to grow.
//
// After a crash, the journal is replayed into the logs before they are opened (journal_replay.go).
//
//	half     ┌───────────────┬──────┬───────────────┬──────┬ ─ ─
//	         │ frame         │ zeros│ frame         │ zeros│       each frame begins at a multiple of 512
//	         └───────────────┴──────┴───────────────┴──────┴ ─ ─
//	frame    0       8     16         20        24       28       32
//	         ┌───────┬─────┬──────────┬─────────┬────────┬────────┬ ─ ─ ─ ─
//	         │ magic │ run │ sequence │ number  │ bytes  │ CRC-32C│ entries
//	         │MRJRNL │     │ in the   │ of      │ of     │ of all │
//	         │\0\1   │     │ run      │ entries │ entries│ the    │
//	         │       │     │          │         │        │ rest   │
//	         └───────┴─────┴──────────┴─────────┴────────┴────────┴ ─ ─ ─ ─
//	entry    0          16          20          28         36         44       48       50
//	         ┌──────────┬───────────┬───────────┬──────────┬──────────┬────────┬────────┬───────┬───────┐
//	         │ topic id │ partition │ segment's │ position │ the log  │ number │ length │ name  │ bytes │
//	         │          │           │ base      │ in its   │ ends at, │ of     │ of     │ of the│       │
//	         │          │ int32     │ offset    │ file     │ flushed  │ bytes  │ name   │ topic │       │
//	         └──────────┴───────────┴───────────┴──────────┴──────────┴────────┴────────┴───────┴───────┘
//
// All numbers are big-endian. A round writes one or more frames (journal_write.go). A run is one use of a half, from the switch to
// that half until the next switch. Each run has a higher number than all runs before it, so a frame that an earlier run left in the
// file is not mistaken for part of the current run. A frame never shares a sector with another, so that writing the next frame cannot
// corrupt it.
//
// An entry with the base offset -1 and no bytes is an end marker. It cancels the entries of its replica in this run and earlier ones,
// because the log was removed or its files were rewritten. The file of durable floors, which records how far each log is fsynced, has
// the same marker (durable_floor.go). The copy here ensures that corruption of that file does not bring truncated records back.
// Earlier releases skip the marker, as an entry for a missing segment.
//
// Only the goroutine that runs a round writes to the journal.
type journal struct {
	dir          *Dir
	halves       [2]journalFile
	current      int
	run          uint64
	nextSequence uint32    // sequence of the next frame
	useCount     uint32    // counts the runs of this process; Log.lastJournalUse stores this count
	buffer       []byte    // the frames of the round that is being written; aligned for direct I/O
	switchedAt   time.Time // when the run began
	now          func() time.Time
	// lastEarlierRun is the highest run of an earlier process that an end marker in the file of durable floors names. Every new run
	// must be higher, or that marker would cancel it.
	lastEarlierRun uint64
	// recentRuns has the numbers of the last four runs (uses of a journal file), the newest first. In each of the two files, crash
	// recovery finds one of the last two runs that used that file.
	recentRuns [4]uint64
	// excluded has the replicas that were removed, or whose files were rewritten, and that have an end marker for the current run. They
	// cannot use the journal until the next run, because the marker would cancel their entries.
	excluded       map[kafka.TopicIDPartition]struct{}
	preservedFiles map[string]bool // the files with the entries of offline logs (journal_preserved.go)
	usualHalfBytes int64           // the usual size of a half: journalHalfBytes, except in tests
	maxHalfBytes   int64           // maxJournalHalfBytes, except in tests
	cost           syncCost
	// currentHalfBytes is the number of bytes in the journal file that is being written. The background task that fsyncs the logs of
	// the other file reads it to pace itself.
	currentHalfBytes atomic.Int64
	// frames counts the frames that were made durable, for tests.
	frames atomic.Int64
}

// journalFile is one of the journal's two files, which are called halves.
type journalFile struct {
	path     string
	file     vfs.File // nil until its first use
	runBytes int64    // bytes that the run has written
	size     int64    // of the file
	// logs has the logs whose bytes the current run of this file may contain. They must be fsynced before the file is reused.
	logs []*Log
	// draining is true from when the file is full until those logs are fsynced.
	draining atomic.Bool
}

const (
	journalMagic        = "MRJRNL\x00\x01"
	journalFrameHeader  = 32
	journalEntryHeader  = 50
	journalSector       = vfs.DirectSector
	endMarkerBaseOffset = -1

	// journalHalfBytes is the usual size of each of the journal's two files. With many logs a file grows until it has
	// writeBackBytesPerLog for the average log, because small fsyncs cost several times as much CPU for each byte. A start after a crash
	// lists all entries in memory, so a file grows at most to maxJournalHalfBytes, and to 1/journalMemoryShare of the directory's part of
	// the memory budget.
	journalHalfBytes     = 32 << 20
	writeBackBytesPerLog = 128 << 10
	maxJournalHalfBytes  = 128 << 20
	journalMemoryShare   = 8
	// maxJournalRoundBytes is the maximum number of bytes that one round writes to the journal, in frames of up to maxJournalFrameBytes bytes.
	// journalBytesPerLog is the maximum for one log; a log with more is fsynced directly. With minLogsForCostModel logs or more, whose
	// fsyncs would queue up, that maximum depends on the measured costs of the volume (sync_cost.go), and can reach
	// maxJournalBytesPerLog. With Config.JournalLargeWrites it is always maxJournalBytesPerLog.
	maxJournalRoundBytes  = 4 << 20
	maxJournalFrameBytes  = 1 << 20
	journalBytesPerLog    = 32 << 10
	maxJournalBytesPerLog = 128 << 10
	minLogsForCostModel   = 32
	// fullFrameBytes is the minimum size of a frame that is not the last of its round. Such a frame ends only because the entries of
	// the next log do not fit, and those take at most maxJournalBytesPerLog bytes plus their headers.
	fullFrameBytes = maxJournalFrameBytes - maxJournalBytesPerLog - 16<<10
	// journalWriteMax is the maximum size of the write with which a round stores its appends, including the headers and the padding
	// of its frames.
	journalWriteMax = maxJournalRoundBytes + (2+maxJournalRoundBytes/fullFrameBytes)*(journalFrameHeader+journalSector)
	// journalExtent is the maximum number of zeros that are written after the last frame when a file of the journal grows, so that
	// the next rounds need not make the file longer.
	journalExtent = 128 << 10
	// maxExclusionTime is how old the current run must be before a new run is started for the sake of a log in journal.excluded.
	maxExclusionTime = 10 * time.Second
	// maxIdleBufferBytes is the size of the largest write buffer that an idle journal keeps.
	maxIdleBufferBytes = 16 << 10
)

// journalFiles are the names of the halves in a log directory.
var journalFiles = [2]string{"millrace-journal.0", "millrace-journal.1"}

func (j *journal) init(d *Dir) {
	j.now = time.Now
	j.dir, j.usualHalfBytes, j.maxHalfBytes = d, int64(invariants.Threshold(journalHalfBytes, 64<<10)), maxJournalHalfBytes
	for i := range j.halves {
		j.halves[i].path = d.File(journalFiles[i])
	}
}

// choose marks the logs of a round that are flushed through the journal, in this round (chosenForJournal) or in the next
// (overRoundLimit), and makes sure that the journal has the capacity for them. The other logs need a direct fsync.
func (j *journal) choose(items []syncItem) {
	share, small := int64(journalBytesPerLog), 0
	for i := range items {
		if n, ok := items[i].flush.JournalBytes(); ok && n <= maxJournalBytesPerLog {
			small++
		}
	}
	switch {
	case j.dir.config.JournalLargeWrites:
		share = maxJournalBytesPerLog
	case small >= invariants.Threshold(minLogsForCostModel, 1):
		share = min(maxJournalBytesPerLog, j.cost.breakEven())
	}
	total, startNewRun := int64(0), false
	for i := range items {
		it := &items[i]
		n, ok := it.flush.JournalBytes()
		if it.avoidsJournal || j.dir.durableFloors.rewriteLimitOf(it.log) != nil {
			continue
		}
		if _, barred := j.excluded[it.log.key()]; barred {
			startNewRun = j.now().Sub(j.switchedAt) > maxExclusionTime
			continue
		}
		if !ok || n == 0 || n > int64(invariants.Threshold(int(share), 256)) {
			continue
		}
		if n += it.entryHeaders(); total+n > int64(invariants.Threshold(maxJournalRoundBytes, 2*maxJournalBytesPerLog)) {
			it.overRoundLimit = true
			continue
		}
		total += n
		it.chosenForJournal = true
	}
	j.dir.sync.load.countRound(j.dir.uptime(), total)
	frames := 2 + total/fullFrameBytes
	if startNewRun {
		j.switchHalf()
	}
	if total > 0 && !j.ensureCapacity(total+frames*(journalFrameHeader+journalSector)) {
		for i := range items {
			items[i].chosenForJournal, items[i].overRoundLimit = false, false
		}
	}
}

// entryHeaders returns how many bytes the journal entries of an item take in addition to the bytes of its log.
func (it *syncItem) entryHeaders() (n int64) {
	for range it.flush.JournalRanges {
		n += int64(journalEntryHeader + len(it.log.name.Topic))
	}
	return n
}

func sectors(n int64) int64 { return (n + journalSector - 1) &^ (journalSector - 1) }

// ensureCapacity makes sure that n more bytes can be written to the journal, and reports whether they can. It switches to
// the other half when the current one is full enough to be drained. If the other half is not free yet, the current one
// grows up to its maximum size.
func (j *journal) ensureCapacity(n int64) bool {
	current, largest := &j.halves[j.current], j.allowedHalfBytes()
	drainAt := min(max(j.usualHalfBytes, int64(len(current.logs))*writeBackBytesPerLog), largest)
	if used := current.runBytes + n; (j.run == 0 || used > drainAt) && !j.switchHalf() && used > largest {
		return false
	}
	h := &j.halves[j.current]
	if grows := h.runBytes + n - h.size; grows > 0 {
		return j.dir.CheckFreeSpace(int(grows)) == nil
	}
	return true
}

// allowedHalfBytes returns the size to which a file of the journal may grow, given the memory budget and the free disk space.
func (j *journal) allowedHalfBytes() int64 {
	for grown := min(j.maxHalfBytes, j.dir.memoryBudgetBytes/journalMemoryShare); grown > j.usualHalfBytes; grown /= 2 {
		if j.dir.space.hasSpaceForOptionalFile(2 * grown) {
			return grown
		}
	}
	return j.usualHalfBytes
}

// switchHalf continues the journal in its other file with a new run, and starts to fsync the logs that depend on the current file. It
// returns false if the logs of the other file are still being fsynced, or if the directory is stopping.
func (j *journal) switchHalf() bool {
	h, other := &j.halves[j.current], &j.halves[1-j.current]
	if other.draining.Load() || j.run != 0 && !j.drain(h) {
		return false
	}
	j.current, j.switchedAt = 1-j.current, j.now()
	j.run, j.nextSequence, j.useCount = max(j.run+1, j.lastEarlierRun+1, uint64(time.Now().UnixNano())), 0, j.useCount+1
	other.runBytes, other.logs = 0, other.logs[:0]
	copy(j.recentRuns[1:], j.recentRuns[:])
	j.recentRuns[0] = j.run
	clear(j.excluded)
	j.dir.durableFloors.forgetEndMarkersBefore(j.recentRuns[len(j.recentRuns)-1])
	return true
}

// endedReplica is a replica that was deleted or moved away. run is the last run of the journal (one use of one of its files) that may
// have bytes of the replica, or 0 if there is none.
type endedReplica struct {
	log kafka.TopicIDPartition
	run uint64
}

// excludeAndWriteEndMarkers keeps logs from using the journal until it switches files, and writes end markers that cancel their journal
// entries. The files of the logs must be fsynced already. If disk space or a file descriptor is lacking, the markers are skipped, and
// only the file of durable floors has them.
func (j *journal) excludeAndWriteEndMarkers(logs ...*Log) error {
	var ends []journalEntry
	for _, l := range logs {
		if j.exclude(l) {
			ends = append(ends, journalEntry{id: l.id, partition: l.name, base: endMarkerBaseOffset})
		}
	}
	if len(ends) == 0 {
		return nil
	}
	if err := j.writeEndMarkers(ends); err != nil {
		return j.handleWriteError(nil, nil, err)
	}
	return nil
}

// exclude keeps a log from using the journal until the journal switches files. It returns false if the log is kept out already.
func (j *journal) exclude(l *Log) bool {
	if j.excluded == nil {
		j.excluded = map[kafka.TopicIDPartition]struct{}{}
	}
	_, barred := j.excluded[l.key()]
	j.excluded[l.key()] = struct{}{}
	return !barred
}

func (j *journal) writeEndMarkers(ends []journalEntry) error {
	h := &j.halves[j.current]
	if err := j.open(h); err != nil {
		return err
	}
	w := j.newFrameWriter(h)
	for _, e := range ends {
		w.reserve(int64(journalEntryHeader + len(e.partition.Topic)))
		j.buffer = e.appendHeader(j.buffer, 0)
		w.entries++
	}
	return w.finish()
}

// writeRemovalEndMarkers writes the end markers of removed replicas, which cancel their entries in the journal and in the file of durable
// floors.
func (j *journal) writeRemovalEndMarkers(removed []removedReplica) error {
	ended := make([]endedReplica, 0, len(removed))
	var journaled []*Log
	var kept []string
	for _, g := range removed {
		kept = append(kept, preservedFileName(g.key))
		e := endedReplica{log: g.key}
		if g.log != nil && g.log.lastJournalUse != 0 {
			journaled = append(journaled, g.log)
			e.run = j.run
		}
		ended = append(ended, e)
	}
	// The logs are fsynced first, because their directories may be kept as stray logs, which must be complete after a crash. If that
	// fails, as on a full disk, the removal still proceeds.
	for i, err := range j.dir.syncFiles(journaled, j.dir.unpacedStep) {
		if err != nil { // no end marker in the journal: that one alone would leave the durable floor above the log's end
			j.exclude(journaled[i])
		}
	}
	if err := cmp.Or(j.excludeAndWriteEndMarkers(journaled...), j.deletePreservedFiles(kept)); err != nil {
		return err
	}
	return j.dir.durableFloors.writeEndMarkers(ended)
}

// write makes the chosen items of a round durable, with one fsync. If the disk has no space for that, or a log cannot be read, the
// affected items are not marked as journaled, and the caller fsyncs their logs one by one.
func (j *journal) write(items []syncItem) error {
	h := &j.halves[j.current]
	if err := j.open(h); err != nil {
		return j.handleWriteError(h, items, err)
	}
	w := j.newFrameWriter(h)
	for i := range items {
		if it := &items[i]; it.chosenForJournal {
			w.add(it)
		}
	}
	if err := w.finish(); err != nil {
		return j.handleWriteError(h, items, err)
	}
	for i := range items {
		if it := &items[i]; it.journaled {
			it.flush.MarkJournaled()
			j.addToRun(h, it.log)
			bytes, _ := it.flush.JournalBytes()
			it.log.scheduleWriteBack(bytes)
		}
	}
	return nil
}

// addToRun records that the current run may have bytes of a log, so that the drain of the half fsyncs that log.
func (j *journal) addToRun(h *journalFile, l *Log) {
	if l.lastJournalUse != j.useCount {
		l.lastJournalUse = j.useCount
		l.resetWriteBackCount()
		h.logs = append(h.logs, l)
	}
}

// handleWriteError handles a failed write. A full disk or a lack of descriptors is not an error, since the segments of the logs can
// be fsynced instead. Frames may have reached the file anyway, and a start would replay them. So their logs are recorded in the run,
// which makes PrepareRewrite cancel those entries before the files of such a log change.
func (j *journal) handleWriteError(h *journalFile, items []syncItem, err error) error {
	if !isFull(err) && !vfs.IsOutOfFiles(err) {
		return fmt.Errorf("write the write-ahead journal: %w", err)
	}
	for i := range items {
		if it := &items[i]; it.journaled {
			it.journaled = false
			j.addToRun(h, it.log)
		}
	}
	return nil
}

// open creates the file of a half at its first use, and makes its name durable.
func (j *journal) open(h *journalFile) error {
	if h.file != nil {
		return nil
	}
	d := j.dir
	f, err := d.fs.OpenFile(h.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|vfs.Direct, 0o644)
	if err != nil {
		return err
	}
	if err := d.fs.SyncDir(d.Path); err != nil {
		f.Close()
		return err
	}
	h.file = f
	return nil
}

// releaseBuffer frees the large buffer of an idle directory.
func (j *journal) releaseBuffer() {
	if !j.hasSmallBuffer() {
		j.buffer = nil
	}
}

func (j *journal) hasSmallBuffer() bool { return cap(j.buffer) <= maxIdleBufferBytes }

// close closes the files. If the argument is true it also deletes them, which is safe once every log is closed.
func (j *journal) close(remove bool) error {
	for i := range j.halves {
		h := &j.halves[i]
		if h.file == nil {
			continue
		}
		h.file.Close()
		h.file = nil
	}
	if !remove {
		return nil
	}
	return removeJournal(j.dir.fs, j.dir.Path)
}

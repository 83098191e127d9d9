package logdir

import (
	"cmp"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// journal makes the small appends to many logs durable with one sync of one file, instead of one disk flush for each log. A round of group
// commit copies into it the bytes that are not durable yet; the logs themselves are synced later, together. Until then small appends may not
// even be written to their logs, which buffer them in memory (segment.Holding).
//
// It has two halves, each a file. When one is full, writing switches to the other, and a drain syncs the logs that depend on the full one,
// which frees it (journal_drain.go). A log is synced directly when both halves are in use, when it has much to write or has new files, and
// when the journal has no space to grow.
//
// After a crash the journal is written into the logs before they are opened (journal_replay.go).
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
// All numbers are big-endian. A run is one use of a half; its number is greater than that of every run before, so what an
// earlier run left behind in the file is not taken for a frame of this one. A frame never shares a sector with another,
// so that writing the next cannot harm it.
//
// An entry with the base offset -1 and no bytes repeats an end of the floor: it cancels what this run and earlier ones have of its
// replica, so a harmed floor brings no truncated record back. Earlier releases skip it, as the entry of a missing segment.
//
// Only the goroutine that runs a round writes.
type journal struct {
	dir        *Dir
	halves     [2]journalFile
	current    int
	run        uint64
	next       uint32    // sequence of the next frame
	uses       uint32    // counts runs: Log.journaled names the last one that a partition is in
	buffer     []byte    // the frames of the round that is being written; aligned for direct I/O
	switchedAt time.Time // when the run began
	now        func() time.Time
	// lastEarlierRun is the greatest run of an earlier process that the floor mentions. Every new run is greater.
	lastEarlierRun uint64
	// runs are the last ones, the newest first: a start finds one of the last two that used each half.
	runs [4]uint64
	// barred are the replicas that were removed, or whose files changed, after the current run took bytes of them. They wait for the next
	// run.
	barred   map[kafka.TopicIDPartition]struct{}
	kept     map[string]bool // the names of the kept files (journal_kept.go)
	limit    int64           // the usual size of a half: journalHalf, except in tests
	maxLimit int64           // journalHalfMax, except in tests
	cost     syncCost
	// filled is journalFile.used of the current half, for the drain of the other.
	filled atomic.Int64
	// frames counts what was written, for tests.
	frames atomic.Int64
}

// journalFile is one of the two files.
type journalFile struct {
	path string
	file vfs.File // nil until its first use
	used int64    // bytes that the run has written
	size int64    // of the file
	// logs are the logs that depend on the run.
	logs []*Log
	// draining is true from when the half is full until its partitions are synced.
	draining atomic.Bool
}

const (
	journalMagic       = "MRJRNL\x00\x01"
	journalFrameHeader = 32
	journalEntryHeader = 50
	journalSector      = vfs.DirectSector
	journalEndBase     = -1

	// journalHalf is the usual size of a half. With many logs it grows until a drain syncs drainBytes of the average log, since small
	// syncs cost several times the CPU for each byte. A start after a crash lists all entries in memory, so a half grows at most to
	// journalHalfMax, and to 1/journalMemoryShare of the directory's part of the memory budget.
	journalHalf        = 32 << 20
	drainBytes         = 128 << 10
	journalHalfMax     = 128 << 20
	journalMemoryShare = 8
	// journalRound is how many bytes of a round the journal takes, in frames of up to journalFrame. The most for one log is
	// journalShare. With journalMany logs or more, whose syncs would queue up, it depends on the volume (sync_cost.go), up to journalBigShare.
	journalRound    = 8 << 20
	journalFrame    = 1 << 20
	journalShare    = 32 << 10
	journalBigShare = 128 << 10
	journalMany     = 32
	// fullFrameBytes is the least size of a frame that is not the last of its round: such a frame ends only because the next item does
	// not fit, and an item has up to journalBigShare and some entry headers.
	fullFrameBytes = journalFrame - journalBigShare - 16<<10
	// journalWriteMax is the largest write of a round, with the headers and the padding of its frames.
	journalWriteMax = journalRound + (2+journalRound/fullFrameBytes)*(journalFrameHeader+journalSector)
	// journalExtent is how far a half grows ahead of its frames.
	journalExtent = 128 << 10
	// maxBarredTime is how long a barred log is kept out of the journal before a new run is started for it.
	maxBarredTime = 10 * time.Second
	// maxIdleBufferBytes is the largest buffer that an idle journal keeps.
	maxIdleBufferBytes = 16 << 10
)

// journalFiles are the names of the halves in a log directory.
var journalFiles = [2]string{"millrace-journal.0", "millrace-journal.1"}

func (j *journal) init(d *Dir) {
	j.now = time.Now
	j.dir, j.limit, j.maxLimit = d, int64(invariants.Threshold(journalHalf, 64<<10)), journalHalfMax
	for i := range j.halves {
		j.halves[i].path = d.File(journalFiles[i])
	}
}

// choose marks the items of a round that the journal takes, now or in the next round, and makes room for them.
func (j *journal) choose(items []syncItem) {
	share, small := int64(journalShare), 0
	for i := range items {
		if n, ok := items[i].flush.JournalBytes(); ok && n <= journalBigShare {
			small++
		}
	}
	if small >= invariants.Threshold(journalMany, 1) {
		share = min(journalBigShare, j.cost.breakEven())
	}
	total, turn := int64(0), false
	for i := range items {
		it := &items[i]
		n, ok := it.flush.JournalBytes()
		if j.dir.floor.limitOf(it.log) != nil {
			continue
		}
		if _, barred := j.barred[it.log.key()]; barred {
			turn = j.now().Sub(j.switchedAt) > maxBarredTime
			continue
		}
		if !ok || n == 0 || n > int64(invariants.Threshold(int(share), 256)) {
			continue
		}
		if n += it.entryHeaders(); total+n > int64(invariants.Threshold(journalRound, 2*journalBigShare)) {
			it.postponed = true
			continue
		}
		total += n
		it.chosen = true
	}
	j.dir.sync.load.countRound(j.dir.uptime(), total)
	frames := 2 + total/fullFrameBytes
	if turn {
		j.switchHalf()
	}
	if total > 0 && !j.ensureCapacity(total+frames*(journalFrameHeader+journalSector)) {
		for i := range items {
			items[i].chosen, items[i].postponed = false, false
		}
	}
}

// entryHeaders is how many bytes the entries of an item take beside those of its log.
func (it *syncItem) entryHeaders() (n int64) {
	for range it.flush.JournalRuns {
		n += int64(journalEntryHeader + len(it.log.name.Topic))
	}
	return n
}

func sectors(n int64) int64 { return (n + journalSector - 1) &^ (journalSector - 1) }

// ensureCapacity makes n bytes fit into the current half. When that is worth a drain it switches to the other half. If the other is not free
// yet, the current one grows as far as it may.
func (j *journal) ensureCapacity(n int64) bool {
	current, largest := &j.halves[j.current], j.largest()
	drainAt := min(max(j.limit, int64(len(current.logs))*drainBytes), largest)
	if used := current.used + n; (j.run == 0 || used > drainAt) && !j.switchHalf() && used > largest {
		return false
	}
	h := &j.halves[j.current]
	if grows := h.used + n - h.size; grows > 0 {
		return j.dir.Admit(int(grows)) == nil
	}
	return true
}

// largest is the size that a half may grow to now.
func (j *journal) largest() int64 {
	for grown := min(j.maxLimit, j.dir.memory/journalMemoryShare); grown > j.limit; grown /= 2 {
		if j.dir.space.affords(2 * grown) {
			return grown
		}
	}
	return j.limit
}

// switchHalf begins a new run in the other half, if that is free.
func (j *journal) switchHalf() bool {
	h, other := &j.halves[j.current], &j.halves[1-j.current]
	if other.draining.Load() || j.run != 0 && !j.drain(h) {
		return false
	}
	j.current, j.switchedAt = 1-j.current, j.now()
	j.run, j.next, j.uses = max(j.run+1, j.lastEarlierRun+1, uint64(time.Now().UnixNano())), 0, j.uses+1
	other.used, other.logs = 0, other.logs[:0]
	copy(j.runs[1:], j.runs[:])
	j.runs[0] = j.run
	clear(j.barred)
	j.dir.floor.forgetEndsBefore(j.runs[len(j.runs)-1])
	return true
}

// endedReplica is a replica that was deleted or moved away; run is the last one of the journal that may have bytes of it, 0
// for none.
type endedReplica struct {
	log kafka.TopicIDPartition
	run uint64
}

// bar keeps logs out of the run, and writes their ends into it. Their files must be synced. Without space or a descriptor only the floor
// gets the ends.
func (j *journal) bar(logs ...*Log) error {
	var ends []journalEntry
	for _, l := range logs {
		if j.keepOut(l) {
			ends = append(ends, journalEntry{id: l.id, partition: l.name, base: journalEndBase})
		}
	}
	if len(ends) == 0 {
		return nil
	}
	if err := j.writeEnds(ends); err != nil {
		return j.handleWriteError(nil, nil, err)
	}
	return nil
}

// keepOut keeps a log out of the run. It returns false if the log is barred already.
func (j *journal) keepOut(l *Log) bool {
	if j.barred == nil {
		j.barred = map[kafka.TopicIDPartition]struct{}{}
	}
	_, barred := j.barred[l.key()]
	j.barred[l.key()] = struct{}{}
	return !barred
}

func (j *journal) writeEnds(ends []journalEntry) error {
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

// end cancels what the floor and the journal have of removed replicas.
func (j *journal) end(removed []removedReplica) error {
	ended := make([]endedReplica, 0, len(removed))
	var journaled []*Log
	var kept []string
	for _, g := range removed {
		kept = append(kept, keptFile(g.key))
		e := endedReplica{log: g.key}
		if g.log != nil && g.log.journaled != 0 {
			journaled = append(journaled, g.log)
			e.run = j.run
		}
		ended = append(ended, e)
	}
	// Their directories may be set aside, and must be whole after a crash. On a full disk the end comes first.
	for i, err := range j.dir.syncFiles(journaled, j.dir.roundStep) {
		if err != nil { // only the floor gets its end: one in the journal alone would leave the floor above the log
			j.keepOut(journaled[i])
		}
	}
	if err := cmp.Or(j.bar(journaled...), j.dropKept(kept)); err != nil {
		return err
	}
	return j.dir.floor.end(ended)
}

// write makes the chosen items of a round durable, with one sync. When the disk has no room for it, or a log cannot be
// read, the items are left to be synced one by one.
func (j *journal) write(items []syncItem) error {
	h := &j.halves[j.current]
	if err := j.open(h); err != nil {
		return j.handleWriteError(h, items, err)
	}
	w := j.newFrameWriter(h)
	for i := range items {
		if it := &items[i]; it.chosen {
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
			it.log.writeBackLater(bytes)
		}
	}
	return nil
}

// addToRun notes that the run may have bytes of a partition.
func (j *journal) addToRun(h *journalFile, l *Log) {
	if l.journaled != j.uses {
		l.journaled = j.uses
		l.leaveToDrain()
		h.logs = append(h.logs, l)
	}
}

// handleWriteError handles a failed write. A full disk or a lack of descriptors is not an error, since the logs can be synced directly. Frames may
// have reached the file anyway, and a start would replay them. So their logs are recorded in the run, which PrepareRewrite cancels for a log whose
// files change.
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

// open makes the file of a half at its first use.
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

// close closes the files. remove also deletes them, which is safe once every log is closed.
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

package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A flush makes appended batches durable in one of two ways. Either it fsyncs the segment files (Flush.Sync), or the owner copies the
// new bytes into the journal, the write-ahead log of the log directory, and fsyncs only that (Flush.JournalRanges,
// Flush.MarkJournaled). In the second case SyncFiles fsyncs the segment files later. A checkpoint (PrepareCheckpoint) also makes the
// indexes and the producer snapshots durable, and then advances the recovery point.

// Flush is one flush of a log. BeginFlush records what must become durable, Sync fsyncs it without holding a lock, and EndFlush
// publishes the result. Meanwhile the log can be appended to, and even truncated; after a truncation the flush has no effect.
type Flush struct {
	// Progress, if the caller sets it, is called after each segment that Sync or WriteBack has finished.
	Progress func()

	log *Log
	hot *hotState
	end int64 // the log is durable below this offset if the flush succeeds
	// at is the file position of end, if it is known. The file may already be longer, because of an append in progress.
	at                   batchBoundary
	truncationGeneration uint32
	n                    int // the number of parts; first has the first two, which saves an allocation
	first                [2]flushPart
	more                 []flushPart
	dirSeq               uint32
	syncDir              bool
	newDirUnsynced       bool
	epochsUnsaved        bool // the epoch file is out of date
	journaled            bool
}

// flushPart is one segment file that a flush must make durable. The field size is the length of the file when the flush began. The
// field from is the position of the first byte that is durable neither in the file nor in the journal, the write-ahead log of the log
// directory. journalable says that the journal may make the bytes from there on durable instead of an fsync. rollbacks is the
// segment's count of failed writes when the flush began: a later one needs another fsync.
type flushPart struct {
	seg         *segment.Segment
	size, from  int64
	journalable bool
	rollbacks   uint32
}

func (f *Flush) part(i int) *flushPart {
	if i < len(f.first) {
		return &f.first[i]
	}
	return &f.more[i-len(f.first)]
}

// BeginFlush begins a flush. It returns false if everything is durable already, or if the log has failed. It does not need mu,
// because an append publishes its end offset only after it has written its bytes.
func (l *Log) BeginFlush() (Flush, bool) {
	if l.Err() != nil {
		return Flush{}, false
	}
	return l.beginFlush()
}

func (l *Log) beginFlush() (Flush, bool) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h := l.hot
	if h == nil || len(h.dirty) == 0 && h.dirSeq == h.dirSynced && !h.newDirUnsynced && l.flushed.Load() == l.end.Load() {
		return Flush{}, false
	}
	f := Flush{log: l, hot: h, end: l.end.Load(), truncationGeneration: l.truncationGeneration, dirSeq: h.dirSeq, syncDir: h.dirSeq != h.dirSynced, newDirUnsynced: h.newDirUnsynced,
		epochsUnsaved: h.epochs.changed || h.epochs.saving}
	f.at, _ = h.boundaries.find(f.end)
	for _, seg := range h.dirty {
		p := flushPart{seg: seg, rollbacks: seg.Rollbacks()}
		p.size, p.from, p.journalable = seg.SyncState()
		if f.n < len(f.first) {
			f.first[f.n] = p
		} else {
			f.more = append(f.more, p)
		}
		f.n++
	}
	return f, true
}

// Sync makes everything durable that the flush covers: the segment files, the epoch file if the epochs have changed, and the
// directory if its entries have changed.
func (f *Flush) Sync() error {
	l := f.log
	for i := range f.n {
		seg := f.part(i).seg
		if err := seg.Log.Sync(); err != nil && (!isMissing(err) || l.containsSegment(seg)) { // retention may have deleted the segment
			return err
		}
		f.progress()
	}
	if f.newDirUnsynced {
		if err := l.syncCreated(l.Dir()); err != nil {
			return err
		}
	}
	if f.epochsUnsaved {
		saved, err := l.saveEpochs()
		if err != nil && !IsFull(err) {
			return err
		}
		// A batch does not count as durable until its epoch is in the file: recovery would take the mismatch for damage.
		f.end = min(f.end, saved)
	}
	if !f.syncDir {
		return nil
	}
	return l.fs().SyncDir(l.Dir())
}

// WriteBack starts writing the files to the disk, and does not wait. A caller that flushes many logs calls it for all of them before
// the first Sync.
func (f *Flush) WriteBack() {
	for i := range f.n {
		f.part(i).seg.Log.WriteBack()
		f.progress()
	}
}

func (f *Flush) progress() {
	if f.Progress != nil {
		f.Progress()
	}
}

// JournalRange is a range of bytes that a flush copies into the journal, the write-ahead log of the log directory. The range lies in the
// file of the segment with the base offset Base.
type JournalRange struct {
	Base, Position int64
	Length         int
}

// JournalBytes returns how many bytes the journal (the log directory's write-ahead log) must store to make the flush durable without
// an fsync of the log's files (Sync). ok is false if only Sync can do that: there are new files, the log was truncated, or an epoch
// began.
func (f *Flush) JournalBytes() (bytes int64, ok bool) {
	if f.syncDir || f.newDirUnsynced || f.epochsUnsaved || f.n == 0 {
		return 0, false
	}
	for i := range f.n {
		p := f.part(i)
		if !p.journalable {
			return 0, false
		}
		bytes += p.size - p.from
	}
	return bytes, true
}

// JournalRanges yields the byte ranges of the segment files that the journal must store to make the flush durable. Pass both values to
// ReadJournalRange to get the bytes.
func (f *Flush) JournalRanges(yield func(i int, r JournalRange) bool) {
	for i := range f.n {
		p := f.part(i)
		if p.from < p.size && !yield(i, JournalRange{Base: p.seg.Base, Position: p.from, Length: int(p.size - p.from)}) {
			return
		}
	}
}

// ReadJournalRange reads the bytes of range r, which JournalRanges has yielded with the index i.
func (f *Flush) ReadJournalRange(i int, r JournalRange, into []byte) error {
	return f.part(i).seg.Log.ReadAt(into[:r.Length], r.Position)
}

// MarkJournaled records that the bytes of the flush (JournalRanges) are durable in the journal, the log directory's write-ahead log.
// The journal must keep them until a flush that begins later has fsynced the files. The caller calls EndFlush next, without Sync.
func (f *Flush) MarkJournaled() { f.journaled = true }

// End is the offset below which the log is durable once the flush has succeeded.
func (f *Flush) End() int64 { return f.end }

// saveEpochs writes the epoch file if it is out of date, and fsyncs it and its directory. validBelow is the offset below which the
// file is correct, whether or not the write has succeeded; it is math.MaxInt64 if no epoch is missing.
func (l *Log) saveEpochs() (validBelow int64, err error) {
	l.epochFileMu.Lock()
	defer l.epochFileMu.Unlock()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h := l.hot
	if h == nil || !h.epochs.changed {
		return math.MaxInt64, nil
	}
	text, latest, dir := appendEpochs(nil, h.epochs.history()), h.epochs.latest(), l.dir
	h.epochs.changed, h.epochs.saving = false, true
	l.viewMu.Unlock()
	err = vfs.WriteFileAtomic(l.fs(), path.Join(dir, EpochFile), text)
	l.viewMu.Lock()
	h.epochs.saving = false
	if err != nil {
		h.epochs.changed = true
		return h.epochs.unsaved(), err
	}
	h.epochs.saved = latest
	return math.MaxInt64, nil
}

// syncCreated makes a new partition's directory and its topic id durable.
func (l *Log) syncCreated(dir string) error {
	if err := syncFile(l.fs(), path.Join(dir, PartitionMetadataFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return l.fs().SyncDir(path.Dir(dir))
}

func syncFile(fsys vfs.FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// EndFlush takes the result of Sync, and returns the offset up to which the log is durable. The flush has no effect if the log was
// truncated since it began. A failed flush is final, and the log takes no more writes. Two errors are exempt, and may be retried: a
// lack of space for appends that are buffered in memory (IsDiskFullForBuffered), and a lack of file descriptors.
func (l *Log) EndFlush(f Flush, err error) (flushed int64) {
	if f.log != l {
		return l.flushed.Load()
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h := l.hot
	if h == nil || h != f.hot || f.truncationGeneration != l.truncationGeneration { // a log that became cold meanwhile was flushed by another caller
		return l.flushed.Load()
	}
	if err != nil {
		if l.failed == nil && !IsDiskFullForBuffered(err) && !vfs.IsOutOfFiles(err) {
			l.failed = ioError(fmt.Errorf("%s: flush: %w", l.tp, err))
		}
		return l.flushed.Load()
	}
	if f.journaled {
		for i := range f.n {
			p := f.part(i)
			p.seg.MarkJournaled(p.size)
		}
	} else {
		f.filesSynced(h)
	}
	if f.end > l.flushed.Load() {
		l.flushed.Store(f.end)
		if f.at.seg != nil && f.at.offset == f.end {
			h.boundaries.add(f.at) // consumers may now read up to this boundary
		}
	}
	return l.flushed.Load()
}

// filesSynced records which segments and directory changes Sync has made durable. The caller holds viewMu.
func (f *Flush) filesSynced(h *hotState) {
	clean := 0
	for i := range f.n {
		if p := f.part(i); p.seg.MarkSyncedSince(p.size, p.rollbacks) {
			clean++
		}
	}
	if clean > 0 {
		dirty := h.dirty[:0]
		for _, seg := range h.dirty {
			if size, _, journalable := seg.SyncState(); !journalable || seg.Synced() < size {
				dirty = append(dirty, seg)
			}
		}
		clear(h.dirty[len(dirty):])
		h.dirty = dirty
	}
	if f.syncDir {
		h.dirSynced = max(h.dirSynced, f.dirSeq)
	}
	if f.newDirUnsynced {
		h.newDirUnsynced = false
	}
}

// needsJournal reports whether some bytes of the log are durable only in the journal, the log directory's write-ahead log.
func (l *Log) needsJournal() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot != nil && slices.ContainsFunc(l.hot.dirty, (*segment.Segment).NeedsJournal)
}

// BufferedEndOffset returns the offset after the last append that may have been buffered in memory (AppendOptions.MayBuffer). Until
// Flushed reaches that offset, a kill of the process may lose the unflushed records.
func (l *Log) BufferedEndOffset() int64 { return l.bufferedEnd.Load() }

// WriteBuffered writes the appends that are buffered in memory into their file. They stay in memory if that fails.
func (l *Log) WriteBuffered() error {
	l.viewMu.Lock()
	if l.hot == nil {
		l.viewMu.Unlock()
		return nil
	}
	active := l.hot.active()
	l.viewMu.Unlock()
	return active.Log.WriteBuffered()
}

// WriteBack starts writing the log's files to the disk if some of their bytes are durable only in the journal. It does not wait for
// the disk; a later SyncFiles does.
func (l *Log) WriteBack() {
	if !l.needsJournal() {
		return
	}
	if f, ok := l.beginFlush(); ok {
		f.WriteBack()
	}
}

// SyncFiles fsyncs the log's files if some of their bytes are durable only in the journal, the log directory's write-ahead log. When
// it returns, the earlier journal entries of the log are no longer needed. It does not advance Flushed; only a flush does. It also
// works on a log that has failed.
func (l *Log) SyncFiles() error {
	if !l.needsJournal() {
		return nil
	}
	return l.syncFiles()
}

// syncFiles makes everything that was appended durable in the log's own files. It may run concurrently with the flushes that the log
// directory runs.
func (l *Log) syncFiles() error {
	f, ok := l.beginFlush()
	if !ok {
		return nil
	}
	err := f.Sync()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h := l.hot
	switch {
	case h != f.hot: // the log became cold or was closed meanwhile, and Sync may have reopened its files
		for i := range f.n {
			f.part(i).seg.Log.Close()
		}
		return nil
	case f.truncationGeneration != l.truncationGeneration:
		return nil // it was truncated meanwhile
	case err != nil:
		err = ioError(fmt.Errorf("%s: flush: %w", l.tp, err))
		if l.failed == nil && !IsDiskFullForBuffered(err) && !vfs.IsOutOfFiles(err) {
			l.failed = err
		}
		return err
	}
	f.filesSynced(h)
	return nil
}

// flushAll runs a whole flush on the calling goroutine.
func (l *Log) flushAll() error {
	f, ok := l.BeginFlush()
	if !ok {
		return l.Err()
	}
	err := f.Sync()
	l.EndFlush(f, err)
	if err != nil {
		return ioError(err)
	}
	return l.Err()
}

// snapshotEvery is how many bytes may be appended before a checkpoint writes a new producer snapshot, so that replay after a crash has
// little to read. That includes a log without producers, since a replay verifies every batch.
const snapshotEvery = 16 << 20

// PrepareCheckpoint makes the indexes, producer snapshots, epochs and the directory durable up to the flushed offset. It then
// advances the recovery point to that offset, and returns it. It holds no lock during the fsyncs.
func (l *Log) PrepareCheckpoint() (recoveryPoint int64, err error) {
	err = l.checkpoint()
	return l.recoveryPoint.Load(), err
}

func (l *Log) checkpoint() error {
	l.mu.Lock()
	l.viewMu.Lock()
	h, failed := l.hot, l.failed
	l.viewMu.Unlock()
	if h == nil || failed != nil {
		l.mu.Unlock()
		return failed
	}
	err := l.reloadStaleProducers(h)
	if err == nil {
		err = l.checkActiveExists(h)
	}
	if err != nil {
		l.mu.Unlock()
		return err
	}
	l.viewMu.Lock()
	saved := !h.epochs.changed && h.dirSeq == h.dirSynced && !h.newDirUnsynced
	l.viewMu.Unlock()
	if saved && l.flushed.Load() == l.recoveryPoint.Load() && len(h.unsyncedIndexes) == 0 && len(h.unsyncedSnapshots) == 0 {
		l.mu.Unlock()
		return nil
	}
	if h.bytesSinceSnapshot >= snapshotEvery {
		if err := l.snapshotProducers(h, l.end.Load()); err != nil {
			l.mu.Unlock()
			return l.fail("write a producer snapshot", err)
		}
		h.interimSnapshot = l.end.Load()
		l.viewMu.Lock()
		h.dirSeq++
		l.viewMu.Unlock()
	}
	if err := l.awaitSnapshot(h); err != nil {
		l.mu.Unlock()
		return l.fail("write a producer snapshot", err)
	}
	if err := l.Err(); err != nil || l.hot != h || h.producersStale { // the log changed while awaitSnapshot had released mu
		l.mu.Unlock()
		return err
	}
	target, active := l.flushed.Load(), h.active()
	if err := active.StoreIndexes(); err != nil {
		l.mu.Unlock()
		return l.fail("write an index", err)
	}
	checksums, err := l.writeTxnChecksums(h, target)
	if err != nil {
		l.mu.Unlock()
		return l.fail("write "+TxnChecksumFile, err)
	}
	indexes := append(h.unsyncedIndexes[:len(h.unsyncedIndexes):len(h.unsyncedIndexes)], active)
	snapshots := h.unsyncedSnapshots
	h.unsyncedIndexes, h.unsyncedSnapshots = nil, nil
	l.viewMu.Lock()
	generation, dirSeq, dir, created := l.truncationGeneration, h.dirSeq, l.dir, h.newDirUnsynced
	l.viewMu.Unlock()
	l.mu.Unlock()

	// Everything below the recovery point must be durable in the log's own files, so that a reader that trusts it needs no journal.
	err = l.SyncFiles()
	// After a checkpoint the log may become cold, and loading it again assumes that its directory's entry is durable.
	if err == nil && created {
		err = l.syncCreated(dir)
	}
	if err == nil && checksums {
		err = syncFile(l.fs(), path.Join(dir, TxnChecksumFile))
	}
	if err == nil {
		err = l.syncCheckpoint(h, dir, indexes, snapshots)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.viewMu.Lock()
	same := l.hot == h && l.truncationGeneration == generation
	if err == nil && same {
		h.dirSynced = max(h.dirSynced, dirSeq)
		h.newDirUnsynced = h.newDirUnsynced && !created
		l.recoveryPoint.Store(max(l.recoveryPoint.Load(), target))
	}
	l.viewMu.Unlock()
	if err == nil || !same {
		return nil // if the log was truncated or became cold meanwhile, the error no longer matters
	}
	h.unsyncedIndexes = append(h.unsyncedIndexes, indexes[:len(indexes)-1]...)
	h.unsyncedSnapshots = append(h.unsyncedSnapshots, snapshots...)
	return l.fail("checkpoint", err)
}

func (l *Log) syncCheckpoint(h *hotState, dir string, indexes []*segment.Segment, snapshots []int64) error {
	for _, seg := range indexes {
		if err := seg.SyncIndexes(); err != nil {
			return err
		}
	}
	for _, offset := range snapshots {
		err := l.syncSnapshot(h, dir, offset)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // removed meanwhile, with its segment
			return err
		}
	}
	if _, err := l.saveEpochs(); err != nil {
		return err
	}
	return l.fs().SyncDir(dir)
}

// syncSnapshot makes a producer snapshot durable. After a failed fsync, the next call writes the snapshot again: the kernel reports a
// write error only once, and a second fsync of the same file succeeds without the lost bytes.
func (l *Log) syncSnapshot(h *hotState, dir string, offset int64) error {
	name := path.Join(dir, segment.FileName(offset, segment.SnapshotSuffix))
	l.viewMu.Lock()
	again := h.failedSnapshots[offset]
	l.viewMu.Unlock()
	if !again {
		err := syncFile(l.fs(), name)
		if err == nil || vfs.IsOutOfFiles(err) || errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l.viewMu.Lock()
		if h.failedSnapshots == nil {
			h.failedSnapshots = map[int64]bool{}
		}
		h.failedSnapshots[offset] = true
		l.viewMu.Unlock()
		return err
	}
	if err := ReadSnapshot(l.fs(), name, func(SnapshotEntry) error { return nil }); err != nil { // check that it is still intact
		return err
	}
	data, err := vfs.ReadFile(l.fs(), name)
	if err == nil {
		err = vfs.WriteFileAtomic(l.fs(), name, data)
	}
	if err == nil {
		l.viewMu.Lock()
		delete(h.failedSnapshots, offset)
		l.viewMu.Unlock()
	}
	return err
}

package segment

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Segment is one segment of a log. The log guarantees one writer at a time. There may be any number of readers.
type Segment struct {
	Base    int64 // offset of the first record that it can hold
	Log     *Handle
	Offsets *OffsetIndex
	Times   *TimeIndex
	Txns    *TxnIndex

	// Jitter is taken off segment.ms for this segment.
	Jitter time.Duration

	// reindexMu is held by Reindex, and for reading by MaxTime; before mu. Without it: 1. a rebuild has covered the first batches, 2. a
	// reader takes their timestamp for the greatest, 3. tiered storage records it, and deletes the segment too early.
	reindexMu sync.RWMutex
	// reindexFailed has the same purpose after a rebuild that an I/O error has ended. It is guarded by reindexing.
	reindexFailed bool

	mu   sync.Mutex
	size int64
	// maxTime is the greatest timestamp with the last offset of its batch; known once timeKnown is set, before
	// that it is the last entry of the time index.
	maxTime   TimeEntry
	timeKnown bool
	// firstTime is the max timestamp of the first batch, which the age of a segment counts from.
	firstTime      int64
	firstTimeKnown bool
	// modified is wall time (ms) of the last write, or of the file when it was opened: what age means for a
	// segment without timestamps.
	modified int64
	created  int64 // wall time (ms) when this process made or opened it; 0: at the first append
	// sinceEntry counts the bytes appended since the last index entry.
	sinceEntry int64
	synced     int64 // bytes of the log file that are durable. Invariant: synced <= size
	// journaled is the position up to which the bytes after synced are durable in a journal, which is kept until the file is synced. Only a
	// file that was synced since it was created or truncated (settled) may depend on a journal, because replaying one cannot undo a
	// truncation.
	journaled   int64
	journalable bool
	rollbacks   uint32 // counts the failed writes that were cut off
	// uncheckedFrom and uncheckedTo enclose the bytes that no reader of this process has checked (unchecked.go).
	uncheckedFrom, uncheckedTo int64
}

// New returns the segment in a directory; no file is touched.
func New(handles *Handles, dir string, base int64) *Segment {
	handle := func(suffix string) *Handle { return handles.NewHandle(path.Join(dir, FileName(base, suffix))) }
	return &Segment{
		Base:    base,
		Log:     handle(LogSuffix),
		Offsets: OpenOffsetIndex(handle(IndexSuffix), base),
		Times:   OpenTimeIndex(handle(TimeIndexSuffix), base),
		Txns:    OpenTxnIndex(handle(TxnIndexSuffix), base),
		maxTime: TimeEntry{Timestamp: -1, Offset: base},
	}
}

// Create makes the log file of a new segment; the indexes are made when there is something to write to them.
// preallocate is how many bytes to reserve on the disk, 0 for none.
func Create(handles *Handles, dir string, base int64, preallocate int64, now time.Time) (_ *Segment, err error) {
	s := New(handles, dir, base)
	defer func() {
		if err != nil {
			s.Close() // an open file keeps its space, also when it is removed
		}
	}()
	f, err := s.Log.AcquireOrCreate()
	if err != nil {
		return nil, err
	}
	defer s.Log.Release()
	if err := f.Truncate(0); err != nil { // of a file that an earlier attempt left
		return nil, err
	}
	if preallocate > 0 {
		if err := f.Preallocate(0, preallocate); err != nil {
			return nil, err
		}
	}
	s.timeKnown = true
	if !now.IsZero() {
		s.created, s.modified = now.UnixMilli(), now.UnixMilli()
	}
	for _, reset := range []func() error{s.Offsets.reset, s.Times.reset, s.Txns.Reset} {
		if err := reset(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Open takes the segment as it is: size bytes that end with a whole batch, last written at modified.
func (s *Segment) Open(size int64, modified, now time.Time) {
	s.mu.Lock()
	s.size, s.synced, s.journaled, s.journalable = size, size, 0, size > 0 // a start syncs no empty log, which may have been cut
	s.uncheckedFrom, s.uncheckedTo = 0, size
	s.modified, s.created = modified.UnixMilli(), modified.UnixMilli()
	if !now.IsZero() {
		s.created = now.UnixMilli()
	}
	s.mu.Unlock()
}

// Size is the length of the log file in bytes.
func (s *Segment) Size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

// Resize says that there is more in the file than a recovery took for good.
func (s *Segment) Resize(size int64) {
	s.mu.Lock()
	s.size = size
	s.mu.Unlock()
}

// Synced is how much of it is durable.
func (s *Segment) Synced() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.synced
}

// MarkSynced says that the first n bytes are durable, and reports whether these are all.
func (s *Segment) MarkSynced(n int64) (all bool) { return s.MarkSyncedSince(n, s.Rollbacks()) }

// Rollbacks counts the failed writes that were cut off.
func (s *Segment) Rollbacks() uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rollbacks
}

// MarkSyncedSince is MarkSynced for a sync beside appends. undone is what Rollbacks returned before it: a later cut needs another sync.
func (s *Segment) MarkSyncedSince(n int64, rollbacks uint32) (all bool) {
	s.mu.Lock()
	if rollbacks == s.rollbacks {
		s.synced, s.journalable = max(s.synced, min(n, s.size)), true
	}
	all = s.journalable && s.synced == s.size
	s.mu.Unlock()
	if all {
		s.Log.MarkClean()
	}
	return all
}

// SyncState returns the size, and the position after which the bytes are not durable anywhere. settled reports whether a journal may make them
// durable instead of the file.
func (s *Segment) SyncState() (size, from int64, journalable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size, max(s.synced, s.journaled), s.journalable
}

// NeedsJournal reports whether some bytes of the file are durable only in a journal.
func (s *Segment) NeedsJournal() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.journaled > s.synced
}

// MarkJournaled says that the first n bytes are durable: those that are not in the file are in a journal.
func (s *Segment) MarkJournaled(n int64) {
	s.mu.Lock()
	s.journaled = max(s.journaled, min(n, s.size))
	s.mu.Unlock()
}

// MarkUnsynced records a change that only a sync of the file itself makes durable: a journal cannot keep truncated bytes from reappearing after
// its own.
func (s *Segment) MarkUnsynced() {
	s.mu.Lock()
	s.synced = min(s.synced, max(s.size-1, 0))
	s.journalable = false
	s.rollbacks++
	s.mu.Unlock()
}

// MaxTime returns the greatest timestamp with the last offset of its batch, or -1. The first call for an opened segment reads its
// indexes, and returns a *CorruptIndexError if they contradict the batches.
func (s *Segment) MaxTime() (TimeEntry, error) {
	s.reindexMu.RLock()
	defer s.reindexMu.RUnlock()
	if s.reindexFailed {
		return TimeEntry{}, &CorruptIndexError{Base: s.Base, Reason: "the last rebuild of its indexes has failed"}
	}
	s.mu.Lock()
	known, t := s.timeKnown, s.maxTime
	s.mu.Unlock()
	if known {
		return t, nil
	}
	t, ok, err := s.Times.Last()
	if err == nil && ok {
		if err = s.verifyTime(t); IsBad(err) { // a damaged batch does not disprove the entry
			err = nil
		}
	}
	if err != nil {
		return t, err
	}
	s.mu.Lock()
	if !s.timeKnown {
		s.maxTime, s.timeKnown = t, true
	}
	t = s.maxTime
	s.mu.Unlock()
	return t, nil
}

// verifyTime checks that the batch which a time entry names has the entry's timestamp.
func (s *Segment) verifyTime(t TimeEntry) error {
	b, ok, err := s.Find(t.Offset, s.Size())
	if err == nil && (!ok || !t.Matches(&b)) {
		err = &CorruptIndexError{Base: s.Base, Reason: fmt.Sprintf("a time entry says that %d is the timestamp at offset %d", t.Timestamp, t.Offset)}
	}
	return err
}

// LargestTimestamp is what retention by time counts from: the greatest timestamp, or the time of the last write
// when the records have none.
func (s *Segment) LargestTimestamp() (int64, error) {
	t, err := s.MaxTime()
	if err != nil || t.Timestamp >= 0 {
		return t.Timestamp, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.modified, nil
}

// FirstTimestamp returns the max timestamp of the first batch, or -1.
func (s *Segment) FirstTimestamp() (int64, error) {
	s.mu.Lock()
	known, t, size := s.firstTimeKnown, s.firstTime, s.size
	s.mu.Unlock()
	if known {
		return t, nil
	}
	if size == 0 {
		return -1, nil
	}
	f, err := s.Log.View()
	if err != nil {
		return -1, err
	}
	defer f.Release()
	var head [record.HeaderLen]byte
	n, err := f.ReadAt(head[:], 0)
	if err != nil && err != io.EOF {
		return -1, err
	}
	b, err := parseBatch(head[:n], 0)
	if err != nil {
		return -1, fmt.Errorf("%s: position 0: %w", s.Log.Path(), err)
	}
	s.mu.Lock()
	s.firstTime, s.firstTimeKnown = b.MaxTimestamp, true
	s.mu.Unlock()
	return b.MaxTimestamp, nil
}

// RollOptions are the limits of a segment and what is about to be appended to it.
type RollOptions struct {
	MaxBytes      int64
	MaxAge        int64 // ms
	MaxIndexBytes int
	AppendBytes   int
	MaxTimestamp  int64 // of what is appended
	LastOffset    int64
	Now           time.Time
}

// ShouldRoll reports whether a new segment is due before the append: this one would grow too large, is too old, has a full index, or the
// offset is too far from its base for 32 bits. Age is measured by the timestamps of the records, or by the wall clock if they have none.
func (s *Segment) ShouldRoll(o RollOptions) (bool, error) {
	size := s.Size()
	if size > o.MaxBytes-int64(o.AppendBytes) {
		return true, nil
	}
	if !s.canIndex(o.LastOffset) {
		return true, nil
	}
	offsets, err := s.Offsets.Count()
	if err != nil {
		return false, err
	}
	times, err := s.Times.Count()
	if err != nil {
		return false, err
	}
	if offsets >= o.MaxIndexBytes/offsetEntryBytes || times >= o.MaxIndexBytes/timeEntryBytes-1 {
		return true, nil
	}
	if size == 0 {
		return false, nil
	}
	first, err := s.FirstTimestamp()
	if IsBad(err) { // the scrubber or a reader reports it; appending after it is still safe
		first, err = -1, nil
	}
	if err != nil {
		return false, err
	}
	waited := o.MaxTimestamp - first
	if first < 0 {
		s.mu.Lock()
		waited = o.Now.UnixMilli() - s.created
		if s.created == 0 {
			waited = 0
		}
		s.mu.Unlock()
	}
	return waited > o.MaxAge-s.Jitter.Milliseconds(), nil
}

// MaxSpan is how far an offset may lie above the base of its segment: the indexes store that distance in 32 bits.
const MaxSpan = math.MaxInt32

func (s *Segment) canIndex(offset int64) bool { return offset >= s.Base && offset-s.Base <= MaxSpan }

// checkSpan refuses batches that the indexes could not point to.
func (s *Segment) checkSpan(batches []byte) error {
	for len(batches) > 0 {
		b, err := parseBatch(batches, 0)
		if err != nil {
			return err
		}
		if !s.canIndex(b.LastOffset()) {
			return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("it is outside the 2^31 offsets of the segment %d", s.Base)}
		}
		batches = batches[b.Length:]
	}
	return nil
}

// ErrPartial says that a write failed and that what it left behind could not be taken back.
var ErrPartial = errors.New("the segment ends with the incomplete bytes of a failed write")

// Append writes batches with one write, and adds to the indexes. If the write fails, the file is truncated to its old size; ErrPartial means
// that this failed too. Index entries that cannot be written for lack of space or of a descriptor stay in memory, and are retried with the
// next entry. With hold, the batches may be buffered, at most until the file is synced.
func (s *Segment) Append(batches []byte, indexInterval int, hold bool, now time.Time) error {
	if _, err := s.MaxTime(); err != nil { // so that timeKnown is set
		return err
	}
	if err := s.checkSpan(batches); err != nil {
		return err
	}
	at := s.Size()
	held, err := false, error(nil)
	if hold {
		held, err = s.Log.Hold(batches, at)
	}
	if err == nil && !held {
		err = s.write(batches, at)
	}
	if err != nil {
		return err
	}
	// The size comes before the indexes, so that a concurrent lookup finds no entry beyond the end.
	s.mu.Lock()
	s.size = at + int64(len(batches))
	s.modified = now.UnixMilli()
	if s.created == 0 {
		s.created = s.modified
	}
	s.mu.Unlock()
	position := at
	for rest := batches; len(rest) > 0; {
		b, err := parseBatch(rest, position)
		if err != nil {
			return err // the log looked at them before
		}
		if err := s.index(&b, int64(indexInterval)); err != nil {
			return err
		}
		position += int64(b.Length)
		rest = rest[b.Length:]
	}
	return nil
}

// write writes bytes at the end of the file, at.
func (s *Segment) write(b []byte, at int64) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer s.Log.Release()
	s.Log.MarkDirty()
	if _, err := f.WriteAt(b, at); err != nil {
		defer s.MarkUnsynced() // after the cut, which a sync that begins earlier may miss
		if truncateErr := s.Log.truncate(f, at); truncateErr != nil {
			return fmt.Errorf("%w: %w (then: %w)", ErrPartial, err, truncateErr)
		}
		return err
	}
	return nil
}

// index notes a batch that is about to become part of the segment.
func (s *Segment) index(b *Batch, interval int64) error {
	s.mu.Lock()
	if b.Position == 0 {
		s.firstTime, s.firstTimeKnown = b.MaxTimestamp, true
	}
	if b.MaxTimestamp > s.maxTime.Timestamp {
		s.maxTime = TimeEntry{Timestamp: b.MaxTimestamp, Offset: b.LastOffset()}
	}
	due, newest := s.sinceEntry > interval, s.maxTime
	if due {
		s.sinceEntry = 0
	}
	s.sinceEntry += int64(b.Length)
	s.mu.Unlock()
	if !due {
		return nil
	}
	err := s.Offsets.Append(OffsetEntry{Offset: b.LastOffset(), Position: b.Position})
	if err2 := s.Times.Append(newest); err == nil {
		err = err2
	}
	if isShortage(err) {
		return nil
	}
	return err
}

// isShortage reports whether an error says that space or a descriptor is lacking.
func isShortage(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || vfs.IsOutOfFiles(err)
}

// Seal writes the indexes out as a segment that is no longer appended to has them: with a final time entry.
// Appending again is allowed, as it is after a restart.
func (s *Segment) Seal() error {
	t, err := s.MaxTime()
	if err != nil {
		return err
	}
	if t.Timestamp >= 0 {
		if err := s.Times.Append(t); err != nil {
			return err
		}
	}
	if err := s.Offsets.seal(); err != nil {
		return err
	}
	if err := s.Times.seal(); err != nil {
		return err
	}
	return s.Txns.Store()
}

// StoreIndexes writes the index entries that are in memory to their files.
func (s *Segment) StoreIndexes() error {
	if err := s.Offsets.store(); err != nil {
		return err
	}
	if err := s.Times.store(); err != nil {
		return err
	}
	return s.Txns.Store()
}

// MarkIndexesUnsynced records that a crashed process may have changed the index files, so that they need a sync to be durable as they are.
func (s *Segment) MarkIndexesUnsynced() {
	s.Offsets.markUnsynced()
	s.Times.markUnsynced()
	s.Txns.markUnsynced()
}

// SyncIndexes makes durable what is in the index files.
func (s *Segment) SyncIndexes() error {
	if err := s.Offsets.sync(); err != nil {
		return err
	}
	if err := s.Times.sync(); err != nil {
		return err
	}
	return s.Txns.Sync()
}

// WithOpenFiles runs f with the log file and its indexes open, so that f cannot fail half-way for lack of a descriptor, or of space for the
// tail. An error that is not f's means that f did not run.
func (s *Segment) WithOpenFiles(f func() error) error {
	for _, h := range []*Handle{s.Log, s.Offsets.index.h, s.Times.index.h, s.Txns.h} {
		_, err := h.Acquire()
		if isNotExist(err) && (h == s.Offsets.index.h || h == s.Times.index.h) {
			_, err = h.AcquireOrCreate()
		}
		switch {
		case err == nil:
			defer h.Release()
		case vfs.IsOutOfFiles(err), errors.Is(err, ErrHeld):
			return err
		}
		// f meets any other error itself, if it needs the file.
	}
	return f()
}

// Scan walks over the batches of the first size bytes from the one that an entry of the offset index points at. f is the
// log file.
func (s *Segment) Scan(f io.ReaderAt, from OffsetEntry, size int64, window int) *Scanner {
	sc := NewScanner(f, 0, size, window)
	sc.seek(from, s.Base)
	return sc
}

// Find returns the first batch that ends at or after an offset. ok is false if no batch does.
func (s *Segment) Find(offset int64, size int64) (b Batch, ok bool, err error) {
	at, err := s.Offsets.Lookup(offset)
	if err != nil {
		return b, false, err
	}
	f, err := s.Log.View()
	if err != nil {
		return b, false, err
	}
	defer f.Release()
	sc := s.Scan(f, at, size, HeaderWindow)
	defer sc.Close()
	for {
		b, err := sc.Next()
		if err == io.EOF {
			return b, false, nil
		}
		if err != nil {
			return b, false, fmt.Errorf("%s: position %d: %w", s.Log.Path(), sc.Position(), err)
		}
		if b.LastOffset() >= offset {
			return b, true, nil
		}
	}
}

// Boundary returns the last batch boundary between the positions from and max such that all batches before it end below offset limit. from
// must be a boundary. next is the offset after the last batch in between, or -1. first is the batch at from, if any.
func (s *Segment) Boundary(from, max, size, limit int64) (position, next int64, first Batch, err error) {
	f, err := s.Log.View()
	if err != nil {
		return from, -1, first, err
	}
	defer f.Release()
	sc := NewScanner(f, from, size, HeaderWindow)
	defer sc.Close()
	first, err = sc.Next()
	if err == io.EOF {
		return from, -1, first, nil
	}
	if err != nil {
		return from, -1, first, fmt.Errorf("%s: position %d: %w", s.Log.Path(), from, err)
	}
	if first.End() > max || first.LastOffset() >= limit {
		return from, -1, first, nil
	}
	position, next = first.End(), first.LastOffset()+1

	// Skip most of the way by the index: every entry is where a batch begins.
	skip, err := s.Offsets.LookupPosition(max)
	if err != nil {
		return from, -1, first, err
	}
	if skip.Offset >= limit {
		if skip, err = s.Offsets.Lookup(limit - 1); err != nil {
			return from, -1, first, err
		}
	}
	if skip.Position > position && skip.Position < size {
		sc.seek(skip, s.Base)
	}
	for {
		b, err := sc.Next()
		if err == io.EOF {
			return position, next, first, nil
		}
		if err != nil {
			return from, -1, first, fmt.Errorf("%s: position %d: %w", s.Log.Path(), sc.Position(), err)
		}
		if b.Position > position {
			// The index led here, and the batches before it fit: they end below the entry's offset.
			position, next = b.Position, b.BaseOffset
		}
		if b.End() > max || b.LastOffset() >= limit {
			return position, next, first, nil
		}
		position, next = b.End(), b.LastOffset()+1
	}
}

// TruncateToPosition cuts the segment at a batch boundary; offset is that of the first record that goes.
func (s *Segment) TruncateToPosition(position, offset int64) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer s.Log.Release()
	if err := s.Offsets.TruncateToPosition(position); err != nil {
		return err
	}
	if err := s.Times.TruncateTo(offset); err != nil {
		return err
	}
	if err := s.Txns.TruncateTo(offset); err != nil {
		return err
	}
	s.Log.MarkDirty()
	if err := s.Log.truncate(f, position); err != nil {
		return fmt.Errorf("cut %s: %w", s.Log.Path(), err)
	}
	s.mu.Lock()
	s.size, s.synced = position, min(s.synced, max(position-1, 0))
	s.journaled, s.journalable = min(s.journaled, position), false
	s.timeKnown = false
	s.sinceEntry = 0
	if position == 0 {
		s.firstTimeKnown = false
	}
	s.mu.Unlock()
	// The last time entry says what the greatest timestamp was up to the last offset entry; the batches from
	// there on tell the rest.
	return s.rescanTime(f, position)
}

func (s *Segment) rescanTime(f io.ReaderAt, size int64) error {
	t, _, err := s.Times.Last()
	if err != nil {
		return err
	}
	at, _, err := s.Offsets.Last()
	if err != nil {
		return err
	}
	sc := s.Scan(f, at, size, HeaderWindow)
	defer sc.Close()
	for {
		b, err := sc.Next()
		if err == io.EOF {
			break
		}
		if errors.Is(err, ErrIndexCorrupt) { // from the beginning, then
			sc.pos, at.Position, t = 0, 0, TimeEntry{Timestamp: -1, Offset: s.Base}
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: position %d: %w", s.Log.Path(), sc.Position(), err)
		}
		if b.MaxTimestamp > t.Timestamp {
			t = TimeEntry{Timestamp: b.MaxTimestamp, Offset: b.LastOffset()}
		}
	}
	s.mu.Lock()
	s.maxTime, s.timeKnown = t, true
	s.sinceEntry = size - at.Position
	s.mu.Unlock()
	return nil
}

func (s *Segment) handles() [4]*Handle {
	return [4]*Handle{s.Log, s.Offsets.h, s.Times.h, s.Txns.h}
}

// Retire renames the segment's files to .deleted. Readers that have pinned them can continue.
func (s *Segment) Retire() error {
	for _, h := range s.handles() {
		retired := strings.TrimSuffix(strings.TrimSuffix(h.Path(), SwapSuffix), temporarySuffix) + DeletedSuffix
		if err := h.Rename(retired); err != nil && !isNotExist(err) {
			return err
		}
		h.Moved(retired) // also without a file, or Remove would unlink that of the next segment with this base
	}
	return nil
}

// Remove unlinks the segment's files, whatever they are called now.
func (s *Segment) Remove() error {
	for _, h := range s.handles() {
		if err := h.Remove(); err != nil {
			return err
		}
	}
	return nil
}

// Moved says that the directory of the segment was renamed.
func (s *Segment) Moved(dir string) {
	for _, h := range s.handles() {
		h.Moved(path.Join(dir, path.Base(h.Path())))
	}
}

// Close gives the descriptors up.
func (s *Segment) Close() {
	for _, h := range s.handles() {
		h.Close()
	}
}

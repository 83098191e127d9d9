package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Segment is one segment of a log. The log guarantees one writer at a time. There may be any number of readers.
type Segment struct {
	Base    int64 // offset of the first record that it can hold
	Log     *Handle
	Offsets *OffsetIndex
	Times   *TimeIndex
	Txns    *TxnIndex

	// Jitter is subtracted from segment.ms for this segment.
	Jitter time.Duration

	// reindexMu is held by Reindex, and for reading by MaxTime. It is taken before mu. Without it, a reader could take the greatest
	// timestamp of a half-finished rebuild for that of the whole segment. Tiered storage would record it, and delete the segment too
	// early.
	reindexMu sync.RWMutex
	// reindexFailed says that an I/O error has ended the last rebuild halfway, and that the greatest timestamp was not verified before.
	// MaxTime then fails, for the same reason. It is guarded by reindexMu.
	reindexFailed bool

	mu   sync.Mutex
	size int64
	// end is an offset before which all batches end, or UnknownEnd. Without it, nothing would contradict a last batch whose base offset
	// corruption has raised. It changes together with size. While it is unknown, durableEnd serves instead: a batch is known to have ended
	// there, and more may follow.
	end, durableEnd int64
	// timesIncomplete says that the time index was built around an unknown range, and so lacks its timestamps. The index then keeps its
	// temporary name, so that the next load rebuilds it and finds the range again (rebuild.go).
	timesIncomplete bool
	// maxTime is the greatest timestamp, with the last offset of its batch. It is valid once timeKnown is set; until then MaxTime
	// reads it from the last entry of the time index.
	maxTime   TimeEntry
	timeKnown bool
	// timeUnverifiedBytes is the size that the segment had when it was opened, until its batches have confirmed maxTime. Then it is 0.
	// Without it: 1. the time index loses its last entries, 2. maxTime is too low, 3. retention deletes records that have not expired.
	timeUnverifiedBytes int64
	// firstTime is the max timestamp of the first batch, which the age of a segment counts from.
	firstTime      int64
	firstTimeKnown bool
	// modified is the wall time (ms) of the last write, or the file's modification time when it was opened. Retention uses it for a
	// segment whose records have no timestamps.
	modified int64
	created  int64 // wall time (ms) when this process created or opened it; if 0, the first append sets it
	// sinceEntry counts the bytes appended since the last index entry.
	sinceEntry int64
	synced     int64 // bytes of the log file that are durable. Invariant: synced <= size
	// journaled is the position up to which the bytes after synced are durable in the journal, the write-ahead log of the log
	// directory. The journal keeps them until the file is fsynced. journalable says that the file was fsynced since it was created or
	// truncated. Only such a file may depend on the journal, because a replay of the journal cannot repeat a truncation.
	journaled   int64
	journalable bool
	rollbacks   uint32 // counts the failed writes that were undone by a truncation
	// trusted has the bytes that can be served without a check of their CRCs (unchecked.go).
	trusted trustedBytes
}

// New returns the segment in a directory; no file is touched.
func New(handles *Handles, dir string, base int64) *Segment {
	handle := func(suffix string) *Handle { return handles.NewHandle(path.Join(dir, FileName(base, suffix))) }
	return &Segment{
		Base:       base,
		end:        UnknownEnd,
		durableEnd: -1,
		Log:        handle(LogSuffix),
		Offsets:    OpenOffsetIndex(handle(IndexSuffix), base),
		Times:      OpenTimeIndex(handle(TimeIndexSuffix), base),
		Txns:       OpenTxnIndex(handle(TxnIndexSuffix), base),
		maxTime:    TimeEntry{Timestamp: -1, Offset: base},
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

// Open initializes the segment for an existing file, without reading it. The file has size bytes, ends with a whole batch, and was
// last written at modified.
func (s *Segment) Open(size int64, modified, now time.Time) {
	s.mu.Lock()
	// An empty file is not journalable: it may have been truncated, and a startup does not fsync empty logs.
	s.size, s.synced, s.journaled, s.journalable = size, size, 0, size > 0
	s.timeUnverifiedBytes = size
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

// SetEnd tells an opened segment an offset before which all its batches end: the base offset of the next segment, or the log end offset.
func (s *Segment) SetEnd(end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end = end
}

// SetDurableEnd tells an opened segment whose end is not known that the log has once ended at an offset, and was fsynced up to there.
func (s *Segment) SetDurableEnd(offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.durableEnd = offset
}

// Synced returns how many bytes of the log file are fsynced.
func (s *Segment) Synced() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.synced
}

// MarkSynced records that the first n bytes of the log file are fsynced, and reports whether that is the whole file.
func (s *Segment) MarkSynced(n int64) (all bool) { return s.MarkSyncedSince(n, s.Rollbacks()) }

// Rollbacks returns how many failed writes were undone by truncating the file.
func (s *Segment) Rollbacks() uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rollbacks
}

// MarkSyncedSince records that an fsync, which ran concurrently with appends, has made the first n bytes of the log file durable. It
// reports whether that is the whole file. rollbacks is what Rollbacks returned before the fsync. If a write was undone since, nothing
// is recorded, because that truncation needs another fsync.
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

// SyncState returns the size of the log file, and the position from which its bytes are durable neither in the file nor in the
// journal (the log directory's write-ahead log). journalable reports whether the journal may make those bytes durable instead of an
// fsync of the file.
func (s *Segment) SyncState() (size, from int64, journalable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size, max(s.synced, s.journaled), s.journalable
}

// NeedsJournal reports whether some bytes of the file are durable only in the journal, the log directory's write-ahead log.
func (s *Segment) NeedsJournal() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.journaled > s.synced
}

// MarkJournaled records that the first n bytes are durable: those that are not fsynced in the file are in the journal, the log
// directory's write-ahead log.
func (s *Segment) MarkJournaled(n int64) {
	s.mu.Lock()
	s.journaled = max(s.journaled, min(n, s.size))
	s.mu.Unlock()
}

// MarkUnsynced records a truncation, which only an fsync of the file itself makes durable. The journal (the log directory's
// write-ahead log) cannot do that: after a crash the truncated bytes could reappear after those that the journal restores.
func (s *Segment) MarkUnsynced() {
	s.mu.Lock()
	s.synced = min(s.synced, max(s.size-1, 0))
	s.journalable = false
	s.rollbacks++
	s.mu.Unlock()
}

// MaxTime returns the greatest timestamp with the last offset of its batch, or -1. The first call for an opened segment reads its
// indexes, and returns a *CorruptIndexError if they contradict the batches. Until VerifyMaxTime has run, the result may be too low.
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
		if err = s.verifyTime(t); IsBadBatch(err) { // a damaged batch does not disprove the entry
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

// verifyTime checks that the batch which a time entry names has the entry's timestamp. A corrupt batch does not disprove the entry, and
// the error is then an *UnknownRange.
func (s *Segment) verifyTime(t TimeEntry) error {
	matches := false
	err := s.find(t.Offset, func(b *Batch, batches *Batches) (err error) {
		if matches = t.Matches(b); !matches {
			_, err = batches.Bytes()
		}
		return err
	})
	if err == nil && !matches {
		err = &CorruptIndexError{Base: s.Base, Reason: fmt.Sprintf("a time entry says that %d is the timestamp at offset %d", t.Timestamp, t.Offset)}
	}
	return err
}

// LargestTimestamp is what retention by time counts from: the greatest timestamp. The time of the last write stands in for records that
// have none, or whose timestamps are unknown.
func (s *Segment) LargestTimestamp() (int64, error) {
	t, err := s.MaxTime()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || t.Timestamp >= 0 && !s.timesIncomplete {
		return t.Timestamp, err
	}
	return max(t.Timestamp, s.modified), nil
}

// TimesIncomplete reports whether MaxTime and the time index lack the timestamps of an unknown range. Call MaxTime first.
func (s *Segment) TimesIncomplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.timesIncomplete
}

// FirstTimestamp returns the max timestamp of the first batch, or -1 if there is none or that batch is corrupt.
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
	batches, err := s.Batches(f, Walk{From: s.Base, Window: HeaderWindow})
	if err != nil {
		return -1, err
	}
	defer batches.Close()
	switch b, err := batches.Next(); {
	case err == nil:
		t = b.MaxTimestamp
	case err == io.EOF, IsBadBatch(err): // a read or a scrub reports it, and appending after it is still safe
		t = -1
	default:
		return -1, err
	}
	s.mu.Lock()
	s.firstTime, s.firstTimeKnown = t, true
	s.mu.Unlock()
	return t, nil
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

// ShouldRoll reports whether a new segment must begin before the append: this one would grow too large, is too old, has a full index,
// or the offset is too far from its base for 32 bits. Age is measured by the timestamps of the records, or by the wall clock if they
// have none.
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

// MaxRelativeOffset is how far an offset may lie above the base of its segment: the indexes store that distance in 32 bits.
const MaxRelativeOffset = math.MaxInt32

func (s *Segment) canIndex(offset int64) bool {
	return offset >= s.Base && offset-s.Base <= MaxRelativeOffset
}

// checkSpan refuses batches that the indexes could not point to. It returns the offset after the last batch.
func (s *Segment) checkSpan(batches []byte) (end int64, err error) {
	for len(batches) > 0 {
		b, err := parseBatch(batches, 0)
		if err != nil {
			return 0, err
		}
		if !s.canIndex(b.LastOffset()) {
			return 0, &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("it is outside the 2^31 offsets of the segment %d", s.Base)}
		}
		batches, end = batches[b.Length:], b.NextOffset()
	}
	return end, nil
}

// ErrPartial says that a write has failed, and that the truncation which should remove its partial bytes has failed too.
var ErrPartial = errors.New("the segment ends with the incomplete bytes of a failed write")

// Append writes batches with one write, and adds them to the indexes. If the write fails, the file is truncated to its old size;
// ErrPartial means that this failed too. Index entries that cannot be written for lack of disk space or of a file descriptor stay in
// memory, and are retried with the next entry. With mayBuffer, the batches may be buffered in memory, at most until the file is
// fsynced.
func (s *Segment) Append(batches []byte, indexInterval int, mayBuffer bool, now time.Time) error {
	if _, err := s.MaxTime(); err != nil { // so that timeKnown is set
		return err
	}
	end, err := s.checkSpan(batches)
	if err != nil {
		return err
	}
	at := s.Size()
	buffered := false
	if mayBuffer {
		buffered, err = s.Log.BufferAppend(batches, at)
	}
	if err == nil && !buffered {
		err = s.write(batches, at)
	}
	if err != nil {
		return err
	}
	// The size comes before the indexes, so that a concurrent lookup finds no entry beyond the end.
	s.mu.Lock()
	s.size, s.end = at+int64(len(batches)), end
	s.modified = now.UnixMilli()
	if s.created == 0 {
		s.created = s.modified
	}
	s.mu.Unlock()
	position := at
	for rest := batches; len(rest) > 0; {
		b, err := parseBatch(rest, position)
		if err != nil {
			return err // not expected: the batches were parsed before
		}
		if err := s.index(&b, int64(indexInterval)); err != nil {
			return err
		}
		position += int64(b.Length)
		rest = rest[b.Length:]
	}
	return nil
}

// write writes b at position at, the end of the file. If that fails, it truncates the file to its old size.
func (s *Segment) write(b []byte, at int64) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer s.Log.Release()
	s.Log.MarkDirty()
	if _, err := f.WriteAt(b, at); err != nil {
		defer s.MarkUnsynced() // after the truncation, which an fsync that began earlier may miss
		if truncateErr := s.Log.truncate(f, at); truncateErr != nil {
			return fmt.Errorf("%w: %w (then: %w)", ErrPartial, err, truncateErr)
		}
		return err
	}
	return nil
}

// index accounts for an appended batch: it updates the segment's timestamps, and adds index entries if more than interval bytes were
// appended since the last entry.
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
	if isOutOfSpaceOrFiles(err) {
		return nil
	}
	return err
}

// isOutOfSpaceOrFiles reports whether an error says that the disk is full, or that no file descriptor is free.
func isOutOfSpaceOrFiles(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || vfs.IsOutOfFiles(err)
}

// Seal writes the indexes in the form that a closed segment has, with a final time index entry for the greatest timestamp. The
// segment may still be appended to afterwards, as it is after a restart.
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

// MarkIndexesUnsynced records that a crashed process may have changed the index files, so that the next SyncIndexes fsyncs them.
func (s *Segment) MarkIndexesUnsynced() {
	s.Offsets.markUnsynced()
	s.Times.markUnsynced()
	s.Txns.markUnsynced()
}

// SyncIndexes fsyncs the index files. It does not write the entries that are in memory; StoreIndexes does that.
func (s *Segment) SyncIndexes() error {
	if err := s.Offsets.sync(); err != nil {
		return err
	}
	if err := s.Times.sync(); err != nil {
		return err
	}
	return s.Txns.Sync()
}

// WithOpenFiles opens the log file and its indexes, and runs f while they stay open. So f cannot fail halfway for lack of a file
// descriptor, or of disk space for appends that are buffered in memory. An error that is not f's means that f did not run.
func (s *Segment) WithOpenFiles(f func() error) error {
	for _, h := range []*Handle{s.Log, s.Offsets.index.h, s.Times.index.h, s.Txns.h} {
		_, err := h.Acquire()
		if isNotExist(err) && (h == s.Offsets.index.h || h == s.Times.index.h) {
			_, err = h.AcquireOrCreate()
		}
		switch {
		case err == nil:
			defer h.Release()
		case vfs.IsOutOfFiles(err), errors.Is(err, ErrDiskFullForBuffered):
			return err
		}
		// Any other error is ignored here: f gets it too if it needs that file.
	}
	return f()
}

// Find returns the first batch that ends at or after an offset. ok is false if no batch does. Only the position, the length and the
// offsets of that batch are verified. If the offset may lie in an unknown range, that is the error.
func (s *Segment) Find(offset int64) (found Batch, ok bool, err error) {
	err = s.find(offset, func(b *Batch, _ *Batches) error {
		found, ok = *b, true
		return nil
	})
	return found, ok, err
}

func (s *Segment) find(offset int64, found func(*Batch, *Batches) error) error {
	return s.walk(Walk{From: offset, OffsetsOnly: true}, func(batches *Batches) error {
		for {
			b, err := batches.Next()
			if u, ok := errors.AsType[*UnknownRange](err); ok && !u.Overlaps(offset, UnknownEnd) {
				continue
			}
			if err == nil {
				return found(b, batches)
			}
			return err
		}
	})
}

// EndOffset returns the offset after the last batch. If the segment ends with an unknown range, that is the error, and the offset is
// where the range begins.
func (s *Segment) EndOffset() (end int64, err error) {
	last, _, err := s.Offsets.Last()
	if err != nil {
		return 0, err
	}
	end = s.Base
	var unknown error
	err = s.walk(Walk{From: last.Offset, OffsetsOnly: true}, func(batches *Batches) error {
		for {
			b, err := batches.Next()
			switch u, ok := errors.AsType[*UnknownRange](err); {
			case ok:
				end, unknown = u.From, u
			case err != nil:
				return err
			default:
				end, unknown = b.NextOffset(), nil
			}
		}
	})
	return end, cmp.Or(err, unknown)
}

// EndBelow returns the offset after the last batch that ends below offset, or the base offset if there is none. An unknown range counts as
// a batch that reaches offset.
func (s *Segment) EndBelow(offset int64) (end int64, err error) {
	err = s.walk(Walk{From: offset - 1, OffsetsOnly: true}, func(batches *Batches) error {
		b, err := batches.Next()
		for errors.Is(err, ErrIndexCorrupt) {
			b, err = batches.Next()
		}
		switch _, unknown := errors.AsType[*UnknownRange](err); {
		case unknown, err == nil && b.NextOffset() == offset:
			end, err = offset, nil
		case err == nil:
			end = batches.previous
		default:
			end = batches.next
		}
		return err
	})
	return end, err
}

// walk calls do with an iterator. It returns nil for io.EOF.
func (s *Segment) walk(w Walk, do func(*Batches) error) error {
	f, err := s.Log.View()
	if err != nil {
		return err
	}
	defer f.Release()
	batches, err := s.Batches(f, w)
	if err != nil {
		return err
	}
	defer batches.Close()
	if err := do(batches); err != io.EOF {
		return err
	}
	return nil
}

// FindReadEnd finds where a read must end. The parameters from and max are file positions: the start of the first batch, and the
// position that the read must not pass. The result is the last batch boundary at or before max such that all batches before that
// boundary end below the offset in the parameter limit. next is the offset after the last of those batches, or -1 if there is none.
// first is the batch at which the read begins, if any. The headers are not checked, so the result counts only if
// HasUnverifiedBytes is false for those batches.
func (s *Segment) FindReadEnd(from, max, size, limit int64) (position, next int64, first Batch, err error) {
	f, err := s.Log.View()
	if err != nil {
		return from, -1, first, err
	}
	defer f.Release()
	sc := newScanner(f, from, size, HeaderWindow)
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

	// Use the offset index to skip most of the batches: every entry points to a batch boundary.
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
		sc.pos = skip.Position
	}
	for {
		b, err := sc.Next()
		if err == io.EOF {
			return position, next, first, nil
		}
		if err != nil {
			return from, -1, first, fmt.Errorf("%s: position %d: %w", s.Log.Path(), sc.pos, err)
		}
		if b.Position > position {
			if b.LastOffset() != skip.Offset {
				return from, -1, first, &CorruptIndexError{Base: s.Base, Reason: fmt.Sprintf("no batch that ends at offset %d begins at position %d", skip.Offset, skip.Position)}
			}
			// The index has skipped ahead to this batch. The skipped batches fit, because they end below the entry's offset.
			position, next = b.Position, b.BaseOffset
		}
		if b.End() > max || b.LastOffset() >= limit {
			return position, next, first, nil
		}
		position, next = b.End(), b.LastOffset()+1
	}
}

// TruncateToPosition truncates the segment and its indexes at a batch boundary. offset is that of the first removed record.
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
	s.end = offset
	s.timeKnown, s.timeUnverifiedBytes = false, 0
	s.sinceEntry = 0
	s.trusted.truncate(position)
	if position == 0 {
		s.firstTimeKnown = false
	}
	s.mu.Unlock()
	return s.rescanTime(position)
}

func (s *Segment) handles() [4]*Handle {
	return [4]*Handle{s.Log, s.Offsets.h, s.Times.h, s.Txns.h}
}

// RenameToDeleted renames the segment's files to .deleted. Readers that have pinned them can continue.
func (s *Segment) RenameToDeleted() error {
	for _, h := range s.handles() {
		retired := strings.TrimSuffix(strings.TrimSuffix(h.Path(), SwapSuffix), temporarySuffix) + DeletedSuffix
		if err := h.Rename(retired); err != nil && !isNotExist(err) {
			return err
		}
		h.Moved(retired) // even if no file exists, or Remove would unlink that of a later segment with this base offset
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

// Moved records that the segment's directory was renamed to dir.
func (s *Segment) Moved(dir string) {
	for _, h := range s.handles() {
		h.Moved(path.Join(dir, path.Base(h.Path())))
	}
}

// Close closes the segment's file descriptors. The files are reopened at their next use.
func (s *Segment) Close() {
	for _, h := range s.handles() {
		h.Close()
	}
}

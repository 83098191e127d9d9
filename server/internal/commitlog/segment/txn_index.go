package segment

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// TxnEntryBytes is the size of an entry of a .txnindex file, which exists only in segments that hold the marker of
// an aborted transaction:
//
//	0         2             10             18            26                   34
//	+---------+-------------+--------------+-------------+--------------------+
//	| version | producer id | first offset | last offset | last stable offset |
//	+---------+-------------+--------------+-------------+--------------------+
//
// version is 0, and the other fields are int64, all big-endian. last offset is that of the abort marker; the entries ascend by it.
// last stable offset is its value just after the abort, so no later entry has a transaction that began below it.
const TxnEntryBytes = 34

// AbortedTxn is one aborted transaction of one producer in this partition.
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64 // of its first record
	LastOffset       int64 // of its abort marker
	LastStableOffset int64 // just after it was aborted
}

// IsPlausible reports whether the offsets of an entry are consistent with each other, and with the base offset of its segment.
func (t AbortedTxn) IsPlausible(base int64) bool {
	return 0 <= t.FirstOffset && t.FirstOffset < t.LastOffset && base <= t.LastOffset &&
		0 <= t.LastStableOffset && t.LastStableOffset <= t.LastOffset+1
}

// AppendTo appends the entry to b in the format of a .txnindex file.
func (t AbortedTxn) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, 0)
	b = binary.BigEndian.AppendUint64(b, uint64(t.ProducerID))
	b = binary.BigEndian.AppendUint64(b, uint64(t.FirstOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(t.LastOffset))
	return binary.BigEndian.AppendUint64(b, uint64(t.LastStableOffset))
}

// ParseAbortedTxn reads one entry.
func ParseAbortedTxn(b []byte) (AbortedTxn, error) {
	if len(b) < TxnEntryBytes {
		return AbortedTxn{}, fmt.Errorf("%w: a transaction index entry cannot have %d bytes", ErrIndexCorrupt, len(b))
	}
	if v := binary.BigEndian.Uint16(b); v != 0 {
		return AbortedTxn{}, fmt.Errorf("%w: version %d of a transaction index entry is not known", ErrIndexCorrupt, v)
	}
	return AbortedTxn{
		ProducerID:       int64(binary.BigEndian.Uint64(b[2:])),
		FirstOffset:      int64(binary.BigEndian.Uint64(b[10:])),
		LastOffset:       int64(binary.BigEndian.Uint64(b[18:])),
		LastStableOffset: int64(binary.BigEndian.Uint64(b[26:])),
	}, nil
}

// TxnIndex lists the transactions whose abort marker is in the segment. Aborts are rare, so each is written at
// once and the file is read as a whole.
type TxnIndex struct {
	h    *Handle
	base int64 // of the segment

	replaceMu sync.RWMutex // keeps Replace from changing the file under a reader; taken before mu

	mu     sync.Mutex
	loaded bool
	size   int64 // bytes of whole entries; 0 when there is no file
	dirty  bool
	// unwritten has the entries that follow those in the file. They stay in memory while the disk is full or no file descriptor is
	// free, until Store writes them.
	unwritten []AbortedTxn
	// checksum is what the entries must match. Without it: 1. the file is lost, 2. the segment looks like one without aborted
	// transactions, 3. read_committed consumers get aborted records.
	checksum TxnChecksum
	// unchecked says that the checksum does not cover all entries that the file should have had when the log was loaded, and that the
	// batches have not confirmed them yet. The checksum is then not extended, since it would vouch for an index that may be wrong.
	unchecked bool
	// transactional says that a read has met a transactional batch in the segment. Other reads depend on no transaction index.
	transactional atomic.Bool
}

// OpenTxnIndex makes the index of a segment; no file is touched before it is needed.
func OpenTxnIndex(h *Handle, base int64) *TxnIndex { return &TxnIndex{h: h, base: base} }

// load reads the size of the file, once. The caller holds x.mu.
func (x *TxnIndex) load() error {
	if x.loaded {
		return nil
	}
	size, err := x.fileSize()
	x.loaded, x.size = err == nil, size-size%TxnEntryBytes
	return err
}

// fileSize returns 0 if there is no file.
func (x *TxnIndex) fileSize() (int64, error) {
	info, err := x.h.cache.fsys.Stat(x.h.Path())
	if isNotExist(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Append adds an aborted transaction. If the disk is full or no file descriptor is free, the entry stays in memory and Append
// succeeds, since the abort marker is in the log already.
func (x *TxnIndex) Append(t AbortedTxn) error {
	x.mu.Lock()
	x.unwritten = append(x.unwritten, t)
	x.checksum.Below = min(x.checksum.Below, t.LastOffset)
	x.mu.Unlock()
	if err := x.Store(); !isOutOfSpaceOrFiles(err) {
		return err
	}
	return nil
}

// Store writes the entries that wait in memory.
func (x *TxnIndex) Store() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.unwritten) == 0 {
		return nil
	}
	if err := x.load(); err != nil {
		return err
	}
	f, err := x.h.AcquireOrCreate()
	if err != nil {
		return err
	}
	defer x.h.Release()
	var entries []byte
	for _, t := range x.unwritten {
		entries = t.AppendTo(entries)
	}
	if _, err := f.WriteAt(entries, x.size); err != nil {
		return fmt.Errorf("write %s: %w", x.h.Path(), err)
	}
	x.h.MarkDirty()
	x.size += int64(len(entries))
	x.unwritten, x.dirty = nil, true
	return nil
}

// All returns every entry in order.
func (x *TxnIndex) All() ([]AbortedTxn, error) {
	x.replaceMu.RLock()
	defer x.replaceMu.RUnlock()
	x.mu.Lock()
	err := x.load()
	size, unwritten := x.size, slices.Clone(x.unwritten)
	x.mu.Unlock()
	if err != nil || size == 0 {
		return unwritten, err
	}
	f, err := x.h.Acquire()
	if err != nil {
		return nil, err
	}
	defer x.h.Release()
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if err != nil && err != io.EOF {
		return nil, fmt.Errorf("read %s: %w", x.h.Path(), err)
	}
	all := make([]AbortedTxn, 0, n/TxnEntryBytes)
	for b = b[:n]; len(b) >= TxnEntryBytes; b = b[TxnEntryBytes:] {
		t, err := ParseAbortedTxn(b)
		if err != nil {
			return all, fmt.Errorf("%s: entry %d: %w", x.h.Path(), len(all), err)
		}
		all = append(all, t)
	}
	return append(all, unwritten...), nil
}

// Collect appends to dst the aborted transactions that overlap the offsets [from, to). done says that no later segment can have
// another one. It checks the entries as ValidatedEntries does.
func (x *TxnIndex) Collect(dst []AbortedTxn, from, to int64) (all []AbortedTxn, done bool, err error) {
	entries, err := x.ValidatedEntries()
	if err != nil {
		return dst, false, err
	}
	for _, t := range entries {
		if t.LastOffset < from {
			continue
		}
		if t.FirstOffset < to {
			dst = append(dst, t)
		}
		if t.LastStableOffset >= to {
			return dst, true, nil
		}
	}
	return dst, false, nil
}

// TruncateTo drops the transactions whose marker lies at or after an offset.
func (x *TxnIndex) TruncateTo(offset int64) error {
	entries, err := x.All()
	if err != nil {
		return err
	}
	if sum := x.Checksum(); offset < sum.Below && sum.matches(entries) { // a truncation must not hide a mismatch
		x.SetChecksum(txnChecksumOf(entries, offset))
	}
	n := len(entries)
	for n > 0 && entries[n-1].LastOffset >= offset {
		n--
	}
	if n == len(entries) {
		return nil
	}
	return x.truncateToSize(int64(n) * TxnEntryBytes)
}

// Replace replaces all entries, and works on a corrupt file too. Readers see either the old entries or the new ones. Until the new
// ones are durable the file has one extra byte, so that Verify rejects what a crash leaves.
func (x *TxnIndex) Replace(entries []AbortedTxn) error {
	f, err := x.h.AcquireOrCreate()
	if err != nil {
		return err
	}
	defer x.h.Release()
	x.replaceMu.Lock()
	defer x.replaceMu.Unlock()
	size := int64(len(entries)) * TxnEntryBytes
	if err := x.h.truncate(f, size+1); err != nil {
		return fmt.Errorf("cut %s: %w", x.h.Path(), err)
	}
	x.mu.Lock()
	x.loaded, x.size, x.unwritten = true, 0, entries
	x.checksum, x.unchecked = txnChecksumOf(entries, math.MaxInt64), false
	x.mu.Unlock()
	for _, step := range []func() error{x.h.Sync, x.Store, x.h.Sync} {
		if err := step(); err != nil {
			return err
		}
	}
	return x.truncateToSize(size)
}

// Reset removes all entries. It works on a corrupt file too.
func (x *TxnIndex) Reset() error {
	x.mu.Lock()
	err := x.load()
	x.mu.Unlock()
	if err != nil {
		return err
	}
	return x.truncateToSize(0)
}

// truncateToSize keeps the entries in the first size bytes, counting the unwritten ones. It also removes what a failed write has left
// in the file.
func (x *TxnIndex) truncateToSize(size int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	unwritten := x.unwritten[:max(size-x.size, 0)/TxnEntryBytes]
	size = min(size, x.size)
	f, err := x.h.Acquire()
	if isNotExist(err) {
		x.size, x.unwritten = 0, unwritten
		return nil
	}
	if err != nil {
		return err
	}
	defer x.h.Release()
	if err := x.h.truncate(f, size); err != nil {
		return fmt.Errorf("cut %s: %w", x.h.Path(), err)
	}
	x.h.MarkDirty()
	x.size, x.unwritten, x.dirty = size, unwritten, true
	return nil
}

// Verify checks that the file has a whole number of entries, and that ValidatedEntries accepts them.
func (x *TxnIndex) Verify() error {
	if err := x.VerifySize(); err != nil {
		return err
	}
	_, err := x.ValidatedEntries()
	return err
}

// VerifySize checks the size of the file, and does not read it.
func (x *TxnIndex) VerifySize() error {
	if err := x.Store(); err != nil {
		return err
	}
	size, err := x.fileSize()
	if err != nil {
		return err
	}
	x.mu.Lock()
	x.loaded, x.size = true, size-size%TxnEntryBytes
	x.mu.Unlock()
	if size%TxnEntryBytes != 0 {
		return fmt.Errorf("%w: %s has %d bytes, not a multiple of %d", ErrIndexCorrupt, x.h.Path(), size, TxnEntryBytes)
	}
	return nil
}

// ValidatedEntries returns every entry in order. The error is an ErrIndexCorrupt unless the entries are plausible, ascend, and
// match their checksum.
func (x *TxnIndex) ValidatedEntries() ([]AbortedTxn, error) {
	sum := x.Checksum() // before the entries, so that it covers none that are appended after they were read
	entries, err := x.All()
	if err != nil {
		return entries, err
	}
	for i, t := range entries {
		if !t.IsPlausible(x.base) {
			return entries, fmt.Errorf("%w: %s: entry %d is invalid: %+v", ErrIndexCorrupt, x.h.Path(), i, t)
		}
		if i > 0 && t.LastOffset <= entries[i-1].LastOffset {
			return entries, fmt.Errorf("%w: %s: entry %d (last offset %d) is not greater than the previous entry (%d)",
				ErrIndexCorrupt, x.h.Path(), i, t.LastOffset, entries[i-1].LastOffset)
		}
	}
	if !sum.matches(entries) {
		return entries, fmt.Errorf("%s: %w", x.h.Path(), ErrTxnChecksum)
	}
	return entries, nil
}

// Sync fsyncs the file if it has changed.
func (x *TxnIndex) Sync() error {
	x.mu.Lock()
	dirty := x.dirty
	x.dirty = false
	x.mu.Unlock()
	if !dirty {
		return nil
	}
	if err := x.h.Sync(); err != nil && !isNotExist(err) {
		x.markUnsynced() // still dirty: the file may not even have been opened
		return fmt.Errorf("sync %s: %w", x.h.Path(), err)
	}
	x.h.MarkClean()
	return nil
}

func (x *TxnIndex) markUnsynced() {
	x.mu.Lock()
	x.dirty = true
	x.mu.Unlock()
}

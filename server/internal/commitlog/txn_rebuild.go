package commitlog

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// txnRebuilder derives transaction indexes from the batches: those that are corrupt or lost, and those that have no checksum, when they
// are first used. A scan must begin where the open transactions are known, which in a compacted log may be only at its start. So the
// rebuilder remembers them for each segment that it reaches, and repairs every index on the way. All indexes together thus cost one pass.
type txnRebuilder struct {
	// checkMu lets one reader at a time check an index, so that the others need not repeat the scan. It is taken before Log.mu.
	checkMu sync.Mutex

	// The other fields are guarded by Log.mu, and are forgotten when segments are truncated or compacted.
	openAt map[int64]openTxns // by offset; the values are not changed
	// openAfter has the transactions that are open after the last batch of a segment. A missing segment may follow it.
	openAfter map[*segment.Segment]openTxns
	// unreadable has the segments whose scan has met an unknown range. Without it, each retry of a fetch would repeat the scan.
	unreadable map[*segment.Segment]*txnScan
}

func (r *txnRebuilder) forget() { r.openAt, r.openAfter, r.unreadable = nil, nil, nil }

// openBefore returns the greatest offset, up to the given one, at which the open transactions are known, and those transactions.
func (r *txnRebuilder) openBefore(l *Log, h *hotState, offset int64) (at int64, open openTxns) {
	if r.openAt == nil {
		r.openAt, r.openAfter, r.unreadable = map[int64]openTxns{}, map[*segment.Segment]openTxns{}, map[*segment.Segment]*txnScan{}
	}
	if open, ok := r.openAt[offset]; ok {
		return offset, open
	}
	at = -1
	for known := range r.openAt {
		if at < known && known <= offset && known >= h.segs[0].Base {
			at = known
		}
	}
	for _, snapshot := range slices.Backward(h.snapshots) {
		if open := (openTxns{}); at < snapshot && snapshot <= offset && l.readSnapshot(snapshot, open.restore) == nil {
			at = max(snapshot, h.segs[0].Base)
			r.openAt[at] = open
			break
		}
	}
	return max(at, h.segs[0].Base), r.openAt[at]
}

// txnScan derives the aborted transactions of consecutive segments from their batches in [from, below).
type txnScan struct {
	segs               []*segment.Segment
	end                int64 // where the segment after segs begins; math.MaxInt64 if there is none
	from, below, start int64
	open               openTxns

	scanned []scannedSegment // the results for the first of segs
	err     error            // why the others were not scanned
}

type scannedSegment struct {
	aborted []AbortedTxn // FirstOffset is -1 for a transaction without records
	// acrossGap has the markers of those transactions that have a gap in their offsets. An earlier marker may have been lost there.
	acrossGap map[int64]bool
	next      int64    // the offset after the last batch
	open      openTxns // at that offset
}

// plan prepares a scan that ends with seg. The caller holds Log.mu.
func (r *txnRebuilder) plan(l *Log, h *hotState, seg *segment.Segment, below int64) *txnScan {
	from, open := r.openBefore(l, h, seg.Base)
	last := find(h.segs, seg.Base)
	s := &txnScan{segs: h.segs[find(h.segs, from) : last+1], end: h.nextBase(last, math.MaxInt64), from: from, below: below, start: l.start.Load(), open: openTxns{}}
	maps.Copy(s.open, open)
	if failed := r.unreadable[s.segs[0]]; failed != nil && failed.start == s.start { // the range may have been deleted since
		s.err = failed.err
	}
	return s
}

// run reads the batches. It needs no lock.
func (s *txnScan) run() {
	scan := batchScan{from: s.from, to: s.below, onUnknown: func(u *segment.UnknownRange) error {
		if u.To <= s.start && len(s.open) == 0 { // deleted records that cannot have ended a transaction
			return nil
		}
		return u
	}}
	next, gapEnd := s.from, int64(0)
	for i := 0; s.err == nil && i < len(s.segs); i++ {
		found := scannedSegment{acrossGap: map[int64]bool{}}
		s.err = scan.each(s.segs[i], func(b *segment.Batch, bytes func() ([]byte, error)) error {
			if b.BaseOffset > next || b.Count == 0 { // an empty batch stands for records that were removed
				gapEnd = b.BaseOffset + 1
			}
			next = b.NextOffset()
			raw, err := bytes()
			if aborted, ok := s.open.step(b, raw); ok {
				found.aborted = append(found.aborted, aborted)
				found.acrossGap[aborted.LastOffset] = aborted.FirstOffset+1 < gapEnd
			}
			return err
		})
		if s.err == nil {
			found.next, found.open = next, maps.Clone(s.open)
			s.scanned = append(s.scanned, found)
		}
	}
}

// gapExplains reports whether an entry differs from the batches in a way that a lost marker would explain. end is the offset at which the
// segment should end.
func (s *scannedSegment) gapExplains(e AbortedTxn, end int64) bool {
	i, found := slices.BinarySearchFunc(s.aborted, e.LastOffset, func(t AbortedTxn, marker int64) int { return cmp.Compare(t.LastOffset, marker) })
	if !found {
		return s.next <= e.LastOffset && e.LastOffset < end
	}
	t := s.aborted[i]
	return t.ProducerID == e.ProducerID && 0 <= t.FirstOffset && t.FirstOffset < e.FirstOffset && s.acrossGap[t.LastOffset]
}

// apply repairs the indexes of the scanned segments that are corrupt or unchecked. The caller holds Log.mu.
func (r *txnRebuilder) apply(l *Log, h *hotState, s *txnScan) error {
	for i, found := range s.scanned {
		seg, end := s.segs[i], nextBase(s.segs, i, s.end)
		if end <= s.below {
			r.openAt[end], r.openAfter[seg] = found.open, found.open
		}
		if seg.Base < s.from || !slices.Contains(h.segs, seg) {
			continue
		}
		if problem := seg.Txns.Verify(); problem != nil || seg.Txns.Unchecked() {
			if err := l.repairTxnIndex(h, seg, &found, min(end, s.below), problem); err != nil {
				return err
			}
		}
	}
	if u, ok := errors.AsType[*segment.UnknownRange](s.err); ok {
		r.unreadable[s.segs[len(s.scanned)]] = &txnScan{start: s.start, err: u}
		l.addDamage(l.damageOf(u), h.segs)
	}
	return s.err
}

// rebuild rebuilds the transaction index of a segment from its batches below an offset. The caller holds Log.mu.
func (r *txnRebuilder) rebuild(l *Log, h *hotState, seg *segment.Segment, below int64) error {
	s := r.plan(l, h, seg, below)
	s.run()
	return r.apply(l, h, s)
}

// check verifies an index without a checksum, for a read of the offsets below to. It reads nothing, and reports that the index is not
// needed, if the transactions among those offsets are known to have ended before the segment.
func (r *txnRebuilder) check(l *Log, h *hotState, seg *segment.Segment, to int64) (needed bool, err error) {
	l.mu.Lock()
	at, open := r.openBefore(l, h, seg.Base)
	l.mu.Unlock()
	if at >= to && !open.begunBelow(to) {
		return false, nil
	}
	return true, r.scanUntil(l, h, seg, func() bool { return !seg.Txns.Unchecked() })
}

// openAtEnd returns the transactions that are open after the last batch of a closed segment.
func (r *txnRebuilder) openAtEnd(l *Log, h *hotState, seg *segment.Segment) (open openTxns, err error) {
	err = r.scanUntil(l, h, seg, func() (known bool) {
		open, known = r.openAfter[seg]
		return known
	})
	return open, err
}

// scanUntil scans the log up to the end of seg, unless done, which it calls under Log.mu, says that this has happened. Appends do not
// wait for the scan.
func (r *txnRebuilder) scanUntil(l *Log, h *hotState, seg *segment.Segment, done func() bool) error {
	r.checkMu.Lock()
	defer r.checkMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	for !done() {
		if l.hot != h || !slices.Contains(h.segs, seg) {
			return errTruncated // the caller reads again
		}
		version, s := l.version(), r.plan(l, h, seg, l.end.Load())
		l.mu.Unlock()
		s.run()
		l.mu.Lock()
		if l.hot == h && l.version() == version && slices.Contains(h.segs, s.segs[0]) {
			err := r.apply(l, h, s)
			if done() {
				return nil
			}
			return cmp.Or(err, errTruncated)
		}
	}
	return nil
}

// repairTxnIndex makes the entries of a transaction index below an offset equal to what a scan has found. problem is what
// TxnIndex.Verify has said about the index. The caller holds mu.
func (l *Log) repairTxnIndex(h *hotState, seg *segment.Segment, found *scannedSegment, below int64, problem error) error {
	if problem != nil && !errors.Is(problem, segment.ErrIndexCorrupt) && !isMissing(problem) {
		return problem
	}
	all, _ := seg.Txns.All() // problem has the error
	have := slices.DeleteFunc(slices.Clone(all), func(t AbortedTxn) bool { return t.LastOffset >= below })
	want := slices.DeleteFunc(slices.Clone(found.aborted), func(t AbortedTxn) bool { return t.FirstOffset < 0 })
	// If a marker may have been lost, the index may be the only one to know the outcome. It stays, and compaction stops (errUndecidable).
	if problem == nil && (slices.Equal(all, want) || slices.ContainsFunc(have, func(e AbortedTxn) bool { return found.gapExplains(e, below) })) {
		l.noteTxnIndexChecked(h, seg)
		return nil
	}
	wellFormed := problem == nil || errors.Is(problem, segment.ErrTxnChecksum)
	if lostWithOthers := len(all) == 0 && slices.Contains(h.lostIndexes, seg); !lostWithOthers && !(wellFormed && sameOutcomes(have, found.aborted)) {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Warn("a transaction index is invalid; rebuilding it", "partition", l.tp, "segment", seg.Base, "err", problem)
	}
	if end := h.nextBase(find(h.segs, seg.Base), l.end.Load()); problem == nil {
		want = append(want, slices.DeleteFunc(all[len(have):], func(t AbortedTxn) bool { return t.LastOffset >= end })...) // appended during the scan
	}
	h.noteUnsyncedIndexes(seg)
	err := seg.Txns.Replace(want)
	l.viewMu.Lock()
	if l.hot == h {
		l.txnIndexRebuilds++
	}
	l.viewMu.Unlock()
	if isTransient(err) && problem == nil && sameOutcomes(have, found.aborted) { // a full disk must not stop reads of a sound index
		l.noteTxnIndexChecked(h, seg)
		return nil
	}
	return err
}

// noteTxnIndexChecked records that the batches have confirmed a transaction index. The next checkpoint saves its checksum. The caller
// holds mu.
func (l *Log) noteTxnIndexChecked(h *hotState, seg *segment.Segment) {
	if seg.Txns.Unchecked() {
		seg.Txns.SetUnchecked(false)
		h.hasTxnChecksums = true
		h.noteUnsyncedIndexes(seg)
	}
}

// sameOutcomes reports whether the entries of an index abort the same transactions as derived. They may begin earlier, and may name
// transactions without records, because compaction and retention remove records and leave the entries.
func sameOutcomes(entries, derived []AbortedTxn) bool {
	for _, want := range derived {
		if len(entries) == 0 || entries[0].LastOffset != want.LastOffset {
			if want.FirstOffset >= 0 {
				return false
			}
			continue
		}
		if have := entries[0]; have.ProducerID != want.ProducerID || want.FirstOffset >= 0 && have.FirstOffset > want.FirstOffset {
			return false
		}
		entries = entries[1:]
	}
	return len(entries) == 0
}

// rebuildCorruptTxnIndex rebuilds the transaction index of a segment if its entries are implausible, are out of order, or do not match
// their checksum. The caller holds mu.
func (l *Log) rebuildCorruptTxnIndex(h *hotState, seg *segment.Segment) error {
	if _, err := seg.Txns.ValidatedEntries(); !errors.Is(err, segment.ErrIndexCorrupt) {
		return err
	}
	return h.txnRebuilder.rebuild(l, h, seg, l.end.Load())
}

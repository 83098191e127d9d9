package commitlog

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// txnAudit compares the transaction indexes with the batches that a scrub or a compaction pass reads from the start of the log, and
// rebuilds the indexes that differ. The checksum of an index may be unknown, or may have been taken from an index that was wrong
// already (txn_checksums.go). Then only the batches can show that the index is wrong or lost.
//
// Each aborted transaction has one of three results:
//
//   - The index matches. The first batches of a transaction may have been deleted or compacted away, so an entry may begin earlier
//     than the batches say, and may have a lower last stable offset.
//   - The index is wrong, and is rebuilt.
//   - The index and the batches disagree across a gap in the offsets, where a marker may have been lost with its segment. Either may
//     be right, so the index stays, and compaction stops (errUndecidable).
type txnAudit struct {
	log      *Log
	version  logVersion
	from, to int64 // the range of offsets to audit
	next     int64 // the offset after the last batch so far
	gapEnd   int64 // the offset after the last gap so far
	open     openTxns
	// markers has an entry for each producer that some index names: the offset of its last marker so far, or -1.
	markers map[int64]int64
	// invalid, if not nil, says why the batches cannot be trusted from here on.
	invalid error

	auditedSegment
}

var errUndecidable = errors.New("either a marker was lost or the transaction index is wrong")

// auditedSegment is the state of an audit within one segment.
type auditedSegment struct {
	seg         *segment.Segment
	end         int64                // the base offset of the next segment
	position    int64                // the file position of the next batch
	pending     map[int64]AbortedTxn // the entries whose markers are still to come, by last offset
	expected    []AbortedTxn         // the entries that the index should have so far
	problem     error                // why the index is wrong, or could not be read
	undecidable error                // an errUndecidable, if the index and the batches disagree across a gap
}

// logVersion changes whenever batches or transaction indexes are replaced: by a truncation, by compaction or by the rebuild of a
// transaction index. The results of a scan that began at another version are stale.
type logVersion struct{ truncationGeneration, compactionSwaps, txnIndexRebuilds uint32 }

func (l *Log) version() logVersion {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return logVersion{l.truncationGeneration, l.compactionSwaps, l.txnIndexRebuilds}
}

// TxnIndexRebuilds counts the transaction indexes that the log has begun to rebuild while it was in use.
func (l *Log) TxnIndexRebuilds() uint32 { return l.version().txnIndexRebuilds }

// newTxnAudit begins a comparison of the transaction indexes with the batches in [from, to). The caller must have read version before
// it listed segs.
func (l *Log) newTxnAudit(version logVersion, segs []*segment.Segment, from, to int64) *txnAudit {
	a := &txnAudit{log: l, version: version, from: from, to: to, open: openTxns{}, markers: map[int64]int64{}}
	for _, seg := range segs {
		entries, _ := seg.Txns.All() // beginSegment handles the error
		for _, e := range entries {
			a.markers[e.ProducerID] = -1
		}
	}
	return a
}

// beginSegment begins the audit of segs[i], and loads its transaction index.
func (a *txnAudit) beginSegment(segs []*segment.Segment, i int) {
	entries, err := segs[i].Txns.ValidatedEntries()
	a.auditedSegment = auditedSegment{seg: segs[i], end: nextBase(segs, i, math.MaxInt64), pending: map[int64]AbortedTxn{}, problem: err}
	for _, e := range entries {
		if e.LastOffset >= a.from {
			a.pending[e.LastOffset] = e
		} else if n := len(a.expected); e.IsPlausible(a.seg.Base) && (n == 0 || a.expected[n-1].LastOffset < e.LastOffset) {
			a.expected = append(a.expected, e)
		}
	}
}

// markWrong records that the current segment's index is wrong because of entry e. Only the first problem is kept.
func (a *txnAudit) markWrong(e AbortedTxn, fault string) {
	if a.problem == nil {
		a.problem = fmt.Errorf("%w: the entry %+v %s", segment.ErrIndexCorrupt, e, fault)
	}
}

// markUndecidable records a transaction about which the index and the batches disagree across a gap in the offsets.
func (a *txnAudit) markUndecidable(t AbortedTxn) {
	a.undecidable = fmt.Errorf("%w: offsets %d to %d of producer %d: %w; re-replicate the replica, or restore its directory",
		ErrDamaged, t.FirstOffset, t.LastOffset, t.ProducerID, errUndecidable)
}

// step audits the next batch. The caller has checked its CRC; the base offset, which the CRC does not cover, is checked here.
func (a *txnAudit) step(b *segment.Batch, bytes []byte) {
	a.position = b.End()
	switch {
	case a.invalid != nil, a.next <= a.from && b.LastOffset() < a.from:
		return
	case b.BaseOffset < max(a.next, a.seg.Base) || b.LastOffset() >= a.end:
		cause := &record.CorruptError{Offset: b.BaseOffset, Reason: "the base offset is out of order"}
		a.invalid = &Damage{Partition: a.log.tp, From: min(a.next, b.BaseOffset), To: -1, File: a.seg.Log.Path(), Position: b.Position, Cause: cause}
		return
	case b.BaseOffset > a.next:
		a.gapEnd = b.BaseOffset
	}
	a.next = b.NextOffset()
	if b.Magic == 2 && b.Count == 0 { // an empty batch stands for records that compaction has removed
		a.gapEnd = a.next
		return
	}
	if aborted, ok := a.open.step(b, bytes); ok {
		a.match(aborted)
	}
	if b.Control() {
		if _, named := a.markers[b.ProducerID]; named {
			a.markers[b.ProducerID] = b.BaseOffset
		}
	}
}

// match compares want, an aborted transaction that the batches show, with its index entry. A transaction without data batches needs
// no entry.
func (a *txnAudit) match(want AbortedTxn) {
	have, listed := a.pending[want.LastOffset]
	delete(a.pending, want.LastOffset)
	switch {
	case listed && a.entryMatches(have, want):
		a.expected = append(a.expected, have)
	case want.FirstOffset >= a.gapEnd:
		a.markWrong(want, "is missing")
		a.expected = append(a.expected, want)
	case want.FirstOffset >= 0:
		a.markUndecidable(want)
	case listed:
		a.markWrong(have, "differs from the batches")
	}
}

// entryMatches reports whether have, an index entry, is consistent with want, the transaction as the batches show it.
func (a *txnAudit) entryMatches(have, want AbortedTxn) bool {
	firstMax, stableMax := want.LastOffset-1, want.LastOffset+1
	if want.FirstOffset >= 0 {
		firstMax = want.FirstOffset
	}
	if want.LastStableOffset >= a.gapEnd { // a transaction before a gap may have ended in it
		stableMax = want.LastStableOffset
	}
	previous, named := a.markers[want.ProducerID]
	return have.ProducerID == want.ProducerID &&
		(!named || previous < have.FirstOffset) && have.FirstOffset <= firstMax &&
		0 <= have.LastStableOffset && have.LastStableOffset <= stableMax
}

// checkPending checks the index entries whose markers the audit has not met, after it has read up to the offset walked. The caller
// holds Log.mu, since an append writes its index entry before it raises the log end offset.
func (a *txnAudit) checkPending(walked int64) {
	end := min(a.end, a.log.end.Load())
	for _, marker := range slices.Sorted(maps.Keys(a.pending)) {
		e := a.pending[marker]
		switch {
		case walked <= marker && marker < end:
		case a.next <= marker && marker < end: // the segment may have lost its last batches
			a.markUndecidable(e)
		default:
			a.markWrong(e, "has no marker")
		}
	}
}

// endSegment completes the audit of the current segment, and rebuilds its index if that is wrong. It returns ErrSegmentsChanged if the log
// has changed meanwhile, so that the result is not reliable.
func (a *txnAudit) endSegment() error {
	if a.invalid == nil && a.problem == nil && a.undecidable == nil && len(a.pending) == 0 {
		return nil
	}
	l := a.log
	l.mu.Lock()
	defer l.mu.Unlock()
	a.checkPending(a.to)
	switch {
	case l.version() != a.version, !l.containsSegment(a.seg), a.end <= l.start.Load():
		return ErrSegmentsChanged
	case a.invalid != nil:
		return a.invalid
	case a.problem != nil && !errors.Is(a.problem, segment.ErrIndexCorrupt) && !isMissing(a.problem):
		return a.problem
	case a.undecidable != nil || a.problem == nil:
		return a.undecidable
	}
	return a.rebuild()
}

// endScrubbedSegment is endSegment for an audit that has read the segment up to the offset walked. If that covers all entries from
// before the log was loaded, an index without a checksum needs no further check.
func (a *txnAudit) endScrubbedSegment(walked int64) error {
	if err := a.endSegment(); err != nil || !a.seg.Txns.Unchecked() {
		return err
	}
	l := a.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.hot; h != nil && l.version() == a.version && walked >= min(a.end, h.endAtLoad) {
		if len(a.expected) > 0 || h.hasTxnChecksums {
			l.noteTxnIndexChecked(h, a.seg)
		}
		a.seg.Txns.SetUnchecked(false)
	}
	return nil
}

// rebuild replaces the transaction index of the current segment with the expected entries. The caller holds Log.mu.
func (a *txnAudit) rebuild() error {
	l := a.log
	h, err := l.writable()
	if err != nil {
		return err
	}
	a.end = h.nextBase(find(h.segs, a.seg.Base), l.end.Load())
	if err := a.walkRest(); err != nil {
		return err
	}
	a.checkPending(a.end)
	if a.undecidable != nil {
		return a.undecidable
	}
	if entries, err := a.seg.Txns.All(); err == nil && errors.Is(a.problem, segment.ErrTxnChecksum) && slices.Equal(entries, a.expected) {
		a.seg.Txns.SetUnchecked(false)
		a.seg.Txns.SetChecksum(segment.TxnChecksum{}) // only the checksum was outdated, and the next checkpoint replaces it
		h.noteUnsyncedIndexes(a.seg)
		return nil
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Warn("a transaction index contradicts its segment and is rebuilt; read_committed consumers may have received aborted "+
		"records or missed committed ones. Check the disk", logged.TransactionIndexRebuilt,
		"partition", l.tp, "segment", a.seg.Base, "segment_end", a.end, "err", a.problem)
	h.noteUnsyncedIndexes(a.seg)
	err = a.seg.Txns.Replace(a.expected)
	l.viewMu.Lock()
	l.txnIndexRebuilds++
	l.viewMu.Unlock()
	a.version.txnIndexRebuilds++
	if err != nil {
		return l.fail("rebuild a transaction index", err)
	}
	return nil
}

// walkRest audits the remaining batches of the current segment, after those that the caller has passed to step. The caller holds
// Log.mu.
func (a *txnAudit) walkRest() error {
	f, err := a.seg.Log.Acquire()
	if err != nil {
		return err
	}
	defer a.seg.Log.Release()
	batches, err := a.seg.Batches(f, segment.Walk{From: max(a.next, a.from), Position: a.position})
	if err != nil {
		return err
	}
	defer batches.Close()
	for a.invalid == nil {
		b, err := batches.Next()
		var bytes []byte
		if err == nil {
			bytes, err = batches.Bytes()
		}
		switch {
		case err == io.EOF:
			return nil
		case err == nil:
			a.step(b, bytes)
		case !errors.Is(err, segment.ErrIndexCorrupt):
			return err
		}
	}
	return a.invalid
}

package commitlog

import (
	"fmt"
	"maps"
	"math"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// txnAudit compares the transaction indexes with the batches of a walk from the log's start, and rebuilds those that differ. Kafka's
// index has no checksum, and a segment without aborts has no index, so only the batches show that one is wrong or lost.
//
// The first batches of a transaction may be deleted or compacted away. So an entry may begin earlier than the batches say, and may have
// a lower last stable offset: readers get the same records.
type txnAudit struct {
	log      *Log
	version  logVersion
	from, to int64 // the offsets of the walk
	open     txns
	// markers has the offset of the last marker of each producer that an index names, or -1.
	markers map[int64]int64
	rebuilt int

	// The rest is about the current segment.
	seg        *segment.Segment
	openBefore txns
	entries    []AbortedTxn // whose markers are still to come
	problem    error
}

// logVersion changes when batches or transaction indexes are replaced, so that an earlier walk says nothing about them.
type logVersion struct{ generation, rewrites uint32 }

func (l *Log) version() logVersion {
	l.view.Lock()
	defer l.view.Unlock()
	return logVersion{l.generation, l.rewrites}
}

// newTxnAudit begins an audit of the offsets below to. The caller has taken the version before the segments.
func (l *Log) newTxnAudit(version logVersion, segs []*segment.Segment, to int64) *txnAudit {
	a := &txnAudit{log: l, version: version, from: l.start.Load(), to: to, open: txns{}, markers: map[int64]int64{}}
	for _, seg := range segs {
		entries, _ := seg.Txns.All() // enter handles the error
		for _, e := range entries {
			a.markers[e.ProducerID] = -1
		}
	}
	return a
}

// enter begins a segment.
func (a *txnAudit) enter(seg *segment.Segment) {
	a.seg, a.openBefore = seg, maps.Clone(a.open)
	a.entries, a.problem = seg.Txns.All()
	for len(a.entries) > 0 && a.entries[0].LastOffset < a.from {
		a.entries = a.entries[1:]
	}
}

// skipTo continues behind a segment that was deleted during the walk.
func (a *txnAudit) skipTo(offset int64) {
	a.from = max(a.from, offset)
	clear(a.open)
}

// step takes the next batch, whose CRC the caller has checked.
func (a *txnAudit) step(b *segment.Batch, bytes []byte) {
	if !b.Transactional() || b.LastOffset() < a.from || b.BaseOffset >= a.to {
		return
	}
	if aborted, ok := a.open.step(b, bytes); ok && a.problem == nil {
		a.problem = a.match(aborted)
	}
	if _, named := a.markers[b.ProducerID]; named && b.Control() && b.Count > 0 {
		a.markers[b.ProducerID] = b.BaseOffset
	}
}

// match takes the entry of an aborted transaction. One without batches needs none.
func (a *txnAudit) match(want AbortedTxn) error {
	hasBatches := want.FirstOffset >= 0
	if len(a.entries) == 0 || a.entries[0].LastOffset != want.LastOffset {
		if hasBatches {
			return fmt.Errorf("the index lacks %+v", want)
		}
		return nil
	}
	have := a.entries[0]
	a.entries = a.entries[1:]
	previous, named := a.markers[want.ProducerID]
	tooEarly := named && have.FirstOffset <= previous
	tooLate := have.FirstOffset >= want.LastOffset || hasBatches && have.FirstOffset > want.FirstOffset
	if have.ProducerID != want.ProducerID || tooEarly || tooLate || have.LastStableOffset > want.LastStableOffset {
		return fmt.Errorf("the index has %+v, and the batches say %+v", have, want)
	}
	return nil
}

// leave ends a segment, and rebuilds its index if that is wrong. next is the base of the next segment, or the greatest offset.
// The error is ErrReplaced if the log has changed so that the audit cannot judge.
func (a *txnAudit) leave(next int64) error {
	if a.problem == nil && len(a.entries) == 0 {
		return nil
	}
	l := a.log
	l.mu.Lock() // an append writes its entry before it moves the end
	defer l.mu.Unlock()
	for _, e := range a.entries {
		if a.problem == nil && (e.LastOffset < a.to || e.LastOffset >= min(next, l.end.Load())) {
			a.problem = fmt.Errorf("the index has %+v, and the segment has no such marker", e)
		}
	}
	switch {
	case a.problem == nil || next <= l.start.Load():
		return nil
	case l.version() != a.version || l.isClosed():
		return ErrReplaced
	case passes(a.problem):
		return a.problem
	}
	return a.rebuild()
}

// rebuild makes the index of the current segment from its batches. mu is held.
func (a *txnAudit) rebuild() error {
	l := a.log
	h, err := l.writable()
	if err != nil {
		return err
	}
	i := find(h.segs, a.seg.Base) // the log may have been cold meanwhile
	if h.segs[i].Base != a.seg.Base {
		return ErrReplaced
	}
	entries, err := abortsIn(h.segs[i], h.nextBase(i, l.end.Load()), a.begun())
	if err != nil {
		return err
	}
	l.logger.Warn("a transaction index contradicts its segment and is rebuilt; read_committed consumers may have got wrong records",
		"partition", l.tp, "segment", a.seg.Base, "err", a.problem)
	h.noteUnindexed(h.segs[i])
	err = h.segs[i].Txns.Replace(entries)
	l.view.Lock()
	l.rewrites++
	l.view.Unlock()
	a.version = l.version()
	if err != nil {
		return l.fail("rebuild a transaction index", err)
	}
	a.rebuilt++
	return nil
}

// begun returns the transactions that are open before the current segment. A snapshot adds those that began before the walk.
func (a *txnAudit) begun() txns {
	earlier := txns{}
	if a.log.readSnapshot(a.seg.Base, earlier.restore) == nil {
		maps.DeleteFunc(earlier, func(_, first int64) bool { return first >= a.from })
		maps.Copy(a.openBefore, earlier)
	}
	return a.openBefore
}

// abortsIn returns the transactions that a segment aborts. It checks each batch, so that damage does not reach the index.
func abortsIn(seg *segment.Segment, end int64, open txns) (all []AbortedTxn, err error) {
	check := checkBatch(seg)
	err = eachHeaderIn(seg, math.MinInt64, math.MaxInt64, func(b *segment.Batch, bytes func() ([]byte, error)) error {
		if b.LastOffset() >= end {
			return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("its segment ends at offset %d", end)}
		}
		if err := check(b, bytes); err != nil {
			return err
		}
		raw, err := controlBytes(b, bytes)
		if err != nil {
			return err
		}
		if aborted, ok := open.step(b, raw); ok && aborted.FirstOffset >= 0 {
			all = append(all, aborted)
		}
		return nil
	})
	return all, err
}

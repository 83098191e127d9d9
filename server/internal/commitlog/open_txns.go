package commitlog

import "github.com/millrace-io/millrace/server/internal/commitlog/segment"

// openTxns tracks the open transactions during a scan of the log: it maps a producer id to the first offset of its transaction. That
// is enough to derive the entries of a transaction index from the batches alone.
type openTxns map[int64]int64

// restore adds the open transaction of an entry of a producer snapshot, if it has one.
func (t openTxns) restore(e SnapshotEntry) error {
	if e.TxnFirstOffset >= 0 {
		t[e.ProducerID] = e.TxnFirstOffset
	}
	return nil
}

// begunBelow reports whether an open transaction began below an offset.
func (t openTxns) begunBelow(offset int64) bool {
	for _, first := range t {
		if first < offset {
			return true
		}
	}
	return false
}

// step advances over a batch; bytes is needed only for a control batch. If the batch is an abort marker, step returns the aborted
// transaction. Its FirstOffset is -1 if the transaction wrote nothing here, or began before the scan did.
func (t openTxns) step(b *segment.Batch, bytes []byte) (aborted AbortedTxn, ok bool) {
	if b.ProducerID < 0 || !b.Transactional() {
		return aborted, false
	}
	first, open := t[b.ProducerID]
	if !b.Control() {
		if !open {
			t[b.ProducerID] = b.BaseOffset
		}
		return aborted, false
	}
	m := markerOf(bytes, &b.Header)
	if !m.found {
		return aborted, false
	}
	delete(t, b.ProducerID)
	if m.commit {
		return aborted, false
	}
	if !open {
		first = -1
	}
	aborted = AbortedTxn{ProducerID: b.ProducerID, FirstOffset: first, LastOffset: b.BaseOffset, LastStableOffset: b.BaseOffset + 1}
	for _, began := range t {
		aborted.LastStableOffset = min(aborted.LastStableOffset, began)
	}
	return aborted, true
}

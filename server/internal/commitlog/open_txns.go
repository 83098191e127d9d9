package commitlog

import "github.com/millrace-io/millrace/server/internal/commitlog/segment"

// openTxns maps the producers with an open transaction at a point of the log to the transaction's first offset. That is enough to find the
// aborted transactions from the batches alone.
type openTxns map[int64]int64

// restore applies an entry of a snapshot.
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

// step goes over a batch; bytes are needed of control batches alone. It returns the transaction that the batch aborts,
// if any; its first offset is -1 when it wrote nothing, or began before the walk did.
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

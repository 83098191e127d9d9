package commitlog

import "github.com/millrace-io/millrace/server/internal/commitlog/segment"

// cleanTxns determines, batch by batch in the order of the log, which transactional data was aborted and which markers end a
// transaction with no data left.
type cleanTxns struct {
	// aborted are transactions that the indexes know of and whose first batch has not come by yet, by their first offset.
	aborted []AbortedTxn
	// open are the transactions that are being gone through, by producer: whether one was aborted, and whether a batch of it
	// was seen.
	open map[int64]openTxn
	// ended are the transactions whose abort marker was read and of which a batch was seen. The transaction index of the new segments
	// must still list them.
	ended []AbortedTxn
}

type openTxn struct {
	txn           AbortedTxn // when it was aborted
	aborted, seen bool
}

func newCleanTxns(aborted []AbortedTxn) cleanTxns {
	return cleanTxns{aborted: aborted, open: map[int64]openTxn{}}
}

// batch goes over a batch; m is its marker when it is a control batch. idle says that its records count for nothing: they
// were aborted, or they are a marker whose transaction has left nothing.
func (t *cleanTxns) batch(b *segment.Batch, m endMarker) (discard bool) {
	for len(t.aborted) > 0 && t.aborted[0].FirstOffset <= b.LastOffset() {
		a := t.aborted[0]
		if t.aborted = t.aborted[1:]; a.LastOffset >= b.BaseOffset {
			o := t.open[a.ProducerID]
			o.txn, o.aborted = a, true
			t.open[a.ProducerID] = o
		}
	}
	if b.ProducerID < 0 || !b.Transactional() {
		return false
	}
	o := t.open[b.ProducerID]
	switch {
	case !b.Control():
		o.seen = true
		t.open[b.ProducerID] = o
		return o.aborted
	case b.Count == 0 && o.aborted && b.BaseOffset < o.txn.LastOffset: // an emptied marker ends nothing for readers either
		return true
	}
	delete(t.open, b.ProducerID)
	if m.found && o.aborted && o.seen {
		t.ended = append(t.ended, o.txn)
	}
	return !o.seen || b.Count == 0
}

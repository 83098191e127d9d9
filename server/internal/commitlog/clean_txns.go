package commitlog

import "github.com/millrace-io/millrace/server/internal/commitlog/segment"

// cleanTxns determines, batch by batch in the order of the log, which transactional data was aborted and which markers end a
// transaction with no data left.
type cleanTxns struct {
	// aborted has the aborted transactions from the indexes that the scan has not reached yet, sorted by first offset.
	aborted []AbortedTxn
	// open has the transactions that are open at the current batch, by producer id.
	open map[int64]openTxn
	// retainedAborts are the transactions whose abort marker was read and of which a batch was seen. The transaction index of the new segments
	// must still list them.
	retainedAborts []AbortedTxn
}

// openTxn is what a compaction pass knows of an open transaction. seen says that the pass has met one of its data batches.
type openTxn struct {
	txn           AbortedTxn // the entry of the transaction index, if aborted is true
	aborted, seen bool
}

func newCleanTxns(aborted []AbortedTxn) cleanTxns {
	return cleanTxns{aborted: aborted, open: map[int64]openTxn{}}
}

// batch advances over batch b; m is its marker if it is a control batch. discard is true if the batch's records are not needed: they
// were aborted, or the batch is the marker of a transaction of which no records are left.
func (t *cleanTxns) batch(b *segment.Batch, m txnMarker) (discard bool) {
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
	case b.Count == 0 && o.aborted && b.BaseOffset < o.txn.LastOffset: // an emptied marker ends no transaction for consumers either
		return true
	}
	delete(t.open, b.ProducerID)
	if m.found && o.aborted && o.seen {
		t.retainedAborts = append(t.retainedAborts, o.txn)
	}
	return !o.seen || b.Count == 0
}

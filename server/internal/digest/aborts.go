package digest

import (
	"cmp"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// abortsWindow is for how many offsets the aborted transactions are in memory at a time.
const abortsWindow = 1 << 20

// aborts says which batches a reader is told to skip. Like a reader it goes by the transaction index, not by the markers. The entries
// themselves may differ between equal replicas: one whose log begins inside a transaction has a later first offset for it.
type aborts struct {
	log *commitlog.Log
	// end bounds the markers that count.
	end int64
	// coming are the transactions that begin below loaded, and that no batch has reached yet, by their first offsets.
	coming []commitlog.AbortedTxn
	loaded int64
	// markers has the offset of the abort marker of each producer's last transaction that was reached.
	markers map[int64]int64
	// err is the first failure to read an index.
	err error
}

func newAborts(log *commitlog.Log, offsets verifyproto.Range) *aborts {
	return &aborts{log: log, end: offsets.High}
}

// has is called in the order of the log.
func (a *aborts) has(h *record.Header) bool {
	if !h.Transactional() || h.Control() || a.err != nil {
		return false
	}
	if h.LastOffset() >= a.loaded {
		a.loaded = h.NextOffset() + abortsWindow
		a.coming, a.err = a.log.AbortedTxns(h.BaseOffset, a.loaded)
		slices.SortFunc(a.coming, func(x, y commitlog.AbortedTxn) int { return cmp.Compare(x.FirstOffset, y.FirstOffset) })
		a.markers = map[int64]int64{}
	}
	for len(a.coming) > 0 && a.coming[0].FirstOffset <= h.LastOffset() {
		if t := a.coming[0]; t.LastOffset < a.end {
			a.markers[t.ProducerID] = max(a.markers[t.ProducerID], t.LastOffset)
		}
		a.coming = a.coming[1:]
	}
	return a.markers[h.ProducerID] > h.BaseOffset
}

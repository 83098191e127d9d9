package commitlog

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// A snapshot in Kafka's format has only the last batch of a producer. But a producer that got no answer, because the node was killed or
// stopped, resends all its batches in flight, and the first of them must be recognized as a duplicate. Kafka refuses it as out of order.
// The producer can then only give up, or restart with a new epoch and write the records a second time.
//
// So the log is searched for the earlier batches of a producer when it resends one. They are close to its oldest known batch, so the
// search begins with minHistoryBytes before that, and widens up to maxHistoryBytes.
const (
	minHistoryBytes = 64 << 10
	maxHistoryBytes = 4 << 20
)

// checkProducer is producers.check, and also recognizes the duplicates that a snapshot has left out. mu is held.
func (l *Log) checkProducer(h *hot, b *record.Header, m endMarker, a *AppendOptions) (duplicate *batchMark, err error) {
	duplicate, err = h.producers.check(b, m, a, l.tp)
	if err == nil || a.Origin != Client {
		return duplicate, err
	}
	p := h.producers.resident[b.ProducerID] // check has brought it into memory
	if p == nil || p.searched || !p.mayHaveForgotten(b) {
		return nil, err
	}
	for window := int64(minHistoryBytes); window <= maxHistoryBytes && p.mayHaveForgotten(b); window *= 4 {
		err := l.recallBatches(h, p, window)
		if segment.IsBad(err) { // a read of the log reports the damage
			l.logger.Warn("the broker cannot check whether an idempotent producer's retry is a duplicate, because older batches in the "+
				"log are corrupt. Such retries fail with OUT_OF_ORDER_SEQUENCE_NUMBER. Check the log with `millrace log check` (the "+
				"batches before a producer snapshot cannot be read)",
				"partition", l.tp, "producer", p.id, "err", err)
			break
		}
		if err != nil {
			return nil, ioError(fmt.Errorf("%s: look for the last batches of producer %d: %w", l.tp, p.id, err))
		}
	}
	p.searched = p.mayHaveForgotten(b)
	return h.producers.check(b, m, a, l.tp)
}

// mayHaveForgotten reports whether a batch precedes the known ones, and could still be among the last keptBatches.
func (p *producer) mayHaveForgotten(b *record.Header) bool {
	return p.n > 0 && p.n < keptBatches && b.ProducerEpoch == p.epoch && refused.IsLater(p.batches[0].firstSequence(), b.LastSequence())
}

// recallBatches adds the batches of a producer that lie within window bytes before its oldest known one. It reads only headers.
func (l *Log) recallBatches(h *hot, p *producer, window int64) error {
	before := p.batches[0].lastOffset - int64(p.batches[0].offsetDelta)
	if before <= h.segs[0].Base {
		return nil
	}
	var found producer
	note := func(b *segment.Batch, bytes func() ([]byte, error)) error {
		if b.ProducerID < 0 && b.Control() {
			raw, err := bytes()
			if err == nil && record.Batch(raw).IsOpened() { // the batches so far are of another producer with the same id
				found.n = 0
			}
			return err
		}
		if b.ProducerID == p.id && b.ProducerEpoch == p.epoch && !b.Control() {
			found.add(markOf(&b.Header))
		}
		return nil
	}
	first, from, err := historyFrom(h, before, window)
	for i := first; err == nil && i < len(h.segs) && h.segs[i].Base < before; i++ {
		err = eachHeaderIn(h.segs[i], max(from, h.segs[i].Base), before, note)
	}
	if err != nil {
		return err
	}
	all := slices.Concat(found.batches[:found.n], p.batches[:p.n])
	p.n = int8(copy(p.batches[:], all[max(len(all)-keptBatches, 0):]))
	return nil
}

// historyFrom returns the segment and the offset where the last window bytes before an offset begin.
func historyFrom(h *hot, before, window int64) (first int, from int64, err error) {
	first = find(h.segs, before-1)
	at, err := h.segs[first].Offsets.Lookup(before)
	if err != nil {
		return 0, 0, err
	}
	position := at.Position - window
	for position < 0 && first > 0 {
		first--
		position += h.segs[first].Size()
	}
	if at, err = h.segs[first].Offsets.LookupPosition(max(position, 0)); err != nil {
		return 0, 0, err
	}
	return first, at.Offset, nil
}

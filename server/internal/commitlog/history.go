package commitlog

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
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

// checkProducer is producers.check, and also recognizes the duplicates that the producer's state has forgotten. mu is held.
func (l *Log) checkProducer(h *hot, b *record.Header, m endMarker, a *AppendOptions) (duplicate *batchMark, err error) {
	duplicate, err = l.checkWithHistory(h, b, m, a)
	if err == nil || a.Origin != Client || kafka.CodeOf(err) != kafka.OutOfOrderSequenceNumber {
		return duplicate, err
	}
	original, readErr := findInherited(h, b, a.LeaderEpoch)
	switch {
	case readErr != nil && !segment.IsBad(readErr): // a read of the log reports damage
		return nil, ioError(fmt.Errorf("%s: look for a batch of producer %d from the previous leader: %w", l.tp, b.ProducerID, readErr))
	case original == nil:
		return nil, err
	}
	return original, nil
}

// findInherited returns the original of a batch that was among its producer's last keptBatches when this leader took over, or nil.
//
// Without it: 1. a Java producer has batches in flight to a leader that has replicated them and is cut off, 2. it learns of the new
// leader, and writes five more batches there, 3. it resends the first ones, 4. they are refused as out of order, and it repeats them until
// delivery.timeout.ms, and writes nothing else to the partition meanwhile.
func findInherited(h *hot, b *record.Header, leaderEpoch int32) (*batchMark, error) {
	p := h.producers.resident[b.ProducerID]
	if p == nil || !p.knowsOnlyLater(b) || len(h.epochs.entries) == 0 || h.epochs.latest() != leaderEpoch {
		return nil, nil
	}
	elected := h.epochs.entries[len(h.epochs.entries)-1].Start
	for window := int64(minHistoryBytes); window <= maxHistoryBytes; window *= 4 {
		marks, err := batchesBefore(h, p, elected, window)
		for i := range marks {
			if marks[i].firstSequence() == b.BaseSequence && marks[i].lastSequence == b.LastSequence() {
				return &marks[i], nil
			}
		}
		if err != nil || len(marks) == keptBatches {
			return nil, err
		}
	}
	return nil, nil
}

// checkWithHistory is producers.check, and also recognizes the duplicates that a snapshot has left out.
func (l *Log) checkWithHistory(h *hot, b *record.Header, m endMarker, a *AppendOptions) (duplicate *batchMark, err error) {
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
	return p.n < keptBatches && p.knowsOnlyLater(b)
}

// knowsOnlyLater reports whether a batch precedes the known ones.
func (p *producer) knowsOnlyLater(b *record.Header) bool {
	return p.n > 0 && b.ProducerEpoch == p.epoch && refused.IsLater(p.batches[0].firstSequence(), b.LastSequence())
}

// recallBatches adds the batches of a producer that lie within window bytes before its oldest known one.
func (l *Log) recallBatches(h *hot, p *producer, window int64) error {
	earlier, err := batchesBefore(h, p, p.batches[0].lastOffset-int64(p.batches[0].offsetDelta), window)
	if err != nil {
		return err
	}
	all := slices.Concat(earlier, p.batches[:p.n])
	p.n = int8(copy(p.batches[:], all[max(len(all)-keptBatches, 0):]))
	return nil
}

// batchesBefore returns the last keptBatches of a producer within window bytes before an offset. It reads only headers.
func batchesBefore(h *hot, p *producer, before, window int64) ([]batchMark, error) {
	if before <= h.segs[0].Base {
		return nil, nil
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
		return nil, err
	}
	return found.batches[:found.n], nil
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

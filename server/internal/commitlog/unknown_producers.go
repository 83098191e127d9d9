package commitlog

import (
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// ErrProducersUnknown is wrapped, together with ErrDamaged, by the errors of operations that need the state of the producers. The rest of
// the log still works, and Log.Damaged is true.
var ErrProducersUnknown = errors.New("the state of producers and transactions is unknown")

// unknownProducers lists the unknown ranges that the replay of the producer state has passed. Each may hold a marker, the first batch of
// a transaction, or a batch that its producer will resend. The log is loaded, read and trimmed all the same, and takes batches without a
// producer. But until the ranges are repaired or deleted:
//
//   - it refuses the batches of a producer that may have written last in a range, because it cannot recognize a duplicate;
//   - it knows only a lower bound of the last stable offset;
//   - it writes no producer snapshot, which the next load would trust.
//
// The list is changed under Log.mu and Log.viewMu, and may be read under either.
type unknownProducers []unknownReplay

type unknownReplay struct {
	damage      *Damage
	stableBelow int64 // the transactions below this offset had ended before the range
}

// from returns the first range that has not been deleted below the log start offset, or nil.
func (u unknownProducers) from(start int64) *unknownReplay {
	for i := range u {
		if u[i].damage.To > start {
			return &u[i]
		}
	}
	return nil
}

// err returns the error of an operation that depends on the range. It is nil for a nil receiver.
func (r *unknownReplay) err() error {
	if r == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrProducersUnknown, r.damage)
}

// NewProducers identifies the producers that have started after a part of the log was written: no batch below the offset Since has a
// producer id of FirstID or above. The zero value identifies none.
type NewProducers struct{ FirstID, Since int64 }

// checkProducerAfterUnknown is checkProducer for a log that may have unknown producers. It fails if the result could depend on them. The
// caller holds mu.
func (l *Log) checkProducerAfterUnknown(h *hotState, b *record.Header, m txnMarker, a *AppendOptions) (duplicate *batchMetadata, err error) {
	unknown := h.unknownProducers.from(l.start.Load())
	if unknown == nil {
		return l.checkProducer(h, b, m, a)
	}
	p, err := h.producers.get(b.ProducerID)
	if err != nil {
		return nil, ioError(err)
	}
	end := h.unknownProducers[len(h.unknownProducers)-1].damage.To
	hasBatch := p != nil && p.last() != nil
	if hasBatch && p.last().lastOffset < end {
		return nil, unknown.err()
	}
	if end <= a.NewProducers.Since && b.ProducerID >= a.NewProducers.FirstID {
		return l.checkProducer(h, b, m, a)
	}
	// A later batch gives the epoch and the sequence, but does not say whether a transaction has ended in the range.
	if !hasBatch || b.Transactional() {
		return nil, unknown.err()
	}
	duplicate, err = l.checkProducer(h, b, m, a)
	if kafka.CodeOf(err) == kafka.OutOfOrderSequenceNumber && !leavesGap(b, p) { // the original may be in the range
		return nil, unknown.err()
	}
	return duplicate, err
}

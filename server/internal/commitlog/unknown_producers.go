package commitlog

import (
	"errors"
	"fmt"
)

// ErrProducersUnknown is wrapped, together with ErrDamaged, by the errors of operations that need the state of the producers. The rest of
// the log still works, and Log.Damaged is true.
var ErrProducersUnknown = errors.New("the state of producers and transactions is unknown")

// unknownProducers lists the unknown ranges that the replay of the producer state has passed. Each may hold a marker, the first batch of
// a transaction, or a batch that its producer will resend. The log is loaded, read and trimmed all the same, and takes batches without a
// producer. But until the ranges are repaired or deleted:
//
//   - it refuses batches with a producer id, because it cannot recognize a duplicate;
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

package txn

import (
	"math"

	"github.com/millrace-io/millrace/internal/kafka"
)

const maxEpoch = math.MaxInt16

// endClassic ends a transaction of a producer that uses transaction.version 0 or 1, whose epoch is not bumped. A nil state without an error
// means that the transaction has already ended in the requested way. While it is being completed, the producer must retry both a commit and
// an abort.
func endClassic(t *transaction, p Producer, commit bool, c clock) (*transaction, error) {
	if err := holds(t, p); err != nil {
		return nil, err
	}
	if t.state.decided() {
		return nil, completing
	}
	switch t.state {
	case Ongoing:
		next := *t
		next.state, next.version, next.previous, next.updateMs = preparing(commit), 0, t.ID, c.nowMs
		return &next, nil
	case completed(commit):
		return nil, nil
	}
	return nil, wrongState(t, commit)
}

// end ends a transaction for a producer that works by transaction.version 2: the epoch rises (KIP-890). So a request in the
// current epoch is about the transaction that the producer holds open now, and may end one that has written nothing. A
// request in the epoch before repeats the last one, whose answer was lost, or comes after the transaction has timed out.
//
//	                in this epoch       in the epoch before
//	                commit or abort     commit            abort
//	Empty, Ongoing  ends                fenced            fenced
//	Prepare…        being completed     being completed   being completed
//	CompleteCommit  ends                done              refused
//	CompleteAbort   ends                fenced            done
//
// Kafka 4.4 refuses a commit of nothing, and one after an abort, with INVALID_TXN_STATE, which is fatal to a client. This table follows
// Kafka's later fixes (KAFKA-20785, KAFKA-21181).
func end(t *transaction, p Producer, commit bool, c clock) (*transaction, error) {
	if t == nil {
		return nil, holds(t, p)
	}
	rotated := t.Epoch == 0 && t.previous == p.ID && p.ID != t.ID && p.Epoch == maxEpoch-1
	if t.ID != p.ID && !rotated {
		return nil, holds(t, p)
	}
	if again := rotated || t.Epoch == p.Epoch+1; again && t.state != Empty && t.state != Ongoing {
		switch {
		case t.state == completed(commit):
			return nil, nil
		case t.state.decided():
			return nil, completing
		case commit:
			return nil, fenced("the transaction was aborted before its commit arrived, as happens after transaction.timeout.ms")
		}
		return nil, wrongState(t, commit)
	}
	switch {
	case t.Epoch == p.Epoch && t.state.decided(): // the producer was quick to end the next one
		return nil, completing
	case t.Epoch != p.Epoch:
		return nil, fenced("the transactional id is held in epoch %d, not %d", t.Epoch, p.Epoch)
	}
	return finish(t, preparing(commit), c)
}

// finish decides a transaction and raises the epoch. After the last possible epoch, the transactional id continues with another
// producer id.
func finish(t *transaction, state State, c clock) (*transaction, error) {
	next := *t
	if exhausted(t.Epoch) {
		if c.newID < 0 {
			return nil, errNeedsID
		}
		next.next = c.newID
	}
	if t.state != Ongoing { // it has written nothing, and so has no beginning
		next.startMs, next.partitions = c.nowMs, nil
	}
	next.state, next.version, next.previous, next.updateMs, next.last = state, 2, t.ID, c.nowMs, t.Epoch
	if next.Epoch < maxEpoch {
		next.Epoch++
	}
	return &next, nil
}

// complete is a transaction whose markers are written.
func complete(t *transaction, c clock) *transaction {
	next := *t
	next.state = completed(t.commits())
	next.previous, next.next, next.partitions, next.updateMs = t.ID, kafka.NoProducerID, nil, c.nowMs
	if t.version >= 2 && t.next >= 0 {
		next.Producer = Producer{t.next, 0}
	}
	return &next
}

func preparing(commit bool) State {
	if commit {
		return PrepareCommit
	}
	return PrepareAbort
}

func completed(commit bool) State {
	if commit {
		return CompleteCommit
	}
	return CompleteAbort
}

func wrongState(t *transaction, commit bool) error {
	verb := "aborted"
	if commit {
		verb = "committed"
	}
	return kafka.InvalidTxnState.Errorf("a transaction in state %s cannot be %s", t.state, verb)
}

package commitlog

import (
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// VerificationGuard identifies one verification of a producer (KIP-890). The first batch that a transaction writes to a partition is
// appended only after the transaction coordinator has confirmed that the transaction is open and contains the partition. The verification
// takes time, and the transaction may end meanwhile. The marker then removes the guard, so the late batch is refused and does not open a
// transaction that would never end. NoGuard means that no verification is needed, or that none was begun.
type VerificationGuard uint64

// NoGuard is the guard of a producer that needs no transaction verification, because its transaction is already open in the
// partition.
const NoGuard VerificationGuard = 0

// lastGuard is the last guard that was issued, and is shared by all logs. With a counter for each log, a log that was reopened or
// moved after a marker had removed a guard could issue the same guard for the producer's next transaction, and accept the late batch.
var lastGuard atomic.Uint64

// verification is the state of a producer whose transaction is being verified, or was verified and has not written to the log yet.
type verification struct {
	guard VerificationGuard
	epoch int16
	// lowestSequence is the lowest sequence of the batches that wait for the verification. A batch with a higher one must not be appended
	// first.
	lowestSequence int32
	// addsPartitionsOnWrite says that the producer adds partitions to its transaction by writing to them (transaction.version 2). If the
	// log does not know such a producer, its first sequence must be 0.
	addsPartitionsOnWrite bool
	began                 int64 // ms
}

// verifications has the verifications of one log, by producer id. They are guarded by Log.mu, and are not saved across restarts.
type verifications struct {
	open map[int64]*verification
}

// pending reports whether any verification is open. The log must then stay in memory: it would otherwise forget them, and refuse the
// batches that they are for.
func (v *verifications) pending() bool { return len(v.open) > 0 }

// BeginVerification is called before a producer's transactional batch, with the header h, is appended. It returns NoGuard if the
// transaction is already open in this partition. Otherwise it returns the guard that the append must present after the coordinator
// has confirmed the transaction. The parameter implicit says that the producer adds partitions to its transactions by writing to
// them.
func (l *Log) BeginVerification(h *record.Header, implicit bool, now time.Time) (VerificationGuard, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hot, err := l.writable()
	if err != nil {
		return NoGuard, err
	}
	p, err := hot.producers.get(h.ProducerID)
	if err != nil {
		return NoGuard, ioError(err)
	}
	if p != nil {
		switch {
		case h.ProducerEpoch < p.epoch:
			return NoGuard, staleEpoch(h, p, l.tp)
		case p.txnFirst >= 0 && h.ProducerEpoch == p.epoch:
			return NoGuard, nil
		case p.txnFirst >= 0 && implicit: // the marker of its previous transaction has yet to arrive
			return NoGuard, kafka.ConcurrentTransactions.Errorf("the last transaction of producer %d is still being completed in %s", h.ProducerID, l.tp)
		}
	}
	v := &hot.producers.verifying
	one := v.open[h.ProducerID]
	if one == nil {
		if v.open == nil {
			v.open = make(map[int64]*verification)
		}
		one = &verification{guard: VerificationGuard(lastGuard.Add(1)), epoch: h.ProducerEpoch, lowestSequence: h.BaseSequence, addsPartitionsOnWrite: implicit}
		v.open[h.ProducerID] = one
	}
	one.began = now.UnixMilli()
	switch {
	case h.ProducerEpoch > one.epoch:
		one.epoch, one.lowestSequence = h.ProducerEpoch, h.BaseSequence
	case h.ProducerEpoch == one.epoch:
		one.lowestSequence = min(one.lowestSequence, h.BaseSequence)
	}
	return one.guard, nil
}

// InheritVerifications moves the open verifications from original to l. l must be a copy with the same batches that is about to
// replace original, and must not have been used yet.
func (l *Log) InheritVerifications(original *Log) {
	var inherited verifications
	original.mu.Lock()
	if h := original.hot; h != nil {
		inherited, h.producers.verifying = h.producers.verifying, verifications{}
	}
	original.mu.Unlock()
	if !inherited.pending() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if h, err := l.ensureLoadedLocked(); err == nil { // otherwise the appends fail, and their transactions abort
		h.producers.verifying = inherited
	}
}

// checkVerified refuses a client's batch that would open a transaction which was not verified. p is nil for a producer that
// is not known.
func (ps *producerTable) checkVerified(h *record.Header, p *producer, guard VerificationGuard, tp kafka.TopicPartition) error {
	if p != nil && p.txnFirst >= 0 && p.epoch == h.ProducerEpoch {
		return nil
	}
	if p != nil && h.ProducerEpoch < p.epoch {
		return staleEpoch(h, p, tp)
	}
	v := ps.verifying.open[h.ProducerID]
	if v == nil || guard == NoGuard || v.guard != guard {
		return kafka.InvalidTxnState.Errorf("Record was not part of an ongoing transaction")
	}
	first := h.BaseSequence
	if v.addsPartitionsOnWrite && p == nil && first != 0 || first > v.lowestSequence && h.ProducerEpoch == v.epoch {
		return kafka.OutOfOrderSequenceNumber.Errorf("producer %d begins a transaction in %s with sequence %d, which is not its first", h.ProducerID, tp, first)
	}
	return nil
}

// clearVerification drops the verification of a producer whose transactional batch or marker was appended. A verification for the
// next transaction stays. With transaction.version 2, that is one which has the marker's epoch, since a marker carries the epoch of
// the next transaction.
func (ps *producerTable) clearVerification(h *record.Header) {
	if v := ps.verifying.open[h.ProducerID]; v != nil && !(v.addsPartitionsOnWrite && h.Control() && v.epoch == h.ProducerEpoch) {
		delete(ps.verifying.open, h.ProducerID)
	}
}

// expireVerifications drops the verifications whose batch never came.
func (ps *producerTable) expireVerifications(limitMs int64) {
	for id, v := range ps.verifying.open {
		if v.began <= limitMs {
			delete(ps.verifying.open, id)
		}
	}
}

// checkMarker validates a transaction marker. version is the producer's transaction.version. From version 2 on, a marker has a higher
// epoch than the transaction that it ends. A marker with the same epoch is then a late one, and would split the transaction that has
// begun since (KIP-1228).
func (p *producer) checkMarker(h *record.Header, m txnMarker, version int8, tp kafka.TopicPartition) error {
	late := version >= 2 && h.ProducerEpoch == p.epoch && p.txnFirst >= 0 && h.ProducerEpoch != math.MaxInt16
	switch {
	case h.ProducerEpoch < p.epoch || late:
		return staleEpoch(h, p, tp)
	case m.coordinatorEpoch < p.coordinatorEpoch:
		return kafka.TransactionCoordinatorFenced.Errorf("a marker for producer %d in %s comes from coordinator epoch %d, but %d was seen", h.ProducerID, tp, m.coordinatorEpoch, p.coordinatorEpoch)
	}
	return nil
}

// LateTransaction is a transaction that has been open for longer than any transaction is allowed to be.
type LateTransaction struct {
	Partition   kafka.TopicPartition
	ProducerID  int64
	Epoch       int16
	FirstOffset int64
	Last        time.Time // when the producer last wrote
}

// String describes the transaction for a message.
func (t LateTransaction) String() string {
	return fmt.Sprintf("producer %d epoch %d in %s from offset %d on", t.ProducerID, t.Epoch, t.Partition, t.FirstOffset)
}

// HasOpenTxn reports whether a transaction is open. It does no I/O: a log whose state is not in memory is not loaded to find out.
func (l *Log) HasOpenTxn() bool { return l.firstOpenTxn.Load() >= 0 }

// LateTransactions lists the open transactions whose producers last wrote before the given time.
func (l *Log) LateTransactions(before time.Time) (late []LateTransaction) {
	if !l.HasOpenTxn() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.ensureLoadedLocked()
	if err != nil {
		return nil
	}
	for _, t := range h.producers.ongoing {
		if p, err := h.producers.get(t.producerID); err == nil && p != nil && p.timestamp < before.UnixMilli() {
			late = append(late, LateTransaction{l.tp, p.id, p.epoch, t.first, time.UnixMilli(p.timestamp)})
		}
	}
	return late
}

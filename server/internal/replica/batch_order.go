package replica

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
)

// An idempotent producer can have several batches for a partition in flight. If the broker refuses one with a retriable error and
// then appends the next, the producer may infer that the first was stored too. Sequence numbers do not prevent that while the log has
// no state for the producer, because an unknown producer may begin at any sequence. This file tells the log when to refuse a sequence
// gap anyway, based on the refused batches that package refused remembers for each connection.

// gapWindow is a period after a leader's election. During that period, the leader assumes that a gap in a producer's sequence numbers
// stands for a batch that the previous leader has refused. The value is the default request timeout of producers.
const gapWindow = 30 * time.Second

// batchOrder keeps a batch from being appended before an earlier, refused batch of the same producer. The zero value checks nothing.
type batchOrder struct {
	refusals *refused.Batches
	batch    refused.Batch
	// ledSince identifies the leadership that has checked the batch: it is the leader epoch since which this broker had led the
	// partition without interruption (role.leaderSince) when the method check ran.
	ledSince int32
}

func (m *Manager) orderOf(req *AppendRequest, e *AppendEntry) batchOrder {
	// Only the simulator plants the bug LetsBatchesOvertake: a batch is appended although an earlier one was refused.
	if req.Refused == nil || req.Acks == 0 || m.hasPlantedBug(LetsBatchesOvertake) { // a client with acks=0 would not send the batch again
		return batchOrder{}
	}
	batch, ok := refused.BatchOf(e.Topic, e.TopicID, e.Partition, e.Records)
	if !ok {
		return batchOrder{}
	}
	return batchOrder{refusals: req.Refused, batch: batch, ledSince: kafka.NoEpoch}
}

// check reports whether the log must refuse this batch if its sequence number leaves a gap. It must if an earlier batch on the same
// connection was refused. If there is no gap, another leader has stored that earlier batch in the meantime.
//
// During gapWindow after its election, a new leader also refuses a gap once, because librdkafka may send it a batch before the
// previous leader's refusal of an earlier batch has taken effect.
func (o *batchOrder) check(m *Manager, r *role) (refuseGap bool, err error) {
	if o.refusals == nil {
		return false, nil
	}
	o.ledSince = r.leaderSince
	if o.refusals.Overtakes(&o.batch) {
		if o.batch.Sequence() == 0 { // the sequence has wrapped around, which the log cannot tell from a producer's first batch
			return false, commitlog.ErrOvertakesEarlierBatch
		}
		return true, nil
	}
	newLeader := r.leaderSince > 0 && m.wallTime().Sub(r.leaderSinceTime) < gapWindow
	// Only the simulator plants the bug AcceptsAnyGap: a new leader accepts a sequence gap.
	return newLeader && !o.refusals.WasRefusedForSequenceGap(&o.batch, r.leaderSince) && !m.hasPlantedBug(AcceptsAnyGap), nil
}

// record remembers the outcome of the append for the connection's later batches. refusal is nil if the batch was appended.
func (o *batchOrder) record(refusal error) {
	switch {
	case o.refusals == nil:
	case refusal == commitlog.ErrOvertakesEarlierBatch:
		// The batch was refused only because an earlier batch may be missing.
		o.refusals.RecordSequenceGap(&o.batch, o.ledSince)
	default:
		o.refusals.Record(&o.batch, refusal)
	}
}

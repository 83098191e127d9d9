package replica

import (
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
)

// gapWindow is how long after its election a leader assumes that the previous leader has refused a missing batch. It is the default
// request timeout of producers.
const gapWindow = 30 * time.Second

// batchOrder keeps one batch from overtaking a refused one (package refused). The zero value lets the batch pass.
type batchOrder struct {
	refusals *refused.Batches
	batch    refused.Batch
	// ledSince is the first leader epoch of the leadership that has checked the batch.
	ledSince int32
}

func (m *Manager) orderOf(req *AppendRequest, e *AppendEntry) batchOrder {
	if req.Refused == nil || req.Acks == 0 || m.hasPlantedBug(LetsBatchesOvertake) { // a client with acks=0 would not send the batch again
		return batchOrder{}
	}
	batch, ok := refused.BatchOf(e.Topic, e.TopicID, e.Partition, e.Records)
	if !ok {
		return batchOrder{}
	}
	return batchOrder{refusals: req.Refused, batch: batch, ledSince: kafka.NoEpoch}
}

// check says whether the log must refuse a sequence gap. It must for a batch that follows a refused one of its connection; without a gap,
// another leader has stored that one meanwhile. A new leader also refuses a gap once: librdkafka may send it a batch before the previous
// leader's refusal of an earlier one has taken effect.
func (o *batchOrder) check(m *Manager, r *role) (refuseGap bool, err error) {
	if o.refusals == nil {
		return false, nil
	}
	o.ledSince = r.leaderSince
	if o.refusals.Overtakes(&o.batch) {
		if o.batch.Sequence() == 0 { // the sequence has wrapped around, which the log cannot tell from a producer's first batch
			return false, commitlog.ErrOvertakes
		}
		return true, nil
	}
	newLeader := r.leaderSince > 0 && m.wall().Sub(r.leaderSinceTime) < gapWindow
	return newLeader && !o.refusals.WasHeldBack(&o.batch, r.leaderSince) && !m.hasPlantedBug(AcceptsAnyGap), nil
}

// record takes the reason why the batch was not appended, or nil.
func (o *batchOrder) record(refusal error) {
	switch {
	case o.refusals == nil:
	case refusal == commitlog.ErrOvertakes:
		o.refusals.HoldBack(&o.batch, o.ledSince)
	default:
		o.refusals.Record(&o.batch, refusal)
	}
}

package replica

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// OffsetHandler handles the requests whose response may state that an offset does not exist, such as ListOffsets and
// OffsetForLeaderEpoch. Only a broker that is sure to be the leader may state that (lease.go), so the handler carries the
// Confirmation that was obtained for one request.
type OffsetHandler struct {
	m         *Manager
	confirmed Confirmation
}

// WithConfirmation returns the OffsetHandler for a request, given the leaderships that were confirmed for it.
func (m *Manager) WithConfirmation(c Confirmation) OffsetHandler { return OffsetHandler{m, c} }

// ListOffsets finds an offset by timestamp. Consumers see the records up to the high watermark, or with read_committed up to the last
// stable offset. Followers and debugging consumers see the whole log. If no record has that timestamp or a later one, the offset is
// -1.
//
// A new leader does not know at once what was committed before its election. Until it does, a consumer gets OFFSET_NOT_AVAILABLE,
// unless the result lies within what is known to be committed. In the same cases, a broker that cannot confirm that it is still the
// leader returns ErrLeaderUnconfirmed.
func (o OffsetHandler) ListOffsets(q OffsetQuery) (OffsetResult, error) {
	none := OffsetResult{Offset: -1, Timestamp: -1, LeaderEpoch: -1}
	p, err := o.m.find(q.Topic, q.TopicID, q.Partition)
	if err != nil {
		return none, err
	}
	if p.log == nil {
		return o.listOffset(p, q, none)
	}
	for range maxOffsetSearches {
		generation, start := p.logGeneration(), p.log.StartOffset()
		found, err := o.listOffset(p, q, none)
		if p.logGeneration() == generation && p.log.StartOffset() == start {
			return found, err
		}
	}
	return none, kafka.OffsetNotAvailable.Errorf("the log of %s has changed during each search", p.tp())
}

// maxOffsetSearches bounds the attempts of ListOffsets. It searches again if the log was truncated or its local start offset has
// moved during a search. That prevents this sequence: 1. the search in object storage skips a record because the local log has it, 2.
// retention deletes it from the local log, 3. the local search misses it too.
const maxOffsetSearches = 4

func (o OffsetHandler) listOffset(p *Partition, q OffsetQuery, none OffsetResult) (OffsetResult, error) {
	role := p.currentRole()
	if err := p.checkReader(role, q.CurrentLeaderEpoch, q.ReplicaID != debuggingReplica); err != nil {
		return none, err
	}
	// This special timestamp is not Kafka's. It requests the offset after the last record that consumers receive
	// (readable_records.go).
	if q.Timestamp == QueryLastReadableEnd {
		end, err := p.readableEnd(role.epoch, q.Isolation)
		return OffsetResult{Offset: end, Timestamp: -1, LeaderEpoch: -1}, err
	}
	if err := p.checkTieredOffsetsKnown(role); err != nil {
		return none, err
	}
	if q.Timestamp != kafka.TimestampLatest && q.Timestamp != kafka.TimestampEarliestLocal {
		if err := p.checkRemoteReadable(role, q.ReplicaID, 0); err != nil {
			return none, err
		}
	}
	// The log end offset is in memory even if the log's files are closed, so a request for it does not count as a use of the log.
	if q.Timestamp != kafka.TimestampLatest || q.Isolation == kafka.ReadCommitted {
		p.disk.Touch()
	}
	t, err := p.tieringFor(role, q.ReplicaID)
	if err != nil {
		return none, err
	}
	if t != nil {
		if found, known, err := t.ListOffset(q.Context, q.Timestamp); known || err != nil {
			return foundAt(found, true, none), err
		}
	}
	// limit is the offset up to which the caller may see the log. endUncertainErr is set if committed records may exist beyond limit,
	// and is returned in place of any result that such records could change.
	limit, endUncertainErr := p.log.EndOffset(), error(nil)
	if q.ReplicaID == consumerReplica {
		if !p.highWatermarkKnown() { // check this before reading the high watermark, which can only rise
			endUncertainErr = kafka.OffsetNotAvailable.Errorf("the high watermark of the new leader of %s has not caught up yet", p.tp())
		}
		limit = p.highWatermark.Load()
		if q.Isolation == kafka.ReadCommitted {
			limit, err = p.lastStable(limit)
			if err != nil {
				endUncertainErr = err
			}
		}
	}
	if endUncertainErr == nil && q.ReplicaID != debuggingReplica {
		endUncertainErr = p.checkLeader(role, o.confirmed)
	}
	if q.ReplicaID == consumerReplica && (q.Timestamp >= 0 || q.Timestamp == kafka.TimestampMax) {
		// A partition that used to replicate from another cluster may end with a control record that marks the end of that
		// replication. The record has a timestamp, but a consumer cannot read it, so the search excludes it.
		limit = p.clientEnd(limit) // see link_opened.go
	}
	switch q.Timestamp {
	case kafka.TimestampLatest:
		if endUncertainErr != nil {
			return none, endUncertainErr
		}
		return OffsetResult{Offset: limit, Timestamp: -1, LeaderEpoch: role.epoch}, nil
	case kafka.TimestampEarliest, kafka.TimestampEarliestLocal: // without tiered storage the local log is all there is
		if err := p.assignEpoch(role); err != nil && !p.log.IsMissingLastRecords() { // a log whose last records are missing is read-only
			return none, err
		}
		start := p.log.StartOffset()
		epoch, err := p.log.EpochAt(start)
		if err != nil {
			return none, p.readFailed(err)
		}
		return OffsetResult{Offset: start, Timestamp: -1, LeaderEpoch: epoch}, nil
	case kafka.TimestampLatestTiered, kafka.TimestampEarliestPendingUpload:
		return none, nil // the topic is not tiered
	case kafka.TimestampMax:
		if endUncertainErr != nil { // a record above the high watermark may have a later timestamp
			return none, endUncertainErr
		}
		at, found, err := p.log.MaxTimestampOffset(limit)
		return foundAt(at, found, none), p.readError(err)
	}
	if q.Timestamp < 0 {
		return none, nil
	}
	at, found, err := p.log.OffsetForTimestamp(q.Timestamp, limit)
	if err == nil && !found && endUncertainErr != nil {
		return none, endUncertainErr
	}
	return foundAt(at, found, none), p.readError(err)
}

func foundAt(at commitlog.TimestampOffset, found bool, none OffsetResult) OffsetResult {
	if !found {
		return none
	}
	return OffsetResult{Offset: at.Offset, Timestamp: at.Timestamp, LeaderEpoch: at.Epoch}
}

// readError is like readFailed, but accepts a nil error.
func (p *Partition) readError(err error) error {
	if err == nil {
		return nil
	}
	return p.readFailed(err)
}

// OffsetForLeaderEpoch returns where a leader epoch ended (KIP-320): the largest known epoch that is not above the requested one, and
// the first offset after it. Both are -1 if that is unknown. currentEpoch is the caller's current leader epoch, or -1. Only the
// leader responds, to clients and followers alike.
func (o OffsetHandler) OffsetForLeaderEpoch(topic string, partition, currentEpoch, epoch int32) (EpochEnd, error) {
	p, err := o.m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return EpochEnd{-1, -1}, err
	}
	role := p.currentRole()
	if err := p.checkReader(role, currentEpoch, true); err != nil {
		return EpochEnd{-1, -1}, err
	}
	if err := p.checkTieredOffsetsKnown(role); err != nil {
		return EpochEnd{-1, -1}, err
	}
	end, err := p.epochEndFor(role, epoch)
	// The end of an earlier leader epoch is final, so this broker may report it without being sure that it still leads. That does not
	// hold for a linked partition, whose epochs come from the source cluster and may still get records.
	final := epoch < role.epoch && !role.copiesSource()
	if err == nil && !final && p.checkLeader(role, o.confirmed) != nil {
		return EpochEnd{-1, -1}, errMayBeBehind
	}
	return end, err
}

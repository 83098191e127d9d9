package replica

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// When a partition has no trusted electable replica left, the controller compares the logs (controller/restored_dirs.go, witness.go).
// The winner may have missed a DeleteRecords, and deleted records would then reappear. So the controller first asks it to adopt the
// highest log start offset of all replicas. This file handles that request.

// TakeStarts advances the log start offsets that the controller requests in a heartbeat response. It does not wait for the disk. The
// controller repeats its request until a heartbeat reports that the offset is saved or refused.
func (m *Manager) TakeStarts(requests []wire.BrokerHeartbeatResponseLogStarts) {
	for _, a := range requests {
		if p, err := m.find("", a.TopicID, a.PartitionIndex); err == nil {
			p.dir.Go(func() { p.applyMissedStart(a) })
		}
	}
}

// applyMissedStart deletes the records that another replica has deleted, and saves the new log start offset. It refuses if the two
// logs have diverged below that offset.
func (p *Partition) applyMissedStart(a wire.BrokerHeartbeatResponseLogStarts) {
	if p.isCorrupt() {
		return
	}
	shared, err := p.sharesRecordsBefore(a.StartOffset, a.LastEpoch)
	if p.readError(err) != nil { // the controller asks again
		return
	}
	p.mu.Lock()
	if r := p.role.Load(); r.removed || r.leader != kafka.NoNode || r.epoch != a.LeaderEpoch {
		p.mu.Unlock()
		return
	}
	if !shared {
		p.dir.manager.reports.refuseStart(p)
		p.mu.Unlock()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		p.dir.log.Warn("deleted records may reappear after an unclean recovery. Another replica had a higher log start offset "+
			"(other_start), but its log has diverged, so the replica chosen by unclean recovery keeps its log start offset (start). "+
			"Read the records between the two offsets before you delete any: they may differ from the records that were deleted",
			logged.RecoveryKeepsLogStartOffset, "partition", p.tp(), "start", p.log.StartOffset(), "other_start", a.StartOffset)
		return
	}
	p.highWatermark.Store(max(p.highWatermark.Load(), a.StartOffset)) // only committed records are ever deleted
	p.mu.Unlock()
	if p.advanceLogStart(a.StartOffset) {
		p.dir.log.Info("the replica chosen by a comparison of logs has adopted the higher log start offset of another replica",
			"partition", p.tp(), "start", a.StartOffset)
	}
	p.dir.SaveLogStartOffsetsAsync(func(err error) {
		if r := p.currentRole(); err != nil && len(r.isr)+len(r.elr) > 0 && !p.dir.manager.broker.DistrustsUncleanStop {
			p.dir.manager.reports.refuseStart(p) // by default, a full disk must not keep the partition without a leader
		} else if err != nil {
			// Verdict: harmless.
			p.dir.log.Warn("the replica chosen by unclean recovery cannot save its log start offset, so it cannot lead yet; retrying. "+
				"Check the disk", logged.RecoveryLogStartOffsetNotSaved, "partition", p.tp(), "err", err)
		}
	})
}

// sharesRecordsBefore reports whether another replica, whose log ends in the leader epoch lastEpoch, can have had this log's records
// before an offset. After an unclean election, later epochs may have put new records at offsets that the other replica has deleted.
func (p *Partition) sharesRecordsBefore(offset int64, lastEpoch int32) (shared bool, err error) {
	end := p.log.EndOffset()
	if lastEpoch != kafka.NoEpoch {
		_, end, err = p.log.EndOffsetForEpoch(lastEpoch)
	}
	return offset <= end, err
}

// acceptsStart reports whether the controller may ask a replica to advance its log start offset. It may not if the replica has
// refused, or if the partition is linked and so gets that offset from its source cluster.
func (s *heartbeatReports) acceptsStart(p *Partition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.refusedStarts[p] && !p.currentRole().copiesSource()
}

// refuseStart records that a replica keeps its log start offset, which lets the controller elect it as it is.
func (s *heartbeatReports) refuseStart(p *Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusedStarts == nil {
		s.refusedStarts = map[*Partition]bool{}
	}
	s.refusedStarts[p] = true
}

package replica

import (
	"github.com/millrace-io/millrace/internal/kafka"
)

// The leader of a tiered partition may have an empty log because it has lost its disk, as may all other replicas. Object storage then
// has all that is left of the partition. So the log is restarted after those records: consumers read the old ones, and producers
// continue after them.
//
//	object storage ├──── segments ────┤
//	the new log                       ├──▸
//
// Until the leader knows what object storage has, it refuses producers, whose records would reuse offsets, and consumers, which would
// reset their offsets. Clients retry. In leader epoch 0 no earlier leader can have written anything, so a new topic does not wait.

// checkTieredOffsetsKnown returns an error if this replica leads a tiered partition with an empty log, and does not know yet at which
// offset the records in object storage end. It does not wait.
func (p *Partition) checkTieredOffsetsKnown(r *role) error {
	if !r.leading || r.epoch == 0 || !r.mayTier() {
		return nil
	}
	if p.dir.manager.tiers == nil {
		if p.lacksObjectStorage() && p.log.EndOffset() == 0 {
			return p.errNoTier()
		}
		return nil
	}
	begun := p.log.EndOffset() > 0 // read this before p.restoring, which is set before the log is restarted
	t := p.tiering.Load()
	// The offsets are known if the log has begun and is not being restarted, or if in this leader epoch an empty log has been made to
	// begin after the records in object storage (Settled).
	if begun && p.restoring.Load() == 0 || t != nil && t.Epoch() == r.epoch && t.Settled() || !p.topic.settings.Load().Tier.Enabled {
		return nil
	}
	return kafka.KafkaStorageError.Errorf("the log of %s is empty, and it is not known yet whether object storage has records of it", p.tp())
}

// HasLogs reports whether Load has found a log. Call it before the first image.
func (m *Manager) HasLogs() bool { return m.disks.HasLogs() }

// lacksObjectStorage reports whether the topic is tiered, and this broker has no object storage.
func (p *Partition) lacksObjectStorage() bool {
	m := p.dir.manager
	return m.tiers == nil && p.topic.settings.Load().Tier.Enabled && !m.hasPlantedBug(HidesTieredRecords)
}

func (p *Partition) errNoTier() error {
	return kafka.KafkaStorageError.Errorf("%s is tiered, and its leader, broker %d, lacks remote.log.storage.system.enable=true",
		p.tp(), p.dir.manager.nodeID)
}

// checkRemoteReadable returns an error if a client asks the leader about the records from an offset on, some of them may be in object
// storage, and this broker has none configured. The client would otherwise mistake the start of the local log for the start of the
// partition.
func (p *Partition) checkRemoteReadable(r *role, replica int32, from int64) error {
	if replica < 0 && r.leading && p.lacksObjectStorage() && from < p.log.StartOffset() {
		return p.errNoTier()
	}
	return nil
}

// Restore implements tiering.Replica. It makes an empty log and its leader epoch begin at an offset. It does nothing if the log has
// records by now, which can happen when tiered storage is turned on for a topic.
func (p tieredReplica) Restore(epoch int32, at int64) (restored bool, err error) {
	defer p.wakeFetchesNow()
	p.restoring.Add(1)
	defer p.restoring.Add(-1)
	if begun, err := p.beginAt(epoch, at); err != nil || !begun {
		return false, err
	}
	p.mu.Lock()
	r := p.role.Load()
	if !r.leading || r.epoch != epoch {
		p.mu.Unlock()
		return false, nil
	}
	p.highWatermark.Store(max(p.highWatermark.Load(), at)) // the records in object storage are committed
	if p.leaderState != nil {
		p.leaderState.MarkCommitted(at)
	}
	p.mu.Unlock()
	p.dir.HighWatermarkMoved()
	p.epochMu.Lock()
	p.epochInLog.Store(-1) // the restarted log has forgotten its leader epoch
	p.epochMu.Unlock()
	return true, p.ensureEpoch(r)
}

// beginAt restarts a log that has never had records, so that it begins at an offset. begun is false if the log has records by now, or
// if the leadership has ended.
func (p *Partition) beginAt(epoch int32, at int64) (begun bool, err error) {
	if !p.pauseAppends(epoch, true) {
		return false, nil
	}
	defer p.pauseAppends(epoch, false)
	if _, end := p.log.Bounds(); end > 0 {
		return false, nil
	}
	release, err := p.prepareTruncation(-1)
	if err != nil {
		return false, err
	}
	defer release()
	if err := p.log.Follow(epoch).RestartAt(at); err != nil {
		return false, err
	}
	if x := p.dir.manager.moves.moveOf(p); x != nil {
		x.originalTruncated.Store(true)
	}
	p.disk.SaveStartOffsetAfterReset() // after an error, the next append tries again
	return true, nil
}

// pauseAppends makes the log refuse clients' appends, as a follower's does, or accept them again. It returns false if the leadership has
// ended.
func (p *Partition) pauseAppends(epoch int32, pause bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.role.Load(); !r.leading || r.epoch != epoch {
		return false
	}
	p.log.SetWriter(epoch, !pause)
	return true
}

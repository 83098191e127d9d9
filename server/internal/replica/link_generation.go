package replica

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A copy that begins anew has the topic id and the leader epochs of the earlier one, so KIP-101 cannot show a replica that its log is
// outdated. The generation does (metadata.LinkCopy). An outdated log is replaced before the replica takes its role in the image, so it never
// serves, fetches or leads there. The callers hold Manager.replicaSetMu.

// claimedOutdated reads the generation of a log that the first image has claimed, and reports whether it belongs to an earlier copy. Only
// partitions with a generation have their directories listed.
func (m *Manager) claimedOutdated(p *Partition, part *metadata.Partition) bool {
	if part.Copy().Generation == 0 {
		return false
	}
	if p.log == nil { // it is rebuilt (rebuild.go), unless all records are to go anyway
		return part.Link == metadata.LinkRestarting
	}
	var err error
	if p.generation, err = p.log.CopyGeneration(); err != nil {
		p.readFailed(err)
		return false
	}
	return m.outdated(p, part) || p.predatesCopy(part)
}

// predatesCopy reports whether a log without a mark is that of a deleted topic with the copy's id. A broker that has just stopped is in the
// ISR of a new copy, so the ISR proves nothing. A generation is the time at which the copy began. The copy's own logs are younger: one lacks
// its mark after a rollback or a crash, and may have the last records.
func (p *Partition) predatesCopy(part *metadata.Partition) bool {
	copies := part.Link == metadata.LinkCopying || part.Link == metadata.LinkOpening
	return copies && p.generation == 0 && p.log.CreatedBefore(time.UnixMilli(part.Copy().Generation))
}

// replaceInitialLogs replaces the logs of the first image that are outdated, or have a standby (truncated_records.go). The directories must have started.
func (m *Manager) replaceInitialLogs(image *metadata.Image) {
	for _, p := range m.toReplace {
		meta := image.TopicByID(p.topic.id)
		if m.restoreFallback(p, meta) {
			continue
		}
		m.forgetCorrupt(p)
		m.addReplicasAsync([]*Partition{m.replaceLog(p, meta.Partitions[p.index])}, meta)
	}
	m.toReplace = nil
}

func (m *Manager) outdated(p *Partition, part *metadata.Partition) bool {
	return part.LogOutdated(m.nodeID, p.generation) && !m.hasPlantedBug(KeepsEarlierCopy)
}

// becameCopy reports whether a copy has begun from nothing since this replica's last role, in which it had the cluster's own records. A
// snapshot shows no more than that of a topic that was deleted and then copied with its id. A generation alone does not show it: the last
// role lacks that of a promoted topic if it came from a snapshot of an earlier release.
func (p *Partition) becameCopy(part *metadata.Partition) bool {
	r, own := p.currentRole(), part.Link == metadata.LinkNone || part.Link == metadata.LinkClosing
	return r.link == metadata.LinkNone && r.linkCopy.Generation == 0 && part.Copy().Generation != 0 && !own
}

// replaceLog removes an outdated log, and returns a replica that has none yet. A log that may have the last good records is set aside
// instead of deleted.
func (m *Manager) replaceLog(p *Partition, part *metadata.Partition) *Partition {
	if part.LogDisposable(m.nodeID, p.generation) || p.log != nil && p.log.EndOffset() == 0 && !p.isCorrupt() {
		m.log.Info("deleting an outdated replica of a linked topic after `millrace link restart`; it is re-replicated", "partition", p.tp())
		m.deleteLog(p)
		return newPartition(p.topic, p.index)
	}
	m.removeLog(p, func() {
		if dir, ok := p.disk.Rename(commitlog.StrayDirName(p.tp())); ok {
			m.log.Warn("the broker has moved a replica's log to a stray directory, because `millrace link restart` copies the "+
				"partition from the source cluster again. The directory may hold records that the source no longer has. Keep the "+
				"directory until you have checked that the partition has every record you need (quarantined a replica that may predate "+
				"the restart of its link)", "partition", p.tp(), "dir", dir)
		}
	})
	return newPartition(p.topic, p.index)
}

// markGeneration has a log that is not outdated marked with the generation of its partition, which may be 0.
func (p *Partition) markGeneration(generation int64) {
	if generation == 0 || generation == p.generation {
		return
	}
	if p.generation = generation; p.log == nil {
		return
	}
	p.dir.Queue(func() {
		if err := p.dir.WithReserve(func() error { return p.log.MarkGeneration(generation) }); err != nil {
			p.dir.log.Warn("the broker cannot write a checkpoint file of a linked partition (a partition that a cluster link copies "+
				"from another cluster). After its next start, the broker may treat this replica as outdated and re-replicate it. Check "+
				"the disk", "partition", p.tp(), "err", err)
		}
	})
}

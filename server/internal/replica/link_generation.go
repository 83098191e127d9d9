package replica

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A linked topic replicates a topic of another cluster, the source. When it is re-replicated from scratch (a "restart" of the copy),
// its new logs have the same topic id and leader epochs as the old ones, because both are the source's. Truncation by leader epoch
// (KIP-101) therefore cannot show a replica that its log is outdated. The link generation can: it is a number in the metadata
// (metadata.LinkCopy) that changes with each such restart, and each log is marked with its own.
//
// An outdated log is replaced before the replica takes its role from the new image, so it never serves, fetches or leads in that
// role. The callers of these functions hold Manager.replicaSetMu.

// loadedLogIsOutdated reads the link generation of a log that was found at startup, and reports whether the log belongs to an earlier
// generation. Reading it lists the log's directory, so that is done only for partitions that have a generation.
func (m *Manager) loadedLogIsOutdated(p *Partition, part *metadata.Partition) bool {
	if part.LinkCopy().Generation == 0 {
		return false
	}
	if p.log == nil { // a corrupt log is rebuilt (rebuild.go), unless the link's restart discards all records anyway
		return part.Link == metadata.LinkRestarting
	}
	var err error
	if p.linkGeneration, err = p.log.LinkGeneration(); err != nil {
		p.readFailed(err)
		return false
	}
	return m.logIsOutdated(p, part) || p.predatesCopy(part)
}

// predatesCopy reports whether a log without a generation mark belongs to a deleted topic that had the same id as this linked topic.
//
// Membership in the ISR proves nothing here, because a broker that has just stopped is in the ISR of a newly linked topic. The log's
// age decides instead: a generation is the time at which the replication began, and the linked topic's own logs are younger. Those
// own logs can also lack the mark, after a rollback or a crash, and must be kept because they may have the last copy of some records.
func (p *Partition) predatesCopy(part *metadata.Partition) bool {
	copies := part.Link == metadata.LinkCopying || part.Link == metadata.LinkBecomingWritable
	return copies && p.linkGeneration == 0 && p.log.CreatedBefore(time.UnixMilli(part.LinkCopy().Generation))
}

// replaceInitialLogs replaces the logs of the first image that belong to an earlier link generation, or for which a fallback log must
// be restored (truncated_records.go). The log directories must have been started.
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

// logIsOutdated reports whether the metadata says that the replica's log is from an earlier link generation, and must be replaced.
func (m *Manager) logIsOutdated(p *Partition, part *metadata.Partition) bool {
	return part.LogOutdated(m.nodeID, p.linkGeneration) && !m.hasPlantedBug(KeepsEarlierCopy)
}

// becameCopy reports whether the partition has become a linked partition that started from scratch, while this replica's last role
// was in an ordinary topic. If a topic was deleted and then linked with the same id, a broker that catches up from a metadata
// snapshot sees no deletion, but only this change. A new generation alone does not prove it: if the last role came from a snapshot of
// an earlier release, it lacks the generation of a promoted topic.
func (p *Partition) becameCopy(part *metadata.Partition) bool {
	r, own := p.currentRole(), part.Link == metadata.LinkNone || part.Link == metadata.LinkBecomingReadOnly
	return r.link == metadata.LinkNone && r.linkCopy.Generation == 0 && part.LinkCopy().Generation != 0 && !own
}

// replaceLog removes an outdated log, and returns a new replica that has no log yet. A log that may have the last good copy of some
// records becomes a stray log instead of being deleted.
func (m *Manager) replaceLog(p *Partition, part *metadata.Partition) *Partition {
	if part.LogDisposable(m.nodeID, p.linkGeneration) || p.log != nil && p.log.EndOffset() == 0 && !p.isCorrupt() {
		m.log.Info("deleting an outdated replica of a linked topic after `millrace link restart`; it is re-replicated", "partition", p.tp())
		m.deleteLog(p)
		return newPartition(p.topic, p.index)
	}
	m.removeLog(p, func() {
		if dir, ok := p.disk.Rename(commitlog.StrayDirName(p.tp())); ok {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			m.log.Warn("the broker has moved a replica's log to a stray directory, because `millrace link restart` copies the "+
				"partition from the source cluster again. The directory may hold records that the source no longer has. Keep the "+
				"directory until you have checked that the partition has every record you need", logged.StrayDirectory, "partition", p.tp(), "dir", dir)
		}
	})
	return newPartition(p.topic, p.index)
}

// markGeneration records the partition's link generation in a log that is not outdated. The mark is written by a disk job. Generation
// 0 needs no mark.
func (p *Partition) markGeneration(generation int64) {
	if generation == 0 || generation == p.linkGeneration {
		return
	}
	if p.linkGeneration = generation; p.log == nil {
		return
	}
	p.dir.Queue(func() {
		if err := p.dir.WithReserve(func() error { return p.log.MarkLinkGeneration(generation) }); err != nil {
			// Verdict: harmless.
			p.dir.log.Warn("the broker cannot write a checkpoint file of a linked partition (a partition that a cluster link copies "+
				"from another cluster). After its next start, the broker may treat this replica as outdated and re-replicate it. Check "+
				"the disk", "partition", p.tp(), "err", err)
		}
	})
}

package replica

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// Each replica of a compacted topic compacts its log independently, so a follower may fetch from a leader that has already removed
// tombstones which the follower needs. To detect that, every log has a compaction basis (replication.CompactionBasis): the offsets
// that record what compaction has removed from it. The cleaner raises the basis before it removes records. A leader sends its basis
// with records from the compacted part of its log, and a follower merges that basis into its own before it appends them.

// electable reports whether a node is in the ISR or the ELR. The controller may elect such a replica on the assumption that it has
// all committed records, so the replica must keep them.
func (r *role) electable(node int32) bool { return r.membership(node) != replication.Unelectable }

func (p follower) electable() bool { return p.currentRole().electable(p.dir.manager.nodeID) }

// endsInGap reports whether a follower's log ends in a compaction gap of this log, and the gap reaches nextEpoch, the offset at which
// the next leader epoch starts. A replica that has fetched a compacted log derives its epochs from the batches that are left, so that
// epoch may really have begun anywhere in the gap, and the follower's last records may have diverged. Only the start of this leader's
// own epoch is certain.
func (p *Partition) endsInGap(followerEnd, nextEpoch int64) bool {
	start, end := p.log.Bounds()
	if followerEnd <= start || followerEnd > nextEpoch || nextEpoch >= end {
		return false
	}
	if !p.LogConfig().Compact && p.disk.Basis().Offset == 0 { // replicated gaps remain after a change of cleanup.policy
		return false
	}
	epoch, err := p.log.EpochAt(nextEpoch)
	if r := p.currentRole(); err != nil || !r.copiesSource() && epoch == r.epoch { // the read for the fetch itself reports the error
		return false
	}
	s, err := p.log.Read(followerEnd-1, 1, end, true)
	if err != nil || s.Range == nil { // the read for the fetch itself reports the error
		return false
	}
	defer s.Range.Release()
	var base [8]byte
	n, _ := s.Range.ReadAt(base[:], 0)
	return n == len(base) && int64(binary.BigEndian.Uint64(base[:])) >= nextEpoch
}

// compactionBasis returns the log's compaction basis, which records what compaction has removed from the log.
func (p *Partition) compactionBasis() replication.CompactionBasis {
	return replication.CompactionBasis(p.disk.Basis())
}

func (p *Partition) changeCompactionBasis(change func(replication.CompactionBasis) replication.CompactionBasis) {
	p.disk.UpdateCompactionBasis(func(b logdir.CompactionBasis) logdir.CompactionBasis {
		return logdir.CompactionBasis(change(replication.CompactionBasis(b)))
	})
}

// clampCompactionBasis lowers the compaction basis, the offsets that record what compaction has removed, to the log end offset. A
// basis beyond the log end offset marks a log as incomplete: compaction has removed old values, and the log does not have the newer
// records for their keys yet. The log of a leader, or of a replica in the ISR or the ELR, counts as complete, and so must not have
// such a basis.
func (p *Partition) clampCompactionBasis() {
	if p.compactionBasis().Offset > p.log.EndOffset() {
		p.changeCompactionBasis(func(b replication.CompactionBasis) replication.CompactionBasis { return b.ClampedTo(p.log) })
	}
}

// addBasis adds the compaction basis (the offsets that record what compaction has removed) to the response for a follower, if the
// batches come from the compacted part of the log. basisBeforeRead is the basis that the log had before the batches were read. A
// cleaner pass may have finished during the read, so Clean (the offset below which all tombstones have taken effect) is taken from
// basisBeforeRead. addBasis returns false if a further pass has also removed tombstones beyond that offset: no basis describes the
// batches then, and they must not be sent.
func (x *partitionRead) addBasis(basisBeforeRead replication.CompactionBasis) bool {
	b := x.compactionBasis()
	if x.req.ReplicaID < 0 || x.requested.FetchOffset >= b.Offset {
		return true
	}
	b.Clean = min(b.Clean, basisBeforeRead.Clean)
	x.out.Basis = wire.FetchResponseBasis{Epoch: b.Epoch, Offset: b.Offset, Clean: b.Clean, Purged: b.Purged}
	return b.Purged <= b.Clean
}

// leadersBasis returns the compaction basis of the records in a fetch response, which says what compaction has removed from the
// leader's log. A leader of an earlier release sends no basis, and the leader of a linked partition does not know the basis of its
// source. If their batches have gaps, an out-of-sync follower assumes that the removed records were superseded by records below the
// leader's high watermark.
func (p follower) leadersBasis(a *fetcher.PartitionResponse) replication.CompactionBasis {
	basis := a.Response.Basis
	b := replication.CompactionBasis{Epoch: basis.Epoch, Offset: basis.Offset, Clean: basis.Clean, Purged: basis.Purged}
	// Only the simulator plants the bug MissesTombstones: the follower ignores that its leader has removed tombstones.
	if p.dir.manager.hasPlantedBug(MissesTombstones) {
		b.Clean, b.Purged = 0, 0
	}
	if len(a.Response.Records) == 0 || p.InSync() {
		return b
	}
	next, gapsTo := a.FetchOffset, int64(0)
	for rest := a.Response.Records; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err != nil {
			break
		}
		if batch.Magic == 2 && (batch.BaseOffset > next || batch.Count <= batch.LastOffsetDelta) {
			gapsTo = batch.NextOffset()
		}
		next, rest = batch.NextOffset(), after
	}
	if gapsTo > b.Offset || gapsTo > 0 && p.currentRole().copiesSource() {
		b.Epoch, b.Offset = a.Epoch, max(b.Offset, a.Response.HighWatermark, gapsTo)
	}
	return b
}

// mergeBasis merges the leader's compaction basis (the offsets that record what compaction has removed) into the follower's, because
// the follower's log is about to lack what compaction has removed from the leader's. Call it before appending the records that came
// with that basis.
func (p follower) mergeBasis(epoch int32, leader replication.CompactionBasis) {
	if own := p.compactionBasis(); own.MergedWith(p.log, leader) != own {
		p.changeCompactionBasis(func(b replication.CompactionBasis) replication.CompactionBasis { return b.MergedWith(p.log, leader) })
	}
	// The basis needs no further check against the leader before the next leader epoch.
	p.basisCheckFromEpoch.Store(epoch + 1)
}

const (
	// unlimitedTombstoneRetention is the result of extraTombstoneRetention when the log cleaner must keep tombstones until further notice.
	unlimitedTombstoneRetention = time.Duration(math.MaxInt64)
	// catchUpTimeout is how long a follower still counts as catching up after its log last grew. A replication throttle may
	// stall it for minutes.
	catchUpTimeout = 10 * time.Minute
)

// extraTombstoneRetention returns how long the cleaner must keep tombstones and transaction markers beyond delete.retention.ms. A
// replica that misses one has to re-replicate the whole log, so they are kept for up to maxRetention while a replica is out of sync and
// the disk has free space. While a follower is making progress through the compacted part, they are kept without a limit, because
// otherwise that follower might never finish. They are also kept while the replica moves to another log directory.
func (p *Partition) extraTombstoneRetention(maxRetention time.Duration) time.Duration {
	if p.dir.manager.moves.moveOf(p) != nil { // the log is being copied to another log directory
		return unlimitedTombstoneRetention
	}
	r := p.currentRole()
	if len(r.isr) >= len(r.replicas) {
		return 0
	}
	p.mu.Lock()
	copying := p.leaderState != nil && p.leaderState.HasFollowerCatchingUp(p.compactionBasis().Offset, min(maxRetention, catchUpTimeout), p.dir.manager.now())
	p.mu.Unlock()
	switch {
	case copying:
		return unlimitedTombstoneRetention
	case !p.dir.hasFreeSpace(0):
		return 0
	}
	return maxRetention
}

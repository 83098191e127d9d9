package replica

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A replica of a compacted topic knows what its log lacks (replication.CompactionBasis). The cleaner raises the basis before it removes records, a
// leader sends it with the records that it concerns, and a follower joins it with its own before it appends them.

// electable reports whether the controller may elect a replica as one that has all committed records. It must keep them.
func (r *role) electable(node int32) bool { return r.membership(node) != replication.Unelectable }

func (p follower) electable() bool { return p.currentRole().electable(p.dir.manager.nodeID) }

// endsInGap reports whether a follower's log ends in a gap of this one that reaches the start of the next epoch. A copy of a
// compacted log has its epochs from the batches, so that epoch may have begun anywhere in the gap, and the follower's last records
// may have diverged. Only the start of this leader's own epoch is certain.
func (p *Partition) endsInGap(followerEnd, nextEpoch int64) bool {
	start, end := p.log.Bounds()
	if followerEnd <= start || followerEnd > nextEpoch || nextEpoch >= end {
		return false
	}
	if !p.LogConfig().Compact && p.disk.Basis().Offset == 0 { // copied gaps outlast a change of cleanup.policy
		return false
	}
	if r := p.currentRole(); !r.copiesSource() && p.log.EpochAt(nextEpoch) == r.epoch {
		return false
	}
	s, err := p.log.Read(followerEnd-1, 1, end, true)
	if err != nil || s.Range == nil { // the fetch reports an error
		return false
	}
	defer s.Range.Release()
	var base [8]byte
	n, _ := s.Range.ReadAt(base[:], 0)
	return n == len(base) && int64(binary.BigEndian.Uint64(base[:])) >= nextEpoch
}

// basis returns what compaction has removed from the log.
func (p *Partition) basis() replication.CompactionBasis {
	return replication.CompactionBasis(p.disk.Basis())
}

func (p *Partition) changeBasis(change func(replication.CompactionBasis) replication.CompactionBasis) {
	p.disk.ChangeBasis(func(b logdir.CompactionBasis) logdir.CompactionBasis {
		return logdir.CompactionBasis(change(replication.CompactionBasis(b)))
	})
}

// clampBasis lowers the basis of a replica that is complete by definition.
func (p *Partition) clampBasis() {
	if p.basis().Offset > p.log.EndOffset() {
		p.changeBasis(func(b replication.CompactionBasis) replication.CompactionBasis { return b.ClampedTo(p.log) })
	}
}

// addBasis puts the basis into an answer to a follower, if the batches come from the compacted part. A pass may have ended during the
// read, so Clean is that from before it. It returns false if the next pass has got further too, so that no basis fits the batches.
func (x *partitionRead) addBasis(before replication.CompactionBasis) bool {
	b := x.basis()
	if x.req.ReplicaID < 0 || x.it.FetchOffset >= b.Offset {
		return true
	}
	b.Clean = min(b.Clean, before.Clean)
	x.out.Basis = wire.FetchResponseBasis{Epoch: b.Epoch, Offset: b.Offset, Clean: b.Clean, Purged: b.Purged}
	return b.Purged <= b.Clean
}

// leadersBasis returns the basis of the records in an answer. A leader of an earlier release tells none, and that of a linked partition
// does not know the source's. Their gaps rely on records below the watermark.
func (p follower) leadersBasis(a *fetcher.Answer) replication.CompactionBasis {
	told := a.Response.Basis
	b := replication.CompactionBasis{Epoch: told.Epoch, Offset: told.Offset, Clean: told.Clean, Purged: told.Purged}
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

// mergeBasis precedes the append of records with a basis.
func (p follower) mergeBasis(epoch int32, leader replication.CompactionBasis) {
	if own := p.basis(); own.MergedWith(p.log, leader) != own {
		p.changeBasis(func(b replication.CompactionBasis) replication.CompactionBasis { return b.MergedWith(p.log, leader) })
	}
	p.basisDue.Store(epoch + 1)
}

const (
	// unlimitedHold is a hold without an end.
	unlimitedHold = time.Duration(math.MaxInt64)
	// catchUpTimeout is how long a replica counts as copying after its log has last grown. A throttle may hold it back for minutes.
	catchUpTimeout = 10 * time.Minute
)

// tombstoneHold returns for how long tombstones and markers stay beyond delete.retention.ms. A replica that misses one must copy the log anew, so
// they wait for those that are out of sync. Only a copy that advances holds them without a limit: it would otherwise never end.
func (p *Partition) tombstoneHold(limit time.Duration) time.Duration {
	if p.dir.manager.moves.of(p) != nil { // to another directory
		return unlimitedHold
	}
	r := p.currentRole()
	if len(r.isr) >= len(r.replicas) {
		return 0
	}
	p.mu.Lock()
	copying := p.leaderState != nil && p.leaderState.HasFollowerCatchingUp(p.basis().Offset, min(limit, catchUpTimeout), p.dir.manager.now())
	p.mu.Unlock()
	switch {
	case copying:
		return unlimitedHold
	case !p.dir.hasFreeSpace(0):
		return 0
	}
	return limit
}

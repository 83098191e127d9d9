package replica

import (
	"encoding/binary"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A follower that copies a compacted log lacks the values that later records have replaced. An unclean election may drop those
// records. If the follower has them, its log diverges, and it copies the log anew. If it has not got that far, nothing diverges.
// So it notes how far the leader may have compacted (logdir.Basis), and asks every later leader whether it has those records,
// before it reports its position.

// electable reports whether the controller may elect a replica as one that has all committed records. It must keep them.
func (r *role) electable(node int32) bool { return r.standing(node) != replication.Behind }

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
	if r := p.currentRole(); !r.copies() && p.log.EpochAt(nextEpoch) == r.epoch {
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

// noteGaps raises the basis if an answer brings records from a compacted part of the leader's log. Compaction stays below the
// watermark.
func (p follower) noteGaps(a *fetcher.Answer) {
	if len(a.Response.Records) == 0 || p.InSync() {
		return
	}
	next, gaps := a.FetchOffset, false
	for rest := a.Response.Records; len(rest) > 0; {
		b, after, err := record.Split(rest)
		if err != nil {
			break
		}
		gaps = gaps || b.Magic == 2 && (b.BaseOffset > next || b.Count <= b.LastOffsetDelta)
		next, rest = b.NextOffset(), after
	}
	if gaps {
		offset := max(p.disk.Basis().Offset, a.Response.HighWatermark, next)
		p.disk.SetBasis(logdir.Basis{Epoch: a.Epoch, Offset: offset}, next)
	}
}

// compactedTo returns the offset below which this replica, or a leader that it has copied from, may have compacted the log. It
// matters only when the logs diverge.
func (p follower) compactedTo(a *fetcher.Answer) int64 {
	if a.Response.ErrorCode != kafka.None || a.Response.DivergingEpoch.Epoch < 0 || p.electable() {
		return 0
	}
	if !p.LogConfig().Compact {
		return p.disk.Basis().Offset
	}
	return max(p.disk.Basis().Offset, p.disk.FirstDirty(), p.high.Load())
}

// saveBasis precedes the restart of a log that may be compacted below an offset. A crash may leave its first segments, which no
// longer diverge.
func (p follower) saveBasis(compactedTo int64) error {
	if epoch := p.log.LastEpoch(); epoch >= 0 && compactedTo > p.disk.Basis().Offset {
		p.disk.SetBasis(logdir.Basis{Epoch: epoch, Offset: compactedTo}, compactedTo)
	}
	return p.dir.SaveBases()
}

// limitBasis lowers the basis of a replica that is complete by definition: it leads, if only by an unclean election, or is
// electable.
func (p *Partition) limitBasis() {
	if b, end := p.disk.Basis(), p.log.EndOffset(); b.Offset > end {
		p.disk.SetBasis(logdir.Basis{Epoch: b.Epoch, Offset: end}, 0)
	}
}

package replica

import (
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// The last batch of a copy is its seam. A follower compares it with the leader's once in each leader epoch (replication.VerifyingBoundary).
// So does a follower whose log may be of another history (restored_history.go).

// needsBoundaryCheck reports whether the last record of the log may have come from the source of a link, or from another history.
func (p follower) needsBoundaryCheck(r *role) bool {
	promoted := r.epoch - r.epoch%linkproto.PromotedEpoch // the last promotion has no lower epoch
	copied := r.copiesSource() || promoted > 0 && p.log.LastEpoch() < promoted
	return (copied || p.mayHaveOtherHistory()) && p.log.StartOffset() < p.log.EndOffset()
}

// boundaryBatchSize returns the size of the batch that a follower asks for as its seam, or 0.
func (p *Partition) boundaryBatchSize(req *FetchRequest, it *FetchPartition) int {
	if req.ReplicaID < 0 || fetchRequestOf(it).State() != replication.VerifyingBoundary || it.FetchOffset <= p.log.StartOffset() {
		return 0
	}
	h, ok, _ := p.log.BatchAt(it.FetchOffset - 1) // damage here must not keep a follower from the later records
	if !ok || h.BaseOffset >= it.FetchOffset {
		return 0
	}
	return int(h.Length)
}

// compareBoundary compares the first batch of an answer with the seam, and returns where that begins.
func (p follower) compareBoundary(fetched *fetcher.Answer) (verdict replication.BoundaryResult, at int64, err error) {
	records := fetched.Response.Records
	if len(records) == 0 || !p.needsBoundaryCheck(p.currentRole()) {
		return replication.NoBoundary, 0, nil
	}
	theirs, _, err := record.Split(records)
	if err != nil { // the append reports it
		return replication.BoundaryAbsent, 0, nil
	}
	exact := p.needsExactBoundary(fetched)
	// A leader that sends no seam has counted the position. From its watermark on, it may be taking this replica into the ISR.
	if theirs.BaseOffset >= fetched.FetchOffset && (!exact || fetched.FetchOffset >= fetched.Response.HighWatermark) {
		return replication.BoundaryAbsent, 0, nil
	}
	ours, compare, err := p.log.LastBatch()
	if err != nil {
		return replication.NoBoundary, 0, p.readFailed(err)
	}
	_, _, damage := record.SplitChecked(records)
	_, agrees := replication.CompareBoundary(&ours, &replication.ValidatedBatches{Batches: records, First: theirs})
	switch {
	case exact && (!compare || theirs.BaseOffset != ours.BaseOffset || theirs.CRC != ours.CRC), !agrees && compare && damage == nil:
		return replication.BoundaryDiffers, ours.BaseOffset, nil
	case theirs.NextOffset() > fetched.FetchOffset:
		return replication.BoundaryOverlaps, ours.BaseOffset, nil
	}
	return replication.BoundaryMatches, ours.BaseOffset, nil
}

// needsExactBoundary reports whether only the very same batch shows that the logs agree. Compaction may have removed or thinned the batch
// that would show another history, so the log is copied anew then. Records below the leader's start are deleted in any case.
func (p follower) needsExactBoundary(fetched *fetcher.Answer) bool {
	return p.mayHaveOtherHistory() && p.LogConfig().Compact && !p.electable() && fetched.FetchOffset > fetched.Response.LogStartOffset
}

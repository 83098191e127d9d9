package replica

import (
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// Leader epochs do not always reveal that a follower's log diverges. Records that a cluster link has replicated from another cluster
// carry that cluster's epochs, and a broker that has lost its metadata may have records of another history with the same epochs
// (restored_history.go). Such a follower fetches its own last batch, the "boundary batch", from the leader and compares the two. It
// does so once in each leader epoch (replication.VerifyingBoundary).

// needsBoundaryCheck reports whether the log's last record may have come from the source cluster of a link, or from a different
// history of this cluster (restored_history.go). Leader epochs cannot show a divergence then, so the last batch must be compared with
// the leader's.
func (p follower) needsBoundaryCheck(r *role) bool {
	// A promotion makes a link's copy of a topic writable. The last promotion happened in the epoch computed here, or in a later one.
	promoted := r.epoch - r.epoch%linkproto.PromotedEpoch
	copied := r.copiesSource() || promoted > 0 && p.log.LastEpoch() < promoted
	return (copied || p.mayHaveOtherHistory()) && p.log.StartOffset() < p.log.EndOffset()
}

// boundaryBatchSize returns the size of the batch that a follower requests in order to compare it with its own last batch. It returns
// 0 if the fetch is not such a request, or if this log has no such batch.
func (p *Partition) boundaryBatchSize(req *FetchRequest, it *FetchPartition) int {
	if req.ReplicaID < 0 || fetchRequestOf(it).State() != replication.VerifyingBoundary || it.FetchOffset <= p.log.StartOffset() {
		return 0
	}
	h, ok, _ := p.log.BatchAt(it.FetchOffset - 1) // corruption here must not keep a follower from the later records
	if !ok || h.BaseOffset >= it.FetchOffset {
		return 0
	}
	return int(h.Length)
}

// compareBoundary compares the first batch of a fetch response with this follower's last batch. It also returns the base offset of
// the follower's batch.
func (p follower) compareBoundary(fetched *fetcher.PartitionResponse) (result replication.BoundaryResult, at int64, err error) {
	records := fetched.Response.Records
	if len(records) == 0 || !p.needsBoundaryCheck(p.currentRole()) {
		return replication.NoBoundary, 0, nil
	}
	theirs, _, err := record.Split(records)
	if err != nil { // the append reports the invalid batch
		return replication.BoundaryAbsent, 0, nil
	}
	exact := p.needsExactBoundary(fetched)
	// A leader that sends no boundary batch has already counted the follower's position. If that position has reached the high
	// watermark, the leader may be adding this replica to the ISR, so the replica keeps its log even if an exact comparison was
	// required.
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

// needsExactBoundary reports whether only an identical last batch proves that the logs agree. In a compacted topic, the leader may
// have removed or shrunk the batch that would reveal another history, so the log is re-replicated unless the batches are identical.
// That is unnecessary if the follower's log ends at or below the leader's log start offset, because those records are deleted in any
// case. It also does not apply to a follower in the ISR or the ELR, which must keep its committed records.
func (p follower) needsExactBoundary(fetched *fetcher.PartitionResponse) bool {
	return p.mayHaveOtherHistory() && p.LogConfig().Compact && !p.electable() && fetched.FetchOffset > fetched.Response.LogStartOffset
}

package replica

import (
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A source that was restored from a backup writes other records at the same offsets in the same leader epoch, so the epochs cannot show a
// follower that it has the old ones. The leader waits for its ISR before it copies (Lead.Agreed). Any other follower compares its last
// batch, the seam, with the leader's once in each leader epoch. Until then the leader does not count its position.

// askSeam takes the place of the log start offset in a fetch that asks for the seam. A leader that lacks the batch, or runs an earlier
// release, answers as usual.
const askSeam = -2

// endsInCopy reports whether the last record of the log may have come from the source of a link.
func (p follower) endsInCopy(r *role) bool {
	promoted := r.epoch - r.epoch%linkproto.PromotedEpoch // the last promotion has no lower epoch
	return (r.copies() || promoted > 0 && p.log.LastEpoch() < promoted) && p.log.StartOffset() < p.log.EndOffset()
}

func (p follower) needsSeam() bool {
	r := p.currentRole()
	return p.endsInCopy(r) && p.seamDue.Load() <= r.epoch && !p.InSync()
}

// seamBytes returns the size of the batch that a follower asks for with askSeam, or 0.
func (p *Partition) seamBytes(req *FetchRequest, it *FetchPartition) int {
	if req.ReplicaID < 0 || it.LogStartOffset != askSeam || it.FetchOffset <= p.log.StartOffset() {
		return 0
	}
	h, ok, _ := p.log.BatchAt(it.FetchOffset - 1) // damage here must not keep a follower from the later records
	if !ok || h.BaseOffset >= it.FetchOffset {
		return 0
	}
	return int(h.Length)
}

// takeSeam handles an answer that begins with the seam, and reports whether it did. A log that differs is copied anew. A replica that may
// be elected must keep the committed records, so it gives up one batch at a time.
func (p follower) takeSeam(answer *fetcher.Answer) (taken bool, err error) {
	a := answer.Response
	if len(a.Records) == 0 || !p.endsInCopy(p.currentRole()) {
		return false, nil
	}
	theirs, _, err := record.Split(a.Records)
	if err != nil || theirs.BaseOffset >= answer.FetchOffset { // the append reports the error
		p.seamDue.Store(answer.Epoch + 1)
		return false, nil
	}
	ours, compare, err := p.log.LastBatch()
	if err != nil {
		return true, p.readFailed(err)
	}
	_, _, damage := record.SplitChecked(a.Records)
	_, agrees := replication.Seam(&ours, &replication.Vetted{Batches: a.Records, First: theirs})
	switch {
	case agrees || !compare || damage != nil:
		p.seamDue.Store(answer.Epoch + 1)
		answer.Later = theirs.NextOffset() > answer.FetchOffset // the next fetch gets this batch again
		return true, nil
	case p.electable() && ours.BaseOffset > p.log.StartOffset():
		return true, p.truncate(answer.Epoch, ours.BaseOffset)
	}
	p.dir.log.Warn("a replica of a copy has other records than its leader, and is copied anew", "partition", p.tp(), "offset", ours.BaseOffset)
	return true, p.restart(answer.Epoch, a.LogStartOffset)
}

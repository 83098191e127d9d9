package replication

// LogComparison is what a leader knows when it checks whether the log of a fetcher diverges from its own (KIP-595). The fetcher is a
// follower, or another reader that names its last fetched epoch.
type LogComparison struct {
	// Epoch is the current leader epoch, and Start is the leader's log start offset.
	Epoch int32
	Start int64
	// End is where the fetcher's last epoch ends in the leader's log.
	End EpochEnd
	// Unelectable is true for a follower that the controller cannot elect, because it is neither in the ISR nor an eligible leader
	// replica. It is safe for such a follower to give up its log.
	Unelectable bool
	// InGap is true if the log of an unelectable follower ends in a range that compaction has removed from the leader's log, and that
	// range extends to the offset at which the follower's last epoch ends in the leader's log. A replica that has fetched a compacted
	// log knows epochs only from the batches, so the next epoch may have begun anywhere in the gap.
	InGap bool
}

// Diverges returns the diverging epoch for the response to a fetch, and false if the fetcher's log is a prefix of the leader's. If
// the leader cannot tell, it returns an offset at or below its log start offset, which makes followers of all releases re-replicate.
func (c LogComparison) Diverges(q FetchRequest) (EpochEnd, bool) {
	end := c.End
	switch {
	case !c.Unelectable:
	case c.InGap:
		end.Offset = c.Start
	case end.Offset == c.Start && end.Offset > 0 && q.LastEpoch < c.Epoch:
		// The follower's last epoch may have ended anywhere before the leader's log start offset, so its last records may differ.
		end.Offset--
	}
	return end, end.Epoch < q.LastEpoch || end.Offset < q.End
}

// OnlyInGap reports whether the leader epochs of the two logs agree, so that the logs count as diverging only because the follower's
// log ends in a range that compaction has removed from the leader's (InGap).
func (c LogComparison) OnlyInGap(q FetchRequest) bool {
	return c.Unelectable && c.InGap && c.End.Epoch >= q.LastEpoch && c.End.Offset >= q.End
}

package replication

// LogComparison is what a leader knows when it compares a reader's log with its own.
type LogComparison struct {
	// Epoch is the leader epoch, and Start where the leader's log begins.
	Epoch int32
	Start int64
	// End is where the reader's last epoch ends in the leader's log.
	End EpochEnd
	// Unelectable is true for a follower that need not keep its log, because the controller cannot elect it.
	Unelectable bool
	// InGap is true if such a follower's log ends in a gap of the leader's that reaches End. A copy of a compacted log has its epochs
	// from the batches, so the next epoch may have begun anywhere in the gap.
	InGap bool
}

// Diverges returns the diverging epoch for the answer to a question, and false if the reader's log is a beginning of the leader's. Where
// the leader cannot tell, it names an offset at or below its start, which has followers of all releases copy the log anew.
func (c LogComparison) Diverges(q FetchRequest) (EpochEnd, bool) {
	end := c.End
	switch {
	case !c.Unelectable:
	case c.InGap:
		end.Offset = c.Start
	case end.Offset == c.Start && end.Offset > 0 && q.LastEpoch < c.Epoch:
		// Its last epoch may have ended anywhere before this log's start, so its last records may not be the leader's.
		end.Offset--
	}
	return end, end.Epoch < q.LastEpoch || end.Offset < q.End
}

// OnlyInGap reports whether the logs agree by their epochs, and count as diverging only because of InGap.
func (c LogComparison) OnlyInGap(q FetchRequest) bool {
	return c.Unelectable && c.InGap && c.End.Epoch >= q.LastEpoch && c.End.Offset >= q.End
}

package replication

// CompactionBasis says what a compacted log lacks, and what it relies on instead. Each replica compacts by itself, so a follower that continues
// its log from a leader's joins two logs that may be compacted to different degrees. Purged ≤ Clean ≤ Offset; all are 0 for a log
// without gaps.
//
//	0 ............... Purged ............... Clean ............... Offset ............... end
//	  tombstones and markers │ no value is left that a record │ values may be gone in │ nothing is gone in
//	  may be gone            │ before Clean replaces          │ favour of these       │ favour of these
type CompactionBasis struct {
	// The log lacks values in favour of records that the leader of Epoch had below Offset. If an unclean election drops those records,
	// it lacks values that the new leader has. Offset also covers the markers of their transactions.
	Epoch  int32
	Offset int64
	// Clean bounds what the log still needs: no tombstone below it deletes a value that the log has.
	Clean int64
	// Purged bounds what the log cannot give: the tombstones that it lacks lie below. So does each marker that it lacks, with the records
	// that have replaced the data of that transaction.
	Purged int64
	// CompleteEnd counts while the log ends below Offset. It is where the log ended when it last had every key, and 0 if it never had. It is not
	// sent.
	CompleteEnd int64
}

// canContinueFrom reports whether a log that ends at an offset can take the rest from a leader's.
//
// This log may have a value whose tombstone lies at or behind max(Clean, end), and the leader must not lack that. The converse keeps
// Purged ≤ Clean, without which no other replica could copy this one.
func (b CompactionBasis) canContinueFrom(end int64, leader CompactionBasis) bool {
	return leader.Purged <= max(b.Clean, end) && b.Purged <= max(leader.Clean, end)
}

// MergedWith returns the basis of a log after it has taken records from a leader's.
func (b CompactionBasis) MergedWith(log LogBounds, leader CompactionBasis) CompactionBasis {
	end := log.EndOffset()
	whole := end >= leader.Offset // nothing is gone from the part that comes
	switch empty := log.StartOffset() == end; {
	case empty && whole:
		return CompactionBasis{}
	case empty:
		return leader
	case whole:
		leader = CompactionBasis{}
	case leader.Offset > b.Offset:
		if end >= b.Offset {
			b.CompleteEnd = end
		}
		b.Epoch, b.Offset = leader.Epoch, leader.Offset
	}
	b.Clean = min(b.Clean, max(leader.Clean, end))
	if end < leader.Purged {
		b.Purged = max(b.Purged, leader.Purged)
	}
	return b
}

// ClampedTo returns the basis of a log that is complete by definition: its replica leads, if only by an unclean election, or can be
// elected.
func (b CompactionBasis) ClampedTo(log LogBounds) CompactionBasis {
	end := log.EndOffset()
	if b.Offset <= end {
		return b
	}
	return CompactionBasis{Epoch: max(log.LastEpoch(), 0), Offset: end, Clean: min(b.Clean, end), Purged: min(b.Purged, end)}
}

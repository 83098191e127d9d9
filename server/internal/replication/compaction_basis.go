package replication

// CompactionBasis records what compaction has removed from a log, and which later records the log relies on instead.
//
// Each replica compacts on its own. So a follower that fetches the rest of its log from a leader joins two logs that may be compacted
// to different degrees. The result can be wrong: for example, the follower has an old value of a key, and the leader has already
// removed the tombstone that deletes it. Comparing the CompactionBasis of the two logs shows when that is possible, and the follower
// then re-replicates.
//
// Purged ≤ Clean ≤ Offset. All three are 0 for a log from which compaction has removed nothing.
//
//	below Purged   tombstones and transaction markers may have been removed
//	below Clean    no value remains that a later record below Clean replaces
//	below Offset   a record may have caused the removal of older values of its key
//	from Offset    no record has caused a removal
type CompactionBasis struct {
	// Compaction removes a value because a newer record has the same key. Offset is the offset after the last of these newer records,
	// including the markers of their transactions. Epoch is a leader epoch whose leader had these records. If an unclean election
	// drops them, this log lacks older values that the new leader still has.
	Epoch  int32
	Offset int64
	// Clean is the offset below which all tombstones have taken effect: none of them deletes a value that the log still has.
	Clean int64
	// Purged is the offset below which compaction may have removed tombstones and transaction markers, so that the log cannot pass
	// them on to a follower. The records that have replaced the data of such a transaction also lie below Purged.
	Purged int64
	// CompleteEnd is where the log ended when it last had every key, or 0 if it never had. It matters only while the log ends below
	// Offset, and is not sent to other replicas.
	CompleteEnd int64
}

// canContinueFrom reports whether a follower can safely fetch the rest of a compacted log from its leader. b and leader record what
// compaction has removed from the two logs, and end is the follower's log end offset.
//
// This log may have a value whose tombstone lies at or after max(Clean, end), so the leader must not have purged such a tombstone.
// The same condition in the other direction keeps Purged ≤ Clean, without which no other replica could replicate this log.
func (b CompactionBasis) canContinueFrom(end int64, leader CompactionBasis) bool {
	return leader.Purged <= max(b.Clean, end) && b.Purged <= max(leader.Clean, end)
}

// MergedWith returns the compaction basis (the offsets that record what compaction has removed from a log) that a follower's log has
// once it appends records from a leader with the given basis. The log then lacks both what its own compaction has removed, and what
// the leader's has removed from the fetched part.
func (b CompactionBasis) MergedWith(log LogBounds, leader CompactionBasis) CompactionBasis {
	end := log.EndOffset()
	whole := end >= leader.Offset // compaction has removed nothing from the part that is to be fetched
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

// ClampedTo returns the compaction basis (the offsets that record what compaction has removed from a log) with none of its offsets
// beyond the log end offset. Use it for a log that counts as complete by definition, because its replica can be elected or is the
// leader, even after an unclean election.
func (b CompactionBasis) ClampedTo(log LogBounds) CompactionBasis {
	end := log.EndOffset()
	if b.Offset <= end {
		return b
	}
	return CompactionBasis{Epoch: max(log.LastEpoch(), 0), Offset: end, Clean: min(b.Clean, end), Purged: min(b.Purged, end)}
}

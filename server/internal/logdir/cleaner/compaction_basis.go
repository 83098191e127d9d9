package cleaner

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// basisUpdater keeps the compaction basis of a log correct during one pass of the cleaner. The basis records what compaction has
// removed (replication.CompactionBasis). Followers use it to decide whether they can continue their logs from this one, so it is
// saved before anything is removed.
//
// The basis has three offsets. Values may have been removed in favour of the records below Offset. All tombstones below Clean have
// taken effect. Tombstones and transaction markers may have been removed below Purged, which must not exceed Clean.
type basisUpdater struct {
	log        *logdir.Log
	generation uint32
	now        time.Time
	// clean is the first dirty offset at the start of the pass. extraRetention is how long tombstones and markers stay beyond their
	// delete horizon.
	clean          int64
	extraRetention time.Duration
	// replacing points to job.replacing, which lasts from one pass to the next.
	replacing *replacementBound
	// mayPurge says whether this pass may remove tombstones and transaction markers. It is false if values were already removed in
	// favour of records in the dirty part, because the log was just re-replicated or the last pass has failed. Such a removal may
	// depend on a marker, and removing that marker would require CompactionBasis.Purged to exceed CompactionBasis.Clean.
	mayPurge bool
	// savedRecoveryPoint says that the pass has saved the recovery point, which it need not repeat for each segment.
	savedRecoveryPoint bool
}

// replacementBound is an upper bound on the offsets of the superseding records in a log. Compaction removes a value when a newer
// record with the same key supersedes it, and all such newer records lie below this bound. The bound equals CompactionBasis.Offset,
// or is lower if that offset also includes the markers of their transactions.
type replacementBound struct {
	below int64
	// offset and generation are the CompactionBasis.Offset and the log's count of truncations for which the field below is valid.
	offset     int64
	generation uint32
}

// refresh resets the bound to the offset of the basis if the log was truncated, or if anything but the cleaner has changed the basis.
func (r *replacementBound) refresh(b logdir.CompactionBasis, generation uint32) {
	if r.offset != b.Offset || r.generation != generation {
		*r = replacementBound{b.Offset, b.Offset, generation}
	}
}

// mayPurgeBatch reports whether the tombstones or the marker of a batch may be removed. It allows that only in the part of the log that was
// clean before this pass, so a follower that began to replicate during the pass misses none that it needs.
func (c *basisUpdater) mayPurgeBatch(lastOffset, horizon int64) bool {
	return c.mayPurge && lastOffset < c.clean && c.now.UnixMilli()-horizon >= c.extraRetention.Milliseconds()
}

// recordRemovals durably records in the compaction basis what the cleaner is about to remove.
func (c *basisUpdater) recordRemovals(removals commitlog.Removals) error {
	if !c.savedRecoveryPoint {
		if err := c.log.Dir().SaveRecoveryPointsBeforeCompaction(); err != nil {
			return err
		}
		c.savedRecoveryPoint = true
	}
	// The basis includes the transaction markers, because an unclean election that drops a marker changes which values count.
	return c.raise(removals.KeysCollectedTo, removals.TxnsDecidedTo, func(b *logdir.CompactionBasis) {
		if removals.Purged {
			b.Clean, b.Purged = max(b.Clean, c.clean), max(b.Purged, c.clean)
		}
	})
}

// finish saves how far the pass has compacted the log, first in the compaction basis and then in the cleaner checkpoint.
func (c *basisUpdater) finish(firstDirty int64) error {
	if err := c.raise(firstDirty, firstDirty, func(b *logdir.CompactionBasis) { b.Clean = max(b.Clean, firstDirty) }); err != nil {
		return err
	}
	return c.log.SaveFirstDirty(firstDirty, c.generation)
}

// raise updates the compaction basis, the record of what compaction has removed, and saves it durably. It raises
// CompactionBasis.Offset to the argument offset and replacementBound.below to the argument covered, and then applies the function
// change. It returns commitlog.ErrSegmentsChanged if the log was truncated since the pass began.
func (c *basisUpdater) raise(covered, offset int64, change func(*logdir.CompactionBasis)) error {
	log := c.log.Records()
	epoch, err := log.EpochAt(offset - 1)
	if err != nil {
		return err
	}
	c.log.UpdateCompactionBasis(func(b logdir.CompactionBasis) logdir.CompactionBasis {
		if log.TruncationGeneration() != c.generation {
			err = commitlog.ErrSegmentsChanged
			return b
		}
		c.replacing.refresh(b, c.generation)
		if offset > b.Offset {
			b.Epoch, b.Offset = max(epoch, 0), offset
		}
		c.replacing.below, c.replacing.offset = max(c.replacing.below, covered), b.Offset
		change(&b)
		return b
	})
	if err != nil {
		return err
	}
	return c.log.Dir().SaveCompactionBases()
}

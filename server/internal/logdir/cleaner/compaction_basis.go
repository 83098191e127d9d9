package cleaner

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// basisUpdater keeps the basis of a log true during a pass. Followers decide by it whether they can continue their logs from this one.
type basisUpdater struct {
	log        *logdir.Log
	generation uint32
	now        time.Time
	// clean is where the dirty part began.
	clean int64
	hold  time.Duration
	// replacing is the job's.
	replacing *replacementBound
	// mayPurge is false if values are gone in favour of records in the dirty part: the log is a new copy, or the last pass has failed. A
	// marker may then stand for such values, and CompactionBasis.Purged would have to lie above CompactionBasis.Clean.
	mayPurge bool
}

// replacementBound bounds the records in whose favour a log has lost values. That is CompactionBasis.Offset, or less if that also covers the markers of
// their transactions.
type replacementBound struct {
	below int64
	// offset and generation are those of the basis and the log for which below holds.
	offset     int64
	generation uint32
}

// refresh falls back to the basis if anything but the cleaner has changed it.
func (r *replacementBound) refresh(b logdir.CompactionBasis, generation uint32) {
	if r.offset != b.Offset || r.generation != generation {
		*r = replacementBound{b.Offset, b.Offset, generation}
	}
}

// purges lets tombstones and markers go from the clean part alone. So a follower that began during this pass misses none that it needs.
func (c *basisUpdater) purges(lastOffset, horizon int64) bool {
	return c.mayPurge && lastOffset < c.clean && c.now.UnixMilli()-horizon >= c.hold.Milliseconds()
}

// announce saves what the log is about to lose.
func (c *basisUpdater) announce(loss commitlog.Removals) error {
	// An unclean election that drops a marker changes which values count.
	return c.raise(loss.Covered, loss.Decided, func(b *logdir.CompactionBasis) {
		if loss.Purged {
			b.Clean, b.Purged = max(b.Clean, c.clean), max(b.Purged, c.clean)
		}
	})
}

// finish saves how far the pass has got.
func (c *basisUpdater) finish(firstDirty int64) error {
	if err := c.raise(firstDirty, firstDirty, func(b *logdir.CompactionBasis) { b.Clean = max(b.Clean, firstDirty) }); err != nil {
		return err
	}
	return c.log.SaveFirstDirty(firstDirty, c.generation)
}

// raise changes the basis durably, unless the log was cut since the pass began.
func (c *basisUpdater) raise(covered, offset int64, change func(*logdir.CompactionBasis)) error {
	log, err := c.log.Records(), error(nil)
	epoch := max(log.EpochAt(offset-1), 0)
	c.log.ChangeBasis(func(b logdir.CompactionBasis) logdir.CompactionBasis {
		if log.TruncationGeneration() != c.generation {
			err = commitlog.ErrReplaced
			return b
		}
		c.replacing.refresh(b, c.generation)
		if offset > b.Offset {
			b.Epoch, b.Offset = epoch, offset
		}
		c.replacing.below, c.replacing.offset = max(c.replacing.below, covered), b.Offset
		change(&b)
		return b
	})
	if err != nil {
		return err
	}
	return c.log.Dir().SaveBases()
}

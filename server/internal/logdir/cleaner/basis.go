package cleaner

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// claims keeps the basis of a log true during a pass. Followers decide by it whether they can continue their logs from this one.
type claims struct {
	log        *logdir.Log
	generation uint32
	now        time.Time
	// clean is where the dirty part began.
	clean int64
	hold  time.Duration
	// mayPurge is false if values are gone in favour of records in the dirty part: the log is a new copy, or the last pass has failed. A
	// marker may then stand for such values, and Basis.Purged would have to lie above Basis.Clean.
	mayPurge bool
}

// purges lets tombstones and markers go from the clean part alone. So a follower that began during this pass misses none that it needs.
func (c *claims) purges(lastOffset, horizon int64) bool {
	return c.mayPurge && lastOffset < c.clean && c.now.UnixMilli()-horizon >= c.hold.Milliseconds()
}

// announce saves what the log is about to lose.
func (c *claims) announce(covered int64, purged bool) error {
	return c.raise(covered, func(b *logdir.Basis) {
		if purged {
			b.Clean, b.Purged = max(b.Clean, c.clean), max(b.Purged, c.clean)
		}
	})
}

// finish saves how far the pass has got.
func (c *claims) finish(firstDirty int64) error {
	if err := c.raise(firstDirty, func(b *logdir.Basis) { b.Clean = max(b.Clean, firstDirty) }); err != nil {
		return err
	}
	return c.log.SaveFirstDirty(firstDirty, c.generation)
}

// raise changes the basis durably, unless the log was cut since the pass began.
func (c *claims) raise(covered int64, change func(*logdir.Basis)) error {
	log, err := c.log.Records(), error(nil)
	epoch := max(log.EpochAt(covered-1), 0)
	c.log.ChangeBasis(func(b logdir.Basis) logdir.Basis {
		if log.Generation() != c.generation {
			err = commitlog.ErrReplaced
			return b
		}
		if covered > b.Offset {
			b.Epoch, b.Offset = epoch, covered
		}
		change(&b)
		return b
	})
	if err != nil {
		return err
	}
	return c.log.Dir().SaveBases()
}

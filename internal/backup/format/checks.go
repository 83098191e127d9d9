package format

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/backup/store"
)

// CheckPrefix begins the keys of checks. They are in no folder: `verify` may run as root, and the writer could not list its folder.
const CheckPrefix = "check-"

// AnyCopy stands for all copies of which a point lists pieces.
const AnyCopy CopyID = 0

// checksMax is how many damaged copies of a point get a check each.
const checksMax = 8

// Check is an empty object that records what a reader of all bytes has found. No listing shows a changed byte, so `status`, a plan and
// the writer learn of it in this way.
type Check struct {
	Point int64
	Whole bool   // the point was read whole; otherwise pieces that it lists are damaged
	Copy  CopyID // of these pieces

	Object store.Object // set by Checks
}

// Key returns the key of the check.
func (c Check) Key() string {
	if c.Whole {
		return fmt.Sprintf("%s%020d-whole", CheckPrefix, c.Point)
	}
	return fmt.Sprintf("%s%020d-damaged-%d", CheckPrefix, c.Point, c.Copy)
}

// Breaks reports whether the damage may be in a copy whose needed pieces are listed from a point on.
func (c Check) Breaks(id CopyID, firstPoint int64) bool {
	return !c.Whole && (c.Copy == AnyCopy || c.Copy == id) && firstPoint <= c.Point
}

// Checks lists the checks, by point.
func Checks(ctx context.Context, s store.Store) (all []Check, _ error) {
	objects, err := Originals(ctx, s, CheckPrefix)
	for _, o := range objects {
		c := Check{Object: o}
		n, _ := fmt.Sscanf(o.Key, CheckPrefix+"%d-damaged-%d", &c.Point, &c.Copy)
		c.Whole = n == 1
		if c.Key() == o.Key {
			all = append(all, c)
		}
	}
	return all, err
}

// Record stores a check.
func (b *Backup) Record(ctx context.Context, c Check) error {
	if _, err := b.Store.Put(ctx, c.Key(), nil); !errors.Is(err, store.ErrExists) {
		return err
	}
	return nil
}

// RecordDamage stores the checks for the copies of which a point lists damaged pieces.
func (b *Backup) RecordDamage(ctx context.Context, point int64, copies []CopyID) error {
	copies = slices.Compact(slices.Sorted(slices.Values(copies)))
	if len(copies) > checksMax {
		copies = []CopyID{AnyCopy}
	}
	for _, id := range copies {
		if err := b.Record(ctx, Check{Point: point, Copy: id}); err != nil {
			return err
		}
	}
	return nil
}

// Damaged reports whether a check has found damage in what a point lists.
func Damaged(checks []Check, point int64) bool {
	return slices.ContainsFunc(checks, func(c Check) bool { return !c.Whole && c.Point == point })
}

package backup

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
)

// requestsAtOnce is how many small requests go to the store concurrently.
const requestsAtOnce = 16

// inventory is a backup with its newest point and the listing of its packs.
type inventory struct {
	*format.Backup
	kept       format.Kept
	newest     *format.Point  // the last readable one; its number is 0 if there is none
	unreadable []error        // of the points after it
	packs      []store.Object // the originals, by key
}

func takeInventory(ctx context.Context, s store.Store) (inv *inventory, err error) {
	inv = &inventory{newest: &format.Point{}}
	if inv.Backup, err = format.Open(ctx, s); err != nil {
		return nil, err
	}
	for _, l := range slices.Backward(inv.Points) {
		p, err := inv.Point(ctx, l.Number)
		if err == nil {
			inv.newest = p
			break
		} else if !format.IsLoss(err) {
			return nil, err
		}
		inv.unreadable = append(inv.unreadable, err)
	}
	if inv.packs, err = format.Originals(ctx, s, format.PacksFolder); err != nil {
		return nil, err
	}
	inv.kept, err = inv.Kept(ctx) // last, because an expiry records it before it deletes
	return inv, err
}

// lastLoss returns the last point of which the listings lack an object that the writer builds on, or 0.
func (inv *inventory) lastLoss() int64 {
	if len(inv.unreadable) > 0 {
		return inv.Points[len(inv.Points)-1].Number
	}
	for n := inv.newest.Number; n >= max(inv.newest.Needs, 1); n-- {
		if _, ok := inv.Search(n); !ok {
			return n
		}
	}
	return inv.newest.LastShortTally(inv.packs)
}

// needs are the points whose objects must stay: for the oldest of the kept series, and for an exact point before that, if any.
type needs struct{ oldest, exact format.Header }

func (n needs) has(point int64) bool { return n.after(point-1) == point }

// after returns the first needed point after one.
func (n needs) after(point int64) int64 {
	if point < n.exact.Number {
		return max(point+1, n.exact.Needs)
	}
	return max(point+1, n.oldest.Needs)
}

// needed returns the needs of the points that the last expiry has kept.
func (inv *inventory) needed(ctx context.Context) (n needs, err error) {
	n.oldest, err = inv.firstReadable(ctx, inv.kept.From)
	n.oldest.Needs = min(n.oldest.Needs, inv.kept.From)
	if err != nil || inv.kept.Exact == 0 {
		return n, err
	}
	if n.exact, err = inv.Header(ctx, inv.kept.Exact); format.IsLoss(err) {
		n.exact, err = format.Header{Number: inv.kept.Exact, Needs: inv.kept.Exact}, nil
	}
	return n, err
}

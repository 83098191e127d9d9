package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// requestsAtOnce is how many small requests go to the store concurrently.
const requestsAtOnce = 16

// inventory is a snapshot of a backup's store: its newest restore point, and the listings of its packs and checks.
type inventory struct {
	*format.Backup
	kept       format.Kept
	newest     *format.Point  // the last readable one; its number is 0 if there is none
	unreadable []error        // of the points after it
	packs      []store.Object // the oldest version of each pack, sorted by key
	checks     []format.Check
	proof      format.Check // the last valid record that a point was read in full, or zero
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
		} else if !format.Unavailable(err) {
			return nil, err
		}
		inv.unreadable = append(inv.unreadable, err)
		if err := format.TooManyUnreadable(inv.unreadable); err != nil {
			return nil, err
		}
	}
	if inv.packs, err = format.Originals(ctx, inv.Store, format.PacksFolder); err != nil {
		return nil, err
	}
	if inv.checks, err = format.Checks(ctx, inv.Store); err != nil {
		return nil, err
	}
	if inv.kept, err = inv.Kept(ctx); err != nil { // the last listing, because an expiry records it before it deletes
		return nil, err
	}
	inv.proof, err = inv.findProof(ctx)
	return inv, err
}

// keep returns the --keep with which the newest restore point was written. The result may be longer if that point's settings are lost and the
// nearest settings have another --thin.
func (inv *inventory) keep(ctx context.Context) (time.Duration, error) {
	if inv.newest.Number == 0 {
		return 0, nil
	}
	settings, loss, err := inv.SettingsNear(ctx, inv.newest)
	if err != nil || settings == nil || loss != nil && settings.Writer.Thin.For != inv.newest.Keep {
		return inv.newest.Keep, err
	}
	return cmp.Or(settings.Writer.Keep, inv.newest.Keep), nil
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

func errLostObjects(s store.Store, point int64) error {
	return fmt.Errorf("%s has lost objects of point %d or of those before it", s, point)
}

func errDamagedRecords(s store.Store, point int64) error {
	return fmt.Errorf("a check has found that records of point %d of %s are damaged or unreadable", point, s)
}

// lastArchived returns the loss if a point needs an archived object, and the last point with one. It tries each, because
// a thaw goes object by object.
func (inv *inventory) lastArchived(ctx context.Context, h format.Header) (point int64, loss error) {
	var points, packs []store.Object
	needed := func(o store.Object) bool {
		return o.Archived && h.Needs <= format.NumberOf(o.Key) && format.NumberOf(o.Key) <= h.Number
	}
	for _, l := range inv.Points {
		if needed(l.Object) {
			points = append(points, l.Object)
		}
	}
	for _, o := range inv.packs {
		if needed(o) {
			packs = append(packs, o)
		}
	}
	probe := func(ctx context.Context, o store.Object) (struct{}, error) {
		return struct{}{}, format.Probe(ctx, inv.Store, o.Ref)
	}
	for _, archived := range [][]store.Object{points, packs} {
		err := parallel.Ahead(ctx, archived, requestsAtOnce, probe, func(_ store.Object, _ struct{}, err error) error { return err })
		if format.Unavailable(err) {
			point, loss = max(point, format.NumberOf(archived[len(archived)-1].Key)), cmp.Or(loss, err)
		} else if err != nil {
			return 0, err
		}
	}
	return point, loss
}

// neededPoints are the points whose objects must stay: for the oldest of the kept series, and for single points before that.
type neededPoints struct {
	oldest format.Header
	single []format.Header // sorted
}

func (n *neededPoints) add(single ...format.Header) {
	n.single = append(n.single, single...)
	slices.SortFunc(n.single, func(a, b format.Header) int { return cmp.Compare(a.Number, b.Number) })
	for i := len(n.single) - 2; i >= 0; i-- { // has looks only at the next one, and a lost point must not hide what later ones need
		n.single[i].Needs = min(n.single[i].Needs, n.single[i+1].Needs)
	}
}

func (n neededPoints) has(point int64) bool {
	i := sort.Search(len(n.single), func(i int) bool { return n.single[i].Number >= point })
	return point >= n.oldest.Needs || i < len(n.single) && point >= n.single[i].Needs
}

// runs returns the first and the last number of each run of needed points, up to the newest.
func (n neededPoints) runs(newest int64) (all [][2]int64) {
	for _, h := range append(slices.Clone(n.single), format.Header{Number: newest, Needs: n.oldest.Needs}) {
		first := max(min(h.Needs, n.oldest.Needs), 1)
		if last := len(all) - 1; last >= 0 && first <= all[last][1]+1 {
			all[last][1] = h.Number
		} else {
			all = append(all, [2]int64{first, h.Number})
		}
	}
	return all
}

// headers reads those of some points. An unavailable point has no time, and needs only itself.
func (inv *inventory) headers(ctx context.Context, numbers []int64) (all []format.Header, _ error) {
	err := parallel.Ahead(ctx, numbers, requestsAtOnce, inv.Header, func(number int64, h format.Header, err error) error {
		if format.Unavailable(err) {
			h, err = format.Header{Number: number, Needs: number}, nil
		}
		all = append(all, h)
		return err
	})
	return all, err
}

// needed returns the needs of the points that the last expiry has kept.
func (inv *inventory) needed(ctx context.Context) (n neededPoints, err error) {
	if n.oldest, err = inv.First(ctx, inv.kept.From); err != nil {
		return n, err
	}
	n.oldest.Needs = min(n.oldest.Needs, inv.kept.From)
	numbers := slices.Clone(inv.kept.Thinned)
	if inv.kept.Exact > 0 {
		numbers = append(numbers, inv.kept.Exact)
	}
	single, err := inv.headers(ctx, numbers)
	n.add(single...)
	return n, err
}

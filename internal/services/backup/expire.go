package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// ExpireOptions configure Expire.
type ExpireOptions struct {
	Keep     time.Duration // 0: that of the writer
	Plan     bool          // change nothing
	Progress func(done, total int)

	awaitProof bool // the caller reads restore points in full (--prove); otherwise expiry does so when it needs to
}

// Expired is what Expire has deleted, or would delete.
type Expired struct {
	Oldest          format.Header // all points from this one on are kept
	Points, Objects int           // the objects include the points
	Bytes           int64
	Thinned         int      // points before Oldest that --thin keeps
	Locked          int      // obsolete objects that Object Lock still protects
	Spared          []string // why some points are kept beyond their retention
}

// Expire deletes the objects that no retained restore point needs. It keeps the newest exact point, and the points within Keep of the newest
// one that is not partial, so a stopped backup loses nothing. It may run concurrently with the writer, and continues after an interruption.
func Expire(ctx context.Context, s store.Store, o ExpireOptions) (*Expired, error) {
	if o.Keep != 0 && o.Keep < MinKeep {
		return nil, errShortKeep
	}
	inv, err := takeInventory(ctx, s)
	if err != nil {
		return nil, err
	}
	return inv.expire(ctx, o)
}

func (inv *inventory) expire(ctx context.Context, o ExpireOptions) (*Expired, error) {
	if inv.lastLoss() > 0 {
		return nil, errors.New("nothing expires while the newest point lacks objects; run `millrace backup verify`")
	}
	keep, err := inv.keep(ctx)
	if err != nil {
		return nil, err
	}
	keep = max(cmp.Or(o.Keep, keep), MinKeep)
	result := &Expired{}
	n, err := inv.horizon(ctx, keep)
	if err != nil {
		return nil, fmt.Errorf("nothing expires until the points to keep can be found: %v", err)
	}
	if n.oldest, result.Spared, err = inv.holdForProof(ctx, n.oldest, o); err != nil {
		return nil, fmt.Errorf("nothing expires without a proved point: %v", err)
	}
	kept := format.Kept{From: max(n.oldest.Number, inv.kept.From)}
	if inv.newest.LastExact < kept.From {
		kept.Exact = inv.newest.LastExact
	}
	if result.Oldest, err = inv.First(ctx, kept.From); err != nil || n.oldest.Needs <= 1 {
		return result, err
	}
	if err := inv.checkSeries(ctx, n.oldest); err != nil {
		return nil, err
	}
	thinned, periods, err := inv.thinned(ctx, kept, n.oldest, keep)
	if err != nil {
		return nil, err
	}
	n.add(thinned...)
	for _, h := range thinned {
		kept.Thinned = append(kept.Thinned, h.Number)
	}
	ranges, err := inv.spare(ctx, n, periods, o)
	if err != nil {
		return nil, err
	}
	for _, s := range ranges {
		n.add(format.Header{Number: s.last, Needs: s.after.Needs})
		result.Spared = append(result.Spared, s.why.Error())
		for _, number := range inv.kept.Thinned { // `verify` goes on reporting them
			if s.after.Number < number && number <= s.last {
				kept.Thinned = append(kept.Thinned, number)
			}
		}
	}
	kept.Thinned = slices.Compact(slices.Sorted(slices.Values(kept.Thinned)))
	result.Thinned, result.Spared = len(kept.Thinned), slices.Compact(result.Spared)
	obsolete, err := inv.obsolete(ctx, result, n)
	if err != nil {
		return nil, err
	}
	if !o.Plan && kept.Key() != inv.kept.Key() && len(obsolete) > 0 {
		if _, err := inv.Store.Put(ctx, kept.Key(), kept.Encode()); err != nil && !errors.Is(err, store.ErrExists) {
			return nil, err
		}
		inv.kept = kept
	}
	remove := func(ctx context.Context, object store.Object) (_ struct{}, err error) {
		if !o.Plan {
			err = inv.Store.Delete(ctx, object.Ref)
		}
		return struct{}{}, err
	}
	return result, parallel.Ahead(ctx, obsolete, requestsAtOnce, remove, func(object store.Object, _ struct{}, err error) error {
		if err != nil {
			return err
		}
		if strings.HasPrefix(object.Key, format.PointsFolder) && !object.DeleteMarker {
			result.Points++
		}
		result.Objects, result.Bytes = result.Objects+1, result.Bytes+object.Size
		if o.Progress != nil {
			o.Progress(result.Objects, len(obsolete))
		}
		return nil
	})
}

// horizon finds the points to keep. The last old point that is not partial stays, because a restore to the beginning of the period
// takes it.
func (inv *inventory) horizon(ctx context.Context, keep time.Duration) (n neededPoints, err error) {
	if n.oldest, err = inv.lastOld(ctx, inv.newest.LastLoose, keep); err != nil || n.oldest.Number == 0 {
		return n, err
	}
	// A leap of the clock looks like a pause, and a directory has the writer's clock. It must not expire all points at once.
	if i, _ := inv.Search(n.oldest.Number); inv.Points[i+1].Modified.Sub(inv.Points[i].Modified) > keep {
		if n.oldest, err = inv.lastOld(ctx, n.oldest.Number, keep); err != nil {
			return n, err
		}
	}
	if h, err := inv.Header(ctx, n.oldest.LastLoose); err == nil {
		n.oldest = h
	} else if _, listed := inv.Search(n.oldest.LastLoose); listed {
		return n, err
	}
	if exact := inv.newest.LastExact; 0 < exact && exact < n.oldest.Number {
		n.single, err = inv.headers(ctx, []int64{exact})
	}
	return n, err
}

// lastOld returns the last point that had an age when a later one was written, by the clocks of both the store and the writer.
// Without one it returns the zero header.
func (inv *inventory) lastOld(ctx context.Context, later int64, age time.Duration) (h format.Header, err error) {
	i, ok := inv.Search(later)
	if !ok {
		return h, nil
	}
	if h, err = inv.Header(ctx, later); err != nil {
		return h, err
	}
	old, limit := *inv.Backup, inv.Points[i].Modified.Add(-age)
	old.Points = old.Points[:slices.IndexFunc(old.Points, func(l format.Listed) bool { return l.Modified.After(limit) })]
	h, _, err = old.Last(ctx, h.Time.Add(-age))
	return h, err
}

// obsolete lists all versions of the objects whose point is not needed. Points come first, so that none outlives its packs,
// and erasures come last.
func (inv *inventory) obsolete(ctx context.Context, result *Expired, needed neededPoints) (all []store.Object, err error) {
	lock, err := inv.Store.Retention(ctx)
	if err != nil && !errors.Is(err, store.ErrDenied) {
		return nil, err
	}
	firstNeeded := needed.runs(inv.newest.Number)[0][0]
	for _, folder := range []string{format.PointsFolder, format.PacksFolder, format.SettingsFolder, format.KeptFolder, format.CheckPrefix,
		format.ErasuresFolder} {
		objects, err := inv.Store.List(ctx, folder)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			switch n := format.NumberOf(o.Key); {
			case n == 0 || needed.has(n) || o.Key == inv.proof.Object.Key: // the proof says when the next one is due
			case folder == format.ErasuresFolder && n >= firstNeeded: // an earlier pack may have the erased values
			case lock > 0 && !o.DeleteMarker && time.Since(o.Modified) < lock+clockSkewMax:
				result.Locked++
			default:
				all = append(all, o)
			}
		}
	}
	return inv.spareTwins(ctx, needed, all)
}

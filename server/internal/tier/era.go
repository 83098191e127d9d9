package tier

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Era identifies one of a partition's directories in object storage. A partition gets a new directory whenever all its objects are discarded, so
// a deletion that arrives late names no object that is needed.
//
//	<partition>/                                     the zero value
//	<partition>.copy/<generation>/
//	<partition>.period/<period>/
//	<partition>.period/<period>.copy/<generation>/
type Era struct {
	Period     int64 // how often tiered storage was turned on again
	Generation int64 // of a partition that was tiered as a cluster link's copy; otherwise 0
}

const (
	periodsSuffix = ".period/"
	copiesSuffix  = ".copy/"
)

// dir returns what follows the partition's number in the names of the era's objects.
func (e Era) dir() (dir string) {
	if e.Period != 0 {
		dir = periodsSuffix + strconv.FormatInt(e.Period, 10)
	}
	if e.Generation != 0 {
		dir += copiesSuffix + strconv.FormatInt(e.Generation, 10)
	}
	return dir + "/"
}

// parseEra is the reverse of dir. It takes the rest of an object's name too.
func parseEra(name string) (e Era, ok bool) {
	rest := name
	number := func(suffix string) int64 {
		digits, found := strings.CutPrefix(rest, suffix)
		if !found {
			return 0
		}
		rest = strings.TrimLeft(digits, "0123456789")
		n, _ := strconv.ParseInt(digits[:len(digits)-len(rest)], 10, 64) // the comparison below refuses what is no number
		return n
	}
	e.Period = number(periodsSuffix)
	e.Generation = number(copiesSuffix)
	return e, strings.HasPrefix(name, e.dir())
}

// precedes reports whether an era's objects were given up before another era began. A link may copy a deleted topic again, with the
// same id: its periods then count from 0, and only the generation shows that it is later.
func (e Era) precedes(later Era) bool {
	if e.Period == later.Period {
		return 0 < e.Generation && e.Generation < later.Generation
	}
	return e.Period < later.Period && e.Generation <= later.Generation
}

// DeleteEarlierEras deletes the objects of earlier periods and generations. A former leader that calls it late leaves later ones alone.
func (p *Partition) DeleteEarlierEras(ctx context.Context) error {
	var dirs []string
	switch {
	case p.era.Period != 0:
		dirs = []string{"/", copiesSuffix, periodsSuffix}
	case p.era.Generation != 0:
		dirs = []string{copiesSuffix}
	}
	for _, dir := range dirs {
		err := p.t.deleteAll(ctx, p.name+dir, func(key string) bool {
			e, ok := parseEra(strings.TrimPrefix(key, p.name))
			return ok && e.precedes(p.era)
		})
		if err != nil {
			return p.fail("delete the earlier objects of", err)
		}
	}
	return nil
}

// Delete deletes all that the store has of the partition up to this era, loaded or not.
func (p *Partition) Delete(ctx context.Context) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	if p.Loaded() {
		p.view.Store(&view{start: -1})
	}
	p.objects = listing{}
	var keys []string
	err := p.t.options.Store.List(ctx, p.dir, func(o Object) error {
		keys = append(keys, o.Key)
		return nil
	})
	if err == nil {
		err = p.t.deleteKeys(ctx, keys)
	}
	if err != nil {
		return p.fail("delete the tiered segments of", err)
	}
	return p.DeleteEarlierEras(ctx)
}

// deleteAll deletes the objects whose names begin with a prefix, and that doomed accepts.
func (t *Tier) deleteAll(ctx context.Context, prefix string, doomed func(key string) bool) error {
	const atOnce = 1000
	var keys []string
	err := t.options.Store.List(ctx, prefix, func(o Object) error {
		if !doomed(o.Key) {
			return nil
		}
		if keys = append(keys, o.Key); len(keys) >= atOnce {
			full := keys
			keys = nil
			return t.deleteKeys(ctx, full)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.deleteKeys(ctx, keys)
}

// deleteKeys deletes objects, first those that make segments count: a partition that is half gone may be loaded. It changes keys.
func (t *Tier) deleteKeys(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	indexes := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !strings.HasSuffix(key, indexSuffix) })
	others := slices.DeleteFunc(keys, func(key string) bool { return strings.HasSuffix(key, indexSuffix) })
	return errors.Join(t.options.Store.Delete(ctx, indexes...), t.options.Store.Delete(ctx, others...))
}

package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Retention is what a partition keeps.
type Retention struct {
	Now        time.Time
	Ms         int64 // how old records may get; negative: without a limit
	Bytes      int64 // of all the log, in the store and on the disk; negative: without a limit
	LocalBytes int64 // what the disk has behind End
}

// litterAge is how long objects that nothing reads stay: leaders of earlier epochs may be at work, and a listing may have been wrong.
const litterAge = 24 * time.Hour

// due counts the pieces, the oldest first, that retention does not keep.
func (v *view) due(r Retention) (n int) {
	excess := v.size + r.LocalBytes - r.Bytes
	for _, p := range v.row {
		old := r.Ms >= 0 && r.Now.UnixMilli()-p.newest > r.Ms
		large := r.Bytes >= 0 && excess >= p.bytes()
		if !old && !large {
			break
		}
		excess -= p.bytes()
		n++
	}
	return n
}

// Retain deletes what retention does not keep, and what earlier calls could not delete. It returns Start, also with an error.
func (p *Partition) Retain(ctx context.Context, r Retention) (start int64, err error) {
	if err := p.begin(ctx); err != nil {
		return p.Start(), err
	}
	defer p.done()
	v := p.view.Load()
	if v == nil {
		return -1, p.fail("delete old segments of", errNotLoaded)
	}
	if n := v.due(r); n > 0 {
		err = p.advance(ctx, v.row[n-1].to)
	} else if p.untidy {
		err = p.advance(ctx, v.floor)
	}
	if err == nil && p.epoch >= 0 && r.Now.Sub(p.cleaned) >= litterAge {
		err = p.clean(ctx, r.Now)
	}
	if err != nil {
		err = p.fail("delete old segments of", err)
	}
	return p.Start(), err
}

// AdvanceStart deletes what lies below an offset, as DeleteRecords asks. When it returns nil, it stays deleted.
func (p *Partition) AdvanceStart(ctx context.Context, offset int64) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	v := p.view.Load()
	if v == nil {
		return p.fail("delete records of", errNotLoaded)
	}
	if err := p.advance(ctx, max(offset, v.floor)); err != nil {
		return p.fail("delete records of", err)
	}
	return nil
}

// advance deletes the segments below an offset. Where a segment that stays begins below it, an object says so.
func (p *Partition) advance(ctx context.Context, offset int64) error {
	p.untidy = true
	v := p.view.Load()
	next := newView(v.row, v.epochs, offset)
	needed := make(map[*segment]bool, len(next.row))
	begin := offset
	for _, piece := range next.row {
		needed[piece.segment] = true
		begin = min(begin, piece.base)
	}
	// Those that others cover go, too, since the next leader would find that the log starts with them.
	gone := func(s *segment) bool { return !needed[s] && s.base < offset }
	var doomed []*segment
	for _, s := range p.segments {
		if gone(s) {
			doomed = append(doomed, s)
		}
	}
	// Segments of several leaders may be of several branches, and an interrupted deletion must not uncover another branch.
	if begin < offset || slices.ContainsFunc(doomed, func(s *segment) bool { return s.copied != doomed[0].copied }) {
		if err := p.keepStart(ctx, offset); err != nil {
			return err
		}
	}
	if offset > v.floor {
		p.view.Store(next)
	}
	if err := p.remove(ctx, doomed); err != nil {
		return err
	}
	p.segments = slices.DeleteFunc(p.segments, gone)
	// A start is of use while a segment begins below it.
	var old []string
	stale := func(start int64) bool { return start != offset || begin >= offset }
	for _, start := range p.starts {
		if stale(start) {
			old = append(old, startKey(p.dir, start))
		}
	}
	// They may be gone even after an error. Those that are not, clean finds, but Upload must know of those above the floor.
	p.starts = slices.DeleteFunc(p.starts, func(start int64) bool { return stale(start) && start <= offset })
	if len(old) > 0 {
		if err := p.t.options.Store.Delete(ctx, old...); err != nil {
			return err
		}
	}
	p.starts, p.untidy = slices.DeleteFunc(p.starts, stale), false
	return nil
}

// remove deletes the objects of segments, first those that make them count. Those of earlier leaders go before those of later ones,
// which may cover records that an unclean election took out of the log: they must not be read again when this is interrupted.
func (p *Partition) remove(ctx context.Context, segments []*segment) error {
	segments = slices.Clone(segments)
	slices.SortStableFunc(segments, func(a, b *segment) int { return cmp.Compare(a.copied, b.copied) })
	var logs, indexes []string
	for i, s := range segments {
		logs, indexes = append(logs, s.key(logSuffix)), append(indexes, s.key(indexSuffix))
		if i+1 == len(segments) || segments[i+1].copied != s.copied {
			if err := p.t.options.Store.Delete(ctx, indexes...); err != nil {
				return err
			}
			indexes = nil
		}
	}
	if len(logs) == 0 {
		return nil
	}
	return p.t.options.Store.Delete(ctx, logs...)
}

// clean deletes objects that nothing reads: of copies that were never finished, and segments that others cover, that contradict the log,
// or that lie before a hole. Those of later leaders are not this node's to judge.
func (p *Partition) clean(ctx context.Context, now time.Time) error {
	found, err := p.list(ctx)
	if err != nil {
		return err
	}
	needed := make(map[string]bool)
	for _, piece := range p.view.Load().row {
		needed[piece.key("")] = true
	}
	var litter []*segment
	for _, s := range found.segments {
		if !needed[s.key("")] && s.copied <= p.epoch {
			litter = append(litter, s)
		}
	}
	if err := p.remove(ctx, litter); err != nil {
		return err
	}
	var halves []string
	for _, o := range found.halves {
		s, _, _ := parseKey(p.dir, strings.TrimPrefix(o.Key, p.dir))
		if s.copied <= p.epoch && now.Sub(o.Modified) >= litterAge {
			halves = append(halves, o.Key)
		}
	}
	if len(halves) > 0 {
		if err := p.t.options.Store.Delete(ctx, halves...); err != nil {
			return err
		}
	}
	p.segments = slices.DeleteFunc(p.segments, func(s *segment) bool { return !needed[s.key("")] })
	p.cleaned = now
	p.starts, p.untidy = found.starts, len(found.starts) > 0
	return nil
}

// Delete deletes all that the store has of the partition, loaded or not, for the leader of an epoch. It deletes nothing if a later
// leader has stored a segment: that one has tiered the partition again, and may rely on the older objects, too.
func (p *Partition) Delete(ctx context.Context, epoch int32) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	if p.Loaded() {
		p.view.Store(newView(nil, nil, 0))
	}
	p.segments, p.starts = nil, nil
	var keys []string
	later := false
	err := p.t.options.Store.List(ctx, p.dir, func(o Object) error {
		s, _, ok := parseKey(p.dir, strings.TrimPrefix(o.Key, p.dir))
		keys, later = append(keys, o.Key), later || ok && s.copied > epoch
		return nil
	})
	if err == nil && !later {
		err = p.t.deleteKeys(ctx, keys)
	}
	if err != nil {
		return p.fail("delete the tiered segments of", err)
	}
	return nil
}

// DeleteEarlierCopies deletes the objects of earlier generations. A former leader that calls it late leaves those of later ones alone.
func (p *Partition) DeleteEarlierCopies(ctx context.Context) error {
	if p.generation == 0 {
		return nil
	}
	err := p.t.deleteAll(ctx, p.copies, func(key string) bool {
		name, _, _ := strings.Cut(strings.TrimPrefix(key, p.copies), "/")
		generation, err := strconv.ParseInt(name, 10, 64)
		return err == nil && generation < p.generation
	})
	if err != nil {
		return p.fail("delete the earlier copies of", err)
	}
	return nil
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

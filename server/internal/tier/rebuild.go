package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/logged"
)

// rebuildable returns the segments in holes that have a log and no sound index, the last one first.
func (l *loader) rebuildable(holes []Hole) (all []*segment) {
	now := time.Now()
	for _, s := range l.found.segments {
		if s.size == absent || s.indexSize != absent && !l.defects.hasBadIndex(s) || !l.defects.mayRebuild(s, now) {
			continue
		}
		if slices.ContainsFunc(holes, func(h Hole) bool { return s.base < h.To && h.From < s.end }) {
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b *segment) int { return cmp.Compare(b.end, a.end) })
	return all
}

// CanRebuildIndexes reports whether RebuildIndexes has something to do.
func (p *Partition) CanRebuildIndexes() bool {
	v := p.view.Load()
	return v != nil && len(v.rebuildable) > 0
}

// RebuildIndexes rebuilds the missing indexes from their segments. Readers get the segments after the next Refresh.
func (p *Partition) RebuildIndexes(ctx context.Context, local Local) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	v := *p.view.Load()
	for _, s := range v.rebuildable {
		switch err := p.rebuildIndex(ctx, s, &v, local); {
		case unreadable(err):
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			p.t.options.Log.Error("cannot rebuild the index of a tiered segment; restore the segment's objects in the bucket",
				logged.HasOwnFinding, "partition", p.tp,
				"object", s.key(logSuffix), "err", err)
			p.defects.giveUp(s, time.Now())
		case err != nil:
			return p.fail("make an index of", err)
		default:
			p.defects.replaced(s)
			if !contradicts(s, v.epochs) { // the transactions of the segment before may end in it
				v.row = overlay(slices.Clone(v.row), s.whole())
			}
		}
	}
	return nil
}

func (p *Partition) rebuildIndex(ctx context.Context, s *segment, v *view, local Local) error {
	// A listing may have been wrong, and the leader that copied the segment knew more of its epochs.
	if b, err := p.t.options.Store.Get(ctx, s.key(indexSuffix), 0, maxProbeBytes); err == nil {
		if x, err := parseIndex(b); err == nil && x.base == s.base && x.end == s.end && x.size == s.size {
			return nil
		}
	} else if !errors.Is(err, ErrMissing) {
		return err
	}
	txns := &transactions{end: s.end, open: make(map[int64]int64)}
	x, err := p.scan(ctx, s, txns.take)
	if err != nil {
		return err
	}
	if txns.next != s.end { // consumers would skip what a segment lacks that was cut short
		return fmt.Errorf("%w: its records end at offset %d", ErrDamaged, txns.next)
	}
	if len(txns.open) > 0 && contradicts(s, v.epochs) {
		return fmt.Errorf("%w: its transactions end on another branch of the log", ErrMissing)
	}
	if err := p.findMarkers(ctx, txns, v.row, local); err != nil {
		return err
	}
	x.aborted = txns.aborted
	if len(x.epochs) > 0 && epochAt(v.epochs, x.epochs[0].Start) == x.epochs[0].Epoch {
		x.epochs = joined(v.epochs, s.base, x.epochs)
	}
	entries := x.append(nil)
	if err := p.t.put(ctx, s.key(indexSuffix), bytes.NewReader(entries), int64(len(entries))); err != nil {
		return err
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	p.t.options.Log.Warn("rebuilt the index of a tiered segment, which was missing or corrupt in object storage; no action is needed",
		"partition", p.tp, "object", s.key(indexSuffix))
	return nil
}

// maxProbeBytes is how much is read of an index whose size is unknown. That is space for 170,000 aborted transactions.
const maxProbeBytes = 4 << 20

// scan reads a segment in the store from its beginning, past the cache.
func (p *Partition) scan(ctx context.Context, s *segment, visit func(batch []byte) error) (*index, error) {
	log := &Segment{Base: s.base, End: s.end, Size: s.size, Log: objectReader{ctx, p.t, s.key(logSuffix)}}
	x, _, err := survey(ctx, log, p.t.chunkBytes, visit)
	return x, err
}

type objectReader struct {
	ctx context.Context
	t   *Tier
	key string
}

func (r objectReader) ReadAt(p []byte, at int64) (int, error) {
	if err := r.t.chunks.fetches.spend(r.ctx, int64(len(p))); err != nil {
		return 0, err
	}
	b, err := r.t.options.Store.Get(r.ctx, r.key, at, int64(len(p)))
	if err == nil && len(b) < len(p) {
		err = fmt.Errorf("%w: %w", ErrDamaged, io.ErrUnexpectedEOF)
	}
	return copy(p, b), err
}

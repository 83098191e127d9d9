package tier

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/logged"
)

const (
	// A leader lists its objects again after listEvery, and after listAgainEvery while something is missing.
	listEvery      = 24 * time.Hour
	listAgainEvery = time.Minute
	// rebuildInterval is the pause after a failed attempt to rebuild a segment's index. Each attempt downloads the segment.
	rebuildInterval = time.Hour
)

// defects records the defects that a partition has found in its objects.
type defects struct {
	suspect atomic.Bool // the store may differ from the last listing

	mu       sync.Mutex
	listedAt time.Time
	holes    []Hole               // those of the view
	bad      map[string]bool      // the indexes that could not be read, by their names
	tried    map[string]time.Time // when an index could not be made
	// damaged are the offsets from which a read has failed its checksum, ascending. hasDamage is true while there are any.
	damaged   []int64
	hasDamage atomic.Bool
	// mismatches are sound batches that differ from the leader's, by their offsets (mismatch.go).
	mismatches map[int64]mismatch
}

// maxDamaged bounds the damaged offsets that a partition remembers.
const maxDamaged = 16

// noteDamage reports an offset that a reader or an audit did not get past, until a read covers it. next is the offset behind what was read.
func (p *Partition) noteDamage(offset, next int64, err error) {
	f := &p.defects
	if err == nil && !f.hasDamage.Load() || err != nil && !errors.Is(err, ErrDamaged) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	at, known := slices.BinarySearch(f.damaged, offset)
	switch {
	case err == nil:
		f.damaged = slices.DeleteFunc(f.damaged, func(damaged int64) bool { return offset <= damaged && damaged < next })
	case !known && len(f.damaged) < maxDamaged:
		f.damaged = slices.Insert(f.damaged, at, offset)
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		p.t.options.Log.Error("a tiered segment is corrupt; consumers get an error at this offset until you restore the object",
			logged.HasOwnFinding, "partition", p.tp, "offset", offset, "directory", p.dir, "err", err)
	}
	f.hasDamage.Store(len(f.damaged) > 0)
}

// ofRead notes an error of a read, and returns it.
func (f *defects) ofRead(err error) error {
	if errors.Is(err, ErrMissing) {
		f.suspect.Store(true)
	}
	return err
}

// ofIndex notes an error of a segment's index, and returns it.
func (f *defects) ofIndex(s *segment, err error) error {
	if !unreadable(err) {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bad == nil {
		f.bad = make(map[string]bool)
	}
	f.bad[s.key(indexSuffix)] = true
	f.suspect.Store(true)
	return err
}

func (f *defects) hasBadIndex(s *segment) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.bad) > 0 && f.bad[s.key(indexSuffix)]
}

// replaced notes that a segment has a sound index.
func (f *defects) replaced(s *segment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.bad, s.key(indexSuffix))
}

// giveUp leaves a segment alone for a while.
func (f *defects) giveUp(s *segment, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tried == nil {
		f.tried = make(map[string]time.Time)
	}
	f.tried[s.key(indexSuffix)] = now
}

func (f *defects) mayRebuild(s *segment, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, tried := f.tried[s.key(indexSuffix)]
	return !tried || now.Sub(at) >= rebuildInterval
}

func (f *defects) listed(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.listedAt = now
}

// ListingDue reports whether it is time for Refresh.
func (p *Partition) ListingDue(now time.Time) bool {
	f := &p.defects
	f.mu.Lock()
	defer f.mu.Unlock()
	age := now.Sub(f.listedAt)
	return age >= listEvery || age >= listAgainEvery && (len(f.holes) > 0 || f.suspect.Load())
}

// Holes returns the holes in ascending order, and then the offsets with damage or with another batch than the leader's.
func (p *Partition) Holes() []Hole {
	p.defects.mu.Lock()
	defer p.defects.mu.Unlock()
	holes := slices.Clone(p.defects.holes)
	for _, offset := range p.defects.offsets() {
		holes = append(holes, Hole{offset, offset + 1})
	}
	return holes
}

// publish shows a view to readers, and logs the holes that are new. The caller has the turn.
func (p *Partition) publish(v *view) {
	p.defects.mu.Lock()
	holes, before := v.holes(), p.defects.holes
	p.defects.holes = holes
	p.defects.damaged = slices.DeleteFunc(p.defects.damaged, func(offset int64) bool { return offset < v.start })
	p.defects.pruneMismatches(v)
	p.defects.mu.Unlock()
	if old := p.view.Swap(v); p.StartMoved != nil && (old == nil || old.start != v.start) {
		p.StartMoved()
	}
	for _, h := range holes {
		if !slices.Contains(before, h) {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			p.t.options.Log.Error("object storage lacks records above the log start offset: tiered segments are missing from the "+
				"bucket. Consumers get an error at those offsets. Restore the missing objects to the bucket, or correct this "+
				"broker's bucket and prefix", logged.HasOwnFinding,
				"partition", p.tp, "from", h.From, "to", h.To, "directory", p.dir)
		}
	}
	if len(holes) == 0 && len(before) > 0 {
		p.t.options.Log.Info("the missing tiered segments of a partition are back in object storage", "partition", p.tp)
	}
}

// errHole is the error for an offset in a hole. It passes while an index is being made, so that consumers wait for that.
func (p *Partition) errHole(v *view, offset int64) error {
	if slices.ContainsFunc(v.rebuildable, func(s *segment) bool { return s.base <= offset && offset < s.end }) {
		return fmt.Errorf("the index of offset %d of %s is being rebuilt", offset, p.tp)
	}
	next := v.end
	if i := find(v.row, offset); i < len(v.row) {
		next = v.row[i].from
	}
	return fmt.Errorf("%w: object storage lacks the offsets %d to %d of %s", ErrDamaged, offset, next-1, p.tp)
}

// errBehindEnd is the error for an offset that the local log has given up since the last listing, although the row lacks it.
func (p *Partition) errBehindEnd(offset int64) error {
	p.defects.suspect.Store(true)
	return fmt.Errorf("it is not known yet whether object storage has offset %d of %s", offset, p.tp)
}

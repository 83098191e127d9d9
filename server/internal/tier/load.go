package tier

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/server/internal/logged"
)

// Local is a replica's local log of the partition.
type Local struct {
	Start, End  int64 // End is 0 on a new disk: nothing in the store contradicts that
	LeaderEpoch int32 // the epoch in which this replica leads
	// InitialEnd is where the log ended when the leader began to tier it, or 0 if there is no other replica.
	InitialEnd int64
	// Epochs are those of its records, and of the records below Start as far as it knows them.
	Epochs []Epoch
	// BatchAt returns the batch that has an offset, or none if it is damaged.
	BatchAt func(offset int64) ([]byte, error)
}

// EpochAt returns the leader epoch of the record at an offset, or -1 if it is unknown.
func (l Local) EpochAt(offset int64) int32 { return epochAt(l.Epochs, offset) }

// Load lists the partition's objects, and builds the view that readers use. If the stored segments contradict the local log, as after an unclean
// election, the view ends there, and the log must be uploaded again from that offset. Load deletes nothing.
func (p *Partition) Load(ctx context.Context, local Local) error { return p.load(ctx, local, false) }

// Refresh is Load for a partition that has readers. Objects that the listing lacks never move the log start offset; only a decision to delete
// does.
func (p *Partition) Refresh(ctx context.Context, local Local) error { return p.load(ctx, local, true) }

func (p *Partition) load(ctx context.Context, local Local, again bool) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	p.defects.suspect.Store(false)
	found, err := p.list(ctx, local)
	if err != nil {
		return p.fail("list the tiered segments of", err)
	}
	l := &loader{Partition: p, local: local, found: found, knewEarlierEpochs: local.EpochAt(local.Start-1) >= 0}
	l.indexed = slices.DeleteFunc(byLeader(found.segments), func(s *segment) bool { return s.indexSize == absent })
	if again {
		l.before = p.view.Load()
	}
	v, err := l.build(ctx)
	if err == nil {
		err = l.markBranch(ctx, v)
	}
	if err != nil {
		return p.fail("load the tiered segments of", err)
	}
	if !again {
		l.warnOfGuessedStart(v, local)
		p.trimmed.firstLeader.Store(len(found.segments) == 0 && len(found.marks) == 0 && !l.knewEarlierEpochs)
		// A start above this leader's is one that it drops. It then uploads records that the former leader has deleted, as the first does.
		keptStart := func(m mark) bool { return m.suffix == startSuffix && m.offset <= max(local.Start, v.floor.offset) }
		if len(found.segments) == 0 && !slices.ContainsFunc(found.marks, keptStart) {
			p.trimmed.bound.Store(local.InitialEnd)
		}
	}
	p.trimmed.bounded.Store(slices.ContainsFunc(found.marks, mark.isBound))
	p.objects, p.epoch, p.untidy, p.startAged = l.found, local.LeaderEpoch, true, true
	p.publish(v)
	p.defects.listed(time.Now())
	return nil
}

// ReusedEpoch returns the latest leader epoch, from the given one on, that has stored what a log with that end lacks, or -1. A current
// leader finds none, unless its node and the controllers have started on older copies of their disks.
func (p *Partition) ReusedEpoch(ctx context.Context, epoch int32, end int64) (latest int32, err error) {
	if err := p.begin(ctx); err != nil {
		return -1, err
	}
	defer p.done()
	latest = -1
	for _, s := range p.objects.segments {
		if s.copied >= epoch && (s.end > end || s.complete() && s.end > p.contradicted) {
			latest = max(latest, s.copied)
		}
	}
	for _, m := range p.objects.marks {
		if by := max(m.leader, m.writer); m.leader >= 0 && by >= epoch && m.offset > end {
			latest = max(latest, by)
		}
	}
	return latest, nil
}

// loader makes a view of one listing.
type loader struct {
	*Partition
	local   Local // its epochs grow backwards by what indexes tell
	found   listing
	indexed []*segment // those with an index, in the order in which they were copied
	before  *view      // nil unless readers have seen one
	// knewEarlierEpochs is true if the local log itself has epochs below its start.
	knewEarlierEpochs bool
}

func (l *loader) build(ctx context.Context) (*view, error) {
	if l.local.End == 0 {
		if err := l.adoptLatestBranch(ctx); err != nil {
			return nil, err
		}
	}
	below, err := l.rowBelow(ctx)
	if err != nil {
		return nil, err
	}
	v := &view{localStart: l.local.Start}
	stored, err := l.findFloor(ctx, v)
	if err != nil {
		return nil, err
	}
	within, err := l.rowWithin(ctx, max(l.local.Start, v.floor.offset))
	if err != nil {
		return nil, err
	}
	row := merged(append(below, within...))
	if v.start = v.floor.offset; !stored {
		v.start = l.firstOffset(from(row, v.floor.offset), v.floor.offset)
	}
	if l.before != nil && l.before.start >= 0 && (v.start < 0 || v.start > l.before.start) {
		v.start = max(l.before.start, v.floor.offset)
	}
	if v.start < 0 && l.storedElsewhere() {
		v.start = l.local.Epochs[0].Start // all that the local log has given up is a hole
	}
	if v.start < 0 && !l.trimmedHere() {
		return v, nil
	}
	v.end = l.local.Start
	v = v.with(row)
	if holes := v.holes(); len(holes) > 0 && l.t.broken(BeginsBehindHoles) {
		v = v.raised(floor{holes[len(holes)-1].To, -1, l.local.LeaderEpoch})
	}
	// The gap need not show yet: the first leader's start may still be on its way.
	if v.floor.offset < l.local.Start && l.trimmedHere() {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.t.options.Log.Warn("local retention deleted records before they were uploaded to object storage; advancing the log start "+
			"offset past them. Those records are lost; check for earlier upload errors", "partition", l.tp, "start", l.local.Start)
		// The deleted records precede the log's first epoch. Segments of later epochs are of a dropped branch, and stay.
		v = v.raised(floor{l.local.Start, l.local.EpochAt(l.local.Start - 1), max(0, l.local.EpochAt(l.local.Start))})
	}
	if end := l.trimmedGapEnd(v); end > 0 {
		if l.before == nil {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			l.t.options.Log.Warn("the broker is advancing the log start offset past a gap in the tiered log. Retention on a replica "+
				"had deleted records before the topic was tiered, so those records were never uploaded. No action is needed",
				"partition", l.tp, "start", end)
		}
		v.start = end
		v = v.with(v.row)
	}
	v.epochs = l.local.Epochs[:len(l.local.Epochs)-countFrom(l.local.Epochs, v.end)]
	v.rebuildable = l.rebuildable(v.holes())
	return v, nil
}

// storedElsewhere reports whether the records below the local log are in another location than this broker's. Readers must then not
// skip them. No single sign proves that: two locations may be spellings of one store, and a follower also keeps the epochs below its
// start if it has learned of an earlier deletion only after the topic was tiered.
func (l *loader) storedElsewhere() bool {
	differs := l.t.options.LocationDiffers
	return len(l.found.segments) == 0 && len(l.found.marks) == 0 && l.knewEarlierEpochs && l.era == Era{} && differs != nil && differs()
}

// warnOfGuessedStart logs a start that no object confirms. The store may have lost the oldest segments together with the start.
func (l *loader) warnOfGuessedStart(v *view, local Local) {
	start := v.start
	if start < 0 && l.local.EpochAt(l.local.Start-1) >= 0 { // the log was tiered when it deleted its beginning, and the store has nothing
		start = l.local.Start
	}
	hasFloor, hasAnchor := l.found.hasMark(floorSuffix), slices.Contains(l.found.marks, anchor)
	neverMoved := start == 0 && !hasFloor && !hasAnchor
	confirmed := l.found.hasStart() || hasFloor && hasAnchor || l.trimmedHere()
	if start < 0 || neverMoved || confirmed {
		return
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.t.options.Log.Warn("object storage has no .start object, which stores a tiered partition's log start offset, so the oldest tiered "+
		"record becomes the start. This is expected after an upgrade or after re-enabling tiering; otherwise check whether objects were "+
		"deleted from the bucket", "partition", l.tp, "start", start, "directory", l.dir)
	if report := l.t.options.StartGuessed; report != nil {
		// In a later era, the log's epochs may be left from an earlier one. A floor at the start explains them too.
		report(l.tp, start, local.EpochAt(start-1) >= 0 && l.era == Era{} && !slices.ContainsFunc(l.found.marks, func(m mark) bool {
			return m.suffix == floorSuffix && m.offset >= start
		}))
	}
}

// findFloor sets the floor of a view. stored says that the partition begins exactly there.
func (l *loader) findFloor(ctx context.Context, v *view) (stored bool, err error) {
	if l.before != nil {
		v.floor, stored = l.before.floor, l.before.decided()
	}
	for _, m := range l.found.marks {
		to, err := l.deletedBy(ctx, m)
		if err != nil {
			return false, err
		}
		if to == 0 || to < v.floor.offset {
			continue
		}
		if to > v.floor.offset {
			v.floor, stored = floor{to, l.local.EpochAt(to - 1), 0}, false
		}
		if to == m.offset && v.floor.epoch < 0 {
			v.floor.epoch = m.epoch
		}
		if m.leader == unsigned {
			v.floor.leader = l.local.LeaderEpoch
			continue
		}
		v.floor.leader = max(v.floor.leader, min(m.leader, l.local.LeaderEpoch))
		// A floor may lie below a start that no leader has decided.
		stored = stored || m.suffix != floorSuffix || slices.ContainsFunc(l.found.marks, mark.isDecidedStart)
	}
	return stored, nil
}

// deletedBy returns the offset below which a mark has deleted the records of the local log's branch.
//
// A start of another branch has deleted this branch's segments too, as far as its leader could know them. It does not apply to what the
// local log still has, nor to the records of later leaders, which reuse its offsets. Once it is dropped, it applies to another branch
// only for a replica that has missed all leaders since.
func (l *loader) deletedBy(ctx context.Context, m mark) (int64, error) {
	local := l.local
	later := sort.Search(len(local.Epochs), func(i int) bool { return local.Epochs[i].Epoch > m.leader })
	missedAll := l.before == nil && (later == len(local.Epochs) || local.Epochs[later].Epoch >= local.LeaderEpoch)
	switch {
	case !m.deletes():
		return 0, nil
	case m.offset <= local.End && m.epoch >= 0 && m.epoch == epochAt(local.Epochs, m.offset-1):
		return m.offset, nil
	case m.suffix == droppedSuffix && !missedAll:
		return 0, nil
	case m.offset < local.End && m.epoch < 0 && m.leader >= 0 && m.leader == epochAt(local.Epochs, m.offset):
		return m.offset, nil // its writer had nothing before the offset, so the record at the offset names the branch
	case l.t.broken(AppliesEveryStart):
		return min(m.offset, local.End), nil
	case m.leader != unsigned:
		if later < len(local.Epochs) {
			return min(m.offset, local.Start, local.Epochs[later].Start), nil
		}
	case local.Start < m.offset && m.offset <= local.End: // only a segment can tell its branch
		for _, s := range l.indexed {
			if s.base >= m.offset || s.end < m.offset {
				continue
			}
			if to, err := l.agreed(ctx, piece{s, s.base, m.offset}, local); err != nil || to == m.offset {
				return m.offset, err
			}
		}
	}
	return min(m.offset, local.Start), nil
}

// firstOffset returns where a partition begins whose start no leader has decided, or -1 if the store has no trace of it.
func (l *loader) firstOffset(row []piece, minOffset int64) int64 {
	first := int64(-1)
	for _, m := range l.found.marks {
		if m == anchor && !l.found.hasMark(floorSuffix) {
			continue
		}
		if m.suffix == startSuffix && m.leader == undecided && (first < 0 || m.offset < first) {
			first = m.offset
		}
	}
	// A segment may have records below the start that were deleted before it was copied.
	if len(row) > 0 && (first < 0 || row[0].end <= first) {
		first = row[0].from
	}
	// An earlier release leaves no start. An index that leads up to the rest shows a lost log. A log without an index shows nothing:
	// that release leaves one when a copy is interrupted, and keeps it when it deletes those records.
	at := l.local.Start
	if first >= 0 {
		at = min(at, first)
	}
	halves := slices.DeleteFunc(slices.Clone(l.found.segments), (*segment).complete)
	slices.SortFunc(halves, func(a, b *segment) int { return cmp.Compare(b.end, a.end) })
	for _, s := range halves {
		switch {
		case s.base >= at || at > s.end || s.end != at && first >= 0 || contradicts(s, l.local.Epochs):
		case s.indexSize != absent:
			at, first = s.base, s.base
		case s.end == at && at > minOffset:
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			l.t.options.Log.Warn("the index object of a tiered segment is missing from the bucket. Consumers cannot read the segment, "+
				"and retention does not delete it. Unless its records were deleted on purpose, restore the index object", logged.TieredIndexMissing,
				"partition", l.tp, "object", s.key(logSuffix))
		}
	}
	if first < 0 {
		return -1
	}
	return max(at, minOffset)
}

// rowWithin returns the row from an offset of the local log on. It ends before the first offset that the store lacks, or has of another
// branch. The rest is copied again, also where it agrees, so that the latest copy is of this branch.
func (l *loader) rowWithin(ctx context.Context, at int64) ([]piece, error) {
	row := from(resolve(slices.DeleteFunc(slices.Clone(l.indexed), func(s *segment) bool { return !s.complete() || s.end <= at })), at)
	for i, piece := range row {
		if piece.from > at {
			row = row[:i]
			break
		}
		to, err := l.agreed(ctx, piece, l.local)
		if err != nil {
			return nil, err
		}
		if l.doomed(piece.segment) {
			to = piece.from
		}
		if to < piece.to {
			row = truncateAt(row, i, to, l.local)
			break
		}
		at = piece.to
	}
	for n := len(row); n > 0; n = len(row) { // a segment with a bad index is copied again
		_, err := l.epochsOf(ctx, row[n-1].segment)
		if err == nil {
			break
		}
		if !unreadable(err) {
			return nil, err
		}
		row = truncateAt(row, n-1, row[n-1].from, l.local)
	}
	checked, err := l.checkLastBatch(ctx, slices.Clone(row), l.local)
	if l.contradicted = math.MaxInt64; !slices.Equal(checked, row) {
		l.contradicted = l.local.Start
	}
	return checked, err
}

// doomed reports whether the leader of another branch may still be deleting a segment.
func (l *loader) doomed(s *segment) bool {
	return slices.ContainsFunc(l.found.marks, func(m mark) bool { return m.deletes() && s.end <= m.offset && s.epoch <= m.leader })
}

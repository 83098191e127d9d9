package tier

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Before a topic is tiered, each replica applies retention by itself, so a follower's log may begin at a higher offset than the leader's. If that
// follower is elected before the records in between are uploaded, it finds a gap that is not a loss. The leader therefore marks where such logs
// begin.
//
// Only a leader that has found the store empty does so. It has made every copy itself, so it knows that no upload explains the follower's log
// start offset. For a later leader, a segment that the store has lost would look the same.
//
// That leader does not know the start of a replica that is down, and an election may overtake a mark. So before it stores anything else, it marks
// the end of its own log as a bound: no replica begins at a higher offset. A bound is weaker evidence than a follower's start, so it deletes
// nothing. The partition merely begins after the gap, and an undecided .start there tells that to later leaders.

// boundEpoch distinguishes a bound from the mark of a follower's log start offset. Earlier releases ignore such a mark, and delete it when the
// copy has passed it.
const boundEpoch = -2

func boundMark(offset int64) mark {
	return mark{suffix: trimmedSuffix, offset: offset, leader: undecided, epoch: boundEpoch}
}

func (m mark) isBound() bool { return m == boundMark(m.offset) }

// storeBound writes the bound, before the partition's first .start object. The caller has the turn.
func (p *Partition) storeBound(ctx context.Context, start int64) error {
	bound := p.trimmed.bound.Load()
	if bound <= start || p.trimmed.boundStored {
		return nil
	}
	p.trimmed.bounded.Store(true) // it may be there even after an error
	if err := p.storeMark(ctx, boundMark(bound)); err != nil {
		return err
	}
	p.trimmed.boundStored = true
	return nil
}

// Retainable returns the offset below which local retention may delete. While a bound is stored, the last copied segment stays on the
// disks. Without that: 1. the logs begin where it ends, 2. the store loses it, 3. the next leader takes the hole for a harmless gap.
func (p *Partition) Retainable() int64 {
	v := p.view.Load()
	switch {
	case v == nil:
		return 0
	case len(v.row) == 0:
		return v.floor.offset
	case p.trimmed.bounded.Load():
		return v.row[len(v.row)-1].from
	}
	return v.end
}

// MarkTrimmed notes that a follower's log begins at an offset that the copy has not reached. It does not wait for an upload.
func (p *Partition) MarkTrimmed(ctx context.Context, offset int64) error {
	m := undecidedMark(trimmedSuffix, offset)
	if offset == p.trimmed.bound.Load() { // they have one name
		m = boundMark(offset)
	}
	if !p.trimmed.firstLeader.Load() || p.trimmed.has(m) {
		return nil
	}
	if err := p.writeMark(ctx, m); err != nil {
		return p.fail("mark the start of a follower of", err)
	}
	p.trimmed.add(m)
	return nil
}

// trimmedMarks are those that this leader has written, and that the copy has not reached.
type trimmedMarks struct {
	firstLeader atomic.Bool  // at the start of this leadership, neither the store nor the log showed an earlier copy
	bound       atomic.Int64 // of this leader, or 0
	boundStored bool         // the turn guards it
	bounded     atomic.Bool  // the store may have a bound

	mu      sync.Mutex
	written []mark
}

func (t *trimmedMarks) has(m mark) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.written, m)
}

func (t *trimmedMarks) add(m mark) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written = append(t.written, m)
}

// passTrimmed has the marks removed that the copy has reached. The caller has the turn.
func (p *Partition) passTrimmed(end int64) {
	t := &p.trimmed
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.written {
		if !slices.Contains(p.objects.marks, m) {
			p.objects.marks = append(p.objects.marks, m)
		}
	}
	t.written = slices.DeleteFunc(t.written, func(m mark) bool { return m.offset <= end })
	if p.objects.hasMark(trimmedSuffix) {
		p.untidy = true
	}
}

// trimmedHere reports whether such a gap precedes the log. The answer deletes the segments before it, and a store that has lost every
// object looks empty too. So the log must begin exactly at the mark, it must not have been tiered when it got that start (it would have
// kept the epochs below), and no copy may have come that far.
func (l *loader) trimmedHere() bool {
	start := l.local.Start
	marked := slices.Contains(l.found.marks, undecidedMark(trimmedSuffix, start))
	copied := slices.ContainsFunc(l.found.segments, func(s *segment) bool { return s.base < start && start <= s.end })
	return marked && !l.knewEarlierEpochs && !copied
}

// trimmedGapEnd returns the offset up to which a replica's own retention explains the holes of a view, or 0. That may be inside a hole.
func (l *loader) trimmedGapEnd(v *view) (end int64) {
	start := l.local.Start
	copied := slices.ContainsFunc(l.found.segments, func(s *segment) bool { return s.base <= start && start <= s.end })
	for _, h := range v.holes() {
		for _, m := range l.found.marks {
			to := min(m.offset, h.To)
			explains := m.isUndecidedStart() || m.isBound() && to == start && !copied
			wasReadable := l.before != nil && l.before.start >= 0 && to > l.before.start
			if explains && to > h.From && !wasReadable {
				end = max(end, to)
			}
		}
	}
	return end
}

package tier

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Before a topic is tiered, each replica applies retention by itself, so a follower's log may begin behind the leader's. If it leads
// before the records between them are copied, it finds a gap that is no loss. The leader therefore marks where such logs begin.
//
// Only a leader that has found the store empty does so. It has made every copy itself, so it knows that none has led to that start. For
// a later leader, a segment that the store has lost would look the same.

// MarkTrimmed notes that a follower's log begins at an offset that the copy has not reached. It does not wait for an upload.
func (p *Partition) MarkTrimmed(ctx context.Context, offset int64) error {
	m := undecidedMark(trimmedSuffix, offset)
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
	firstLeader atomic.Bool // at the start of this leadership, neither the store nor the log showed an earlier copy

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

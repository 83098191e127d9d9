package segment

import "time"

// Bytes that were written or verified a moment ago are still in the page cache. Older ones may come from the disk, which may have
// corrupted them, so the log checks their CRCs before it serves them. All times here are of one monotonic clock.

// TrustPeriod is how long bytes may be served without a check after they were written or verified.
const TrustPeriod = time.Minute

// trustedRange says that the bytes between two positions were written or verified at the time since, or later.
type trustedRange struct {
	from, to int64
	since    time.Duration
}

func (r trustedRange) isValid(now time.Duration) bool {
	return r.from < r.to && now-r.since < TrustPeriod
}

// trustedBytes has the ranges of a segment that need no check. The appends are in two ranges, each of half a TrustPeriod, so that the
// newest bytes stay trusted when the older range expires.
type trustedBytes struct {
	olderAppends, newerAppends, verified trustedRange
}

func (t *trustedBytes) truncate(position int64) {
	for _, r := range [...]*trustedRange{&t.olderAppends, &t.newerAppends, &t.verified} {
		r.to = min(r.to, position)
	}
}

// HasUnverifiedBytes reports whether some of the bytes between two positions were neither written nor verified within TrustPeriod.
func (s *Segment) HasUnverifiedBytes(from, to int64, now time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range [...]trustedRange{s.trusted.verified, s.trusted.olderAppends, s.trusted.newerAppends} {
		if r.isValid(now) && r.from <= from {
			from = max(from, r.to)
		}
	}
	return from < to
}

// MarkAppended records that the bytes from a position to the end of the segment have just been appended.
func (s *Segment) MarkAppended(from int64, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &s.trusted
	if r := t.newerAppends; r.from >= r.to || r.to != from || now-r.since >= TrustPeriod/2 {
		t.olderAppends, t.newerAppends = r, trustedRange{from: from, since: now}
	}
	t.newerAppends.to = s.size
}

// MarkChecked records that the batches between two positions have just been verified. Only one range is remembered, which grows while
// reads continue each other. So consumers that catch up together share one check.
func (s *Segment) MarkChecked(from, to int64, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.trusted.verified
	if r.isValid(now) && from <= r.to && r.from <= to {
		r.from, r.to = min(r.from, from), max(r.to, to)
		return
	}
	*r = trustedRange{from: from, to: to, since: now}
}

package links

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// A failback mirror appends the records of a promoted topic to the source. Its copies have other offsets, and a restart repeats some, so
// they are recognized by their keys, values, headers and timestamps.

// maxSought limits how many records of one source partition are held in memory.
const maxSought = 1 << 17

// originalSearch looks in this cluster for the records that the source has received since the promotion.
type originalSearch struct {
	*comparison
	seed maphash.Seed
	// resume is the offset here at which the next pass begins, because a mirror keeps the order of records.
	resume int64
	// expired says that retention has deleted records that were written here. oldestMs is the timestamp of the first that is left.
	expired  bool
	oldestMs int64
	found    int // originals
}

// lateWrites reports the records that were written to the source after the promotion, unless all are a failback mirror's copies.
func (c *comparison) lateWrites(ctx context.Context, from, to int64) ([]Difference, error) {
	const reached = " reached the source after the promotion, or a forced one did not wait"
	mirrored, late, err := c.mirroredBack(ctx, from)
	if !mirrored {
		return []Difference{{c.partition, from, to - 1, amount.Of(to-from, "record") + reached}}, err
	}
	if len(late) == 0 {
		return nil, nil
	}
	first := to
	for _, e := range late {
		first = min(first, e.offset)
	}
	what := "at least " + amount.Of(int64(len(late)), "record") + reached + "; the range may also have copies of this cluster's records"
	return []Difference{{c.partition, first, to - 1, what}}, nil
}

// mirroredBack reports whether the source has copies of records that were written here since the promotion. It also returns the first
// records among them that were not written here.
func (c *comparison) mirroredBack(ctx context.Context, promotedAt int64) (bool, map[uint64]entry, error) {
	now, err := c.logs[here].ranges(ctx)
	if err != nil || int(c.partition) >= len(now) {
		return false, nil, err
	}
	ours := now[c.partition]
	first := max(promotedAt, ours.From)
	s := &originalSearch{comparison: c, seed: maphash.MakeSeed(), resume: first, expired: ours.From > promotedAt+1}
	oldest, err := s.read(here, first, ours.To).nextRecord(ctx)
	if oldest == nil {
		return false, nil, err
	}
	s.oldestMs = oldest.timestampMs
	for late := s.read(there, max(promotedAt, c.ranges[there].From), c.ranges[there].To); ; {
		sought, err := s.collect(ctx, late)
		if err != nil || len(sought) == 0 {
			return err == nil && s.found > 0, nil, err
		}
		resumed := s.resume
		if err := s.strike(ctx, sought, resumed, ours.To); err != nil {
			return false, nil, err
		}
		if err := s.strike(ctx, sought, first, resumed); err != nil { // for repeated copies
			return false, nil, err
		}
		maps.DeleteFunc(sought, func(_ uint64, e entry) bool { return s.expired && e.timestampMs <= s.oldestMs })
		if len(sought) > 0 {
			return s.found > 0, sought, nil
		}
	}
}

func (s *originalSearch) read(of side, from, to int64) *entries {
	return &entries{seed: s.seed, cursor: &cursor{side: of, log: s.logs[of], compacted: s.compacted, partition: s.partition,
		start: from, next: from, end: to, converter: new(record.Decompressor)}}
}

// nextRecord takes the next entry that is no control record. It returns nil at the end.
func (e *entries) nextRecord(ctx context.Context) (*entry, error) {
	for {
		next, err := e.peek(ctx)
		if next == nil {
			return nil, err
		}
		e.taken++
		if !next.control && next.offset >= e.start {
			return next, nil
		}
	}
}

// identity is the key in a compacted topic, where only its last record counts.
func (s *originalSearch) identity(e *entry) uint64 {
	if s.compacted {
		return e.key
	}
	return e.sum
}

// collect returns the source's next records by their identity.
func (s *originalSearch) collect(ctx context.Context, late *entries) (map[uint64]entry, error) {
	sought := map[uint64]entry{}
	for len(sought) < maxSought {
		e, err := late.nextRecord(ctx)
		if e == nil {
			return sought, err
		}
		if !s.expired || e.timestampMs >= s.oldestMs { // each search for expired originals would read the whole partition
			sought[s.identity(e)] = *e
		}
	}
	return sought, nil
}

// strike removes from sought the records that a range of offsets here has, or has replaced with newer ones.
func (s *originalSearch) strike(ctx context.Context, sought map[uint64]entry, from, to int64) error {
	for ours := s.read(here, from, to); len(sought) > 0; {
		e, err := ours.nextRecord(ctx)
		if e == nil {
			return err
		}
		switch theirs, wanted := sought[s.identity(e)]; {
		case wanted && theirs.sum == e.sum:
			s.found++
			s.resume = max(s.resume, e.offset)
			delete(sought, s.identity(e))
		case wanted && theirs.timestampMs < e.timestampMs:
			delete(sought, s.identity(e))
		}
	}
	return nil
}

// createdByFailback reports whether the source's topic has only copies of the records that this cluster's topic of that name has.
// A failback mirror creates such a topic if an application has created it here since the promotion.
func (run *verification) createdByFailback(ctx context.Context, name string) bool {
	settings, err := describe(ctx, run.client, kmsg.ConfigResourceTypeTopic, []string{name}, keyCleanup)
	if err != nil {
		return false
	}
	all, err := run.comparisons(ctx, localTopic{name: name, settings: settings[name]})
	if err != nil {
		return false
	}
	copied, err := parallel.Map(ctx, all, verifiedAtOnce, func(ctx context.Context, c *comparison) (bool, error) {
		if c.ranges[there].To == 0 {
			return true, nil
		}
		mirrored, others, err := c.mirroredBack(ctx, 0)
		return mirrored && len(others) == 0, err
	})
	return err == nil && !slices.Contains(copied, false)
}

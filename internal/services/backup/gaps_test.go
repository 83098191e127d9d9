package backup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// purging is a source whose topic has another name, and is read and purged by the group "app".
type purging struct {
	steady
	topic     string
	start     int64
	committed int64
	groupsErr error
	viewsErr  error
}

func (s *purging) view(ctx context.Context) (*view, error) {
	v, err := s.steady.view(ctx)
	v.topics[s.topic] = v.topics["t"]
	delete(v.topics, "t")
	return v, err
}

func (s *purging) views(ctx context.Context, _ *view) ([]*view, error) {
	return []*view{must(s.view(ctx))}, s.viewsErr
}

func (s *purging) topicSettings(ctx context.Context, topics []string) map[string]described {
	return map[string]described{s.topic: s.steady.topicSettings(ctx, topics)["t"]}
}

func (s *purging) groups(_ context.Context, _ *view, _ []format.Group, stable bool) ([]format.Group, error) {
	if errors.Is(s.groupsErr, errUnstable) && !stable {
		s.groupsErr = nil // the transaction completes after this response
		return []format.Group{{Name: "app", Offsets: []format.Offset{{Topic: s.topic, Offset: 3}}}}, nil
	}
	if s.groupsErr != nil {
		return nil, s.groupsErr
	}
	return []format.Group{{Name: "app", Offsets: []format.Offset{{Topic: s.topic, Offset: s.committed}}}}, nil
}

func (s *purging) offsets(_ context.Context, of []*partition, which offsetKind) (all []int64, _ error) {
	for range of {
		all = append(all, []int64{s.start, s.end, s.end}[which])
	}
	return all, nil
}

func (s *purging) fetch(ctx context.Context, copies []*logCopy, bytes int) []fetched {
	if copies[0].Next < s.start {
		return []fetched{{err: errOutOfRange}}
	}
	return s.steady.fetch(ctx, copies, bytes)
}

func TestAGapThatIsFoundWhileTheGroupsCannotBeRead(t *testing.T) {
	const repartition = "app-words-repartition"
	unavailable := kerr.CoordinatorNotAvailable
	for name, c := range map[string]struct {
		topic          string
		committed      int64
		groupsErr      error
		viewsErr       error // keeps the points partial after the groups have returned
		stopAt         int64 // the number of points after which the backup is stopped
		during, latest int64 // the missed offsets during the outage, and in the last point
	}{
		"processed":                   {repartition, 20, unavailable, nil, 3, 0, 0},
		"not processed":               {repartition, 19, unavailable, nil, 3, 0, 17},
		"processed, partial points":   {repartition, 20, unavailable, errors.New("timeout"), 3, 0, 0},
		"unprocessed, partial points": {repartition, 19, unavailable, errors.New("timeout"), 3, 0, 17},
		"a commit under way":          {repartition, 20, errUnstable, nil, 3, 0, 0},
		"an ordinary topic":           {"app-words", 20, unavailable, nil, 3, 17, 17},
		"no permission":               {repartition, 20, errDenied, nil, 3, 17, 17},
		"a stop during the outage":    {repartition, 20, unavailable, nil, 2, 0, 17},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &purging{steady: steady{partitions: 1, end: 3}, topic: c.topic, committed: 3}
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				w := must(newWriter(Options{Store: newMemory(), Every: time.Second}))
				w.source = s
				w.OnPoint = func(p Progress) {
					stored := must(must(format.Open(t.Context(), w.Store)).Point(t.Context(), p.Number))
					switch {
					case p.Number == 1:
						s.start, s.end, s.committed, s.groupsErr = 20, 22, c.committed, c.groupsErr
					case p.Number == 2:
						same(t, stored.Missed, c.during)
						same(t, stored.Topics[0].Partitions[0].End, 22)
					case p.Number > 2:
						same(t, stored.Missed, c.latest)
					}
					if p.Number == c.stopAt {
						stop()
					} else if p.Number == 2 {
						s.groupsErr, s.viewsErr = nil, c.viewsErr
					}
				}
				succeeds(t, w.run(ctx))
				same(t, w.last.Number, c.stopAt+1)
			})
		})
	}
}

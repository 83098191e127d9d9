package streams_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

func TestAWaitIsVisibleAndBounded(t *testing.T) {
	inBubble(t, func(l life) {
		s := newShop(l, 1)
		var log strings.Builder
		app, stop := launch(l.T, l.Cluster, func(b *streams.Builder) { perMinute(text(b, "in")).To("out") },
			streams.Config{MaxUpstreamWait: 15 * time.Second, Logger: logTo(&log)})
		defer stop()
		l.awaitReady(app)
		slowClock := func(seconds int) {
			for range seconds {
				s.write(s.record("in", 2, "slow", time.Now().Add(-time.Hour)))
				s.collect(time.Second)
			}
		}
		slowClock(3)
		window := fmt.Sprint("current ", time.Now().Truncate(time.Minute).UnixMilli())
		s.write(s.record("in", 1, "current", time.Now()))
		slowClock(13)
		wantIn(l.T, get(app, "/metrics").Body.String(), "watermark_timestamp_seconds{", "-repartition\"} 1\n", `topic="in",partition="2"} 358`)
		early := s.latest[window]
		slowClock(4)
		if early != "" || s.latest[window] != "1" {
			l.Errorf("the count is %q before the limit, and %q after it", early, s.latest[window])
		}
		stop()
		wantIn(l.T, log.String(), "streams: started", `tasks="[0_0 0_1 0_2 0_3 1_0`)
		wantIn(l.T, log.String(), "topic=in partition=2 behind=59m", "topic=in partition=2 limit=15s")
	})
}

// TestPausedWritersContinue has records that are large enough to pause their tasks, in inputs of unequal density, and an aborted turn.
func TestPausedWritersContinue(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		s, want, start := newShop(l, 1), map[string]int{}, time.Now().Add(-12*time.Hour)
		for n := range 200 {
			r := s.record([]string{"in", "more"}[(n/50+n)%2], n%2, "v", start.Add(time.Duration(n)*time.Minute))
			r.Headers = []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 200_000)}}
			s.write(r)
			want[fmt.Sprint("v ", r.Timestamp.Truncate(time.Minute).UnixMilli())]++
		}
		var calls atomic.Int64
		defer s.start(func(b *streams.Builder) {
			perMinute(streams.TryMapValues(routes["merged"](b), func(v string) (string, error) {
				if calls.Add(1) == 15 {
					return "", streams.ErrRetry
				}
				return v, nil
			})).To("out")
		})()
		s.collect(10 * time.Second)
		s.awaitCounts(want)
	})
}

// TestAnUnevenBackfillJoinsTheRowsOfItsTime has no windows. The rows are deleted after the slow producer's last record, in event time.
func TestAnUnevenBackfillJoinsTheRowsOfItsTime(t *testing.T) {
	inBubble(t, func(l life) {
		s, start, want := newShop(l, 1), time.Now().Add(-12*time.Hour), map[string]int{}
		defer s.start(func(b *streams.Builder) {
			users := usersOf(b)
			users.ToStream().To("more")
			joined := known(text(b, "in").Repartition(), users)
			streams.Map(joined, func(_, id string) (string, string) { return id, "1" }).To("out")
		})()
		for n := range 15 {
			s.write(s.record("in", 0, fmt.Sprint(n), start.Add(time.Duration(n)*time.Minute)))
			want[fmt.Sprint(n)] = 1
			if n == 1 {
				deletion := s.record("users", 0, "", start.Add(time.Hour))
				deletion.Value, want["fast"] = nil, 1
				s.write(deletion, s.record("in", 1, "fast", start.Add(2*time.Hour)))
			}
			s.collect(time.Second)
		}
		s.awaitCounts(want)
	})
}

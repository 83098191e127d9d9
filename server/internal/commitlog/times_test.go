package commitlog

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Where no record has a timestamp, the first has the greatest, -1, as in Kafka; one that has takes its place.
func TestMaxTimestampWithoutTimestamps(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.SegmentBytes = 200 }))
	is := func(found bool, offset, timestamp int64) {
		t.Helper()
		at, ok, err := l.MaxTimestampOffset(l.EndOffset())
		if err != nil || ok != found || found && (at.Offset != offset || at.Timestamp != timestamp || at.Epoch != 1) {
			t.Errorf("the greatest timestamp: %+v %v %v, want offset %d with %d (%v)", at, ok, err, offset, timestamp, found)
		}
	}
	segments := func(n int) {
		t.Helper()
		if l.NumSegments() != n {
			t.Errorf("%d segments, want %d", l.NumSegments(), n)
		}
	}
	is(false, 0, 0)
	mustAppend(t, l, plain(-1, "a", "b"), 1, t0)
	mustFlush(t, l)
	is(true, 0, -1)
	mustAppend(t, l, plain(-1, strings.Repeat("c", 100)), 1, t0)
	mustFlush(t, l)
	segments(2)
	is(true, 0, -1)
	if err := l.AdvanceStart(1); err != nil {
		t.Fatal(err)
	}
	is(true, 1, -1)
	mustAppend(t, l, plain(0, "d"), 1, t0)
	is(true, 3, 0)
	mustFlush(t, l)
	if err := l.AdvanceStart(4); err != nil {
		t.Fatal(err)
	}
	is(false, 0, 0)
	mustAppend(t, l, plain(-1, "e"), 1, t0)
	is(true, 4, -1) // in a segment whose greatest timestamp lies below the start
	segments(1)
	mustClose(t, l)
}

// TestSearchByTimeUnderAnAppend: an entry that the offset index has of a batch under way is none that contradicts the segment.
// Who looks for a time at the end of the log does not have all of it read again while appends wait.
func TestSearchByTimeUnderAnAppend(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	l := newTestLog(t, fail, testConfig(func(c *Config) { c.IndexIntervalBytes = 0 }))
	searched := make(chan error, 1)
	rule := &vfs.Rule{Ops: vfs.OpWrite, Path: "*.index", Times: 1, Hook: func(vfs.Op, string) { // a page of entries is full
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _, err := l.OffsetForTimestamp(t0.UnixMilli(), l.EndOffset())
			searched <- err
		}()
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Error("the search waits for the append")
		}
	}}
	fail.Add(rule)
	for fail.Hits(rule) == 0 {
		if l.EndOffset() > 0 {
			if err := l.AdvanceStart(l.EndOffset()); err != nil {
				t.Fatal(err)
			}
		}
		mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	}
	if err := <-searched; err != nil {
		t.Error(err)
	}
}

// TestMaxTimestampBelowALimit: of a log that is written all the time the youngest record is one that nobody may read yet.
func TestMaxTimestampBelowALimit(t *testing.T) {
	for name, index := range map[string]int{"with entries": 0, "without": 4096} {
		t.Run(name, func(t *testing.T) {
			l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.SegmentBytes, c.IndexIntervalBytes = 500, index }))
			times := []int64{5, 9, 3, 7, 12, 2, 8, 15, 15, 1, 20}
			for _, ts := range times {
				mustAppend(t, l, plain(ts, "a"), 1, t0)
			}
			for start := range len(times) {
				if err := l.AdvanceStart(int64(start)); err != nil {
					t.Fatal(err)
				}
				for limit := range len(times) + 1 {
					want := TimestampOffset{Timestamp: -1}
					for i := start; i < limit; i++ {
						if times[i] > want.Timestamp {
							want = TimestampOffset{int64(i), times[i], 1}
						}
					}
					at, found, err := l.MaxTimestampOffset(int64(limit))
					if err != nil || found != (want.Timestamp >= 0) || found && at != want {
						t.Errorf("from %d, below %d: %+v %v %v, want %+v", start, limit, at, found, err, want)
					}
				}
			}
		})
	}
}

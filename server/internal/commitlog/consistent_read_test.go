package commitlog

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func mustDo(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// logWithAborts returns a log that has read none of its indexes. Each of its three closed segments has a plain record, an aborted one, and
// the marker.
func logWithAborts(t *testing.T) (*Log, *vfs.Fail) {
	disk, c := vfs.NewFail(vfs.NewMem()), testConfig(func(c *Config) { c.Compact = true })
	l := newTestLog(t, disk, c)
	for i := range int64(3) {
		mustAppend(t, l, plain(t0.UnixMilli()+9-i, "plain"), 0, t0)
		doomed := idem(i, 0, 0, "aborted")
		doomed.txn = true
		mustAppend(t, l, doomed, 0, t0)
		_, err := l.Append(marker(i, 0, false, 1), AppendOptions{Origin: Coordinator}, t0)
		mustDo(t, err, l.Roll(t0))
	}
	l = OpenCold(testOptions(disk, c), mustClose(t, l))
	_, err := l.ensureLoaded()
	mustDo(t, err)
	return l, disk
}

// logChanges are the ways in which records leave a log.
var logChanges = map[string]func(*testing.T, *Log){
	"retention": func(t *testing.T, l *Log) { mustDo(t, l.AdvanceStart(3), l.UnlinkRetired()) },
	"compaction": func(t *testing.T, l *Log) {
		_, err := l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0})
		mustDo(t, err, l.UnlinkRetired())
	},
	"truncation": func(t *testing.T, l *Log) { mustDo(t, l.TruncateTo(1)) },
	"restart": func(t *testing.T, l *Log) {
		mustDo(t, l.TruncateFullyAndStartAt(0))
		mustAppend(t, l, plain(t0.UnixMilli()+5, "a new record"), 1, t0)
		mustFlush(t, l)
	},
}

// A change happens during each read of a segment in turn. The answer is that from before it, or that from after it.
func TestAnAnswerComesFromOneStateOfTheLog(t *testing.T) {
	questions := map[string]func(*testing.T, *Log) string{
		"read_committed": func(t *testing.T, l *Log) string {
			s, aborted, err := l.ReadIsolated(0, 1<<20, 9, true, kafka.ReadCommitted)
			defer s.Release()
			if err != nil {
				return err.Error()
			}
			return fmt.Sprint(s.Range.Len(), s.NextOffset, s.Range.Intact(), aborted)
		},
		"timestamp":     func(_ *testing.T, l *Log) string { return fmt.Sprint(l.OffsetForTimestamp(t0.UnixMilli()+1, 9)) },
		"max timestamp": func(_ *testing.T, l *Log) string { return fmt.Sprint(l.MaxTimestampOffset(9)) },
	}
	for question, ask := range questions {
		for name, change := range logChanges {
			t.Run(question+"/"+name, func(t *testing.T) {
				l, _ := logWithAborts(t)
				before := ask(t, l)
				for skip := 0; ; skip++ {
					l, disk := logWithAborts(t)
					rule := &vfs.Rule{Ops: vfs.OpRead, Path: "*.log", Skip: skip, Times: 1, Hook: func(vfs.Op, string) { change(t, l) }}
					disk.Add(rule)
					got := ask(t, l)
					if disk.Hits(rule) == 0 {
						if skip == 0 {
							t.Fatal("no segment was read")
						}
						return
					}
					if after := ask(t, l); got != before && got != after || l.Damaged() {
						t.Errorf("read %d: got %s, want %s or %s; damaged: %v", skip, got, before, after, l.Damaged())
					}
				}
			})
		}
	}
}

func TestAClosedSegmentIsOpenedWithItsAbortsOrNotAtAll(t *testing.T) {
	for name, change := range logChanges {
		l, _ := logWithAborts(t)
		closed, err := l.ClosedSegmentsFrom(0)
		mustDo(t, err)
		bytes, aborted, err := l.OpenClosedSegment(&closed[0])
		mustDo(t, err)
		if want := []AbortedTxn{{FirstOffset: 1, LastOffset: 2, LastStableOffset: 3}}; !reflect.DeepEqual(aborted, want) {
			t.Errorf("aborted: %v, want %v", aborted, want)
		}
		change(t, l)
		if _, _, err := l.OpenClosedSegment(&closed[0]); !errors.Is(err, ErrSegmentsChanged) {
			t.Errorf("after %s: %v", name, err)
		}
		bytes.Release()
	}
}

package commitlog

import (
	"errors"
	"path"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func batchAtOffset(offset int64, epoch int32) []byte {
	b := record.Batch(plain(t0.UnixMilli(), "old", "new").batch())
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(epoch)
	return b
}

// Offsets may be further apart than an index can say: in segments that another program has compacted, and in a copy of those.
func TestGapsBeyondTheSpanOfASegment(t *testing.T) {
	c := testConfig(func(c *Config) { c.Compact, c.IndexIntervalBytes = true, 1 })
	sources := map[string]func(*testing.T, vfs.FS, *Log, int64) *Log{
		"copied": func(t *testing.T, _ vfs.FS, l *Log, far int64) *Log {
			_, err := l.AppendFollower(slices.Concat(batchAtOffset(0, 0), batchAtOffset(far, 1)), t0)
			mustDo(t, err)
			return l
		},
		"imported": func(t *testing.T, disk vfs.FS, l *Log, far int64) *Log {
			mustClose(t, l)
			for epoch, base := range []int64{0, far} {
				mustDo(t, vfs.WriteFile(disk, path.Join(testDir, segment.FileName(base, segment.LogSuffix)), batchAtOffset(base, int32(epoch))))
			}
			mustDo(t, vfs.WriteFile(disk, path.Join(testDir, EpochFile), []byte("0\n2\n0 0\n1 100\n")))
			o := testOptions(disk, c)
			o.DurableFloor = far + 2
			l, err := Open(o, t0)
			mustDo(t, err)
			return l
		},
	}
	for name, fill := range sources {
		t.Run(name, func(t *testing.T) {
			for _, far := range []int64{1<<31 - 1, 1 << 31, 1<<31 + 1, 1<<31 + 2, 1 << 33} {
				disk := vfs.NewMem()
				l := fill(t, disk, newTestLog(t, disk, c), far)
				mustDo(t, l.Roll(t0), l.flushAll(), l.Scrub(t.Context(), unlimited{}))
				keys := func(maxKeys int64) *KeyMap { return NewKeyMap(1<<10, 1, maxKeys) }
				_, err := l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0, Keys: keys})
				mustDo(t, err, l.Scrub(t.Context(), unlimited{}))
				for _, seg := range l.hot.segs {
					mustDo(t, seg.Offsets.Verify(seg.Size()))
				}
				mustClose(t, l)
				o := testOptions(disk, c)
				o.DurableFloor = far + 2
				l, err = Open(o, t0)
				mustDo(t, err)
				for _, from := range []int64{0, 5, far - 1, far + 1} {
					if got := readAll(t, l, from); len(got) != 1 || got[0].offset != far+1 {
						t.Errorf("a gap up to %d, read from %d: %v", far, from, got)
					}
				}
			}
		})
	}
}

func TestOffsetsThatNoSegmentCanHoldAreRefused(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.Compact = true }))
	if _, err := l.AppendFollower(batchAtOffset(1<<60, 0), t0); !errors.Is(err, ErrUnexpectedOffset) || l.EndOffset() != 0 {
		t.Errorf("the log ends at %d: %v", l.EndOffset(), err)
	}
	seg := l.hot.active()
	if err := seg.Append(batchAtOffset(segment.MaxRelativeOffset, 0), 1, false, t0); !segment.IsBadBatch(err) || seg.Size() != 0 {
		t.Errorf("the segment has %d bytes: %v", seg.Size(), err)
	}
}

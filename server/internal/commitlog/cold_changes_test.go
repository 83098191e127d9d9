package commitlog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestADeletedSegmentOfACompactedLogStaysDamage(t *testing.T) {
	for _, policy := range []string{"compacted", "formerly compacted"} {
		t.Run(policy, func(t *testing.T) {
			disk, c := vfs.NewMem(), testConfig(func(*Config) {})
			l := newTestLog(t, disk, c)
			for range 3 {
				mustAppend(t, l, plain(t0.UnixMilli(), "a"), 1, t0)
				if err := l.Roll(t0); err != nil {
					t.Fatal(err)
				}
			}
			summary := mustClose(t, l)
			removeFiles(t, disk, "01.log")
			c.Compact = policy == "compacted"
			o := testOptions(disk, c)
			if !c.Compact {
				o.Compacted = 3
			}
			for start := range 2 {
				l = OpenCold(o, summary)
				if err := l.OpenIfChanged(); err != nil || !l.Damaged() {
					t.Fatalf("start %d finds no damage: %v", start, err)
				}
				if err := l.Scrub(t.Context(), unlimited{}); !errors.Is(err, ErrDamaged) {
					t.Errorf("the scrub: %v", err)
				}
				if _, err := l.Clean(t.Context(), CleanOptions{Limit: 3, Now: t0}); c.Compact && !errors.Is(err, ErrDamaged) {
					t.Errorf("the compaction: %v", err)
				}
				if _, err := l.Read(1, 1000, 3, true); kafka.CodeOf(err) != kafka.CorruptMessage {
					t.Errorf("a read of the lost offset: %v", err)
				}
				summary = mustClose(t, l)
			}
			for size, want := range map[int64]string{summary.Size: "[{1 2}]", 0: "[]"} {
				r := Check(disk, testDir, CheckOptions{Compacted: c.Compact, CompactedTo: o.Compacted, Size: size})
				if lost := fmt.Sprint(r.Lost); lost != want {
					t.Errorf("a check that expects %d bytes misses %s, want %s", size, lost, want)
				}
			}
		})
	}
}

package commitlog

import (
	"path"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A power cut has lost the second of three segments of a compacted topic, whose policy is not known at the start.
func TestAGapAboveTheFloorIsCutInACompactedLog(t *testing.T) {
	for _, c := range []struct {
		name       string
		covered    bool
		floor, end int64
	}{
		{"above the floor", true, 1, 1},
		{"below the floor, where compaction may have made it", true, 2, 3},
		{"in a log from elsewhere", false, 0, 3},
	} {
		disk, now := vfs.NewMem(), time.Now()
		l := newTestLog(t, disk, testConfig())
		for i := range 3 {
			if mustAppend(t, l, plain(now.UnixMilli(), "a"), 0, now); i < 2 {
				if err := l.Roll(now); err != nil {
					t.Fatal(err)
				}
			}
		}
		mustClose(t, l)
		o := testOptions(disk, testConfig())
		if err := vfs.WriteFile(disk, path.Join(o.Dir, segment.FileName(1, ".log")), nil); err != nil {
			t.Fatal(err)
		}
		o.PolicyUnknown, o.FloorCoversGaps, o.Floor = true, c.covered, c.floor
		l, err := Open(o, now)
		if err != nil {
			t.Fatal(err)
		}
		l.SetConfig(testConfig(func(c *Config) { c.Compact = true }))
		if err := l.Judge(); err != nil || l.EndOffset() != c.end {
			t.Errorf("%s: the log ends at %d, want %d: %v", c.name, l.EndOffset(), c.end, err)
		}
		mustClose(t, l)
	}
}

package commitlog

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestActivityNamesWhatHoldsTheLog(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		cold  bool
		hangs vfs.Op
		do    func(*Log)
		want  Activity
	}{
		"wake":     {true, vfs.OpReadDir, func(l *Log) { l.FirstUnstable() }, Waking},
		"append":   {false, vfs.OpWrite, func(l *Log) { mustAppend(t, l, plain(1, strings.Repeat("c", 500_000)), 0, now) }, Writing},
		"truncate": {false, vfs.OpTruncate, func(l *Log) { l.TruncateTo(1) }, Truncating},
		"restart":  {false, vfs.OpCreate, func(l *Log) { l.TruncateFullyAndStartAt(9) }, Truncating},
		"delete":   {false, vfs.OpRename, func(l *Log) { l.Delete(now) }, Maintaining},
	} {
		disk := vfs.NewFail(vfs.NewMem())
		l := newTestLog(t, disk, testConfig())
		mustAppend(t, l, plain(1, "a"), 0, now)
		mustAppend(t, l, plain(1, "b"), 0, now)
		mustFlush(t, l)
		if c.cold && !l.Cool() {
			t.Fatalf("%s: the log stays hot", name)
		}
		during := Idle
		disk.Add(&vfs.Rule{Ops: c.hangs, Times: 1, Hook: func(vfs.Op, string) { during, _ = l.Activity() }})
		c.do(l)
		if after, _ := l.Activity(); during != c.want || after != Idle {
			t.Errorf("%s: the activity is %d, and then %d; want %d", name, during, after, c.want)
		}
	}
}

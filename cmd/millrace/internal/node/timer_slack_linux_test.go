package node

import (
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestRaiseTimerSlack(t *testing.T) {
	runtime.LockOSThread() // a thread may always change its own slack
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for name, c := range map[string]struct {
		processors   int
		before, want time.Duration
	}{
		"by default":       {2, defaultTimerSlack, timerSlack},
		"one processor":    {1, defaultTimerSlack, defaultTimerSlack},
		"set from outside": {2, time.Microsecond, time.Microsecond},
	} {
		runtime.GOMAXPROCS(c.processors)
		if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(c.before), 0, 0, 0); err != nil {
			t.Fatal(err)
		}
		raiseTimerSlack()
		got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		if err != nil || time.Duration(got) != c.want {
			t.Errorf("%s: the slack is %s (%v), want %s", name, time.Duration(got), err, c.want)
		}
	}
}

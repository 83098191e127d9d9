package task

import (
	"strings"
	"testing"
)

func TestSkipsAreCountedAcrossTheRestartsThatRequestsCause(t *testing.T) {
	var s Skips
	says := func(want string) {
		t.Helper()
		if got := strings.Join(s.Lines(), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	s.addRequested("t-0@1", "requested")
	s.Restart(true)
	s.addRequested("t-0@1", "requested") // its offset was not committed
	s.addRequested("t-0@2", "requested")
	s.add(3, "tolerated")
	says("skipped 2 records, requested; skipped 3 records, tolerated")
	s.Restart(false)
	says("")
	s.add(1, "tolerated")
	says("skipped 1 record since its restart, tolerated")
}

package testrun

import (
	"slices"
	"testing"
)

func TestReplayRunsEachSeed(t *testing.T) {
	t.Setenv("SEED", "")
	var seen []uint64
	test := func(t *testing.T) { seen = append(seen, Seed(t)) }
	Replay(t, test, 7, 1<<40)
	test(t)
	if want := []uint64{7, 1 << 40, 1}; !slices.Equal(seen, want) {
		t.Errorf("got the seeds %v, want %v", seen, want)
	}
}

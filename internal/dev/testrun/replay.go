package testrun

import (
	"strconv"
	"testing"
)

// Replay runs a random test once with each of the seeds that have found a bug. It passes the seed through the environment, as a
// contributor would, so the test must not be parallel.
func Replay(t *testing.T, test func(*testing.T), seeds ...uint64) {
	for _, seed := range seeds {
		text := strconv.FormatUint(seed, 10)
		t.Run(text, func(t *testing.T) {
			t.Setenv("SEED", text)
			t.Setenv("SIM_SEED", text)
			t.Setenv("SIM_SEEDS", "1")
			test(t)
		})
	}
}

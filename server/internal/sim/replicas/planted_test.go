package replicas

import (
	"regexp"
	"testing"
)

// findPlanted runs up to 500 seeds with a bug, until one has a violation that matches says. The bug may break another invariant first.
// Such a seed must pass without the bug.
func findPlanted(t *testing.T, bug Options, says string, run func(seed uint64, o Options) (Report, error)) {
	t.Helper()
	for seed := number("SIM_SEED", 1); seed <= 500; seed++ {
		r, err := run(seed, bug)
		if err == nil {
			continue
		}
		t.Logf("%s: found by %v", r.Mix, err)
		if regexp.MustCompile(says).MatchString(err.Error()) {
			return
		}
		if _, err := run(seed, Options{}); err != nil {
			t.Fatalf("without the bug: %v", err)
		}
	}
	t.Errorf("no violation within 500 seeds says %q", says)
}

//go:build planted

package cursor_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/client/cursor"
)

// The simulator has no case for any of the faults: it draws the same runs as TestSeeds.
func TestPlantedFaultsAreFound(t *testing.T) {
	for name, fault := range cursor.Faults {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(20_000) {
				if broken := simulate(seed, fault, nil); broken != nil {
					t.Logf("seed %d: %s", seed, broken.what)
					return
				}
			}
			t.Error("no seed finds the fault")
		})
	}
}

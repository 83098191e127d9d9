package apart

import (
	"os/exec"
	"testing"
)

// TestOrphansEndBeforeDirectoriesAreRemoved leaves processes behind that keep creating files.
// If they still run during the cleanup of TempDir, it stalls or fails with "directory not empty".
func TestOrphansEndBeforeDirectoriesAreRemoved(t *testing.T) {
	if !Run(t) {
		return
	}
	cmd := exec.Command("sh", "-c", `
		for writer in a b c d; do
			(n=0; while :; do n=$((n % 500 + 1)); : >$writer$n; done) &
		done
		until [ -e d500 ]; do sleep 0.01; done`)
	cmd.Dir = t.TempDir()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

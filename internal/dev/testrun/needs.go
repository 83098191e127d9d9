package testrun

import (
	"os"
	"testing"
)

// Needs skips the test unless its need is met. It is the only way to skip a test.
//
// need is a literal that names a row of .ci/needs. The row says whether CI must meet the need. .ci/run counts
// the skips and applies that table, for which it has set $SKIPPED to a file. The file gets a line for each skip:
//
//	DIRECTORY <tab> TEST <tab> NEED
func Needs(t testing.TB, need string, met bool) {
	t.Helper()
	if met {
		return
	}
	if file := os.Getenv("SKIPPED"); file != "" {
		if err := note(file, t.Name()+"\t"+need); err != nil {
			t.Fatal(err)
		}
	}
	t.Skipf("needs %s; see .ci/needs", need)
}

// NeedsLong skips the test unless the run is a long one.
func NeedsLong(t testing.TB) {
	t.Helper()
	Needs(t, "LONG", Long())
}

// NeedsWhole skips a slow scenario unless $WHOLE or $LONG is set. CI runs it, and a plain go test does not.
func NeedsWhole(t testing.TB) {
	t.Helper()
	Needs(t, "WHOLE", Long() || os.Getenv("WHOLE") != "")
}

// NeedsVariable returns an environment variable, and skips the test if it is empty. Its name is the need.
func NeedsVariable(t testing.TB, name string) string {
	t.Helper()
	value := os.Getenv(name)
	Needs(t, name, value != "")
	return value
}

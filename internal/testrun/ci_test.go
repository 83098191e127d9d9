//go:build unix

package testrun

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func timeOut(t *testing.T)    { Await(t, time.Millisecond, "a leader", func() bool { return false }) }
func loseRecord(t *testing.T) { t.Error("a record is lost") }

// failures are the ways in which TestThatFails fails, and whether .ci/run may then pass.
var failures = map[string]struct {
	fail   func(*testing.T)
	always bool // otherwise only the first run fails
	passes bool
}{
	"a time-out":                   {fail: timeOut, passes: true},
	"a time-out of a subtest":      {fail: func(t *testing.T) { t.Run("a/b", timeOut) }, passes: true},
	"two time-outs":                {fail: timeOut, always: true},
	"a time-out of the fake clock": {fail: func(t *testing.T) { synctest.Test(t, timeOut) }},
	"a lost record":                {fail: loseRecord},
	"a lost record, then a time-out": {fail: func(t *testing.T) {
		loseRecord(t)
		timeOut(t)
	}},
	"a time-out, then a lost record": {fail: func(t *testing.T) {
		t.Cleanup(func() { loseRecord(t) })
		timeOut(t)
	}},
	"a lost record, and a time-out of a subtest": {fail: func(t *testing.T) {
		loseRecord(t)
		t.Run("a", timeOut)
	}},
	"a time-out, then a panic": {fail: func(t *testing.T) {
		t.Run("a", timeOut)
		panic("no")
	}},
	"a time-out, then an exit": {fail: func(t *testing.T) {
		t.Run("a", timeOut)
		os.Exit(1)
	}},
}

// TestThatFails is the test that .ci/run sees in TestCIRepeatsOnlyATimeout.
func TestThatFails(t *testing.T) {
	failure, ok := failures[os.Getenv("FAILURE")]
	Needs(t, "a parent test", ok)
	first := filepath.Join(os.Getenv("STATE"), "seed")
	seed, err := os.ReadFile(first)
	if err == nil && string(seed) != fmt.Sprint(Seed(t)) {
		t.Fatalf("the first run had the seed %s", seed)
	}
	if err != nil || failure.always {
		if err := os.WriteFile(first, fmt.Append(nil, Seed(t)), 0o600); err != nil {
			t.Fatal(err)
		}
		failure.fail(t)
	}
}

func TestCIRepeatsOnlyATimeout(t *testing.T) {
	// This stands in for the go command. It runs this binary, so nothing is compiled.
	const goCommand = `#!/bin/sh
[ "$1" != test ] || { cd "$PACKAGE" && "$BINARY" -test.run '^TestThatFails$'; }
`
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte(goCommand), 0o700); err != nil {
		t.Fatal(err)
	}
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, failure := range failures {
		t.Run(name, func(t *testing.T) {
			ci := exec.Command("bash", "../../.ci/run", "test")
			ci.Env = []string{
				"PATH=" + bin + ":" + os.Getenv("PATH"), "BINARY=" + binary, "PACKAGE=" + packageDir,
				"FAILURE=" + name, "STATE=" + t.TempDir(),
			}
			out, err := ci.CombinedOutput()
			if passed := err == nil; passed != failure.passes {
				t.Fatalf("passed: %t, want %t\n%s", passed, failure.passes, out)
			}
			want := "repeated after a time-out: none\n"
			if failure.passes || failure.always {
				want = "repeated after a time-out: internal/testrun TestThatFails\n"
			}
			if !strings.HasSuffix(string(out), want) {
				t.Errorf("the last line does not end with %q:\n%s", want, out)
			}
		})
	}
}

//go:build unix

package testrun

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func timeOut(t *testing.T)    { TimedOut(t, "no leader") }
func loseRecord(t *testing.T) { t.Error("a record is lost") }

// failures are the ways in which TestThatFails fails, and whether .ci/run may then pass.
var failures = map[string]struct {
	fail   func(*testing.T)
	always bool // otherwise only the first run fails
	passes bool
}{
	"a time-out":              {fail: timeOut, passes: true},
	"a time-out of a subtest": {fail: func(t *testing.T) { t.Run("a/b", timeOut) }, passes: true},
	"a time-out with -v": {passes: true, fail: func(t *testing.T) {
		fmt.Printf("=== RUN   %s\n    a_test.go:1: %sno leader\n--- FAIL: %[1]s (1.00s)\n", t.Name(), marker)
		t.Fatal("in namespaces: exit status 1")
	}},
	"two time-outs": {fail: timeOut, always: true},
	"a lost record": {fail: loseRecord},
	"a lost record, then a time-out": {fail: func(t *testing.T) {
		loseRecord(t)
		timeOut(t)
	}},
	"a lost record beside a time-out": {fail: func(t *testing.T) {
		t.Run("first", timeOut)
		t.Run("second", loseRecord)
	}},
	"a data race before a time-out": {fail: func(t *testing.T) {
		fmt.Println("WARNING: DATA RACE")
		timeOut(t)
	}},
	"a time-out after the panic of a node": {fail: func(t *testing.T) { TimedOut(t, "the node printed:\npanic: no") }},
	"a panic":                              {fail: func(*testing.T) { panic("no") }},
	"an exit":                              {fail: func(*testing.T) { os.Exit(1) }},
}

// TestThatFails is the test that .ci/run sees in TestCIRepeatsOnlyATimeout.
func TestThatFails(t *testing.T) {
	failure, ok := failures[os.Getenv("FAILURE")]
	if !ok {
		t.Skip("run by TestCIRepeatsOnlyATimeout")
	}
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
[ "$1" != test ] || "$BINARY" -test.run '^TestThatFails$' || { printf 'FAIL\tpkg\t0.1s\n'; exit 1; }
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
			ci.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "BINARY=" + binary, "FAILURE=" + name, "STATE=" + t.TempDir()}
			out, err := ci.CombinedOutput()
			if passed := err == nil; passed != failure.passes {
				t.Fatalf("passed: %t, want %t\n%s", passed, failure.passes, out)
			}
			want := "repeated after a time-out: none\n"
			if failure.passes || failure.always {
				want = "repeated after a time-out: pkg TestThatFails\n"
			}
			if !strings.HasSuffix(string(out), want) {
				t.Errorf("the last line does not end with %q:\n%s", want, out)
			}
		})
	}
}

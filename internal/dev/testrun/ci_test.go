//go:build unix

package testrun

import (
	"fmt"
	"os"
	"path/filepath"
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
	c := newCheckout(t)
	for name, failure := range failures {
		out, _ := c.run("STATE=$(mktemp -d) FAILURE='"+name+"' bash .ci/run test", failure.passes)
		want := `repeated after a time-out: none\n$`
		if failure.passes || failure.always {
			want = `repeated after a time-out: .*TestThatFails\n$`
		}
		wantMatch(t, out, want)
	}
}

func TestTheQualificationRepeatsNothing(t *testing.T) {
	out, _ := newCheckout(t).run("STATE=$(mktemp -d) FAILURE='a time-out' bash .ci/run qualification test", false)
	wantMatch(t, out, `TestThatFails timed out`)
}

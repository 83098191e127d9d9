//go:build unix

package testrun

import (
	"regexp"
	"strings"
	"testing"
)

// withThreeJobs returns a checkout whose jobs test the packages a, b and c. The job b has a command after its test.
func withThreeJobs(t *testing.T) checkout {
	c := newCheckout(t)
	out, _ := c.run(`printf 'a gate tested ./a\nb gate tested ./b\n  true\nc qualification tested ./c\nd soak false\n' >.ci/jobs
		bash .ci/run list qualification`, true)
	wantMatch(t, out, `^a\nb\nc\n$`)
	return c
}

// wantTested runs a command, and compares the packages that it has tested.
func (c checkout) wantTested(command string, wantPass bool, want string) {
	c.t.Helper()
	_, calls := c.run(command, wantPass)
	got := ""
	for _, match := range regexp.MustCompile(`go test \./(\w)`).FindAllStringSubmatch(calls, -1) {
		got += match[1]
	}
	if got != want {
		c.t.Errorf("%s has tested %q, want %q", command, got, want)
	}
}

func TestTheGateReusesNoResult(t *testing.T) {
	c := withThreeJobs(t)
	c.wantTested("bash .ci/run", true, "ab")
	c.wantTested("BROKEN=a bash .ci/run", false, "a")
	c.wantTested("bash .ci/run", true, "ab")
	c.wantTested("bash .ci/run a unknown", false, "")
}

func TestTheQualificationResumesAndKeepsAFailure(t *testing.T) {
	c := withThreeJobs(t)
	c.wantTested("NEED=helm bash .ci/run qualification a", false, "a") // a missing prerequisite is no failure of the tree
	c.wantTested("bash .ci/run qualification a", true, "a")
	c.wantTested("BROKEN=b bash .ci/run qualification", false, "bc")
	c.wantTested("bash .ci/run b", true, "b")
	c.wantTested("git commit -qam 'the same files'; SEED=2 bash .ci/run qualification", false, "")
	c.wantTested("echo fixed >b/b.go; bash .ci/run qualification b", true, "b")

	out, _ := c.run("bash .ci/run results | grep 'qualification.b'", true)
	wantMatch(t, out, `^\w{40}\t\S+\tqualification\tb\t\d+\t\d+\tfailed\n.*\tpassed\n$`)
	const seed, columns = 4, 7
	if fields := strings.Fields(out); fields[seed] == fields[columns+seed] {
		t.Errorf("two trees have the same seed:\n%s", out)
	}
}

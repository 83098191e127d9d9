//go:build unix

package testrun

import (
	"fmt"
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

func TestTheGateRunsItsBackgroundJobsBesideTheOthers(t *testing.T) {
	c := newCheckout(t)
	// The jobs vet and b each wait for the other, so they end only if they run at the same time.
	c.run(`printf 'vet gate echo >../meeting; tested ./a\nb gate cat ../meeting; tested ./b\n' >.ci/jobs; mkfifo ../meeting
		bash .ci/run list gate`, true)
	out, _ := c.run("CI=true bash .ci/run", true)
	wantMatch(t, out, `(?s)<== b passed.*<== vet passed`)
	out, _ = c.run("CI=true BROKEN=a bash .ci/run", false)
	wantMatch(t, out, `(?s)<== vet failed.*FAILED in the background jobs`)
	c.run("CI=true BROKEN=b bash .ci/run", false)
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

func TestAPassCountsOnlyForTheFilesThatWereTested(t *testing.T) {
	c := newCheckout(t)
	c.run(`printf 'a qualification tested ./a; [ -z "${EDIT:-}" ] || eval "$EDIT"\nb qualification tested ./b\n' >.ci/jobs
		touch -t 200001010000 b/b.go; git commit -qam jobs; bash .ci/run list qualification`, true)
	for _, edit := range []string{"echo undone >b/b.go; : >b/b.go", "echo edited >b/b.go", "touch b/new.go"} {
		c.wantTested("git checkout -q b; EDIT='"+edit+"' bash .ci/run qualification", false, "a")
	}
	c.wantTested("rm b/new.go; bash .ci/run qualification", true, "ab")
}

func TestAnInterruptKeepsAFailure(t *testing.T) {
	c := newCheckout(t)
	c.run(`printf 'a qualification tested ./a; [ -z "${LAST:-}" ] || { echo "$LAST"; kill $$; exit 143; }\nb qualification tested ./b\n' >.ci/jobs
		bash .ci/run list qualification`, true)
	c.wantTested("LAST='signal: interrupt' bash .ci/run qualification", false, "a")
	for i, failure := range []string{"--- FAIL: TestA", "    --- FAIL: TestA/b", "panic: nil map", "fatal error: concurrent map writes"} {
		c.wantTested(fmt.Sprintf("echo %d >b/b.go; LAST='%s' bash .ci/run qualification", i, failure), false, "a")
		c.wantTested("bash .ci/run qualification", false, "b")
	}
}

func TestJobsThatBuildHEADRefuseOtherChanges(t *testing.T) {
	c := newCheckout(t)
	out, _ := c.run("echo edited >a/a.go; CI=true bash .ci/run qualification packages managers", false)
	wantMatch(t, out, `(?s)commit your changes first.*commit your changes first.*packages \(unprepared\) managers \(unprepared\)`)
}

func TestTheRunnerExplainsItsArguments(t *testing.T) {
	c := newCheckout(t)
	out, _ := c.run("bash .ci/run --help", true)
	wantMatch(t, out, `^Runs the jobs(?s:.*)\.ci/run list TIER`)
	out, _ = c.run("bash .ci/run list qualifcation", false)
	wantMatch(t, out, "has no tier qualifcation")
}

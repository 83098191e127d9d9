//go:build unix

package testrun

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// installed puts stand-ins for the programs of the step conformance on the PATH.
const installed = `for name in $(sed -n 's/^  need \([^ ]*\) .*/\1/p' .ci/run); do [ -e ../bin/$name ] || cp ../bin/gofmt ../bin/$name; done; `

// cloneWithChange commits a file and then another one, and enters a fresh clone.
func cloneWithChange(directory string) string {
	return fmt.Sprintf(`mkdir -p %[1]s; echo 1 >%[1]s/data; git add .; git commit -qm change
		touch LICENSE; git add .; git commit -qm later; git clone -q . ../clone; cd ../clone; `, directory)
}

func TestTheGateTestsAChangeBeforeTheLastCommit(t *testing.T) {
	c := newCheckout(t)
	out, _ := c.run(installed+cloneWithChange("connect/internal/capture")+"CI=true BROKEN=capture bash .ci/run gate conformance", false)
	wantMatch(t, out, `selected: capture whole changed\n`)
	wantMatch(t, out, `selected: crash whole core\n`)
	wantMatch(t, out, `FAILED in the step conformance; partial: conformance \d+ of \d+ packages \(0 short\), BASE=\w+ SHARD=4; .*SEED=1;.*\n$`)
}

func TestALargeChangeRunsTheShortForms(t *testing.T) {
	c := newCheckout(t)
	const table = `printf '[d]\npaths = a\nshort = TestA\nshort = TestB\n' >.ci/conformance; ` +
		`printf 'func Test%s(\n' 1 2 3 4 5 6 7 8 >a/a_test.go; git add a; export SHARD=2 CI=true; `
	_, calls := c.run(installed+table+"bash .ci/run gate conformance", true)
	wantMatch(t, calls, `go test -C conformance .* \./d\n`)

	out, calls := c.run(table+"MAX_WHOLE_CONFORMANCE=0 MAX_WHOLE_RACE=0 bash .ci/run gate conformance race", true)
	wantMatch(t, calls, regexp.QuoteMeta(" ./d -run=^(TestA|TestB)$\n"))
	wantMatch(t, calls, regexp.QuoteMeta(" ./a -run=^(Test1|Test2|Test8)$\n"))
	wantMatch(t, out, `selected: a short changed\n`)
	wantMatch(t, out, `partial: conformance 1 of 1 packages \(1 short\), race `)
}

// largeChange changes the package a, which has goroutines and three tests, and c, which has neither. The shard selects b.
const largeChange = `printf 'func Test%s(\n' 1 2 3 >a/a_test.go; echo 1 >c/c.go; export SHARD=2 CI=true MAX_WHOLE_RACE=0; `

func TestTheRaceDetectorGetsTheRestOfTheTime(t *testing.T) {
	c := newCheckout(t)
	out, calls := c.run(largeChange+"GATE_MINUTES=16 bash .ci/run gate race", true)
	wantMatch(t, calls, `(?s) \./b\n.*go test \./a -race [^\n]* -skip=\^\(Test1\|Test2\)\$ -timeout \d{3}s\n`)
	wantMatch(t, out, `without goroutines\): c\n`)
	wantMatch(t, out, `race out of time in 0 changed packages, .*\n$`)

	out, calls = c.run(largeChange+"GATE_MINUTES=0 bash .ci/run gate race", true)
	wantMatch(t, calls, ` \./a -run=`)
	wantMatch(t, out, `lack of time, except for its short form: \./a\n`)
	wantMatch(t, out, `race out of time in 1 changed packages, .*\n$`)
	if strings.Contains(calls, "-skip=") {
		t.Errorf("tests have started after the deadline:\n%s", calls)
	}
}

func TestTheDeadlineHidesNoFailure(t *testing.T) {
	c := newCheckout(t)
	const deadline = `panic: test timed out after 11m0s\n\trunning tests:\n\t\t`
	for output, passes := range map[string]bool{
		deadline + `Test3 (1m12s)`:                       true,
		deadline + `Test3 (10m12s)`:                      false,
		`WARNING: DATA RACE\n` + deadline + `Test3 (1s)`: false,
		`--- FAIL: Test4\n` + deadline + `Test3 (1s)`:    false,
		`panic: index out of range`:                      false,
	} {
		out, _ := c.run(largeChange+"REST_FAILS_WITH='"+output+"' bash .ci/run gate race", passes)
		if passes {
			wantMatch(t, out, `short form: \./a \(interrupted after \d+s\)\n`)
		} else {
			wantMatch(t, out, `(?s)panic: .*FAILED in the step race`)
		}
	}
}

func TestTheGateRunsChangedPackagesWithTheRaceDetector(t *testing.T) {
	c := newCheckout(t)
	out, calls := c.run(cloneWithChange("a/testdata")+"CI=true BROKEN=a bash .ci/run gate race", false)
	wantMatch(t, out, `selected: a whole changed\n`)
	wantMatch(t, calls, `go test -C \. -race .* \./a\b`)
}

func TestEachUnchangedPackageIsInOneShard(t *testing.T) {
	c := newCheckout(t)
	const table = `printf '[%s]\n' d e f g h i j k >.ci/conformance; `
	all, _ := c.run(table+"bash .ci/run plan", true)
	if strings.Contains(all, "partial") {
		t.Errorf("a step that is named runs all its packages, but it printed:\n%s", all)
	}
	shards, _ := c.run("for n in 1 2 3 4 5 6; do git commit -qm next --allow-empty; bash .ci/run gate plan; done", true)
	packages := regexp.MustCompile(`(?m)^(.*) all$`).FindAllStringSubmatch(all, -1)
	if len(packages) != 10 {
		t.Fatalf("want 8 conformance packages and 2 with goroutines:\n%s", all)
	}
	for _, match := range packages {
		if n := strings.Count(shards, match[1]+" shard\n"); n != 1 {
			t.Errorf("six commits in a row ran %q %d times", match[1], n)
		}
	}
}

func TestTheGateRefusesAWrongBaseOrShard(t *testing.T) {
	c := newCheckout(t)
	out, _ := c.run("BASE=nowhere bash .ci/run gate plan", false)
	wantMatch(t, out, "has no commit nowhere")
	out, _ = c.run("SHARD=7 bash .ci/run gate plan", false)
	wantMatch(t, out, "SHARD must be a number from 1 to 6")
}

func TestOnlyALongRunDrawsAFreshSeed(t *testing.T) {
	c := newCheckout(t)
	seed := func(command string) string {
		out, _ := c.run(command, true)
		return regexp.MustCompile(`SEED=\d+`).FindString(out)
	}
	if got := seed("bash .ci/run test"); got != "SEED=1" {
		t.Errorf("the gate has %s", got)
	}
	first, second := seed("bash .ci/run long test"), seed("bash .ci/run long test")
	if first == second {
		t.Errorf("two long runs have %s", first)
	}
}

func TestADependencyOrASharedHelperSelectsEveryConformancePackage(t *testing.T) {
	c := newCheckout(t)
	for _, file := range []string{"go.mod", "conformance/node/node.go"} {
		out, _ := c.run("git checkout -q .; echo [d] >.ci/conformance; mkdir -p conformance/node; echo 1 >"+file+"; bash .ci/run gate plan", true)
		wantMatch(t, out, `conformance d whole changed\n`)
	}
}

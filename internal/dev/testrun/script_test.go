//go:build unix

package testrun

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// fakes stand in for the programs that .ci/run calls. Each notes its call in the file $CALLS.
var fakes = map[string]string{
	"go": `[ "$1" != -C ] || { cd "$2"; shift 2; }
case $1 in
env) [ "$2" != GOCACHE ] || echo "$HOME/cache" ;;
list) case $* in *.Imports*) printf 'MODULE/%s\n' 'a fmt' 'b fmt MODULE/a' 'c MODULE/a' 'e MODULE/b' | sed 's|MODULE|github.com/millrace-io/millrace|g'; exit ;; esac
for file in "$PWD"/[a-z]/*.go "$PWD"/internal/dev/lint/*.go; do
	[ ! -f "$file" ] || echo "${file%/*}"
done | uniq ;;
install) mkdir -p "$GOBIN" ;;
build) mkdir -p "${4%/*}"; cp "$0" "$4" ;;
mod) [ "$2" != tidy ] || [ "${PWD##*/}" != "$UNTIDY" ] ;;
test) case $* in */"$BROKEN" | */"$BROKEN "*) exit 1 ;; esac
	[ -z "$FAILURE" ] || exec "$BINARY" -test.run '^TestThatFails$'
	[ -z "$NEED" ] || exec "$BINARY" -test.run '^TestThatNeeds$' ;;
esac`,
	"apidiff": `if [ "$2" = -w ]; then touch "$3"; else echo "Ignoring internal package a" >&2; printf %s "$INCOMPATIBLE"; fi`,
	"apt-get": `case $* in *build-essential) cp "$0" "${0%/*}/gcc" ;; *prometheus) cp "$0" "${0%/*}/promtool" ;; esac`,
	"python3": ``,
	"gofmt":   ``,
	"flock":   ``,
	"sudo":    `exec "$@"`,
}

// utilities are the real programs on the PATH of a checkout. A compiler is not among them.
const utilities = "awk basename bash cat cksum cp cut dirname env git grep id mkdir mkfifo mktemp mv nice paste rm sed sort tar tee touch tr uniq " +
	"wc xargs"

// A checkout is a repository with .ci, four modules, and the packages a, b and c. Its one commit is also the last release.
type checkout struct {
	t         *testing.T
	home, dir string
}

func newCheckout(t *testing.T) checkout {
	t.Parallel()
	_, missing := exec.LookPath("git")
	Needs(t, "git", missing == nil)
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := checkout{t, home, filepath.Join(home, "repository")}
	setup := `mkdir bin repository; for name in ` + utilities + `; do ln -s "$(command -v $name)" bin; done
		cp -R "$0" repository; cd repository; : >.ci/differences.patch
		mkdir -p internal/dev/lint a b c c/testdata bench conformance conformance/d release
		touch go.mod bench/go.mod conformance/go.mod release/go.mod internal/dev/lint/lint.go c/c.go c/testdata/old conformance/d/d.go
		touch a/a.go b/b.go; git config --global user.name a; git config --global user.email a@example.com
		git init -q -b main; git add .; git commit -qm first
		git tag "$(sed -n 's/^LAST_RELEASE=\([^ ]*\).*/\1/p' .ci/run)"`
	for name, script := range fakes {
		setup += "\ncat >../bin/" + name + " <<'END'\n#!/bin/sh\necho \"${0##*/} $*\" >>\"$CALLS\"\n" + script + "\nEND\nchmod +x ../bin/" + name
	}
	cmd := exec.Command("sh", "-ec", setup, filepath.Join(packageDir, "../../../.ci"))
	cmd.Dir, cmd.Env = home, []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return c
}

// run runs a shell command without a terminal. It returns the output, and the calls of the fakes.
func (c checkout) run(command string, wantPass bool) (out, calls string) {
	c.t.Helper()
	binary, err := os.Executable()
	if err != nil {
		c.t.Fatal(err)
	}
	log := filepath.Join(c.t.TempDir(), "calls")
	cmd := exec.Command("sh", "-ec", command)
	cmd.Dir, cmd.Env = c.dir, []string{"HOME=" + c.home, "TMPDIR=" + c.home, "PATH=" + c.home + "/bin", "BINARY=" + binary, "CALLS=" + log}
	printed, err := cmd.CombinedOutput()
	if passed := err == nil; passed != wantPass {
		c.t.Errorf("%s: passed: %t, want %t\n%s", command, passed, wantPass, printed)
	}
	called, err := os.ReadFile(log)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(printed), strings.ReplaceAll(string(called), c.dir, ".")
}

func wantMatch(t *testing.T, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Errorf("%q does not match:\n%s", pattern, text)
	}
}

// TestThatNeeds is the test that .ci/run sees in TestCIFailsForAMissingNeed.
func TestThatNeeds(t *testing.T) {
	need := os.Getenv("NEED")
	Needs(t, "a parent test", need != "")
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			Needs(t, "root", true)
			Needs(t, need, false)
			t.Error("the test runs without its need")
		})
	}
}

func TestCIFailsForAMissingNeed(t *testing.T) {
	c := newCheckout(t)
	for command, passes := range map[string]bool{
		"CI=true NEED=helm bash .ci/run test":           false,
		"CI=true NEED=unlisted bash .ci/run test":       false,
		"NEED=helm bash .ci/run qualification test":     false,
		"CI=true NEED='planted bugs' bash .ci/run test": true,
		"CI=true NEED=S3_URL bash .ci/run test sim":     true,
		"NEED=helm bash .ci/run test":                   true,
	} {
		out, _ := c.run(command, passes)
		wantMatch(t, out, `-- 2 skipped without`)
		if !passes {
			wantMatch(t, out, `TestThatNeeds/first was skipped without .*, which CI must have`)
		}
	}
}

func TestOnlyCIInstallsUnasked(t *testing.T) {
	c := newCheckout(t)
	out, calls := c.run("echo y | bash .ci/run race", false)
	wantMatch(t, out, "Not done: Install Debian's package build-essential")
	if strings.Contains(calls, "apt-get") {
		t.Errorf("without CI and without a terminal it has called:\n%s", calls)
	}
	_, calls = c.run("CI=true bash .ci/run race", true)
	wantMatch(t, calls, `apt-get install .* build-essential\n`)
}

// A job may be the first one on a fresh machine, as in the workflows.
func TestEachJobInstallsWhatItsTestsNeed(t *testing.T) {
	c := newCheckout(t)
	for _, job := range []string{"test", "race-others", "quick"} {
		_, calls := c.run("rm -f ../bin/promtool; CI=true bash .ci/run "+job, true)
		wantMatch(t, calls, `(?s)apt-get install [^\n]* prometheus\n.*go test `)
	}
}

func TestQuickChecksWhatDiffersFromMain(t *testing.T) {
	c := newCheckout(t)
	_, calls := c.run("bash .ci/run quick", true)
	wantMatch(t, calls, `\ngo test -short \./internal/dev/lint\n`)

	_, calls = c.run(`git checkout -qb work; echo 1 >a/a.go; git commit -qam second
		rm c/testdata/old; touch conformance/d/new.go README.md; bash .ci/run quick`, true)
	wantMatch(t, calls, `\ngo test -short \./internal/dev/lint \./a \./c\n`)
	wantMatch(t, calls, `\ngo vet \./internal/dev/lint \./a \./c \./b\n`)
	wantMatch(t, calls, `\ngofmt -l \./internal/dev/lint a/a\.go conformance/d/new\.go\n`)

	c.run("BASE=nowhere bash .ci/run quick", false)
	out, _ := c.run("UNTIDY=bench bash .ci/run quick", false)
	wantMatch(t, out, "bench/go.mod or its go.sum is not tidy")
}

func TestUpgradeBuildsTheReleaseOnceAndComparesItsAPI(t *testing.T) {
	c := newCheckout(t)
	_, calls := c.run("CI=true bash .ci/run upgrade", true)
	wantMatch(t, calls, `(?s) build .*\napidiff -m -incompatible .*\ngo test .*TestUpgrade`)

	out, calls := c.run("INCOMPATIBLE='- Start: removed' CI=true bash .ci/run upgrade", false)
	wantMatch(t, out, "\n- Start: removed\n")
	if strings.Contains(calls, " build ") {
		t.Errorf("the second run has built the release again:\n%s", calls)
	}
}

func TestUpgradeComparesOnlyThePublicPackages(t *testing.T) {
	const module = "github.com/millrace-io/millrace/"
	c := newCheckout(t)
	for change, accepted := range map[string]bool{
		"package " + module + "sql/plan: removed":  true,
		"package " + module + "kafkatest: removed": false,
		"./server/simulate.Run: removed":           true,
		"./server.Start: removed":                  false,
		"./server/offline.ID: changed from func(" + module + "kafka.UUID) to func(" + module + "internal/kafka.UUID)": true,
		"./server/offline.ID: changed from func(" + module + "kafka.UUID) to func(" + module + "internal/kafka.Node)": false,
	} {
		c.run("INCOMPATIBLE='- "+change+"' CI=true bash .ci/run upgrade", accepted)
	}
}

package node_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A supplement is a further archive of a release, VERSION-NAME.tar.gz, for state that needs another program than millrace. It has the
// log directory main/ of a killed node, and a directory NAME/ with the files of that program, if it keeps any.
type supplement struct {
	name  string
	since string // the first release that has this archive
	// write runs with the release's binary, and source is a checkout of that release. Each check runs with this commit, on a copy of its own.
	write  func(s *site, source string)
	checks map[string]func(*site)
}

const thisCheckout = "../.."

var supplements = []supplement{
	{"streams", "0.9.0", writeStreams, map[string]func(*site){"from the state directory": checkStreams, "from the changelogs": checkRestoredStreams}},
	{"capture", "0.10.0", writeCapture, map[string]func(*site){"in a restored database": checkCapture}},
}

// A streams application and a CDC connector continue from the state that each release has stored.
func TestUpgradeContinuesFromSupplements(t *testing.T) {
	testrun.NeedsWhole(t)
	current, versions := node.Binary(t), releases(t)
	for _, x := range supplements {
		for _, version := range versions[slices.Index(versions, x.since):] {
			t.Run(strings.TrimSpace(x.name+" "+version), func(t *testing.T) {
				t.Parallel()
				archive := fixtureOf(version + "-" + x.name)
				if version == thisCommit { // so that the next release can make its supplement
					archive = filepath.Join(t.TempDir(), "supplement.tar.gz")
					x.make(newSite(t, current, version), thisCheckout, archive)
				}
				for name, check := range x.checks {
					t.Run(name, func(t *testing.T) {
						s := newSite(t, current, version)
						s.tar("--extract", "--file", archive, "-C", s.dir)
						s.main = s.startCluster("main")
						check(s)
					})
				}
			})
		}
	}
}

// TestMakeFixtureSupplements adds the supplements that a release lacks. RELEASE_FIXTURE is VERSION=BINARY, and RELEASE_SOURCE is a checkout
// of that release.
func TestMakeFixtureSupplements(t *testing.T) {
	version, binary, _ := strings.Cut(testrun.NeedsVariable(t, "RELEASE_FIXTURE"), "=")
	source := testrun.NeedsVariable(t, "RELEASE_SOURCE")
	if !slices.Contains(releases(t), version) {
		t.Fatalf("CHANGELOG.md has no release %s", version)
	}
	for _, x := range supplements {
		archive := fixtureOf(version + "-" + x.name)
		s := newSite(t, binary, version)
		if _, err := os.Stat(archive); err != nil && s.has(x.since) { // an archive never changes
			x.make(s, source, archive)
		}
	}
}

func (x supplement) make(s *site, source, archive string) {
	s.main = s.startCluster("main")
	x.write(s, source)
	s.killAll()
	s.must(os.MkdirAll(filepath.Join(s.dir, x.name), 0o700))
	s.tar("--create", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--file", archive, "-C", s.dir, "main", x.name)
}

// count runs testdata/counter with the library of a checkout, until both of its stores have given these counts.
func (s *site) count(source string, counts ...string) {
	program, err := filepath.Abs("testdata/counter/main.go")
	s.must(err)
	binary := filepath.Join(s.t.TempDir(), "counter")
	if out, err := exec.Command("go", "build", "-C", source, "-o", binary, program).CombinedOutput(); err != nil {
		s.t.Fatalf("building the application in %s: %v\n%s", source, err, out)
	}
	cmd := exec.Command(binary, s.main, "streams")
	cmd.Dir = s.dir
	application := process.Start(s.t, "counter", cmd)
	s.expectRecords(s.main, "counts", counts...)
	s.expectRecords(s.main, "windows", counts...)
	s.must(application.Stop(s.t, time.Minute))
}

func writeStreams(s *site, source string) {
	s.createTopic("lines", "a b", "a")
	s.createTopic("counts")
	s.createTopic("windows")
	s.count(source, "a=1", "b=1", "a=2")
}

func checkStreams(s *site) {
	s.produce("lines", kgo.NoCompression(), "b a")
	s.count(thisCheckout, "a=1", "b=1", "a=2", "b=2", "a=3")
}

func checkRestoredStreams(s *site) {
	s.must(os.RemoveAll(filepath.Join(s.dir, "streams")))
	checkStreams(s)
}

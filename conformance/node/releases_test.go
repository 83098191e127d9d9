package node_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The fixture of a release is an archive of what that release has stored, with each row of storedStates that it has. It never changes.
//
//	main/    the log directory of a killed node, with the topics of the services
//	remote/  that of a second cluster, into which mirrors and a link replicate
//	backup/  a backup of main

const (
	// firstRelease had neither services nor transactions. Its fixture has the log directory alone, and the tests of package server share it.
	firstRelease        = "0.1.0"
	firstReleaseFixture = "../../server/testdata/released/killed.tar.gz"
	firstWithBackups    = "0.4.0"
	// thisCommit stands for the version of the checkout, which is later than every release.
	thisCommit = ""
)

func fixtureOf(version string) string {
	return filepath.Join("testdata", "releases", version+".tar.gz")
}

// releases returns the versions in the changelog, the oldest first, and then thisCommit.
func releases(t *testing.T) (versions []string) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`(?m)^## (\d\S*)`).FindAllSubmatch(changelog, -1) {
		versions = append(versions, string(heading[1]))
	}
	slices.Reverse(versions)
	return append(versions, thisCommit)
}

// This commit opens what each release has stored, continues from it, and restores that release's backup.
func TestUpgradeOpensTheDataOfEachRelease(t *testing.T) {
	testrun.NeedsWhole(t)
	current := node.Binary(t)
	for _, version := range releases(t) {
		t.Run(strings.TrimSpace("release "+version), func(t *testing.T) {
			t.Parallel()
			fixture := fixtureOf(version)
			switch version {
			case firstRelease:
				checkFirstRelease(newSite(t, current, version))
				return
			case thisCommit: // so that the next release can make its fixture
				fixture = filepath.Join(t.TempDir(), "fixture.tar.gz")
				newSite(t, current, version).makeFixture(fixture)
			}
			newSite(t, current, version).checkFixture(fixture)
		})
	}
}

// TestMakeFixture adds the fixture of a release that the changelog has. RELEASE_FIXTURE is VERSION=BINARY.
func TestMakeFixture(t *testing.T) {
	version, binary, _ := strings.Cut(testrun.NeedsVariable(t, "RELEASE_FIXTURE"), "=")
	if !slices.Contains(releases(t), version) {
		t.Fatalf("CHANGELOG.md has no release %s", version)
	}
	if _, err := os.Stat(fixtureOf(version)); err == nil {
		t.Fatalf("%s exists, and the fixture of a release never changes", fixtureOf(version))
	}
	newSite(t, binary, version).makeFixture(fixtureOf(version))
}

// A site is a directory with the clusters and services of one fixture.
type site struct {
	t            *testing.T
	binary       string // of the nodes, the services and the commands
	version      string // of the release that writes, or has written, the fixture
	dir          string
	host         string // on which the brokers listen
	main, remote string // the addresses of the brokers
	worker       string // the URL of the Connect worker, if it runs
	running      []*process.Process
}

func newSite(t *testing.T, binary, version string) *site {
	return &site{t: t, binary: binary, version: version, dir: t.TempDir(), host: "127.0.0.1"}
}

// has reports whether the release of the fixture has what another release has introduced.
func (s *site) has(since string) bool {
	versions := releases(s.t)
	return slices.Index(versions, s.version) >= slices.Index(versions, since)
}

func (s *site) states() []storedState {
	return slices.DeleteFunc(slices.Clone(storedStates), func(state storedState) bool { return !s.has(state.since) })
}

func (s *site) makeFixture(fixture string) {
	// Links and mirrors store the addresses of brokers, and try them again in later runs. No other test listens on this one.
	s.host = fmt.Sprint("127.9.9.", 1+slices.Index(releases(s.t), s.version))
	s.main, s.remote = s.startCluster("main"), s.startCluster("remote")
	for _, state := range s.states() {
		s.t.Log("writing", state.name)
		state.write(s)
	}
	parts := []string{"main", "remote"}
	if s.has(firstWithBackups) {
		s.run("", "backup run backup --once -b", s.main)
		parts = append(parts, "backup")
	}
	s.killAll()
	s.tar(append([]string{"--create", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--file", fixture, "-C", s.dir}, parts...)...)
}

func (s *site) checkFixture(fixture string) {
	s.tar("--extract", "--file", fixture, "-C", s.dir)
	s.main, s.remote = s.startCluster("main"), s.startCluster("remote")
	for _, state := range s.states() {
		s.t.Log("checking", state.name)
		state.check(s)
	}
	s.killAll()
	for _, cluster := range []string{"main", "remote"} {
		s.run("", "log check", cluster)
	}
	if !s.has(firstWithBackups) {
		return
	}
	s.run("", "backup verify backup")
	s.main = s.startCluster("restored")
	s.run("", "backup restore --from backup --original-retention --yes -b", s.main)
	for _, state := range s.states() {
		if state.checkRestored != nil {
			s.t.Log("checking the restored", state.name)
			state.checkRestored(s)
		}
	}
}

func checkFirstRelease(s *site) {
	dir := filepath.Join(s.dir, "main")
	s.must(os.Mkdir(dir, 0o700))
	s.tar("--extract", "--file", firstReleaseFixture, "-C", dir)
	s.main = s.startCluster("main", "offsets.topic.num.partitions=1")
	for codec := range codecs {
		var want []string
		for n := range 25 {
			want = append(want, fmt.Sprint(codec, " ", n+1))
		}
		s.expectRecords(s.main, codec, want...)
	}
	s.expectOutput("gzip 23\n", "consume gzip --group shop --count 1 -b", s.main)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) tar(args ...string) {
	s.t.Helper()
	if out, err := exec.Command("tar", append(args, "--gzip", "--sparse", "--no-same-owner")...).CombinedOutput(); err != nil {
		s.t.Fatalf("tar: %v\n%s", err, out)
	}
}

// startCluster starts a single node on a log directory of the site, which it formats if it is new. It returns the broker's address.
// Nothing expires there, because a fixture grows old.
func (s *site) startCluster(name string, more ...string) string {
	addr, controllerAddr := strings.Replace(process.FreeAddr(s.t), "127.0.0.1", s.host, 1), process.FreeAddr(s.t)
	settings := oracle.Properties(addr, controllerAddr, name, upgradeSettings, map[string]string{
		"log.retention.ms": "-1", "offsets.retention.minutes": "2147483647", "log.reserve.bytes": "0",
		"share.coordinator.state.topic.num.partitions": "1", "backup.principals": "User:ANONYMOUS",
	})
	file := s.writeFile(name+".properties", append([]string{settings}, more...)...)
	if _, err := os.Stat(filepath.Join(s.dir, name)); err != nil {
		s.run("", "storage format -c", file, "--cluster-id="+kafka.NewUUID().String())
	}
	s.start("server", file).AwaitPort(s.t, addr, time.Minute)
	oracle.AwaitBrokers(s.t, []string{addr}, time.Minute)
	return addr
}

func (s *site) writeFile(name string, lines ...string) string {
	s.must(os.WriteFile(filepath.Join(s.dir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return name
}

// command runs in the site's directory, so that no stored path depends on where a fixture was made.
func (s *site) command(words string, more ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), s.binary, append(strings.Fields(words), more...)...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "XDG_CONFIG_HOME="+s.dir)
	return cmd
}

func (s *site) start(words string, more ...string) *process.Process {
	p := process.Start(s.t, words, s.command(words, more...))
	s.running = append(s.running, p)
	return p
}

func (s *site) killAll() {
	for _, p := range slices.Backward(s.running) {
		p.Kill()
	}
	s.running, s.worker = nil, ""
}

// run runs a command that must succeed, and returns its standard output.
func (s *site) run(input, words string, more ...string) string {
	s.t.Helper()
	var out, errOut strings.Builder
	cmd := s.command(words, more...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errOut
	s.must(cmd.Start())
	timeout := time.AfterFunc(3*time.Minute, func() { cmd.Process.Kill() })
	err := cmd.Wait()
	if !timeout.Stop() {
		testrun.TimedOut(s.t, "%s does not end\n%s%s", cmd, &out, &errOut)
	}
	if err != nil {
		s.t.Fatalf("%s: %v\n%s%s", cmd, err, &out, &errOut)
	}
	return out.String()
}

func (s *site) expectOutput(want, words string, more ...string) {
	s.t.Helper()
	if got := s.run("", words, more...); got != want {
		s.t.Fatalf("%s prints %q, want %q", words, got, want)
	}
}

// expectRecords waits until a topic has exactly these committed records.
func (s *site) expectRecords(addr, topic string, want ...string) {
	s.t.Helper()
	var got string
	node.Await(s.t, fmt.Sprintf("%s ends with %q", topic, want[len(want)-1]), func() error {
		out, err := s.command("consume --isolation read_committed -b", addr, topic).Output()
		if got = string(out); !strings.HasSuffix(got, want[len(want)-1]+"\n") {
			return fmt.Errorf("it has %q (%v)", got, err)
		}
		return nil
	})
	if got != strings.Join(want, "\n")+"\n" {
		s.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// expectQuery waits until a query gives exactly these lines of CSV.
func (s *site) expectQuery(query string, want []string, flags ...string) {
	s.t.Helper()
	node.Await(s.t, query+" gives its rows", func() error {
		var errOut strings.Builder
		cmd := s.command("sql -o csv -b", append([]string{s.main, query}, flags...)...)
		cmd.Stderr = &errOut
		out, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("%w: %s", err, &errOut)
		}
		return equal(string(out), strings.Join(want, "\n")+"\n")
	})
}

func (s *site) createTopic(topic string, records ...string) {
	s.run("", "topic create --partitions 1 -b", s.main, topic)
	s.produce(topic, kgo.NoCompression(), records...)
}

func (s *site) produce(topic string, codec kgo.CompressionCodec, records ...string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.main), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec),
		kgo.UnknownTopicRetries(-1), kgo.RecordDeliveryTimeout(time.Minute))
	s.must(err)
	defer client.Close()
	for _, value := range records {
		s.must(client.ProduceSync(s.t.Context(), kgo.StringRecord(value)).FirstErr())
	}
}

package managers

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
)

const (
	binaryVariable = "CONFORMANCE_MANAGERS_BINARY"
	// patient keeps a busy machine from having brokers fenced.
	patient = "broker.session.timeout.ms=10000"
)

var breaches = regexp.MustCompile(`.*contract=.*`)

// TestContract: while a manager keeps the contract, no log names a point. When it breaks one, a log names it. No write fails, and nothing
// that was acknowledged is lost.
func TestContract(t *testing.T) {
	if os.Getenv(binaryVariable) == "" {
		t.Setenv(binaryVariable, node.Binary(t))
	}
	if !apart.Run(t) {
		return
	}
	m := newManager(t, os.Getenv(binaryVariable))
	m.settings = []string{patient}
	m.grow(1, 2, 3, 4)
	load := node.StartLoad(t, brokers(loopback)...)
	for _, step := range []struct {
		name string
		do   func(*manager)
	}{
		{"the contract is kept", keep},
		{"1: the directory of another node", foreignDirectory},
		{"1: an id runs twice", twin},
		{"1: an empty directory; 2: the name comes late", func(m *manager) { emptyDirectory(m); lateName(m) }},
		{"3: SIGKILL", killed},
		{"4: two at a time", twoAtATime},
		{"5: no restart", noRestart},
		{"6: no drain", noDrain},
	} {
		begun := time.Now()
		m.forget()
		step.do(m)
		m.settle()
		load.Flows()
		t.Logf("%4.1f s  %s", time.Since(begun).Seconds(), step.name)
	}
	load.Check()
}

func keep(m *manager) {
	m.roll(patient, "num.partitions=2")
	m.shrink(4)
	for _, p := range m.started {
		if breach := breaches.FindString(p.Output()); breach != "" {
			m.t.Errorf("%s logs a breach where there is none: %s", p.Name, breach)
		}
	}
	// A controller with this setting reports an absent broker sooner. The next steps restart each node before it is needed.
	m.settings = []string{patient, "replica.lag.time.max.ms=1500"}
}

// forget has logs skip all that was logged so far.
func (m *manager) forget() {
	for _, p := range m.started {
		m.read[p] = len(p.Output())
	}
}

// logs waits until some node has logged a new line that names the point and matches the pattern.
func (m *manager) logs(point, pattern string) {
	m.t.Helper()
	line := regexp.MustCompile(`(?m)^.*` + pattern + `.* contract="?` + point + `"?$`)
	node.Await(m.t, "a log names point "+point, func() error {
		for _, p := range m.started {
			if found := line.FindString(p.Output()[m.read[p]:]); found != "" {
				m.t.Logf("%s: %s", p.Name, found)
				return nil
			}
		}
		return fmt.Errorf("no line matches %s", line)
	})
}

func foreignDirectory(m *manager) {
	m.stop(m.nodes[2])
	wrong := m.place(9, 2)
	m.start(wrong)
	if err := wrong.Await(m.t, grace); err == nil || !strings.Contains(wrong.Output(), "belongs to node 2, not to node 9") {
		m.t.Errorf("node 9 on the directory of node 2 ended with %v:\n%s", err, wrong.Output())
	}
	m.logs("1", "the directory of another one")
}

// twin starts a voter a second time, on another host and an empty directory, as a manager does that takes the first host for dead.
func twin(m *manager) {
	quorum := func() string {
		status := m.command("kafka-metadata-quorum", "describe", "--status")
		return regexp.MustCompile(`CurrentVoters:.+`).FindString(status)
	}
	before, second := quorum(), m.place(3, 13)
	m.publish(second.host)
	m.start(second, "broker.session.timeout.ms=1000") // it reports after three sessions, which is after its first request for a vote
	m.logs("1", "another process serves with this node's id")
	if after := quorum(); after != before || before == "" || strings.Contains(second.Output(), "removed the previous directory id") {
		m.t.Errorf("the second process has changed the voters from\n%s\nto\n%s", before, after)
	}
	m.stop(second)
}

func emptyDirectory(m *manager) {
	m.stop(m.nodes[1])
	must(m.t, os.RemoveAll(m.nodes[1].dir))
	m.start(m.nodes[1])
	m.logs("1", "without a directory that it had")
}

func lateName(m *manager) {
	m.nodes[5] = m.place(5, 5)
	m.start(m.nodes[5])
	m.logs("2", `does not resolve.* name=kafka-5\.test`)
	m.publish(5)
}

func killed(m *manager) {
	m.nodes[2].Kill()
	m.settle()
	m.logs("3", "did not stop cleanly")
}

// twoAtATime stops the second node when it knows that the first is away.
func twoAtATime(m *manager) {
	m.stop(m.nodes[1])
	m.awaitView(m.nodes[2], "that broker 1 is away", func(view *kmsg.MetadataResponse) bool {
		return !slices.ContainsFunc(view.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == 1 })
	})
	m.stop(m.nodes[2])
	m.logs("4", `not in sync.* brokers=.*1`)
}

func noRestart(m *manager) {
	m.nodes[3].Kill()
	m.logs("5,6", "stays fenced.* broker=3")
}

func noDrain(m *manager) {
	m.command("topic", "create", "on-5", "--assignment", "1:2:5")
	m.remove(5)
	m.logs("5,6", "stays fenced.* broker=5")
	m.unregister(5)
	m.logs("6", "unregistered while it still had replicas.* broker=5")
	m.drain(5) // as the line advises
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// replaceFile hides a file of the machine behind another, in the test's mount namespace.
func replaceFile(t *testing.T, path, text string) {
	t.Helper()
	own := filepath.Join(t.TempDir(), filepath.Base(path))
	must(t, os.WriteFile(own, []byte(text), 0o644))
	must(t, syscall.Mount(own, path, "", syscall.MS_BIND, ""))
}

package faults_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/testrun"
)

// network is a network of the test's own: a bridge, and a namespace for each node with an address on it. The test runs in a namespace,
// too, so that nothing of this is to be seen from outside, and all of it goes with the test's processes.
//
//	test 10.77.0.254 ── bridge ──┬── 10.77.0.1  node 1
//	                             ├── 10.77.0.2  node 2
//	                             └── 10.77.0.3  node 3
type network struct {
	t       *testing.T
	holders map[int]*exec.Cmd // a process each that keeps a namespace
}

const inNamespace = "CONFORMANCE_FAULTS_NAMESPACE"

// inNetwork runs the test again, in a network namespace; it returns true there.
func inNetwork(t *testing.T) bool {
	if os.Getenv(inNamespace) != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], append(os.Args[1:], "-test.run=^"+t.Name()+"$", "-test.v")...)
	cmd.Env = append(os.Environ(), inNamespace+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &output), os.Stderr
	err := cmd.Run()
	testrun.Needs(t, "root", !errors.Is(err, fs.ErrPermission))
	if err != nil {
		t.Fatalf("in a network namespace: %v\n%s", err, messages(output.String()))
	}
	return false
}

// messages returns the first line of each message of a test. In its whole output, the logs of the nodes bury them.
func messages(output string) string {
	lines := regexp.MustCompile(`(?m)^ +\w+\.go:\d+: .*`).FindAllString(output, -1)
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "last output of") }), "\n")
}

func address(node int) string { return fmt.Sprintf("10.77.0.%d", node) }

func newNetwork(t *testing.T, nodes int) *network {
	n := &network{t: t, holders: map[int]*exec.Cmd{}}
	out, err := exec.Command("ip", "link", "add", "mill", "type", "bridge").CombinedOutput()
	unsupported := strings.Contains(string(out), "Unknown device type") || strings.Contains(string(out), "not supported")
	testrun.Needs(t, "bridges", err == nil || !unsupported)
	if err != nil {
		t.Fatalf("a bridge: %v\n%s", err, out)
	}
	n.run("ip link set lo up", "ip addr add 10.77.0.254/24 dev mill", "ip link set mill up")
	for id := 1; id <= nodes; id++ {
		holder := exec.Command("sleep", "infinity")
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		if err := holder.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			holder.Process.Kill()
			holder.Wait()
		})
		n.holders[id] = holder
		n.run(fmt.Sprintf("ip link add node%d type veth peer name eth0 netns %d", id, holder.Process.Pid), fmt.Sprintf("ip link set node%d master mill up", id))
		n.in(id, "ip link set lo up", "ip addr add "+address(id)+"/24 dev eth0", "ip link set eth0 up")
	}
	return n
}

// enter returns what a command has before it to run in the namespace of a node.
func (n *network) enter(id int) []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", n.holders[id].Process.Pid)}
}

func (n *network) run(lines ...string) {
	n.t.Helper()
	for _, line := range lines {
		words := strings.Fields(line)
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			n.t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
}

func (n *network) in(id int, lines ...string) {
	n.t.Helper()
	for _, line := range lines {
		n.run(strings.Join(n.enter(id), " ") + " " + line)
	}
}

// isolate cuts a node off from all others and from the clients, and returns what heals that.
func (n *network) isolate(id int) (heal func()) {
	n.run(fmt.Sprintf("ip link set node%d down", id))
	return func() { n.run(fmt.Sprintf("ip link set node%d up", id)) }
}

// mute has what a node sends to others get lost; what these send arrives.
func (n *network) mute(id int, others ...int) (heal func()) {
	for _, other := range others {
		n.in(id, "ip route add blackhole "+address(other)+"/32")
	}
	return func() {
		for _, other := range others {
			n.in(id, "ip route del blackhole "+address(other)+"/32")
		}
	}
}

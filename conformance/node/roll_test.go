package node_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// fleet is a cluster whose nodes can be restarted with another binary.
type fleet struct {
	t          *testing.T
	members    []oracle.Member
	running    []*process.Process
	addrs      []string
	beforeStop func() // roll calls it for each node, when all nodes are in sync
}

// startFleet starts five nodes: 1 is a controller alone, 2 and 3 have both roles, 4 and 5 are brokers alone.
func startFleet(t *testing.T, binary string) *fleet {
	f := &fleet{t: t, members: oracle.Members(t, 5, nil)}
	var voters []string
	for i, m := range f.members[:3] {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, m.ControllerAddr))
	}
	for i, m := range f.members {
		own := map[string]string{"node.id": fmt.Sprint(i + 1), "controller.quorum.voters": strings.Join(voters, ","), "min.insync.replicas": "2"}
		if i == 0 {
			own["process.roles"], own["listeners"] = "controller", "CONTROLLER://"+m.ControllerAddr
			own["advertised.listeners"] = own["listeners"]
		} else if f.addrs = append(f.addrs, m.Addr); i >= 3 {
			own["process.roles"], own["listeners"] = "broker", "PLAINTEXT://"+m.Addr
		}
		if err := os.WriteFile(m.Properties, []byte(oracle.Properties(m.Addr, m.ControllerAddr, m.Dir, own)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	f.launch(binary)
	return f
}

// launch formats and starts all nodes.
func (f *fleet) launch(binary string) {
	f.running = make([]*process.Process, len(f.members))
	for i, m := range f.members {
		out, errOut, err := process.Run(time.Minute, binary, "storage", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", m.Properties)
		if err != nil {
			f.t.Fatalf("format: %v\n%s%s", err, out, errOut)
		}
		f.start(i, binary)
	}
	oracle.AwaitBrokers(f.t, f.addrs, time.Minute)
}

func (f *fleet) start(i int, binary string) {
	f.running[i] = process.Start(f.t, fmt.Sprint("node ", i+1), exec.Command(binary, "server", f.members[i].Properties))
}

func (f *fleet) stop(i int) {
	if err := f.running[i].Stop(f.t, time.Minute); err != nil {
		f.t.Errorf("node %d ended with %v", i+1, err)
	}
}

// roll runs `cluster roll` with a command that returns at once and leaves the restart to the test, as one that only signals a supervisor does.
func (f *fleet) roll(binary string, flags ...string) (order, output string, err error) {
	asked := f.t.TempDir()
	args := append(append([]string{"cluster", "roll", "--timeout", "2m", "-b", strings.Join(f.addrs, ",")}, flags...), "--", "touch", asked+"/{id}")
	roll := process.Start(f.t, "cluster roll", exec.Command(node.Binary(f.t), args...))
	for ; !roll.Exited(); time.Sleep(10 * time.Millisecond) { // a file has no event to wait for
		for i := range f.members {
			if os.Remove(filepath.Join(asked, fmt.Sprint(i+1))) != nil {
				continue
			}
			if f.beforeStop != nil {
				f.beforeStop()
			}
			f.stop(i)
			f.start(i, binary)
			order += fmt.Sprint(i + 1)
		}
	}
	return order, roll.Output(), roll.Await(f.t, time.Second)
}

// TestRoll restarts five nodes with different roles under load.
func TestRoll(t *testing.T) {
	binary := node.Binary(t)
	f := startFleet(t, binary)
	load := node.StartLoad(t, f.addrs...)

	order, out, err := f.roll(binary)
	if t.Log(out); err == nil || order != "5" || !strings.Contains(out, "its binary was not replaced") {
		t.Errorf("with the same binary it restarted %q and ended with %v", order, err)
	}

	order, out, err = f.roll(binary, "--since", "now")
	if t.Log(out); err != nil || !regexp.MustCompile(`^54[123]{3}$`).MatchString(order) || strings.Count(out, "in sync after") != 5 {
		t.Errorf("it restarted %q and ended with %v", order, err)
	}
	load.Check()
}

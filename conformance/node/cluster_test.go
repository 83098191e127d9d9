package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

// With NODES=3 the tests have a cluster: what is acknowledged is there whichever node is killed, and each is in its turn.
func TestClusterOfThree(t *testing.T) {
	t.Setenv("NODES", "3")
	n := node.StartNodes(t, nil)
	run := func(input string, args ...string) string {
		t.Helper()
		out, errOut, err := node.Run(t, input, append(args, "--bootstrap-server", n.Addr)...)
		if err != nil {
			t.Fatalf("%s: %v\n%s%s", strings.Join(args, " "), err, out, errOut)
		}
		return out
	}
	run("", "topic", "create", "t", "--partitions", "1")
	var want, killed []string
	for _, record := range []string{"one", "two", "three"} {
		killed = append(killed, n.Dir)
		n.Kill()
		run(record+"\n", "produce", "t")
		want = append(want, record)
		if got := run("", "consume", "t"); got != strings.Join(want, "\n")+"\n" {
			t.Errorf("without a node the topic holds %q, want %q", got, want)
		}
		n.Restart(t)
	}
	if killed[0] == killed[1] || killed[1] == killed[2] || killed[0] == killed[2] {
		t.Errorf("not every node was killed: %s", killed)
	}
	n.Verify(t)
	if err := n.Stop(t, time.Minute); err != nil {
		t.Error(err)
	}
}

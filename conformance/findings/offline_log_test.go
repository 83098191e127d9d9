package findings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

func TestAStopWithAnOfflineLogIsNotCalledAKill(t *testing.T) {
	n := node.Start(t, nil)
	run := func(input string, args ...string) {
		if _, errOut, err := node.Run(t, input, append(args, "-b", n.Addr)...); err != nil {
			t.Fatal(err, errOut)
		}
	}
	stop := func() (log string) {
		if err := n.Stop(t, time.Minute); err != nil {
			t.Fatal(err, n.Output())
		}
		return n.Output()
	}
	run("", "topic", "create", "orders")
	run("tea\n", "produce", "orders")
	stop()
	if err := os.RemoveAll(filepath.Join(n.Dir, "orders-0")); err != nil {
		t.Fatal(err)
	}
	n.Restart(t)
	run("", "topic", "create", "first") // waits until the node serves
	if log := stop(); !strings.Contains(log, "the stop does not count as clean") {
		t.Fatalf("the log was not offline:\n%s", log)
	}
	n.Restart(t)
	run("", "topic", "create", "second")
	if log := stop(); strings.Contains(log, "did not stop cleanly") {
		t.Errorf("the node blames its process manager:\n%s", log)
	}
}

package node

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Verify fails the test unless `cluster verify` finds all replicas of a cluster equal. It waits for those that are not in sync yet.
func Verify(t testing.TB, binary, bootstrap string) {
	t.Helper()
	const exitIncomplete = 3
	for limit := time.Now().Add(2 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		out, errOut, err := process.Run(10*time.Minute, binary, "cluster", "verify", "--rate", "0", "--bootstrap-server", bootstrap)
		exit, _ := errors.AsType[*exec.ExitError](err)
		switch {
		case err == nil:
			t.Log("cluster verify:", strings.TrimSpace(out))
			return
		case exit == nil || exit.ExitCode() != exitIncomplete:
			t.Fatalf("cluster verify: %v\n%s%s", err, out, errOut)
		case time.Now().After(limit):
			testrun.TimedOut(t, "cluster verify cannot compare everything:\n%s", out)
		}
	}
}

// Verify is the function Verify for a cluster whose nodes all run. A single node has its logs scrubbed.
func (n *Node) Verify(t testing.TB) {
	t.Helper()
	Verify(t, Binary(t), n.Addr)
}

package node_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// startRegion starts a node with a cluster id of its own, and returns its address.
func startRegion(t *testing.T, binary string) string {
	addr := process.FreeAddr(t)
	up := exec.Command(binary, "up", "--data-dir", t.TempDir(), "--listen", addr,
		"--http", "off", "--registry", "off", "--rest-proxy", "off", "--connect", "off", "--console", "off")
	up.Env = append(os.Environ(), "XDG_CONFIG_HOME="+t.TempDir())
	process.Start(t, "millrace", up).AwaitOutput(t, node.Ready, time.Minute)
	return addr
}

// A two-way mirror goes from the last release to this commit, back, and up again. Each continues at the other's positions.
func TestUpgradeOfAMirror(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	current := node.Binary(t)
	t.Parallel()
	for copies, provenance := range map[string]bool{"a.orders": false, "orders": true} {
		t.Run(fmt.Sprint("provenance ", provenance), func(t *testing.T) {
			t.Parallel()
			a, b := startRegion(t, current), startRegion(t, current)
			text := fmt.Sprintf("clusters=a,b\na.bootstrap.servers=%s\nb.bootstrap.servers=%s\na->b.enabled=true\nb->a.enabled=true\n"+
				"provenance.header.enable=%t\nsync.group.offsets.enabled=true\nemit.heartbeats.enabled=false\n"+
				"offset.storage.partitions=1\nstatus.storage.partitions=1\n", a, b, provenance)
			for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,config.storage.,offset.storage.,status.storage.", ",") {
				text += of + "replication.factor=1\n"
			}
			file := filepath.Join(t.TempDir(), "mm2.properties")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			run := func(input string, args ...string) string {
				t.Helper()
				out, errs, err := node.Run(t, input, args...)
				if err != nil {
					t.Fatalf("%s: %v\n%s%s", args, err, out, errs)
				}
				return out
			}
			run("", "topic", "create", "orders", "--partitions", "1", "-b", a)
			var written string
			for turn, binary := range []string{previous, current, previous, current} {
				lines := fmt.Sprintf("%d\n%d\n", 2*turn, 2*turn+1)
				written += lines
				run(lines, "produce", "orders", "-b", a)
				run("", "consume", "orders", "--group", "billing", "--from", "start", "--count", "1", "-b", a)
				mirror := process.Start(t, "mirror", exec.Command(binary, "mirror", "run", file))
				run("", "mirror", "promote", file, "b", "--wait", "100s")
				if err := mirror.Stop(t, time.Minute); err != nil {
					t.Fatal(err)
				}
				if got := run("", "consume", copies, "--isolation", "read_committed", "-b", b); got != written {
					t.Fatalf("turn %d: the copies are %q, want %q", turn, got, written)
				}
			}
			if got := run("", "consume", copies, "--group", "billing", "--count", "1", "-b", b); got != "4\n" {
				t.Errorf("the group resumes at %q, want 4", got)
			}

			// The group has now run in both regions. It stays one application although the last release drops its descent.
			for _, binary := range []string{previous, current} {
				run("", "consume", "orders", "--group", "billing", "--count", "1", "-b", a)
				mirror := process.Start(t, "mirror", exec.Command(binary, "mirror", "run", file))
				if out, err := exec.Command(binary, "mirror", "promote", file, "b", "--wait", "100s").CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
				if err := mirror.Stop(t, time.Minute); err != nil {
					t.Fatal(err)
				}
			}
			if got := run("", "consume", copies, "--group", "billing", "--count", "1", "-b", b); got != "6\n" {
				t.Errorf("after the second roll the group resumes at %q, want 6", got)
			}
		})
	}
}

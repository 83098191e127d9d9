//go:build unix

package cli

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestSystemdHearsOfANode: a node formats its own directory, and says when it serves, that it lives, and when it stops.
func TestSystemdHearsOfANode(t *testing.T) {
	dir := t.TempDir()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", filepath.Join(dir, "notify"))
	t.Setenv("WATCHDOG_USEC", "30000")
	awaited := func(want string) {
		t.Helper()
		socket.SetReadDeadline(time.Now().Add(time.Minute))
		for b := make([]byte, 4096); ; {
			n, err := socket.Read(b)
			if os.IsTimeout(err) {
				testrun.TimedOut(t, "%s never came", want)
			} else if err != nil {
				t.Fatalf("%s never came: %v", want, err)
			}
			if strings.Contains("\n"+string(b[:n])+"\n", "\n"+want+"\n") {
				return
			}
		}
	}
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, []byte("process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs="+filepath.Join(dir, "data")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	_, ended, stop := start(t, "server", file, "--cluster-id", "a-cluster")
	awaited("READY=1")
	awaited("WATCHDOG=1")
	select {
	case err := <-ended:
		t.Fatal(err)
	default:
	}
	stopped := make(chan error, 1)
	go func() { stopped <- stop() }()
	awaited("STOPPING=1")
	socket.SetReadDeadline(time.Time{})
	go io.Copy(io.Discard, socket) // as systemd does: a node that cannot report waits
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	if code, _, stderr := millrace(t, "server", file, "--cluster-id", "other"); code != 1 || !strings.Contains(stderr, "belongs to the cluster a-cluster, not to other") {
		t.Errorf("for another cluster: code %d, %q", code, stderr)
	}
}

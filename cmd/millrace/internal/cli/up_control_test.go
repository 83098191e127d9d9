//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/up"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Records and the services outlive the stop of the first node, and the node comes back.
func TestUpStopsAndStartsOneNode(t *testing.T) {
	testrun.NeedsWhole(t)
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", up.MaxSocketPath)) // too long for the path of a socket
	says := func(code int, want string, args ...string) {
		t.Helper()
		if got, out, said := millrace(t, args...); got != code || !strings.Contains(out+said, want) {
			t.Fatalf("%v: code %d, want %d and %q\n%s%s", args, got, code, want, out, said)
		}
	}
	eventually := func(want string, args ...string) {
		t.Helper()
		testrun.Await(t, time.Minute, want, func() bool {
			code, out, _ := millrace(t, args...)
			return code == 0 && strings.Contains(out, want)
		})
	}
	says(1, "no `millrace up --nodes 3` runs on "+dir, "up", "stop-node", "1", "--data-dir", dir)
	out, ended, stop := start(t, "up", "--nodes", "3", "--data-dir", dir, "--listen", testrun.Addresses(t, 6)[0], "--http", "off",
		"--registry", "127.0.0.1:0", "--connect", "127.0.0.1:0", "--console", "off", "--memory", "64MiB")
	out.Await(t, "Ctrl-C stops them.", ended)
	if !strings.Contains(out.String(), " up stop-node 2 --data-dir "+dir+"\n") {
		t.Errorf("the banner is\n%s", out)
	}
	if info, err := os.Stat(filepath.Join(dir, up.ControlDir)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("other users may reach the socket: %v, %v", info, err)
	}
	brokers, schemas, worker := after(out, "Kafka clients  "), after(out, "Schemas        "), after(out, "Connectors     ")
	schema := filepath.Join(t.TempDir(), "s.avsc")
	if err := os.WriteFile(schema, []byte(`"string"`), 0o644); err != nil {
		t.Fatal(err)
	}
	eventually("Created", "topic", "create", "kept", "-b", brokers)
	eventually("CONNECTOR", "connect", "list", "--url", worker)
	eventually(`"replicationFactor":3`, "topic", "list", "connect-configs", "-o", "json", "-b", brokers)

	says(0, "Node 1 would stop. 3 of 3 nodes run.", "up", "stop-node", "1", "--data-dir", dir, "--dry-run")
	says(1, "there is no node 4", "up", "stop-node", "4", "--data-dir", dir)
	eventually("Created", "topic", "create", "single", "--assignment", "1", "-b", brokers)
	Agree(t, strings.Split(brokers, ",")...)
	says(0, "Node 1 is stopped. 2 of 3 nodes run.\nNode 1 has the only replica of partitions of single.",
		"up", "stop-node", "1", "--data-dir", dir)
	says(0, "Node 1 would start.", "up", "start-node", "1", "--data-dir", dir, "--dry-run")
	says(0, "Node 1 is already stopped.", "up", "stop-node", "1", "--data-dir", dir)
	first, _, _ := strings.Cut(brokers, ",")
	says(1, "no broker answers", "topic", "list", "-b", first)
	says(0, "", "produce", "kept", schema, "-b", brokers)
	eventually("is version 1", "schema", "register", "kept-value", schema, "--registry", schemas)

	says(0, "Node 1 is up. 3 of 3 nodes run.", "up", "start-node", "1", "--data-dir", dir)
	eventually(`"string"`, "consume", "kept", "-b", first)
	if err := stop(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, up.ControlDir)); err == nil {
		t.Error("the socket is left behind")
	}
}

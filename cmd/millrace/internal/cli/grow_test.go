package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// A node that was alone becomes the first of three while it serves, and goes then: what the other two have is the cluster.
func TestOneNodeBecomesThree(t *testing.T) {
	testrun.NeedsWhole(t)
	base, cluster := t.TempDir(), kafka.NewUUID().String()
	free := testrun.Addresses(t, 6)
	file := func(node int) string { return filepath.Join(base, fmt.Sprint(node, ".properties")) }
	var stops [4]func() error
	join := func(node int, flag string) {
		t.Helper()
		dir := filepath.Join(base, fmt.Sprint(node))
		text := fmt.Sprintf("process.roles=broker,controller\nnode.id=%d\nlisteners=PLAINTEXT://%s,CONTROLLER://%s\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=%s\nlog.dirs=%s\n",
			node, free[node-1], free[node+2], free[3], dir)
		if err := os.WriteFile(file(node), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if code, _, said := millrace(t, "storage", "format", "-c", file(node), "-t", cluster, flag); code != 0 {
			t.Fatal(said)
		}
		out, ended, stop := start(t, "server", file(node))
		out.Await(t, " serving ", ended)
		stops[node] = stop
	}
	tool := func(want string, args ...string) {
		t.Helper()
		code, out, said := millrace(t, args...)
		if code != 0 || !strings.Contains(out, want) {
			t.Fatalf("%v: code %d, printed %q, said %q, want %q", args, code, out, said, want)
		}
	}
	join(1, "--standalone")
	tool("", "topic", "create", "before", "--bootstrap-server", free[0])
	for node := 2; node <= 3; node++ {
		join(node, "--no-initial-controllers")
		tool(fmt.Sprintf("Added controller %d with directory id ", node), "kafka-metadata-quorum", "--command-config", file(node), "--bootstrap-server", free[0], "add-controller")
	}
	tool("CurrentVoters:          [{\"id\": 1, ", "kafka-metadata-quorum", "--bootstrap-server", free[1], "describe", "--status")
	tool("CurrentObservers:       []", "kafka-metadata-quorum", "--bootstrap-controller", free[4], "describe", "--status")

	id, err := metaOf(filepath.Join(base, "1"))
	if err != nil {
		t.Fatal(err)
	}
	tool("Removed  KRaft controller 1", "kafka-metadata-quorum", "--bootstrap-controller", free[4], "remove-controller", "-i", "1", "-d", id)
	if err := stops[1](); err != nil {
		t.Error(err)
	}
	tool("", "topic", "create", "after", "--bootstrap-server", free[1])
	tool("before", "topic", "list", "--bootstrap-server", free[2])
	for node := 2; node <= 3; node++ {
		if err := stops[node](); err != nil {
			t.Error(err)
		}
	}
}

// A broker alone is formatted without a word about voters: it has none.
func TestABrokerAloneIsFormatted(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "broker.properties")
	text := "process.roles=broker\nnode.id=4\nlisteners=PLAINTEXT://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:1\nlog.dirs=" + filepath.Join(dir, "data") + "\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if code, _, said := millrace(t, "storage", "format", "-c", file, "--standalone"); code != 1 || !strings.Contains(said, "only use --standalone on a controller") {
		t.Errorf("as the first voter: code %d, %q", code, said)
	}
	if code, _, said := millrace(t, "server", file); code != 1 || !strings.Contains(said, "--cluster-id ID") {
		t.Errorf("the advice of a start: code %d, %q", code, said)
	}
	if code, _, said := millrace(t, "storage", "format", "-c", file); code != 2 || !strings.Contains(said, "needs --cluster-id") {
		t.Errorf("without the id of its cluster: code %d, %q", code, said)
	}
	if code, _, said := millrace(t, "storage", "format", "-c", file, "-t", "4L6g3nShT-eMCtK--X86sw"); code != 0 {
		t.Errorf("code %d, %q", code, said)
	}
}

// metaOf returns the id of a log directory.
func metaOf(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, "meta.properties"))
	_, rest, _ := strings.Cut(string(text), "directory.id=")
	id, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(id), err
}

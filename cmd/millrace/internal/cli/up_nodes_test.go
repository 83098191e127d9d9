package cli

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Three nodes in one command: a cluster whose data is there again after a stop, and whose state one command shows.
func TestUpWithThreeNodes(t *testing.T) {
	testrun.NeedsWhole(t)
	dir := filepath.Join(t.TempDir(), "data")
	up := func() (bootstrap, cluster string, stop func() error) {
		t.Helper()
		out, ended, stop := start(t, "up", "--nodes", "3", "--data-dir", dir, "--listen", testrun.Addresses(t, 6)[0], "--http", "off",
			"--registry", "off", "--connect", "off", "--console", "off", "--memory", "64MiB")
		out.Await(t, "Ctrl-C stops them.", ended)
		if strings.Contains(out.String(), "WARN") { // nothing of it can be reached from elsewhere
			t.Errorf("it warns:\n%s", out)
		}
		after := func(label string) string {
			_, rest, _ := strings.Cut(out.String(), label)
			line, _, _ := strings.Cut(rest, "\n")
			return strings.TrimSpace(line)
		}
		return after("Kafka clients"), after("Cluster "), stop
	}
	bootstrap, cluster, stop := up()
	if strings.Count(bootstrap, ",") != 2 {
		t.Fatalf("clients are told %q", bootstrap)
	}
	if code, _, said := millrace(t, "topic", "create", "kept", "--partitions", "2", "--bootstrap-server", bootstrap); code != 0 {
		t.Fatal(said)
	}
	Agree(t, strings.Split(bootstrap, ",")...)
	var status health.Status
	code, text, said := millrace(t, "cluster", "status", "--output", "json", "--bootstrap-server", bootstrap)
	if err := json.Unmarshal([]byte(text), &status); code != 0 || err != nil {
		t.Fatalf("code %d, %q, %q: %v", code, text, said, err)
	}
	if status.ID != cluster || status.Leader < 1 || len(status.Nodes) != 3 || status.Partitions != 2 || len(status.Leaderless)+len(status.OfflineDirs) != 0 {
		t.Errorf("%+v", status)
	}
	for _, n := range status.Nodes {
		if strings.Join(n.Roles, ",") != "broker,controller" || !n.Voter || n.State != "up" || n.Copies != 2 || n.Leader != (n.ID == status.Leader) {
			t.Errorf("%+v", n)
		}
	}
	if code, text, _ := millrace(t, "cluster", "status", "--bootstrap-server", bootstrap); code != 0 || !strings.Contains(text, "broker,controller  up") || !strings.Contains(text, "Partitions        2\n") {
		t.Errorf("code %d\n%s", code, text)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	bootstrap, again, stop := up()
	if code, text, _ := millrace(t, "topic", "list", "--bootstrap-server", bootstrap); code != 0 || again != cluster || !strings.Contains(text, "kept") {
		t.Errorf("after a stop the cluster %s, then %s has\n%s", cluster, again, text)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if code, _, said := millrace(t, "up", "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--connect", "off", "--console", "off"); code != 1 || !strings.Contains(said, "--nodes 3") {
		t.Errorf("a node alone on the data of a cluster: code %d, %q", code, said)
	}
}

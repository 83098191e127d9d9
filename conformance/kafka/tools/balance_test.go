package tools

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Apache Kafka carries out a plan of `millrace cluster balance`, and its own tool reads the plan's file.
func TestKafkaCarriesOutAPlan(t *testing.T) {
	t.Setenv("NODES", cmp.Or(os.Getenv("NODES"), "2"))
	testrun.Needs(t, "the default servers", oracle.Nodes(t) >= 2) // one broker is always even
	k := oracle.StartNodes(t, map[string]string{"min.insync.replicas": "1"})
	ours := func(input string, args ...string) string {
		t.Helper()
		out, errOut, err := node.Run(t, input, append(args, "--bootstrap-server", k.Addr)...)
		if err != nil {
			t.Fatalf("%s: %v\n%s%s", args, err, out, errOut)
		}
		return out
	}
	ours("", "topic", "create", "single", "--assignment", strings.Repeat("1,", 23)+"1")
	ours("", "topic", "create", "double", "--assignment", strings.Repeat("1:2,", 5)+"1:2")
	var lines strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&lines, "%d:value\n", i)
	}
	ours(lines.String(), "produce", "single", "--key-separator", ":")

	file := filepath.Join(t.TempDir(), "plan.json")
	out := ours("", "cluster", "balance", "--execute", "--file", file)
	t.Log(out)
	testrun.Needs(t, "free disk space", !strings.Contains(out, "no disk that could take"))
	place{broker: k.Addr, kafka: true}.awaitCaughtUp(t)
	verified := startJava(t).run(t, "", "kafka-reassign-partitions",
		[]string{"--bootstrap-server", k.Addr, "--verify", "--preserve-throttles", "--reassignment-json-file", file}).stdout
	if done := strings.Count(verified, "is completed"); done < 12 || !strings.Contains(out, fmt.Sprintf("Reassigned %d partitions", done)) {
		t.Errorf("Kafka's tool says:\n%s", verified)
	}
	for deadline := time.Now().Add(time.Minute); !strings.Contains(out, "Nothing to move."); out = ours("", "cluster", "balance", "--plan") {
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "afterwards:\n%s", out)
		}
	}
	if got := strings.Count(ours("", "consume", "single"), "\n"); got != 1000 {
		t.Errorf("%d of 1000 records are there", got)
	}
	for _, entity := range [][]string{{"--topic", "single"}, {"--broker", "2"}} {
		if settings := ours("", append([]string{"kafka-configs", "--describe"}, entity...)...); strings.Contains(settings, "throttled") {
			t.Errorf("a throttle is left:\n%s", settings)
		}
	}
	if _, errOut, err := node.Run(t, "", "cluster", "drain", "2", "-b", k.Addr); err == nil || !strings.Contains(errOut, "--execute --without 2") {
		t.Errorf("drain: %v, %s", err, errOut)
	}
}

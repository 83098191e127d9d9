package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestThrottledReassignmentAwayFromADeadBroker(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(3))
	bootstrap := s.cluster.Addrs()[0]
	tool := func(name string, args ...string) (stdout, stderr string) {
		t.Helper()
		code, stdout, stderr := s.tool("", name, append(args, "--bootstrap-server", bootstrap)...)
		if code != 0 {
			t.Fatalf("%s %v: code %d\n%s%s", name, args, code, stdout, stderr)
		}
		return stdout, stderr
	}
	until := func(done func(string) bool, name string, args ...string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			if stdout, _ := tool(name, args...); done(stdout) {
				return
			} else if time.Now().After(deadline) {
				testrun.TimedOut(t, "%s %v: %s", name, args, stdout)
			}
		}
	}
	tool("kafka-topics", "--create", "--topic", "orders", "--replica-assignment", "1:3")
	s.agree()
	s.cluster.StopNode(3)
	until(func(out string) bool { return strings.Contains(out, "Isr: 1\t") }, "kafka-topics", "--describe", "--topic", "orders")
	until(func(out string) bool { return !strings.Contains(out, "id: 3") }, "kafka-broker-api-versions")
	s.agree()
	plan := filepath.Join(t.TempDir(), "plan.json")
	if err := os.WriteFile(plan, []byte(`{"partitions":[{"topic":"orders","partition":0,"replicas":[1,2]}]}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, stderr := tool("kafka-reassign-partitions", "--execute", "--throttle", "5000000", "--reassignment-json-file", plan); !strings.Contains(stderr, "not set on broker 3") {
		t.Errorf("stderr %q", stderr)
	}
	until(func(out string) bool { return strings.Contains(out, "leader.replication.throttled.rate=5000000") }, "kafka-configs", "--describe", "--broker", "1")
	until(func(out string) bool { return strings.Contains(out, "Clearing topic-level") }, "kafka-reassign-partitions", "--verify", "--reassignment-json-file", plan)
	until(func(out string) bool {
		return strings.Contains(out, "Replicas: 1,2") && !strings.Contains(out, "throttled")
	}, "kafka-topics", "--describe", "--topic", "orders")
}

package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/kafkatest"
)

func topicManifest(spec string) string {
	return fmt.Sprintf("apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata:\n  name: orders\nspec: {%s}\n", spec)
}

func TestApply(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(3))
	first := topicManifest("partitions: 2, replicas: 1, config: {min.insync.replicas: 1}")
	code, out, _ := s.try(first, "apply", "-f", "-", "--dry-run")
	if !strings.HasSuffix(out, "\n1 created in a dry run, which changes nothing.\n") || code != 1 {
		t.Errorf("a dry run with a difference: code %d\n%s", code, out)
	}
	if code, _, _ := s.try(first, "apply", "-f", "-", "--dry-run", "--drift-exit-code", "3"); code != 3 {
		t.Errorf("drift has the exit code %d", code)
	}
	s.fails(1, "stdin:1", strings.Replace(first, "name: orders", "name: ..", 1), "apply", "-f", "-", "--dry-run", "--drift-exit-code", "3")
	s.fails(1, "stdin:7: kind is missing", first+"---\na: b\n", "apply", "-f", "-")
	s.is(s.run(first, "apply", "-f", "-"), "KafkaTopic orders        created: partitions 2, replicas 1, min.insync.replicas 1\n1 created.\n")
	s.is(s.run(first, "apply", "-f", "-", "--dry-run"), "1 unchanged in a dry run, which changes nothing.\n")

	exported := s.run("", "apply", "--export", "--kinds", "KafkaTopic,Group,KafkaUser,TopicPolicy")
	s.is(s.run(exported, "apply", "-f", "-"), "1 unchanged.\n")
	group := "{apiVersion: millrace.io/v1, kind: Group, metadata: {name: g}, spec: {}}"
	s.is(s.run(group, "apply", "-f", "-", "--undeclared", "--kinds", "KafkaTopic"),
		"KafkaTopic orders        undeclared\n1 unchanged, 1 undeclared.\n")
	s.fails(2, "the kinds are", "", "apply", "--export", "--kinds", "Topic")
	shorter := "{apiVersion: millrace.io/v1, kind: ClusterDefaults, metadata: {name: d}, spec: {config: {log.retention.ms: 86400000}}}"
	s.fails(1, "accept that with --yes", shorter, "apply", "-f", "-")
	s.reports(0, "1 changed", shorter, "apply", "-f", "-", "--yes")

	file := filepath.Join(t.TempDir(), "orders.yaml")
	if err := os.WriteFile(file, []byte(topicManifest("partitions: 3, replicas: 3, config: {min.insync.replicas: 2}")), 0o600); err != nil {
		t.Fatal(err)
	}
	s.until(`^1 unchanged`, "apply", "-f", file) // min.insync.replicas waits for the new replicas
	s.until(`"replicationFactor":3,"configs":{"min.insync.replicas":"2"},"partitions":\[({[^}]*"isr":\[\d,\d,\d\][^}]*},?){3}\]`,
		"topic", "describe", "orders", "-o", "json")
	s.agree()
	s.fails(1, "stdin:1: KafkaTopic orders: the replication factor is 1, but min.insync.replicas is 2", topicManifest("replicas: 1"), "apply", "-f", "-")
	results := decode[apply.Result](t, s.run(topicManifest("replicas: 2"), "apply", "-f", "-", "-o", "json"))
	s.is(fmt.Sprint(results), "[{KafkaTopic orders stdin 1 changed [replicas 3 → 2] []  false}]")

	// This cluster has no authorizer.
	user := "{apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, metadata: {name: u}, spec: %s}"
	s.is(s.run(fmt.Sprintf(user, "{state: absent}"), "apply", "-f", "-"), "1 unchanged.\n")
	s.fails(1, "KafkaUser u: ", fmt.Sprintf(user, "{authorization: {type: simple, acls: [{resource: {type: cluster}, operations: [All]}]}}"),
		"apply", "-f", "-", "--dry-run")

	s.fails(2, "needs -f", "", "apply")
	s.fails(2, "does not go together with -f -", "", "apply", "-f", "-", "--watch")
	s.fails(2, "--interval needs --watch", "", "apply", "-f", file, "--interval", "1m")
}

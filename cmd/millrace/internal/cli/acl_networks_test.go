package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestEachWayToCreateAnInactiveAllowAgain(t *testing.T) {
	s := newShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("super.users", "User:ANONYMOUS"))
	manifest := filepath.Join(t.TempDir(), "user.yaml")
	err := os.WriteFile(manifest, []byte(`{apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, metadata: {name: cy}, spec: {authorization:
  {type: simple, acls: [{resource: {type: topic, name: t}, operations: [Read], host: 10.0.0.0/8}]}}}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	s.run("", "acl", "deny", "*", "read", "topic:t", "--host", "10.9.0.0/16")
	for user, create := range map[string][]string{
		"ann": strings.Fields("acl allow ann read topic:t --host 10.0.0.0/8"),
		"bob": strings.Fields("kafka-acls --add --topic t --operation Read --allow-principal User:bob --allow-host 10.0.0.0/8"),
		"cy":  {"apply", "-f", manifest},
	} {
		explains := func(host string, code int, want string) {
			t.Helper()
			if got, stdout, stderr := s.try("", "acl", "explain", user, "read", "topic:t", "--host", host); got != code || !strings.Contains(stdout, want) {
				t.Errorf("%s from %s: code %d, %q %q, want %q", user, host, got, stdout, stderr, want)
			}
		}
		stored := access.RuleOf(copycases.From("10.0.0.0/8", copycases.Allow("User:"+user, acl.Read, "t")))
		stored.Inactive = true
		if err := access.AddRules(t.Context(), s.cluster.Client(), []access.Rule{stored}); err != nil {
			t.Fatal(err)
		}
		explains("10.0.0.1", 1, "is inactive until it is created again")
		if out := s.run("", "acl", "list"); strings.Count(out, "10.0.0.0/8 (inactive)") != 1 {
			t.Errorf("the list is:\n%s", out)
		}
		s.run("", create...)
		explains("10.0.0.1", 0, "allows it")
		explains("10.9.0.1", 1, "denies it")
		explains("11.0.0.1", 1, "none allows it")
	}
	s.fails(1, "is not a network", "", "acl", "deny", "ann", "read", "topic:t", "--host", "10.0.0.0/33")
	s.fails(1, "is not a network", "", "acl", "deny", "ann", "read", "topic:t", "--host", "10.0.0.0/33", "--dry-run")
}

package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/kafkatest"
)

// reports runs a command, and checks its exit code and a text of its output or its messages.
func (s *shell) reports(code int, text, stdin string, args ...string) {
	s.t.Helper()
	if got, stdout, stderr := s.try(stdin, args...); got != code || !strings.Contains(stdout+stderr, text) {
		s.t.Errorf("%v: code %d, want %d and %q\n%s%s", args, got, code, text, stdout, stderr)
	}
}

// teamsShell starts a cluster with teams. as returns the flag with which a command acts as a user.
func teamsShell(t *testing.T, options ...kafkatest.Option) (s *shell, as func(user string) string) {
	t.Parallel()
	c := tenancytest.Start(t, options...)
	c.Plant("shop.orders")
	return &shell{t, c.Cluster}, func(user string) string {
		var text []byte
		for key, value := range c.Properties(user) {
			text = fmt.Appendf(text, "%s=%s\n", key, value)
		}
		file := filepath.Join(t.TempDir(), "client.properties")
		c.Must(os.WriteFile(file, text, 0o600))
		return "--command-config=" + file
	}
}

func TestDeniedIsNotReportedAsMissing(t *testing.T) {
	s, as := teamsShell(t)
	for _, kind := range []string{"topic", "group"} {
		s.reports(1, "authorization failed", "", kind, "describe", "shop.orders", as("pay"))
		s.reports(1, "authorization failed", "", kind, "describe", "shop.missing", as("pay"))
		s.reports(1, "there is no "+kind, "", kind, "describe", "pay.missing", as("pay"))
	}
	s.reports(1, "needs Create on the topic", "", "topic", "create", "shop.new", as("pay"))
}

func TestUserCommandsSayWhatHolds(t *testing.T) {
	s, as := teamsShell(t)
	admin, file := as("admin"), filepath.Join(t.TempDir(), "ada.properties")
	s.reports(0, file, "", "user", "add", "ada", "--properties", file, admin)
	if text, _ := os.ReadFile(file); strings.Contains(string(text), "admin") || !strings.Contains(string(text), `username="ada"`) {
		t.Errorf("the user's file is\n%s", text)
	}
	s.reports(1, "exists", "", "user", "add", "ada", "--properties", file, admin)
	s.reports(0, "replaced its password", "", "user", "add", "ada", admin)
	s.reports(0, "PLAIN password of admin still works", "", "user", "add", "admin", admin)
	s.reports(0, "no patterns", "", "acl", "allow", "User:ad*", "read", "topic:a", admin)
	s.reports(0, "", "", "acl", "allow", "User:ada", "read", "topic:a", admin)
	s.reports(0, "still has 1 ACL", "", "user", "remove", "ada", admin)
}

func TestMembersHaveTheACLsOfTheirGroup(t *testing.T) {
	s, as := teamsShell(t)
	const files = `{apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, metadata: {name: nobody}, spec: {authorization: {type: simple, acls: []}}}
---
{apiVersion: millrace.io/v1, kind: UserGroup, metadata: {name: shop}, spec: {members: [%s],
  authorization: {type: simple, acls: [{resource: {type: topic, name: shop., patternType: prefix}, operations: [All]}]}}}`
	apply := []string{"apply", "-f", "-", as("admin")}
	s.reports(1, "the member pay needs a KafkaUser", fmt.Sprintf(files, "pay"), apply...)
	s.reports(0, "", fmt.Sprintf(files, "nobody, nobody"), apply...)
	s.reports(0, "1 unchanged", fmt.Sprintf(files, "nobody"), apply...)
	s.reports(0, "shop.orders", "", "topic", "list", as("nobody"))
	s.reports(0, "1 changed", fmt.Sprintf(files, ""), apply...)
	s.reports(1, "authorization failed", "", "topic", "describe", "shop.orders", as("nobody"))
}

func TestApplyTopicPolicy(t *testing.T) {
	s, as := teamsShell(t)
	const file = "{apiVersion: millrace.io/v1, kind: TopicPolicy, metadata: {name: pay}, spec: {%s}}"
	policy := fmt.Sprintf(file, "prefix: pay., partitions: {max: 2}, config: {cleanup.policy: [delete], retention.ms: {max: 1000}}")
	apply := []string{"apply", "-f", "-", as("admin")}
	s.reports(1, "partitions", fmt.Sprintf(file, "prefix: pay., partitions: {max: many}"), apply...)
	s.reports(0, "1 created", policy, apply...)
	s.reports(0, "1 unchanged", policy, apply...)
	s.reports(1, "TopicPolicy pay", fmt.Sprintf(file, "state: absent"), "apply", "-f", "-", as("pay"))
	s.reports(1, "retention.ms", "", "topic", "create", "pay.a", as("pay"))
	s.reports(1, "retention.ms", "x\n", "produce", "pay.a", as("pay"))
	s.reports(0, "1 deleted", fmt.Sprintf(file, "state: absent"), apply...)
	s.reports(0, "", "", "topic", "create", "pay.a", as("pay"))
}

func TestClientListShowsThrottling(t *testing.T) {
	s, as := teamsShell(t)
	s.reports(0, "", "{apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, metadata: {name: shop}, spec: {quotas: {producerByteRate: 10000}}}",
		"apply", "-f", "-", as("admin"))
	s.reports(0, "", strings.Repeat("x", 15000), "produce", "shop.orders", "--compression=none", as("shop"))
	s.until(`(?s)THROTTLED.*shop[^\n]*s, last `, "client", "list", "--all", as("admin"))
}

func TestReplaysSayWhatTheyChange(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.run("", "topic", "create", "old", "new", "--partitions=3", "--config=cleanup.policy=compact")
	const record = `{"key":"k","value":"v","partition":%d}`
	s.reports(0, "--keep-partition keeps them", fmt.Sprintf(record, 1), "produce", "new", "--input=json")
	s.reports(1, "from 0 to 2", fmt.Sprintf(record, 3), "produce", "old", "--input=json", "--keep-partition")
	s.reports(0, "", fmt.Sprintf(record, 1), "produce", "old", "--input=json", "--keep-partition")
	s.reports(0, `"partition":1`, "", "export", "old", "--from=@-1d")
	s.reports(0, "new is compacted", "", "resend", "old", "new", "--yes")
}

func TestValidationWithoutARegistryFailsAtOnce(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.reports(0, "has no confluent.schema.registry.url", "", "topic", "create", "orders", "--config=confluent.value.schema.validation=true")
	s.reports(1, "broker 1 has no confluent.schema.registry.url", "\x00\x00\x00\x00\x01x", "produce", "orders")
}

func TestADeadLetterTopicNeedsAPermission(t *testing.T) {
	s, as := teamsShell(t)
	set := func(code int, text, user, topic string, more ...string) {
		t.Helper()
		s.reports(code, text, "", append([]string{"config", "set", "group", "shop.w", "errors.deadletterqueue.topic.name=" + topic, as(user)}, more...)...)
	}
	const refusal = "needs Write or AlterConfigs on the topic dlq.pay"
	set(1, refusal, "shop", "dlq.pay")
	set(1, refusal, "shop", "dlq.pay", "--dry-run")
	for _, operation := range []string{"write", "alter-configs"} {
		s.run("", "acl", "allow", "shop", operation, "topic:dlq."+operation, as("admin"))
		set(0, "", "shop", "dlq."+operation)
	}
	set(0, "", "admin", "dlq.pay")
	set(0, "", "shop", "dlq.pay") // it is no change
	set(0, "", "shop", "")
}

func TestTheAuditLogSaysWhatChanged(t *testing.T) {
	s, as := teamsShell(t, kafkatest.Property("audit.topic", "audit"))
	admin, pattern := as("admin"), "(?s)"
	const rule = `"resource":"TOPIC","name":"a","details":{"host":"*","operation":"ALL","pattern":"PREFIXED","permission":"ALLOW","principal":"User:ada"}`
	for _, step := range [][2]string{
		{"user add ada --password-stdin", `"SET_PASSWORD","resource":"USER","name":"ada","details":{"mechanism":"SCRAM-SHA-512"}`},
		{"acl allow ada all topic:a*", `"CREATE_ACL",` + rule},
		{"acl remove ada all topic:a*", `"DELETE_ACL",` + rule},
		{"quota set user=ada produce=1000", `"ALTER_QUOTA","resource":"QUOTA","name":"user=ada","details":{"producer_byte_rate":"1000"}`},
		{"config set cluster topic.policy.p=prefix=p;partitions=..2", `"ALTER_CONFIGS","resource":"BROKER","name":"","details":{"topic.policy.p":"prefix=p;`},
		{"topic create a --config retention.ms=5", `"CREATE_TOPIC","resource":"TOPIC","name":"a","details":{"retention.ms":"5"}`},
		{"topic alter a --partitions 2", `"CREATE_PARTITIONS","resource":"TOPIC","name":"a","details":{"partitions":"2"}`},
		{"topic delete a", `"DELETE_TOPIC","resource":"TOPIC","name":"a"`},
		{"user remove ada", `"DELETE_PASSWORD","resource":"USER","name":"ada"`},
	} {
		s.reports(0, "", tenancytest.Secret, append(strings.Fields(step[0]), admin)...)
		pattern += `.*"principal":"User:admin","host":"[^"]+","change":` + regexp.QuoteMeta(step[1])
	}
	if _, log := s.until(pattern, "consume", "audit", "--registry=off", admin); strings.Contains(log, tenancytest.Secret) {
		t.Error("the audit log has a password")
	}
	s.reports(0, "Nothing was seen", "", "acl", "learn", "admin", "ada", admin)
}

package cli_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestACLs(t *testing.T) {
	s := newShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), kafkatest.Property("super.users", "User:ANONYMOUS;User:root"))
	s.is(s.run("", "acl", "allow", "orders", "write,describe", "topic:orders*"), "Added: allow User:orders write topic:orders*\nAdded: allow User:orders describe topic:orders*\n")
	s.run("", "acl", "deny", "*", "write", "topic:orders-secret", "--host", "10.0.0.7")
	s.run("", "acl", "allow", "orders", "read", "group:orders")
	explains := func(code int, want string, args ...string) {
		t.Helper()
		got, stdout, stderr := s.try("", append([]string{"acl", "explain"}, args...)...)
		if got != code || !strings.Contains(stdout, want) {
			t.Errorf("%v: code %d, %q %q, want %q", args, got, stdout, stderr, want)
		}
	}
	explains(0, "User:orders may write topic:orders-eu: the entry `allow User:orders write topic:orders*` allows it", "orders", "write", "topic:orders-eu")
	explains(1, "the entry `deny User:* write topic:orders-secret --host 10.0.0.7` denies it", "orders", "write", "topic:orders-secret", "--host", "10.0.0.7")
	explains(0, "allows it", "orders", "describe", "group:orders")
	explains(1, "there are 2 entries about the resource, and none allows it", "billing", "write", "topic:orders-eu")
	explains(1, "no entry is about the resource", "orders", "create", "cluster")
	explains(1, "if User:root is among them, it may do everything", "root", "create", "cluster")
	if out := s.run("", "acl", "list", "topic:orders-eu"); strings.Count(out, "\n") != 3 || strings.Contains(out, "secret") {
		t.Errorf("those about a topic:\n%s", out)
	}
	s.is(s.run("", "acl", "remove", "orders", "write", "topic:orders*"), "Removed: allow User:orders write topic:orders*\n")
	s.fails(1, "there is no such entry", "", "acl", "remove", "orders", "write", "topic:orders*")
	s.fails(2, "is no resource", "", "acl", "allow", "orders", "write", "orders")
	s.fails(2, "is no operation", "", "acl", "allow", "orders", "wirte", "topic:orders")
}

func TestUsersAndTheirQuotas(t *testing.T) {
	s := newShell(t)
	code, password, said := s.try("", "user", "add", "orders")
	if code != 0 || len(strings.TrimSpace(password)) < 20 || !strings.Contains(said, "SCRAM-SHA-512") {
		t.Errorf("%d, %q, %q", code, password, said)
	}
	if out := s.run("", "user", "list"); !strings.Contains(out, "orders  SCRAM-SHA-256, SCRAM-SHA-512") {
		t.Error(out)
	}
	s.run("", "quota", "set", "user=orders", "produce=10MiB", "time=50")
	s.run("", "quota", "set", "user=", "client=", "fetch=1000")
	if out := s.run("", "quota", "list"); !strings.Contains(out, "user=orders") || !strings.Contains(out, "producer_byte_rate  10485760") || !strings.Contains(out, "user= client=") {
		t.Error(out)
	}
	s.fails(2, "there is no quota", "", "quota", "set", "user=orders", "speed=1")
	s.fails(2, "it is a number", "", "quota", "set", "user=orders", "produce=fast")
	s.run("", "quota", "remove", "user=orders")
	if out := s.run("", "quota", "list"); strings.Contains(out, "orders") {
		t.Error(out)
	}
	s.run("", "user", "remove", "orders")
	s.fails(1, "there is no user orders", "", "user", "remove", "orders")
}

// A client that lists all topics and uses none needs to see them all.
func TestLearningFromAClientThatOnlyLists(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("audit.topic", "audit"), kafkatest.Property("authorizer.learning", "true"))
	if _, err := kadm.NewClient(s.cluster.Client()).ListTopics(t.Context()); err != nil {
		t.Fatal(err)
	}
	proposed := ""
	for deadline := time.Now().Add(time.Minute); !strings.Contains(proposed, " allow User:ANONYMOUS describe 'topic:*'\n"); time.Sleep(100 * time.Millisecond) {
		_, proposed, _ = s.try("", "acl", "learn")
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "proposed is\n%s", proposed)
		}
	}
}

// What clients do on a node that learns becomes entries, under which they may do it again and nothing else.
func TestLearning(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	standard := kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	work := func(s *shell) {
		t.Helper()
		s.run("a\nb\n", "produce", "orders")
		if out := s.run("", "consume", "orders", "--group", "billing", "--count", "2"); out != "a\nb\n" {
			t.Errorf("read %q", out)
		}
	}
	s := newShell(t, standard, kafkatest.Property("audit.topic", "audit"), kafkatest.Property("authorizer.learning", "true"))
	s.cluster.CreateTopic("orders", 1)
	s.cluster.CreateTopic("payments", 1)
	s.run("a\n", "produce", "payments")
	s.run("", "consume", "payments", "--group", "b*", "--count", "1")
	if _, err := kadm.NewClient(s.cluster.Client()).ListTopics(t.Context()); err != nil {
		t.Fatal(err)
	}
	work(s)
	// The log has the decisions in portions. When it has this last one, it has all.
	if _, err := kadm.NewClient(s.cluster.Client()).CreateTopic(t.Context(), 1, 1, nil, "made"); err != nil {
		t.Fatal(err)
	}
	proposed := ""
	for deadline := time.Now().Add(time.Minute); !strings.Contains(proposed, " topic:made"); time.Sleep(100 * time.Millisecond) {
		_, proposed, _ = s.try("", "acl", "learn")
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "proposed is\n%s", proposed)
		}
	}
	if !strings.Contains(proposed, " topic:orders") || !strings.Contains(proposed, "read group:billing") {
		t.Errorf("the work is not proposed:\n%s", proposed)
	}
	if strings.Contains(proposed, "describe topic:") || strings.Contains(proposed, "describe,") {
		t.Errorf("what reading implies is proposed as well:\n%s", proposed)
	}
	if !strings.Contains(proposed, " create topic:made\n") {
		t.Errorf("who creates a topic needs the right to that alone:\n%s", proposed)
	}
	if strings.Contains(proposed, "b*") {
		t.Errorf("a group whose name ends with * makes an entry for many groups:\n%s", proposed)
	}

	if strings.Contains(proposed, "topic:*") {
		t.Errorf("who uses some topics needs to see no others:\n%s", proposed)
	}

	strict := newShell(t, standard, kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	strict.cluster.CreateTopic("orders", 1)
	for line := range strings.Lines(proposed) {
		if words := strings.Fields(strings.ReplaceAll(line, "'", "")); !strings.HasPrefix(words[len(words)-1], "cluster") {
			strict.run("", words[1:]...)
		}
	}
	work(strict)
	strict.fails(1, "uthoriz", "", "config", "set", "topic", "orders", "retention.ms=3600000")
}

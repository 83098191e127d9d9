package link

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

const scramLogin = "org.apache.kafka.common.security.scram.ScramLoginModule required"

// secured is a cluster whose applications, link and mirror use SCRAM. Its administrator uses the plaintext listener.
type secured struct {
	*cluster
	sasl string
}

func newSecured(t *testing.T, name, addr, sasl string) secured {
	c := &cluster{t: t, name: name, members: []oracle.Member{{Addr: addr}}}
	c.awaitBrokers()
	c.admin = kadm.NewClient(c.client())
	return secured{c, sasl}
}

// as returns the cluster as a user sees it.
func (s secured) as(user string) *cluster {
	return &cluster{t: s.t, name: s.name, members: []oracle.Member{{Addr: s.sasl}},
		login: []kgo.Opt{kgo.SASL(scram.Auth{User: user, Pass: user + "-secret"}.AsSha512Mechanism())}}
}

func (s secured) run(format string, args ...any) string {
	s.t.Helper()
	return run(s.t, append(strings.Fields(fmt.Sprintf(format, args...)), "-b", s.bootstrap())...)
}

func run(t *testing.T, args ...string) string {
	t.Helper()
	out, errOut, err := process.Run(patience, node.Binary(t), args...)
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", args, err, out, errOut)
	}
	return out
}

// application has one name for its user, its topic and its group.
type application struct {
	load
	read   map[string]int
	starts int
	stop   func(grace time.Duration)
}

// startIn starts the producers, and lets the group read beyond all earlier records. The group then falls behind.
func (a *application) startIn(s secured) {
	a.starts++
	enough := a.acknowledged() + 100
	a.stop = a.start(s.as(a.topic), fmt.Sprint(a.starts))
	a.awaitMore(s.t, 200)
	if err := s.as(a.topic).consume(s.context(), a.topic, a.topic, a.read, func() bool { return len(a.read) >= enough }); err != nil {
		s.t.Fatal(err)
	}
}

// TestMigrationFromZooKeeper follows docs/move/from-kafka.md: two applications move in two waves, and then back.
func TestMigrationFromZooKeeper(t *testing.T) {
	testrun.NeedsLong(t)
	for _, release := range []string{"2.8", "3.9"} {
		t.Run(release, func(t *testing.T) { migrate(t, "broker-"+release) })
	}
}

func migrate(t *testing.T, release string) {
	node.Binary(t)
	sasl := process.FreeAddr(t)
	origin := oracle.StartZooKeeperCluster(t, release, map[string]string{
		"listeners":                            "PLAINTEXT://{addr},SASL_PLAINTEXT://" + sasl,
		"sasl.enabled.mechanisms":              "SCRAM-SHA-512",
		"authorizer.class.name":                "kafka.security.authorizer.AclAuthorizer",
		"super.users":                          "User:ANONYMOUS;User:migration",
		"offsets.topic.num.partitions":         "2",
		"transaction.state.log.num.partitions": "2",

		"listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": scramLogin + ";",
	})
	old := newSecured(t, release, origin.Addr, sasl)
	for _, user := range []string{"migration", "orders", "payments"} {
		if out, errOut, err := node.Run(t, user+"-secret", "user", "add", user, "--password-stdin", "-b", origin.Addr); err != nil {
			t.Fatal(err, out, errOut)
		}
	}
	var applications []*application
	for _, name := range []string{"orders", "payments"} {
		old.create(name, 3, nil)
		old.run("acl allow %s read,write topic:%[1]s", name)
		old.run("acl allow %s read group:%[1]s", name)
		old.run("acl allow %s write txn:load-%[1]s*", name)
		a := &application{load: load{newLedger(), name, 3, 300 * time.Millisecond}, read: map[string]int{}}
		a.startIn(old)
		applications = append(applications, a)
	}
	report := old.run("assess") + old.run("cluster status")
	t.Log(report)
	for _, want := range []string{"migration, orders", "copies 8 ACLs", "transactional application", "elected in ZooKeeper"} {
		if !strings.Contains(strings.Join(strings.Fields(report), " "), want) {
			t.Errorf("the report lacks %q", want)
		}
	}

	addr, secure := process.FreeAddr(t), process.FreeAddr(t)
	converted := run(t, "assess", origin.Properties, "--voters", "1@"+process.FreeAddr(t))
	converted = strings.NewReplacer(origin.Addr, addr, sasl, secure, origin.Dir, t.TempDir()).Replace(converted)
	process.Start(t, "millrace", exec.Command(node.Binary(t), "server", save(t, converted), "--cluster-id="+kafka.NewUUID().String()))
	home := newSecured(t, "millrace", addr, secure)
	users := save(t, origin.Configs(t, "--describe", "--entity-type", "users"))
	home.run("user import %s", users)
	_, errOut, _ := node.Run(t, "", "user", "import", users, "--replace", "-b", origin.Addr)
	if !strings.Contains(errOut, "not a Millrace") {
		t.Fatalf("an import into Kafka was not refused: %s", errOut)
	}

	login := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=" + scramLogin +
		` username="migration" password="migration-secret";`
	home.link("create", "eu", "--from", sasl, "--config", save(t, login), "--topics", ".*", "--groups", ".*", "--sync", "acls,quotas")
	wayBack := startWayBack(t, home.as("migration"), old.as("migration"), login, "millrace->kafka.topics = orders, payments")
	for _, a := range applications {
		home.link("verify", "eu", a.topic)
		a.stop(patience)
		home.link("alter", "eu", "--set", "link.sync.hold="+a.topic)
		old.run("acl remove %s write topic:%[1]s", a.topic)
		home.link("promote", "eu", a.topic, "--wait", patience.String())
		promoted := len(old.readAll(a.topic))
		a.startIn(home)
		eventually(t, "mirror "+a.topic, func() error {
			if len(old.readAll(a.topic)) == promoted {
				return fmt.Errorf("it still has %d records in Kafka", promoted)
			}
			return nil
		})
	}
	if err := home.as("orders").client().ProduceSync(home.context(), &kgo.Record{Topic: "payments"}).FirstErr(); err == nil {
		t.Error("one application may write to the other's topic")
	}

	for _, a := range applications {
		a.stop(patience)
		a.judge(t, a.topic+" in Millrace", home.readAll(a.topic))
	}
	failBack(t, wayBack)
	for _, a := range applications {
		old.run("acl allow %s write topic:%[1]s", a.topic)
		a.startIn(old)
		a.stop(patience)
		if err := old.as(a.topic).consume(old.context(), a.topic, a.topic, a.read, a.hasAll(a.read)); err != nil {
			t.Fatal(err)
		}
		a.judge(t, a.topic+" in Kafka", old.readAll(a.topic))
		a.judge(t, "the group "+a.topic, a.read)
		t.Logf("%s: %d records", a.topic, a.acknowledged())
	}
}

package backup_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/client"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// site is a machine with `millrace up --secure`, whose administrator has a default profile.
type site struct {
	t                          *testing.T
	home                       string
	brokers, registry, connect string
	up                         *process.Process
}

func newSite(t *testing.T) *site {
	node.Binary(t) // Go's own settings are below the usual XDG_CONFIG_HOME
	s := &site{t: t, home: t.TempDir(), brokers: process.FreeAddr(t), registry: process.FreeAddr(t), connect: process.FreeAddr(t)}
	t.Setenv("XDG_CONFIG_HOME", s.home)
	t.Setenv("MILLRACE_BACKUP", s.home+"/backup")
	check(os.MkdirAll(s.home+"/millrace/profiles", 0o700))
	return s
}

func (s *site) profile() string { return s.home + "/millrace/profiles/default.properties" }

func (s *site) start(flags string) {
	s.up = background(s.t, fmt.Sprintf("up --secure --data-dir %s/data --listen %s --registry %s --connect %s "+
		"--console off --rest-proxy off --http off %s", s.home, s.brokers, s.registry, s.connect, flags))
	s.up.AwaitOutput(s.t, node.Ready, patience)
	text := must(os.ReadFile(s.home + "/data/client.properties"))
	check(os.WriteFile(s.profile(), fmt.Appendf(text, "bootstrap.servers=%s\n", s.brokers), 0o600))
}

// as returns the connection of a SCRAM user.
func (s *site) as(user, password string) connection {
	p := must(client.Load(s.profile()))
	return must(client.Options(map[string]string{"bootstrap.servers": s.brokers, "security.protocol": "SASL_SSL",
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": p["ssl.truststore.certificates"], "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config": fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;`,
			user, password)}))
}

// followManual runs the commands of the manual's section about a lost cluster.
func (s *site) followManual() {
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/operate/backup.md"))), "\n## Restore a lost cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, command := range regexp.MustCompile(`(?m)^\$ millrace (.*)`).FindAllStringSubmatch(section, -1) {
		if flags, isUp := strings.CutPrefix(command[1], "up "); isUp {
			s.start(flags)
		} else {
			s.t.Logf("%s\n%s", command[0], millrace(s.t, "", command[1]))
		}
	}
}

// awaitLines writes the file that the connector reads, and waits until its topic has the same lines.
func (s *site) awaitLines(more string) {
	file := must(os.OpenFile(s.home+"/lines", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	must(file.WriteString(more))
	check(file.Close())
	want := strings.Fields(string(must(os.ReadFile(file.Name()))))
	testrun.Await(s.t, patience, "the connector", func() bool {
		got := millrace(s.t, "", "consume lines")
		return !slices.ContainsFunc(want, func(line string) bool { return !strings.Contains(got, line) })
	})
}

func (s *site) inventory() (all string) {
	for _, command := range []string{"user list", "acl list", "quota list", "schema list", "schema show orders-value"} {
		all += millrace(s.t, "", command)
	}
	return all
}

func TestASecuredClusterIsDeletedAndReturnsByTheManual(t *testing.T) {
	s := newSite(t)
	s.start("")
	createTopics(t, "")
	check(os.WriteFile(s.home+"/order.avsc", []byte(`{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`), 0o600))
	millrace(t, "the-old-password\n", "user add app --password-stdin")
	for _, command := range []string{
		"acl allow app read topic:app-*", "acl allow app write topic:app-*", "acl allow app read group:app", "acl allow app write txn:app",
		"quota set user=app produce=10MiB", "schema register orders-value " + s.home + "/order.avsc", "topic create lines",
		"connect create lines connector.class=FileStreamSource topic=lines file=" + s.home + "/lines",
	} {
		millrace(t, "", command)
	}
	s.awaitLines("line-1\nline-2\n")
	before, user := s.inventory(), s.as("app", "the-old-password")
	running, stopFeed, app := background(t, "backup run --every 500ms"), user.feed(t), user.application(t)
	app.awaitCommits(t, 10)
	awaitPoint(t, s.home+"/backup")
	running.Kill()
	s.awaitLines("line-3\n") // the backup lacks it, so the connector must read it again

	s.up.Kill()
	stopFeed()
	app.stop()
	check(os.RemoveAll(s.home + "/data"))

	s.followManual()
	check(s.up.Stop(t, patience))
	s.start("")
	if after := s.inventory(); after != before {
		t.Errorf("the cluster had\n%s\nand has\n%s", before, after)
	}
	s.awaitLines("line-4\n")
	s.as("app", "the-old-password").goesOn(t, "")
}

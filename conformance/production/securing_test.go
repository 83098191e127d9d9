package production

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const plaintextSettings = `process.roles=broker,controller
listeners=PLAINTEXT://HOST:9092,CONTROLLER://HOST:9093
controller.listener.names=CONTROLLER
controller.quorum.voters=1@node-1:9093,2@node-2:9093,3@node-3:9093
default.replication.factor=3
min.insync.replicas=2
controller.quorum.fetch.timeout.ms=4000
broker.session.timeout.ms=18000
`

// The settings of each step come from the page.
func TestSecuringARunningCluster(t *testing.T) {
	testrun.NeedsWhole(t)
	page := string(must(os.ReadFile("../../docs/operate/security-changes.md")))
	blocks := regexp.MustCompile("(?s)```properties\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(blocks) != 3 {
		t.Fatalf("the page has %d blocks of settings", len(blocks))
	}
	s := newSite(t, node.Binary(t), newSecrets(t))
	pairs := []string{"/etc/millrace/", "secrets/"}
	for _, m := range s.nodes {
		for i, address := range []string{process.FreeAddr(t), process.FreeAddr(t), m.clients, m.peers, m.controller} {
			pairs = append(pairs, fmt.Sprintf("node-%d:%d", m.id, 9092+i), address)
		}
	}
	localize := strings.NewReplacer(pairs...).Replace
	settings := strings.Join(smallScale, "\n") + "\n"
	configure := func(lines string) {
		settings += lines // the last line with a key counts
		for _, m := range s.nodes {
			file := fmt.Sprintf("node-%d.properties", m.id)
			own := fmt.Sprintf("node.id=%d\nlog.dirs=%s\n", m.id, m.logDir)
			replaceFile(t, s.path(file), own+localize(strings.ReplaceAll(settings, "HOST", fmt.Sprint("node-", m.id))))
			m.args = []string{"server", file}
		}
	}
	plaintext := localize("node-1:9092,node-2:9092,node-3:9092")

	configure(plaintextSettings)
	for _, m := range s.nodes {
		s.succeed(s.execute("", nil, "storage", "format", "--cluster-id="+s.clusterID, "--config", m.args[1]))
		m.start()
	}
	oracle.AwaitBrokers(t, strings.Split(plaintext, ","), timeout)
	anonymous := s.startCanary("-b", plaintext)

	configure(blocks[0][1])
	s.roll(func() {}, "-b", plaintext)
	s.succeed(s.execute(password("admin"), nil, "user", "add", "admin", "--password-stdin", "-b", plaintext))
	s.retry("admin", "apply -f resources")
	s.addUsers("canary")
	authenticated := s.startCanary(clientArgs("")...)

	configure(blocks[1][1])
	s.roll(func() {}, clientArgs("")...)
	anonymous.finish()

	configure(blocks[2][1])
	s.roll(func() {}, clientArgs("")...)
	authenticated.finish()

	if _, err := s.try("canary", "acl list"); err == nil || !strings.Contains(err.Error(), "needs an ACL") {
		t.Errorf("a user without the permission lists the ACLs: %v", err)
	}
	for _, old := range []string{"node-1:9092", "node-1:9093"} {
		if conn, err := net.Dial("tcp", localize(old)); err == nil {
			conn.Close()
			t.Errorf("%s is still open", old)
		}
	}
}

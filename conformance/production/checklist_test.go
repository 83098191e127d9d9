package production

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// nodeMistakes are made in one node's file, one at a time.
var nodeMistakes = []struct {
	listener string // the protocol of a further listener, EXTRA
	settings []string
	details  map[string]string // by item
}{
	{"PLAINTEXT", nil, map[string]string{"tls": "EXTRA uses PLAINTEXT", "authentication": "EXTRA accepts unauthenticated"}},
	{"SASL_PLAINTEXT", []string{
		"listener.name.extra.sasl.enabled.mechanisms=PLAIN",
		`listener.name.extra.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ada="secret";`,
	}, map[string]string{"tls": "PLAIN passwords without TLS"}},
	{"SSL", []string{"super.users=User:admin;User:node;User:ANONYMOUS"},
		map[string]string{"authorizer": "User:ANONYMOUS", "authentication": "EXTRA accepts unauthenticated"}},
	{"", []string{"authorizer.class.name=", "audit.topic="}, map[string]string{"authorizer": "authorizer.class.name is not set"}},
}

func TestChecklistPassesUntilAMistakeIsMade(t *testing.T) {
	testrun.NeedsWhole(t)
	r := deploy(t, node.Binary(t))
	r.canary.finish()
	for _, code := range []string{"disk.nearly_full", "disk.slow", "disk.saturated"} { // they depend on the machine
		r.run("admin", "cluster mute --for 1h", code)
	}
	r.retry("admin", "doctor --production")
	r.compareChecklistWithConsole()
	r.pipeline.stopJoin()
	if items, code := r.checklist("registry"); code != 3 || items["authorizer"].Status != "not checkable" {
		t.Errorf("without DescribeConfigs, the exit code is %d, with %+v", code, items)
	}

	r.run("admin", "acl allow * all topic:*")
	r.awaitFailedItem("wildcard-acls", `there is the ACL "allow User:* all topic:*"`)
	r.run("admin", "acl remove * all topic:*")

	r.secrets.trust(expiringTomorrow(r.secrets.authority))
	r.awaitFailedItem("certificates", "in the truststore of the listener")
	r.checkCAOfALink()
	worker := r.instances("connect")[1]
	worker.stop()
	file := worker.args[len(worker.args)-1]
	replaceFile(t, file, string(must(os.ReadFile(file)))+"rest.extension.classes=\nfile.connectors.directories=\n")
	worker.start()
	r.awaitFailedItem("service-authentication", "connect/workers: the listener https://"+worker.address)
	r.awaitFailedItem("connect-files", "every file")
	r.secrets.trust(r.secrets.authority)
	r.awaitFailedItem("certificates", "in the truststore of connect/workers") // a service does not reload it

	for _, d := range r.services {
		d.stop()
	}
	r.awaitFailedItem("backup", "no backup reports")
	m := r.nodes[2]
	correct := slices.Clip(m.args)
	for _, mistake := range nodeMistakes {
		m.stop()
		m.args = correct
		m.override(mistake.settings...)
		if mistake.listener != "" {
			m.override("listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:SSL,CONTROLLER:SSL,EXTRA:"+mistake.listener,
				fmt.Sprintf("listeners=CLIENTS://%s,NODES://%s,CONTROLLER://%s,EXTRA://%s", m.clients, m.peers, m.controller, process.FreeAddr(t)))
		}
		m.start()
		m.await(m.probe)
		for id, detail := range mistake.details {
			r.awaitFailedItem(id, detail)
		}
	}
}

func TestChecklistCoversADedicatedController(t *testing.T) {
	s := newSite(t, node.Binary(t), newSecrets(t))
	controller, broker := s.nodes[0], s.nodes[1]
	controller.override("process.roles=controller", "listeners=CONTROLLER://"+controller.controller)
	broker.override("process.roles=broker", "listeners=CLIENTS://"+broker.clients+",NODES://"+broker.peers)
	for _, m := range []*member{controller, broker} {
		m.override("controller.quorum.voters=1@"+controller.controller, "audit.topic=", "super.users=User:admin;User:node;User:ANONYMOUS",
			"listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:SSL,CONTROLLER:PLAINTEXT")
		m.format()
		m.start()
	}
	broker.await(broker.probe)
	s.awaitFailedItem("tls", "node 1: the listener CONTROLLER uses PLAINTEXT")
}

type checklistItem struct {
	ID, Status, Outcome, Fix string
	Details                  []string
}

// checklist returns the items of `doctor --production` by id, and its exit code.
func (s *site) checklist(user string) (items map[string]checklistItem, code int) {
	out, err := s.try(user, "doctor --production --output json")
	if exit, is := errors.AsType[*exec.ExitError](err); is {
		code = exit.ExitCode()
	}
	items = map[string]checklistItem{}
	for line := range strings.Lines(out) {
		var item checklistItem
		require(s.t, json.Unmarshal([]byte(line), &item))
		items[item.ID] = item
	}
	return items, code
}

func (s *site) awaitFailedItem(id, detail string) {
	s.t.Helper()
	s.await(id+" fails with "+detail, func() error {
		items, code := s.checklist("admin")
		if item := items[id]; code != 1 || item.Status != "failed" || item.Fix == "" || !strings.Contains(fmt.Sprint(item.Details), detail) {
			return fmt.Errorf("the exit code is %d, with %+v", code, item)
		}
		return nil
	})
	s.t.Logf("%s fails: %s", id, detail)
}

func (s *site) compareChecklistWithConsole() {
	s.await("the console shows the same checklist", func() error {
		want, _ := s.checklist("admin")
		var got struct{ Items []checklistItem }
		require(s.t, json.Unmarshal([]byte(s.succeed(s.instances("console")[0].request("admin", "/api/checklist", "", http.StatusOK))), &got))
		differs := func(item checklistItem) bool { return item.Status != want[item.ID].Status }
		if len(got.Items) != len(want) || slices.ContainsFunc(got.Items, differs) {
			return fmt.Errorf("it has %+v, and doctor %+v", got.Items, want)
		}
		return nil
	})
}

// checkCAOfALink links a cluster without TLS to a site whose CA expires soon.
func (s *site) checkCAOfALink() {
	target := node.Start(s.t, nil)
	defer target.Kill()
	replaceFile(s.t, s.path("source.properties"), s.connection("", "admin"))
	s.succeed(s.execute("", nil, "link", "create", "site", "--config", "source.properties", "--topics", cardsTopic, "-b", target.Addr))
	s.await("doctor reports the link's CA", func() error {
		if out, _ := s.execute("", nil, "doctor", "-b", target.Addr); !strings.Contains(out, "in the truststore of the link site") {
			return errors.New(out)
		}
		return nil
	})
}

// expiringTomorrow returns another certificate for the key of a CA.
func expiringTomorrow(ca *tls.Certificate) *tls.Certificate {
	c := *ca.Leaf
	c.NotBefore, c.NotAfter = time.Now().Add(-year), time.Now().Add(24*time.Hour)
	return &tls.Certificate{Leaf: must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, &c, &c, c.PublicKey, ca.PrivateKey))))}
}

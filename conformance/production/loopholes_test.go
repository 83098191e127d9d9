package production

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A loophole is a deployment that obeys the letter of a checklist item, and fails its purpose.
type loophole struct {
	item    string
	outcome string // "manual" if the item cannot tell a mistake from an intent
	detail  string

	// One of these opens the loophole.
	node    []string    // settings of one node, before any topic exists
	cluster func(*site) // a change of the cluster, before any topic exists
	worker  []string    // settings of a Connect worker
	running func(*site) // a change after the services have started
}

var loopholes = []loophole{
	{item: "nodes", outcome: "manual", detail: "advertise the same host", cluster: func(*site) {}}, // a site has one machine
	{item: "replication-defaults", outcome: "failed", detail: "offsets.topic.replication.factor is 1",
		node: []string{"offsets.topic.replication.factor=1"}},
	{item: "replication-defaults", outcome: "failed", detail: "transaction.state.log.min.isr is 3",
		node: []string{"transaction.state.log.min.isr=3"}},
	{item: "topic-replicas", outcome: "failed", detail: "the topic payments has 3 replicas and min.insync.replicas=3",
		running: func(s *site) { s.run("admin", "topic create payments -c min.insync.replicas=3") }},
	{item: "durability", outcome: "failed", detail: "log.durability is cache", node: []string{"log.durability=cache"}},
	{item: "racks", outcome: "failed", detail: "no majority without the rack zone-1", node: []string{"broker.rack=zone-1"}},
	{item: "snapshots", outcome: "manual", detail: "node 3: unclean.shutdown.trust.enable is true",
		node: []string{"unclean.shutdown.trust.enable=true"}},
	{item: "tls", outcome: "failed", detail: "host names are not verified", node: []string{"ssl.endpoint.identification.algorithm="}},
	{item: "authentication", outcome: "failed", detail: "unsigned OAUTHBEARER tokens", node: []string{
		"sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER",
		"listener.name.clients.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
			`unsecuredLoginStringClaim_sub="node";`,
	}},
	{item: "authorizer", outcome: "failed", detail: "allow.everyone.if.no.acl.found is true",
		node: []string{"allow.everyone.if.no.acl.found=true"}},
	{item: "wildcard-acls", outcome: "failed", detail: "allow User:* all topic:payments",
		cluster: func(s *site) { s.run("admin", "acl allow * all topic:payments") }},
	{item: "certificates", outcome: "failed", detail: "in the truststore of the listener", // the nodes' own certificates last
		cluster: func(s *site) { s.secrets.trust(expiringTomorrow(s.secrets.authority)) }},
	{item: "service-tls", outcome: "failed", detail: "the listener http://127.0.0.1", worker: []string{"admin.listeners=http://127.0.0.1:0"}},
	{item: "service-authentication", outcome: "failed", detail: "skips authentication for all paths",
		worker: []string{"rest.basic.auth.skip.paths=/*"}},
	{item: "service-authentication", outcome: "failed", detail: "accepts task configurations without authentication",
		worker: []string{"connect.protocol=compatible"}},
	{item: "connect-files", outcome: "failed", detail: "can read secrets/service.pem",
		worker: []string{"file.connectors.directories=${env:HOME}/secrets"}},
	{item: "connect-files", outcome: "failed", detail: "through the config provider file",
		worker: []string{"config.providers.file.param.allowed.paths="}},
	{item: "connect-passwords", outcome: "failed", detail: "the connector hook has a password in http.api.url", running: createHook},
	{item: "connect-credentials", outcome: "manual", detail: "share the credentials",
		worker: []string{"producer.sasl.jaas.config=" + jaas("connect")}},
	{item: "backup", outcome: "failed", detail: "--topics leaves out the topic connect-configs",
		running: func(s *site) { s.restartBackup("--topics logs") }},
	{item: "backup", outcome: "failed", detail: "--exclude leaves no topic", running: func(s *site) { s.restartBackup("--exclude .*") }},
	{item: "health", outcome: "failed", detail: "the error partition.below_min_isr is muted", running: func(s *site) {
		s.nodes[2].stop() // the topic payments needs all its replicas
		s.retry("admin", "cluster mute --for 1h partition.below_min_isr")
	}},
}

// basicWorker makes the example's worker pass the checklist with basic authentication, which has more loopholes than Kafka's users.
const basicWorker = `
rest.extension.classes=org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension
rest.basic.auth.file=users
config.providers.file.param.allowed.paths=/run/secrets
connector.client.credentials.inherit=false
`

func TestEachAutomaticItemHasALoophole(t *testing.T) {
	page := must(os.ReadFile("../../docs/operate/production-checklist.md")) // generated from the checklist
	automatic := regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|").FindAllSubmatch(page, -1)
	if len(automatic) == 0 {
		t.Fatal("the page lists no automatic item")
	}
	for _, match := range automatic {
		if !slices.ContainsFunc(loopholes, func(l loophole) bool { return l.item == string(match[1]) }) {
			t.Errorf("the item %s has no row in loopholes", match[1])
		}
	}
}

// Settings are changed together, because each restart takes seconds. The details tell the rows apart.
func TestChecklistSeesThroughLoopholes(t *testing.T) {
	testrun.NeedsWhole(t)
	s := newSite(t, node.Binary(t), newSecrets(t))
	for _, m := range s.nodes {
		m.override("audit.topic=") // or the nodes would create a topic
	}
	s.startNodes()
	s.awaitPassed("replication-defaults", "durability", "racks", "snapshots", "tls", "authentication", "authorizer", "wildcard-acls",
		"certificates", "topic-replicas")

	m := s.nodes[2]
	correct := slices.Clip(m.args)
	restartNode := func(settings []string) {
		m.stop()
		m.args = correct
		m.override(settings...)
		m.start()
		s.awaitInSync()
	}
	restartNode(settingsOf(func(l loophole) []string { return l.node }))
	s.expectLoopholes(func(l loophole) bool { return l.node != nil })
	restartNode(nil)
	for _, l := range loopholes {
		if l.cluster != nil {
			l.cluster(s)
			s.awaitItem(l.item, l.outcome, l.detail)
		}
	}

	s.run("admin", "apply -f resources")
	s.run("admin", "topic create logs")
	s.addCheapUsers("connect", "backup")
	replaceFile(t, s.path("users"), "admin="+password("admin")+"\n")
	worker := s.instances("connect")[0]
	file := worker.args[len(worker.args)-1]
	sound := string(must(os.ReadFile(file))) + basicWorker
	replaceFile(t, file, sound)
	worker.start()
	s.awaitPassed("service-tls", "service-authentication", "connect-files", "connect-passwords", "connect-credentials")
	s.restartBackup("--exclude logs")
	s.awaitItem("backup", "passed", "--exclude leaves out the topic logs")
	s.restartBackup("") // it inherits the exclusion
	s.awaitItem("backup", "passed", "--exclude leaves out the topic logs")

	worker.stop()
	replaceFile(t, file, sound+strings.Join(settingsOf(func(l loophole) []string { return l.worker }), "\n"))
	worker.start()
	worker.await(worker.probe)
	s.expectLoopholes(func(l loophole) bool { return l.worker != nil })
	for _, l := range loopholes {
		if l.running != nil {
			l.running(s)
			s.awaitItem(l.item, l.outcome, l.detail)
		}
	}
}

func settingsOf(field func(loophole) []string) (settings []string) {
	for _, l := range loopholes {
		settings = append(settings, field(l)...)
	}
	return settings
}

func (s *site) expectLoopholes(open func(loophole) bool) {
	for _, l := range loopholes {
		if open(l) {
			s.awaitItem(l.item, l.outcome, l.detail)
		}
	}
}

func (s *site) awaitPassed(ids ...string) {
	for _, id := range ids {
		s.awaitItem(id, "passed", "")
	}
}

func (s *site) awaitItem(id, outcome, detail string) {
	s.t.Helper()
	s.await(fmt.Sprintf("%s is %s with %q", id, outcome, detail), func() error {
		if items, _ := s.checklist("admin"); items[id].Outcome != outcome || !strings.Contains(fmt.Sprint(items[id].Details), detail) {
			return fmt.Errorf("it is %+v", items[id])
		}
		return nil
	})
}

func (s *site) restartBackup(selection string) {
	backup := s.instances("backup")[0]
	if backup.Process != nil {
		backup.stop()
	}
	backup.args = clientArgs("backup run --every 5s --narrow " + selection)
	backup.start()
}

// createHook creates a connector with a password in a setting whose name does not suggest one. It is stopped, and sends nothing.
func createHook(s *site) {
	body := fmt.Sprintf(`{"name": "hook", "initial_state": "STOPPED", "config": {"connector.class": "HttpSinkConnector", "topics": "logs",
		"http.api.url": "https://ada:secret@%s/"}}`, process.FreeAddr(s.t))
	s.succeed(s.instances("connect")[0].request("admin", "/connectors", body, http.StatusCreated))
}

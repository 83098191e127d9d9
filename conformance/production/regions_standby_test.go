package production

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// standbyPair follows docs/move/standby.md. Each link is named after its source.
type standbyPair struct {
	t          *testing.T
	east, west *region
	clients    *movingClients
	pipeline   *pipeline
	random     *rand.Rand
}

// startStandbyPair returns nil outside the test's namespaces.
func startStandbyPair(t *testing.T) *standbyPair {
	testrun.NeedsLong(t)
	node.Binary(t)
	if !inNetwork(t) {
		return nil
	}
	p := &standbyPair{t: t, random: rand.New(rand.NewPCG(testrun.Seed(t), 0))}
	p.east, p.west = startRegions(t, "east", "west")
	p.setUp()
	return p
}

func TestTheStandbyRunbook(t *testing.T) {
	p := startStandbyPair(t)
	if p == nil {
		return
	}
	p.drill()
	p.forgetWorkers()
	p.switchOver("Planned failover", p.east, p.west)
	p.changeAndFailBack()
	p.failOverWithTieredTopic()
	p.west.canary.finish()
	p.pipeline.stopJoin()
	p.clients.stopCounter()
}

func (p *standbyPair) commands(heading string, count int) []string {
	p.t.Log("##", heading)
	return runbookCommands(p.t, "standby.md", heading, count)
}

// try runs a command of the page, whose -b chooses the region.
func (p *standbyPair) try(line string, more ...string) (string, error) {
	addresses := strings.NewReplacer("$EAST", strings.Join(p.east.brokers(), ","), "$WEST", strings.Join(p.west.brokers(), ","))
	out, err := p.west.inside(func() (string, error) { return p.east.try("admin", addresses.Replace(line), more...) })
	p.t.Logf("%s %s\n%s", line, strings.Join(more, " "), out)
	return out, err
}

func (p *standbyPair) run(line string, more ...string) string {
	p.t.Helper()
	return p.east.succeed(p.try(line, more...))
}

var linkFlags = []string{"--config", "link.properties", "--set", "link.left.audit=true"}

func (p *standbyPair) setUp() {
	p.east.launch("registry", "connect")
	p.east.replaceCanary()
	p.clients = newMovingClients(p.east)
	p.clients.startCounter(p.east)
	p.pipeline = startPipeline(p.east.site)
	p.work(p.east)

	replaceFile(p.t, p.east.path("link.properties"), p.east.connection("", "link"))
	for _, line := range p.commands("Set up", 2) {
		p.run(line, linkFlags...)
	}
	p.west.launch("registry")
	p.west.replaceCanary()
	p.east.replaceCanary()
	awaitStandby(p.west, p.east)
	p.run(p.commands("Check the readiness", 1)[0])
}

func awaitStandby(standby, active *region) { standby.retry("admin", "link status", active.name) }

func (p *standbyPair) work(r *region) {
	p.pipeline.changeRows(p.random)
	p.clients.work(r)
	p.pipeline.check()
}

// drill leaves records, application state, a schema, offsets and an ACL in the standby. None of them may survive it.
func (p *standbyPair) drill() {
	const intruder = "drill-user"
	lines := p.commands("Drill", 2)
	p.run(lines[0])
	drill := p.clients.forDrill()
	drill.startCounter(p.west)
	drill.work(p.west)
	drill.stopCounter()
	p.west.committed(totalsTopic, `%k\n`, "--group", billingGroup, "--count", "1")
	p.west.run("admin", "acl allow", intruder, "read", "group:"+billingGroup)
	p.clients.sell(p.east, 50)
	p.work(p.east)

	p.run(lines[1], "--cut", p.plannedCut("link back east --all --plan -b $WEST"))
	awaitStandby(p.west, p.east)
	p.clients.awaitRegistries(p.west, drill.schemas)
	if acls := p.west.run("admin", "acl list"); strings.Contains(acls, intruder) {
		p.t.Errorf("the ACL of %s has survived the drill", intruder)
	}
	if group := p.west.run("admin", "group describe", billingGroup); strings.Contains(group, totalsTopic) {
		p.t.Errorf("an offset has survived the drill:\n%s", group)
	}
}

// plannedCut runs a plan that must find records to delete.
func (p *standbyPair) plannedCut(plan string) string {
	out, err := p.try(plan, "--output", "json")
	most := 0
	for line := range strings.Lines(out) {
		var topic struct{ Cut int }
		require(p.t, json.Unmarshal([]byte(line), &topic))
		most = max(most, topic.Cut)
	}
	if most == 0 || err == nil {
		require(p.t, fmt.Errorf("the plan has a cut of %d, and ends with %v", most, err))
	}
	return fmt.Sprint(most)
}

func (p *standbyPair) forgetWorkers() {
	if _, err := p.try("link back west --all --yes -b $EAST"); err == nil || !strings.Contains(err.Error(), "--ignore-workers") {
		p.t.Fatalf("link back must refuse while connectors run: %v", err)
	}
}

func (p *standbyPair) stopClients(r *region) {
	p.pipeline.changeRows(p.random)
	p.clients.stopWithBacklog(r)
	p.pipeline.stopJoin()
	r.shutDown("connect")
}

func (p *standbyPair) launchClients(r *region) {
	r.launch("connect")
	p.clients.startCounter(r)
	p.pipeline.site, p.pipeline.stateDir = r.site, p.t.TempDir()
	p.pipeline.startJoin()
}

func (p *standbyPair) startClients(r *region) {
	p.launchClients(r)
	p.work(r)
}

func (p *standbyPair) switchOver(heading string, from, to *region) {
	awaitStandby(to, from)
	p.stopClients(from)
	for _, line := range p.commands(heading, 2) {
		p.run(line)
	}
	p.startClients(to)
	p.clients.checkRegistries(from)
}

func (p *standbyPair) changeAndFailBack() {
	const topic, user = "shop.refunds", "new-user"
	p.west.run(shopUser, "topic create --partitions 1", topic)
	p.west.pipe("tea", shopUser, "produce --registry off", topic)
	p.west.run("admin", "acl allow", user, "read", "topic:"+topic)
	p.switchOver("Failback", p.west, p.east)
	requireSameItems(p.t, topic, p.east.committed(topic, `%v\n`), []string{"tea"})
	if !strings.Contains(p.east.run("admin", "acl list"), user) {
		p.t.Errorf("the ACL of %s has stayed behind", user)
	}
}

func (p *standbyPair) failOverWithTieredTopic() {
	p.commands("Tiered topics", 0)
	p.east.run(shopUser, "topic create --partitions 1 --config remote.storage.enable=true", ordersTopic)
	p.east.pipe("tea", shopUser, "produce --registry off", ordersTopic)
	p.stopClients(p.east)
	awaitStandby(p.west, p.east)
	p.run("link promote east --all -b $WEST")
	p.run("link verify east -b $WEST")
	p.east.run("admin", "topic delete --yes", ordersTopic)
	p.run("link back west --all --yes -b $EAST")
	p.startClients(p.west)
	awaitStandby(p.east, p.west)
	requireSameItems(p.t, ordersTopic, p.east.committed(ordersTopic, `%v\n`), []string{"tea"})
}

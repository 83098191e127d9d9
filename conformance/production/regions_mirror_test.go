package production

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/testrun"
)

// visitsTopic is tiered, and written in both regions.
const visitsTopic = "shop.visits"

// mirroredPair follows docs/move/failover.md.
type mirroredPair struct {
	t       *testing.T
	eu, us  *region
	clients *movingClients
	visits  []string
}

func TestTheActiveActiveRunbook(t *testing.T) {
	testrun.NeedsLong(t)
	node.Binary(t)
	if !inNetwork(t) {
		return
	}
	p := &mirroredPair{t: t}
	p.eu, p.us = startRegions(t, "eu", "us")
	p.prepare()
	p.drill()
	p.clients.stopWithBacklog(p.eu)
	p.failOver()
	p.failBack()
	p.loseEU()
	p.failBack()
	p.us.canary.finish()
	p.clients.stopCounter()
}

func (p *mirroredPair) commands(heading string, count int) []string {
	p.t.Log("##", heading)
	return runbookCommands(p.t, "failover.md", heading, count)
}

func (p *mirroredPair) run(line string) {
	p.t.Helper()
	out, err := p.us.inside(func() (string, error) { return p.us.execute("", nil, strings.Fields(line)...) })
	p.t.Logf("%s\n%s", line, p.us.succeed(out, err))
}

func (p *mirroredPair) prepare() {
	file := string(must(os.ReadFile("../../docs/examples/mirror/two-regions.properties"))) +
		p.eu.connection("eu.", "mirror") + p.us.connection("us.", "mirror")
	file = strings.Replace(file, "topics.exclude = ", "topics.exclude = audit, ", 1)
	p.clients = newMovingClients(p.eu)
	p.eu.run(shopUser, "topic create --partitions 2 --config remote.storage.enable=true", visitsTopic)
	p.clients.startCounter(p.eu)
	lines := p.commands("Prepare", 2)
	for i, r := range []*region{p.eu, p.us} {
		replaceFile(p.t, r.path("mm2.properties"), file)
		mirror := &daemon{site: r.site, host: r.hosts[0], name: "mirror in " + r.name, user: "mirror", args: strings.Fields(lines[i])}
		r.services = append(r.services, mirror)
		r.replaceCanary()
		r.launch("registry", "connect", "mirror")
	}
	p.clients.work(p.eu)
	p.us.retry(shopUser, "topic describe", visitsTopic)
	p.visit(p.eu, p.us)
	p.eu.replaceCanary()
}

func (p *mirroredPair) visit(regions ...*region) {
	for _, r := range regions {
		visit := fmt.Sprint(r.name, "-", len(p.visits))
		r.pipe(visit, shopUser, "produce --registry off", visitsTopic)
		p.visits = append(p.visits, visit)
	}
}

func (p *mirroredPair) awaitReady(r *region) {
	r.await(r.name+" is ready", func() error {
		out, err := r.execute("", nil, "mirror", "status", "mm2.properties")
		if err == nil && !strings.Contains(out, "Failover to "+r.name+": ready.") {
			return errors.New(out)
		}
		return err
	})
}

func (p *mirroredPair) drill() {
	p.awaitReady(p.us)
	for _, line := range p.commands("Check that you can fail over", 2) {
		p.run(line)
	}
}

func (p *mirroredPair) startClients(r *region) {
	requireSameItems(p.t, visitsTopic+" in "+r.name, r.committed(visitsTopic, `%v\n`), p.visits)
	r.stateDir = p.t.TempDir()
	p.clients.startCounter(r)
	p.clients.work(r)
}

func (p *mirroredPair) failOver() {
	p.run(p.commands("Fail over", 1)[0])
	p.startClients(p.us)
}

func (p *mirroredPair) failBack() {
	p.awaitReady(p.eu)
	p.visit(p.eu, p.us)
	p.clients.stopWithBacklog(p.us)
	lines := p.commands("Fail back", 2)
	p.run(lines[0])
	p.startClients(p.eu)
	p.run(lines[1])
}

// loseEU loses a region with its mirror process and a record that was not replicated. The applications are idle at the loss, because
// the runbook promises no exact result otherwise.
func (p *mirroredPair) loseEU() {
	const unsent = "unsent"
	p.clients.stopCounter()
	p.awaitOffsetSync()
	p.us.shutDown("mirror")
	p.eu.instances("mirror")[0].Kill()
	p.eu.pipe(unsent, shopUser, "produce --registry off", visitsTopic)
	p.eu.lose()
	p.us.launch("mirror")
	p.failOver()

	p.eu.restartNodes()
	p.eu.launch("registry", "mirror")
	p.visits = append(p.visits, unsent)
}

// awaitOffsetSync returns when the mirror has replicated all offsets that were committed before the call. The round that finds the
// first new group may have begun earlier.
func (p *mirroredPair) awaitOffsetSync() {
	for _, group := range []string{"shop.first", "shop.second"} {
		p.eu.committed(salesTopic, `%k\n`, "--group", group, "--count", "1")
		p.us.retry(shopUser, "group describe", group)
	}
}

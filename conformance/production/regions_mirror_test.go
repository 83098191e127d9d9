package production

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// visitsTopic is tiered, and written in both regions.
const visitsTopic = "shop.visits"

// mirroredPair follows docs/move/failover.md.
type mirroredPair struct {
	t       *testing.T
	eu, us  *region
	clients *movingClients
	visits  []string
	clicks  *clicks  // in us
	imports []string // the keys of the backlogs
}

// startMirroredPair returns nil outside the test's namespaces.
func startMirroredPair(t *testing.T) *mirroredPair {
	testrun.NeedsLong(t)
	node.Binary(t)
	if !inNetwork(t) {
		return nil
	}
	p := &mirroredPair{t: t}
	p.eu, p.us = startRegions(t, "eu", "us")
	p.prepare()
	return p
}

func TestTheActiveActiveRunbook(t *testing.T) {
	p := startMirroredPair(t)
	if p == nil {
		return
	}
	p.drill()
	p.clients.stopWithBacklog(p.eu)
	p.moveBehindTransaction(p.promoteCommand(), p.eu, p.us)
	p.startClients(p.us)
	p.failBack()
	p.clicks.stop()
	p.us.canary.finish()
	p.clients.stopCounter()
}

func (p *mirroredPair) commands(heading string, count int) []string {
	p.t.Log("##", heading)
	return runbookCommands(p.t, "failover.md", heading, count)
}

func (p *mirroredPair) try(line string) (string, error) {
	return p.us.inside(func() (string, error) { return p.us.execute("", nil, strings.Fields(line)...) })
}

func (p *mirroredPair) run(line string) {
	p.t.Helper()
	p.t.Logf("%s\n%s", line, p.us.succeed(p.try(line)))
}

func (p *mirroredPair) prepare() {
	file := string(must(os.ReadFile("../../docs/examples/mirror/two-regions.properties"))) +
		p.eu.connection("eu.", "mirror") + p.us.connection("us.", "mirror")
	file = strings.Replace(file, "topics.exclude = ", "topics.exclude = audit, ", 1)
	p.clients = newMovingClients(p.eu)
	p.eu.run(shopUser, "topic create --partitions 2 --config remote.storage.enable=true", visitsTopic)
	p.eu.run(shopUser, "topic create --partitions 2", clicksTopic)
	p.eu.run(shopUser, "topic create --partitions 1", importsTopic)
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
	p.us.retry(shopUser, "topic describe", clicksTopic)
	p.clicks = startClicks(p.us)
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

// awaitReady accepts a lag, because the clicks never stop.
func (p *mirroredPair) awaitReady(r *region) {
	line := regexp.MustCompile("Failover to " + r.name + `: ready(\.| once it has)`)
	r.await(r.name+" is ready", func() error {
		out, err := r.execute("", nil, "mirror", "status", "mm2.properties")
		if err == nil && !line.MatchString(out) {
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

func (p *mirroredPair) promoteCommand() string { return p.commands("Fail over", 1)[0] }

func (p *mirroredPair) failBack() {
	p.awaitReady(p.eu)
	p.visit(p.eu, p.us)
	p.clients.stopWithBacklog(p.us)
	lines := p.commands("Fail back", 2)
	p.moveBehindTransaction(lines[0], p.us, p.eu)
	p.startClients(p.eu)
	p.run(lines[1])
}

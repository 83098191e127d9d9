package production

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
)

// region is one of two sites between which the clients move.
type region struct {
	*site
	name     string
	canary   *canary
	stateDir string // of the counting application
}

// startRegions starts the nodes of two sites with the same users and resources, and none of their services.
func startRegions(t *testing.T, first, second string) (*region, *region) {
	secrets := newSecrets(t)
	start := func(name string) *region {
		r := &region{site: newSite(t, node.Binary(t), secrets), name: name, stateDir: t.TempDir()}
		for _, m := range r.nodes {
			m.name += " in " + name
		}
		for _, d := range r.services {
			d.name += " in " + name
		}
		r.allowOutage(routine)
		r.startNodes()
		replaceFile(t, r.path("resources/replication.yaml"), string(must(os.ReadFile("testdata/replication-users.yaml"))))
		r.provision()
		return r
	}
	a, b := start(first), start(second)
	checkDistances(a.site, b.site)
	return a, b
}

// provision creates the users, and the resources that both regions manage from files.
func (r *region) provision() {
	r.run("admin", "apply -f resources")
	r.addCheapUsers("registry", "connect", "canary", "link", "mirror", shopUser, connectorUser, "backup")
}

// launch starts all instances of some services, which are named by their users.
func (r *region) launch(users ...string) {
	for _, user := range users {
		for _, d := range r.instances(user) {
			d.start()
		}
		for _, d := range r.instances(user) {
			d.await(d.probe)
		}
	}
}

func (r *region) shutDown(user string) {
	for _, d := range r.instances(user) {
		d.stop()
	}
}

// replaceCanary makes the running canary delete its topics, and starts one with new topics.
func (r *region) replaceCanary() {
	if r.canary != nil && !r.canary.Exited() {
		r.canary.stop()
	}
	r.canary = r.startCanary(clientArgs("--rate 1 --partitions 1")...)
}

// lose kills every process of the region.
func (r *region) lose() {
	for _, m := range r.nodes {
		m.Kill()
	}
	for _, d := range r.services {
		if d.Process != nil {
			d.Kill()
		}
	}
	r.canary.Kill()
}

func (r *region) restartNodes() {
	for _, m := range r.nodes {
		m.start()
	}
	r.awaitInSync()
}

// connection returns the lines of a properties file with which a user reaches the site.
func (s *site) connection(prefix, user string) string {
	var text strings.Builder
	for key, value := range s.clientProperties(user) {
		fmt.Fprintf(&text, "%s%s=%s\n", prefix, key, value)
	}
	return text.String()
}

var replicationCommand = regexp.MustCompile(`(?m)^(?:\$ )?millrace ((?:link|mirror) [^#\n]*)`)

// runbookCommands returns the link and mirror commands in a section of a page. It fails unless there are as many as the caller runs.
func runbookCommands(t *testing.T, page, heading string, count int) (lines []string) {
	t.Helper()
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/move/"+page))), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range replicationCommand.FindAllStringSubmatch(section, -1) {
		lines = append(lines, match[1])
	}
	if len(lines) != count {
		t.Fatalf("%q in %s has the commands %q, and the test expects %d", heading, page, lines, count)
	}
	return lines
}

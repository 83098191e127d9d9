package failover

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// route replicates between the application's home and the region to which it fails over. Its methods follow its runbook.
type route interface {
	// connect begins the replication.
	connect()
	// move is a planned failover or failback.
	move(from, to *region)
	// force fails over while the home is lost, and rejoin brings the replication back after its return.
	force()
	rejoin()
	// separates returns an error unless the status names a group as a separate application in each region.
	separates(group string) error
}

var routes = map[string]func(t *testing.T, home, away *region) route{
	"a mirror to a neighbour": func(t *testing.T, home, away *region) route {
		return &mirror{t: t, ring: []*region{home, away}, away: away}
	},
	"a mirror across a ring": func(t *testing.T, home, away *region) route {
		return &mirror{t: t, ring: []*region{home, startRegion(t, "mid"), away}, away: away}
	},
	"a linked standby": func(_ *testing.T, home, away *region) route { return &standby{home, away} },
}

// mirror has a flow from each region of a ring to the next. It is docs/move/failover.md.
type mirror struct {
	t    *testing.T
	ring []*region
	away *region
	file string
}

func (m *mirror) connect() {
	var names []string
	lines := []string{"provenance.header.enable=true", "sync.group.offsets.enabled=true", "sinks.same.store=" + sinkName,
		"replication.factor=1", "offset.storage.replication.factor=1", "checkpoints.topic.replication.factor=1",
		"refresh.topics.interval.seconds=2", "refresh.groups.interval.seconds=2", "sync.group.offsets.interval.seconds=10"}
	for i, r := range m.ring {
		names = append(names, r.name)
		lines = append(lines, r.name+".bootstrap.servers="+r.Addr, r.name+"->"+m.ring[(i+1)%len(m.ring)].name+".enabled=true")
	}
	m.file = filepath.Join(m.t.TempDir(), "mm2.properties")
	require(m.t, os.WriteFile(m.file, []byte(strings.Join(append(lines, "clusters="+strings.Join(names, ",")), "\n")), 0o600))
	process.Start(m.t, "the mirror", exec.Command(node.Binary(m.t), "mirror", "run", m.file))
}

// promote does not try again, because a later attempt would profit from the periodic synchronization.
func (m *mirror) promote(verb string, to *region) {
	_, err := millrace(m.t, "mirror", verb, m.file, to.name)
	require(m.t, err)
}

func (m *mirror) move(_, to *region) {
	if to == m.away {
		m.promote("promote", to)
	} else {
		m.promote("failback", to)
	}
}

func (m *mirror) force() { m.promote("promote", m.away) }

func (m *mirror) rejoin() {}

func (m *mirror) separates(group string) error {
	out, notes, _ := node.Run(m.t, "", "mirror", "status", m.file) // the text shows a failure
	return hasLine(out+notes, group, "is a separate application there")
}

func hasLine(text, group, note string) error {
	for line := range strings.Lines(text) {
		if strings.Contains(line, group) && strings.Contains(line, note) {
			return nil
		}
	}
	return fmt.Errorf("the status is:\n%s", text)
}

// standby is docs/move/standby.md. Each link is named after its source.
type standby struct{ home, away *region }

func (s *standby) connect() {
	s.away.run("link create --standby --sync quotas", s.home.name, "--from", s.home.Addr)
	s.home.run("link create --standby --sync quotas --set link.standby.active=true", s.away.name, "--from", s.away.Addr)
}

func (s *standby) move(from, to *region) {
	from.run("link back --all --yes", to.name)
	to.run("link promote --all", from.name)
}

func (s *standby) force() { s.away.run("link promote --all --force --yes", s.home.name) }

func (s *standby) separates(group string) error {
	out, notes, _ := node.Run(s.away.t, "", "link", "status", s.home.name, "-b", s.away.Addr) // it fails once the group is behind
	return hasLine(out+notes, group, "it has run in both clusters at once")
}

func (s *standby) rejoin() {
	s.home.retry("link back --all --yes --cut 10", s.away.name)
	s.home.retry("link status", s.away.name)
}

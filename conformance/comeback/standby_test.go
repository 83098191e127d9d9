package comeback

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
)

// standby follows docs/move/standby.md.
type standby struct{ *cell }

func TestStandbyLink(t *testing.T) { runColumn(t, func(c *cell) copier { return standby{c} }) }

func createLink(in, from *region, more ...string) {
	in.run("link create "+from.name+" --standby --set link.refresh.ms=500 --from "+from.Addr, more...)
}

func (s standby) connect() {
	createLink(s.west, s.east)
	createLink(s.east, s.west, "--set", "link.standby.active=true")
}

func (s standby) failOver() { s.west.run("link promote east --all --force --yes") }

func (s standby) restore(line string, more ...string) { s.east.run(line, more...) }

// unharmed reports whether the pair continues without an operator.
func (s standby) unharmed() bool { return s.how == intact && !s.failedOver }

func (s standby) status() {
	if s.unharmed() {
		s.west.retry("link status east")
		return
	}
	const none, both, uncopied = "has none of the copied topics", "accepts writes here and in the other", "has no copy of orders"
	causes := map[comeback]string{empty: none, restored: none, olderDisks: "stopped", undeleted: "stopped"}
	if s.failedOver {
		causes = map[comeback]string{intact: both, olderDisks: both, empty: uncopied, restored: uncopied, undeleted: uncopied}
	}
	causes[rebuilt] = "has the id " + newClusterID
	for range 3 { // each makes the link run a round
		node.Await(s.t, "the cause", func() error {
			out, err := s.west.try("link status east")
			if !strings.Contains(out, causes[s.how]) {
				return errors.New(out)
			}
			if err == nil {
				s.t.Fatalf("the pair counts as ready:\n%s", out)
			}
			return nil
		})
	}
}

func (s standby) recover() *region {
	if s.unharmed() {
		return s.east
	}
	if s.failedOver {
		s.east.run("topic delete fresh --yes")
	} else {
		s.failOver()
	}
	switch s.how {
	case undeleted:
		s.east.run("topic delete orders --yes")
		fallthrough
	case intact, olderDisks:
		s.east.run("link back west --all --yes")
	case rebuilt:
		s.west.run("link alter east --set link.cluster.id=" + s.east.ClusterID)
		createLink(s.east, s.west)
	case restored:
		s.east.run("topic delete orders prices --yes")
		fallthrough
	case empty:
		createLink(s.east, s.west)
	}
	s.east.retry("link status west")
	s.west.retry("link status east")
	s.east.run("link verify west")

	s.west.run("link back east --all --yes")
	s.east.run("link promote west --all")
	return s.east
}

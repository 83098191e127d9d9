package pipeline

import (
	"strings"
	"testing"
	"time"
)

// The path to a member of a deep object is searched anew for each member.
func TestDeDotPaysForThePathsOfDeepMembers(t *testing.T) {
	const depth, members = maxPath - 2, 2000
	text := strings.Repeat(`{"a":`, depth) + "{" + numbered(members, `"%d.":0,`) + `"z":0` + strings.Repeat("}", depth+1)
	p := mustCompile(t, `filter { de_dot { recursive => true } }`, Settings{})
	r := p.run([]byte(text), codecEvent, time.Unix(0, 0), Origin{})
	e := &r.event
	defer e.account.Reset()
	if r.Err != nil || len(r.Failures) > 0 || strings.Count(string(r.AppendJSON(nil, false)), `_":0`) != members {
		t.Fatalf("the members are not renamed: %v %v", r.Err, r.Failures)
	}
	if cap(e.names) > 8*maxPath {
		t.Errorf("the event keeps %d names, which its account of %d bytes does not count", cap(e.names), e.account.Used())
	}
	if steps := e.account.Stepped(); steps < depth*members {
		t.Errorf("%d steps are charged for %d paths of %d names", steps, members, depth)
	}
}

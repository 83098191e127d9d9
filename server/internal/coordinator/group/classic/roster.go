package classic

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/embedded"
)

// few is the largest group whose members are simply scanned for each request. Most groups are that small.
const few = 32

// roster keeps totals and indexes for the members of a large group, so that a request costs no more than in a small group. In a
// rebalance every member sends three requests.
type roster struct {
	byID, byInstance map[string]*member
	joining          int // how many wait for the rebalance to begin
	// common are the protocols that all support, unless it is stale.
	common []embedded.Protocol
	stale  bool
}

// enroll adds a member to the roster after it was added to g.members. It creates the roster when the group becomes large.
func (g *Group) enroll(m *member) {
	if g.roster == nil {
		if len(g.members) > few {
			g.roster = &roster{byID: map[string]*member{}, byInstance: map[string]*member{}, joining: g.joining(), stale: true}
			for _, m := range g.members {
				g.roster.put(m)
			}
		}
		return
	}
	g.roster.put(m)
	g.roster.common = embedded.Common(g.roster.common, m.protocols)
}

func (r *roster) put(m *member) {
	r.byID[m.id] = m
	if m.instance != nil {
		r.byInstance[*m.instance] = m
	}
}

// strike removes a member from the group and from its roster.
func (g *Group) strike(m *member) {
	g.members = slices.DeleteFunc(g.members, func(o *member) bool { return o == m })
	r := g.roster
	switch {
	case r == nil:
		return
	case len(g.members) <= few/2:
		g.roster = nil
		return
	}
	delete(r.byID, m.id)
	if m.instance != nil && r.byInstance[*m.instance] == m {
		delete(r.byInstance, *m.instance)
	}
	if m.join != nil {
		r.joining--
	}
	r.stale = true
}

// find returns the member with an id, or nil.
func (g *Group) find(id string) *member {
	if g.roster != nil {
		return g.roster.byID[id]
	}
	for _, m := range g.members {
		if m.id == id {
			return m
		}
	}
	return nil
}

// static returns the member with an instance id, or nil.
func (g *Group) static(instance string) *member {
	if g.roster != nil {
		return g.roster.byInstance[instance]
	}
	for _, m := range g.members {
		if m.instance != nil && *m.instance == instance {
			return m
		}
	}
	return nil
}

// parks makes a member wait for the rebalance to begin; nil ends the wait.
func (g *Group) parks(m *member, join func(*wire.JoinGroupResponse, error)) {
	if r := g.roster; r != nil {
		if m.join != nil {
			r.joining--
		}
		if join != nil {
			r.joining++
		}
	}
	m.join = join
}

// joining counts the members that wait for the rebalance to begin.
func (g *Group) joining() int {
	if g.roster != nil {
		return g.roster.joining
	}
	n := 0
	for _, m := range g.members {
		if m.join != nil {
			n++
		}
	}
	return n
}

// setProtocols gives a member its protocols.
func (g *Group) setProtocols(m *member, protocols []embedded.Protocol) {
	if r := g.roster; r != nil && !slices.EqualFunc(m.protocols, protocols, func(a, b embedded.Protocol) bool { return a.Name == b.Name }) {
		r.stale = true
	}
	m.protocols = protocols
}

// common returns those of some protocols that all members support.
func (g *Group) common(some []embedded.Protocol) []embedded.Protocol {
	r := g.roster
	if r != nil && !r.stale {
		return embedded.Common(some, r.common)
	}
	all := some
	if r != nil {
		all = g.members[0].protocols
	}
	for _, m := range g.members {
		all = embedded.Common(all, m.protocols)
	}
	if r == nil {
		return all
	}
	r.common, r.stale = all, false
	return embedded.Common(some, all)
}

package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// MissingPlugin is a connector that needs a class which the worker does not have.
//
// A member names these connectors when it joins, and a plugin-aware leader gives them to others. Kafka's workers and earlier releases do not
// read the list, and would move a running connector to this worker. So the member stays out of a group that one of them leads, for as long
// as another worker can run such a connector.
type MissingPlugin struct {
	Connector, Class string
	Elsewhere        Elsewhere
	Setting          bool // only a setting is refused: the connector runs without it, as it does on an earlier release
}

// Elsewhere is what the status of a connector says about other workers.
type Elsewhere uint8

const (
	Nowhere Elsewhere = iota // it has failed, or this worker had it last
	Moving                   // another worker had it last, and its next start will show whether one can run it
	Runs                     // another worker has it; or it is new, and so the leader has just validated it
)

// connectorsOf returns the names of all connectors, and of those that run without a setting.
func connectorsOf(lacks []MissingPlugin) (all, partly []string) {
	for _, l := range lacks {
		all = append(all, l.Connector)
		if l.Setting {
			partly = append(partly, l.Connector)
		}
	}
	return all, partly
}

// lackingOf returns the connectors that must not be assigned to each member. A refused setting counts only if another member can run the
// connector with all its settings.
func lackingOf(members map[string]metadata) herder.Lacking {
	unable := map[string]int{}
	for _, joinMetadata := range members {
		for _, c := range joinMetadata.lacks {
			unable[c]++
		}
	}
	lacking := herder.Lacking{}
	for id, joinMetadata := range members {
		lacking[id] = slices.DeleteFunc(slices.Clone(joinMetadata.lacks), func(c string) bool {
			return unable[c] == len(members) && slices.Contains(joinMetadata.partly, c)
		})
	}
	return lacking
}

// reportMissingPlugins returns the lists for a JoinGroup request, and logs the connectors that are new in them.
func (m *Member) reportMissingPlugins() (all, partly []string) {
	lacks := m.Lacks()
	for _, l := range lacks {
		switch {
		case slices.Contains(m.lacks, l.Connector):
		case l.Setting:
			// Verdict: harmless.
			m.Log.Warn("this worker does not support all settings of a stored connector, and runs it only if no other worker of the "+
				"group supports them; see docs/connect/java.md",
				"connector", l.Connector, "class", l.Class)
		default:
			// Verdict: harmless.
			m.Log.Warn("this worker lacks a plugin class that a connector's configuration names, so the connector can run only on a "+
				"worker that has the class; see docs/connect/java.md",
				"connector", l.Connector, "class", l.Class)
		}
	}
	m.lacks, m.partly = connectorsOf(lacks)
	return m.lacks, m.partly
}

// watchLacks has the member join again when its list is out of date. An update of a connector need not cause a rebalance.
func (m *Member) watchLacks(s *membership) {
	if !s.joined || s.called {
		return
	}
	if all, partly := connectorsOf(m.Lacks()); !slices.Equal(m.lacks, all) || !slices.Equal(m.partly, partly) {
		s.called = true
		m.Post(herder.Called{})
	}
}

// unrunnableConnector returns a connector that the worker cannot run, and whose status is at least as given. A refused setting does not count if
// the leader is known, and is a Millrace worker: a group must be able to upgrade one worker at a time.
func (m *Member) unrunnableConnector(minStatus Elsewhere, by assignment) (MissingPlugin, bool) {
	lacks := slices.DeleteFunc(m.Lacks(), func(l MissingPlugin) bool { return l.Elsewhere < minStatus })
	if at := slices.IndexFunc(lacks, func(l MissingPlugin) bool { return !l.Setting }); at >= 0 {
		return lacks[at], true
	}
	if len(lacks) == 0 {
		return MissingPlugin{}, false
	}
	if by.leader != "" && (by.leader == m.millraceLeader || m.Millrace(m.ctx, by.leaderURL)) {
		m.millraceLeader = by.leader
		return MissingPlugin{}, false
	}
	return lacks[0], true
}

// yield gives the membership up if the leader might move a connector to this worker that it cannot run. The herder then stops all that
// runs here, and asks to join again. Moving does not count: a connector that no worker can run is in that state at each rebalance.
func (m *Member) yield(s *membership) bool {
	if s.given.pluginAware {
		return false
	}
	if _, found := m.unrunnableConnector(Runs, s.given); !found {
		return false
	}
	*s = membership{id: s.id, generation: -1, last: -1} // awaitTurn leaves with the id, when nothing runs here
	m.Post(herder.Lost{})
	return true
}

// awaitTurn waits until a worker that is no member can join without harm. It returns false when the member is closed.
func (m *Member) awaitTurn(s *membership) bool {
	for logged := false; ; {
		l, found := m.unrunnableConnector(Moving, assignment{})
		if !found {
			return true
		}
		m.leave(*s)
		s.id = ""
		open, settled, err := m.open()
		if open {
			return true
		}
		if !logged && err != nil {
			// Verdict: harmless.
			m.Log.Warn("the worker cannot determine the leader of its Connect group, and waits before it joins; check that the group "+
				"coordinator is reachable", "group", m.Group, "err", err)
		} else if !logged && settled {
			logged = true
			// Verdict: harmless.
			m.Log.Warn("this worker does not join its Connect group, because it lacks a class that a connector needs, and the group's "+
				"leader assigns connectors without checking plugins. This worker waits outside its group until the other workers have "+
				"stopped. To run it beside them, give it its own group.id and internal topics; see docs/connect/java.md",
				"group", m.Group, "connector", l.Connector, "class", l.Class)
		}
		if retry.Sleep(m.ctx, m.Heartbeat) != nil {
			return false
		}
	}
}

// open reports whether the group is empty or has a harmless leader. During a rebalance it is not settled, and its leader is not known.
func (m *Member) open() (open, settled bool, err error) {
	r := kmsg.NewPtrDescribeGroupsRequest()
	r.Groups = []string{m.Group}
	resp, err := r.RequestWith(m.ctx, m.Client)
	if err != nil {
		return false, false, err
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && err != kerr.GroupIDNotFound {
			return false, false, err
		}
		for _, member := range g.Members {
			if g.State != "Stable" {
				return false, false, nil
			}
			a, _ := decodeAssignment(member.MemberAssignment)
			if a.pluginAware {
				return true, true, nil
			}
			_, found := m.unrunnableConnector(Moving, a)
			return !found, true, nil
		}
	}
	return true, true, nil
}

package grouptools

import (
	"slices"

	"github.com/millrace-io/millrace/internal/client/groups"
)

// kindOfGroups is a run of the tool for one kind of groups, which has these states.
type kindOfGroups struct {
	*consumerGroups
	kind   string
	states []string
}

// listed lists the groups of the kind in some states; none is any.
func (g *kindOfGroups) listed(states []string) ([]*groups.Group, error) {
	c, cancel := g.bounded()
	defer cancel()
	all, err := groups.List(c, g.admin.Raw, []string{g.kind}, states)
	return slices.DeleteFunc(all, func(group *groups.Group) bool { return typeName(group) != g.kind }), err // an old broker ignores the filter
}

func (g *kindOfGroups) list() error {
	states, err := g.wordsOf("state", "state", g.states)
	if err != nil {
		return err
	}
	groups, err := g.listed(states)
	if err != nil {
		if g.Has("state") {
			return executionError(err)
		}
		return nestedError(err)
	}
	width := 15
	for _, group := range groups {
		width = max(width, len(group.Name))
	}
	if g.Has("state") {
		g.Printf("%-*s %s\n", width, "GROUP", "STATE")
	}
	for _, group := range groups {
		if g.Has("state") {
			g.Printf("%-*s %s\n", width, group.Name, group.State)
		} else {
			g.Printf("%s\n", group.Name)
		}
	}
	return nil
}

// groupNames are the groups that --group or --all-groups means.
func (g *kindOfGroups) groupNames() ([]string, error) {
	if !g.Has("all-groups") {
		return g.consumerGroups.groupNames()
	}
	groups, err := g.listed(nil)
	if err != nil {
		return nil, nestedError(err)
	}
	names := make([]string, len(groups))
	for i, group := range groups {
		names[i] = group.Name
	}
	return names, nil
}

package grouptools

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/faults"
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

// deletable returns the empty groups among those that --group or --all-groups means, and why each of the others is not deleted.
// unknown is what the tool says of a name that no group of the kind has.
func (g *kindOfGroups) deletable(unknown string) (names []string, refused map[string]string, err error) {
	groups, err := g.listed(nil)
	if err != nil {
		return nil, nil, nestedError(err)
	}
	states := make(map[string]string, len(groups))
	for _, group := range groups {
		states[group.Name] = group.State
	}
	asked := slices.Sorted(maps.Keys(states))
	if !g.Has("all-groups") {
		asked = slices.Compact(slices.Sorted(slices.Values(g.Of["group"])))
	}
	refused = make(map[string]string)
	for _, name := range asked {
		switch state, known := states[name]; {
		case !known:
			refused[name] = fmt.Sprintf("java.lang.IllegalArgumentException: Group '%s' %s.", name, unknown)
		case state == "Dead":
			refused[name] = fmt.Sprintf("java.lang.IllegalStateException: %s group '%s' group state is DEAD.", g.kind, name)
		case state != "Empty":
			refused[name] = fmt.Sprintf("%s: %s group '%s' is not EMPTY.", faults.Exception(kerr.NonEmptyGroup), g.kind, name)
		default:
			names = append(names, name)
		}
	}
	return names, refused, nil
}

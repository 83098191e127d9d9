package grouptools

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// groupOptions adds the options that all three group tools have to a tool's own.
func groupOptions(about string, own ...tool.Option) *tool.Options {
	return tool.NewOptions(about, append(own,
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to", Help: "REQUIRED: The bootstrap brokers."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file", Help: "A client properties file."},
		tool.Option{Name: "state", Kind: tool.Text, Optional: true, Help: "With --list, show the states of groups, and with a value only groups in these states, such as stable,empty. With --describe, show the state of the group."},
		tool.Option{Name: "describe", Help: "Describe groups: their offsets and lag, unless --members or --state is given."},
		tool.Option{Name: "delete", Help: "Delete whole groups, which must be empty."},
		tool.Option{Name: "dry-run", Help: "Only show what --reset-offsets would do."},
		tool.Option{Name: "execute", Help: "Apply the offsets of --reset-offsets."},
		tool.Option{Name: "to-earliest", Help: "Reset to the first offset."},
		tool.Option{Name: "to-latest", Help: "Reset to the end."},
	)...)
}

// typesOf are the types of groups that each tool works on.
var typesOf = map[string][]string{
	groups.Consumer: {"Classic", "Consumer"},
	groups.Share:    {"Share"},
	groups.Streams:  {"Streams"},
}

// parse reads the command line. ofDescribe are the options that need --describe, in the order in which the tool reports them.
func (g *consumerGroups) parse(o *tool.Options, ofDescribe ...string) (err error) {
	if g.Values, err = o.Parse(g.Args); err != nil {
		return err
	}
	return cmp.Or(
		g.Available([]string{"describe"}, ofDescribe...),
		g.Available([]string{"describe", "list"}, "state"),
		g.Available([]string{"list"}, "type"))
}

// unparsed ends a tool with an error of parse. Kafka's tools read numbers late, so a wrong number fails as an action does.
func (g *consumerGroups) unparsed(err error) error {
	if e, ok := errors.AsType[*tool.ParseError](err); ok && e.Class == tool.NotConverted {
		return g.failed(err)
	}
	return tool.Uncaught(err)
}

// actions are what each of the three tools does in its own way.
type actions interface {
	describe() error
	delete() error
	reset() error
	deleteOffsets() error
}

// perform does the one action that the command line has.
func (g *consumerGroups) perform(do actions) (err error) {
	g.Timeout = time.Duration(g.Int("timeout")) * time.Millisecond
	if g.admin, err = g.Call.Admin(g.Values); err != nil {
		return g.failed(err)
	}
	defer g.admin.Close()
	switch {
	case g.Has("list"):
		err = g.list()
	case g.Has("describe"):
		err = do.describe()
	case g.Has("delete"):
		err = do.delete()
	case g.Has("reset-offsets"):
		err = do.reset()
	case g.Has("delete-offsets"):
		err = do.deleteOffsets()
	}
	return g.failed(err)
}

// failed prints an error that has no exit code of its own. Of Kafka's three tools, only kafka-streams-groups then ends with 1.
func (g *consumerGroups) failed(err error) error {
	if _, ends := errors.AsType[*tool.Exit](err); err == nil || ends {
		return err
	}
	g.printError("Executing %s group command failed due to %s", g.kind, kafkaerr.Explain(err))
	if g.kind == groups.Streams {
		return &tool.Exit{Code: 1}
	}
	return nil
}

// listed lists the groups of a kind that have some types and states; nil is any.
func (g *consumerGroups) listed(kind string, types, states []string) ([]*groups.Group, error) {
	c, cancel := g.bounded()
	defer cancel()
	all, err := groups.List(c, g.admin.Raw, types, states)
	return slices.DeleteFunc(all, func(group *groups.Group) bool { // an old broker ignores the filter
		if kind == groups.Consumer {
			return !group.OfConsumers()
		}
		return group.Type != kind
	}), err
}

// allNames returns the names of all groups of a kind, sorted.
func (g *consumerGroups) allNames(kind string) (names []string, err error) {
	listed, err := g.listed(kind, typesOf[kind], nil)
	if err != nil {
		return nil, nestedError(err)
	}
	for _, group := range listed {
		names = append(names, group.Name)
	}
	return names, nil
}

// groupNames are the groups that --group or --all-groups means.
func (g *consumerGroups) groupNames() ([]string, error) {
	if g.Has("all-groups") {
		return g.allNames(g.kind)
	}
	return slices.Compact(slices.Sorted(slices.Values(g.Of["group"]))), nil
}

// list prints the names of groups, or with --type or --state a table.
func (g *consumerGroups) list() error {
	if !g.Has("type") && !g.Has("state") {
		names, err := g.allNames(g.kind)
		for _, name := range names {
			g.Printf("%s\n", name)
		}
		return err
	}
	types, err := typesOf[g.kind], error(nil)
	if g.kind == groups.Consumer {
		if types, err = g.wordsOf("type", "types", types); err != nil {
			return err
		}
	}
	states, err := g.wordsOf("state", "state", g.states)
	if err != nil {
		return err
	}
	listed, err := g.listed(g.kind, types, states)
	if err != nil {
		return executionError(err)
	}
	width := 15
	for _, group := range listed {
		width = max(width, len(group.Name))
	}
	g.printListed(width, "GROUP", "TYPE", "STATE")
	for _, group := range listed {
		g.printListed(width, group.Name, typeName(group), group.State)
	}
	return nil
}

// printListed prints a row of --list. The tool for consumer groups pads more than the other two.
func (g *consumerGroups) printListed(width int, name, kind, state string) {
	if g.kind != groups.Consumer {
		g.Printf("%-*s %s\n", width, name, state)
		return
	}
	g.Printf("%-*s", width+10, name)
	if g.Has("type") {
		g.Printf(" %-20s", kind)
	}
	if g.Has("state") {
		g.Printf(" %-20s", state)
	}
	g.Printf("\n")
}

// oneGroup is the group of actions that take one.
func (g *consumerGroups) oneGroup() (string, error) {
	if len(g.Of["group"]) > 1 {
		return "", errors.New("Found multiple arguments for option group, but you asked for only one")
	}
	return g.Get("group"), nil
}

// deletable returns the empty groups among those that --group or --all-groups means, and why each of the others is not deleted.
// unknown is what the tool says of a name that no group of the kind has.
func (g *consumerGroups) deletable(unknown string) (names []string, refused map[string]string, err error) {
	groups, err := g.listed(g.kind, typesOf[g.kind], nil)
	if err != nil {
		return nil, nil, nestedError(err)
	}
	states := make(map[string]string, len(groups))
	for _, group := range groups {
		states[group.Name] = group.State
	}
	requested := slices.Sorted(maps.Keys(states))
	if !g.Has("all-groups") {
		requested = slices.Compact(slices.Sorted(slices.Values(g.Of["group"])))
	}
	kind := groupTypes[g.kind]
	refused = make(map[string]string)
	for _, name := range requested {
		switch state, known := states[name]; {
		case !known:
			refused[name] = fmt.Sprintf("java.lang.IllegalArgumentException: Group '%s' %s.", name, unknown)
		case state == "Dead":
			refused[name] = fmt.Sprintf("java.lang.IllegalStateException: %s group '%s' group state is DEAD.", kind, name)
		case state != "Empty":
			refused[name] = fmt.Sprintf("%s: %s group '%s' is not EMPTY.", kafkaerr.Exception(kerr.NonEmptyGroup), kind, name)
		default:
			names = append(names, name)
		}
	}
	return names, refused, nil
}

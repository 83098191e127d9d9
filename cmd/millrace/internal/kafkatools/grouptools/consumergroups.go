package grouptools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/groups"
)

func consumerGroupsOptions() *tool.Options {
	return tool.NewOptions("This tool helps to list all consumer groups, describe a consumer group, delete consumer group info, or reset consumer group offsets.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to", Help: "REQUIRED: The brokers to ask first."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file", Help: "A file of properties for the client."},
		tool.Option{Name: "timeout", Kind: tool.Long, Label: "timeout (ms)", Fallback: "5000", Help: "How long each request may take, in milliseconds."},
		tool.Option{Name: "group", Kind: tool.Text, Label: "consumer group", Many: true, Help: "The consumer group; may be repeated."},
		tool.Option{Name: "all-groups", Help: "All consumer groups."},
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Many: true, Help: "A topic whose offsets are reset or deleted, or some partitions of it, as topic:0,1,2; may be repeated."},
		tool.Option{Name: "all-topics", Help: "All topics that the group has committed offsets of. For --reset-offsets."},
		tool.Option{Name: "list", Help: "List the consumer groups."},
		tool.Option{Name: "state", Kind: tool.Text, Optional: true, Help: "With --list, show the states of groups, and with a value only groups in these states, such as stable,empty. With --describe, show the state of the group."},
		tool.Option{Name: "type", Kind: tool.Text, Optional: true, Help: "With --list, show the types of groups, and with a value only groups of these types: classic, consumer."},
		tool.Option{Name: "describe", Help: "Describe groups: their offsets and lag, unless --members or --state is given."},
		tool.Option{Name: "offsets", Help: "With --describe, show every partition of the group with its offset and lag; this is the default."},
		tool.Option{Name: "members", Help: "With --describe, show the members of the group."},
		tool.Option{Name: "verbose", Help: "With --describe, show more: leader epochs, assignments, group epochs."},
		tool.Option{Name: "delete", Help: "Delete whole groups, which must be empty."},
		tool.Option{Name: "delete-offsets", Help: "Delete the offsets that a group has committed of topics."},
		tool.Option{Name: "reset-offsets", Help: "Reset the offsets of groups that are empty: to plan it (--dry-run, the default), to do it (--execute), or to print the plan as CSV (--export). It takes one of --to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current, --to-offset, and one of --all-topics, --topic unless it is --from-file."},
		tool.Option{Name: "dry-run", Help: "Only show what --reset-offsets would do."},
		tool.Option{Name: "execute", Help: "Do what --reset-offsets plans."},
		tool.Option{Name: "export", Help: "Print the plan of --reset-offsets as CSV."},
		tool.Option{Name: "to-offset", Kind: tool.Long, Label: "offset", Many: true, Help: "Reset to an offset."},
		tool.Option{Name: "from-file", Kind: tool.Text, Label: "path to CSV file", Many: true, Help: "Reset to the offsets in a CSV file."},
		tool.Option{Name: "to-datetime", Kind: tool.Text, Label: "datetime", Many: true, Help: "Reset to the first record of a time or later, as YYYY-MM-DDTHH:mm:SS.sss."},
		tool.Option{Name: "by-duration", Kind: tool.Text, Label: "duration", Help: "Reset to the first record of so long ago, as PnDTnHnMnS."},
		tool.Option{Name: "to-earliest", Help: "Reset to the first offset."},
		tool.Option{Name: "to-latest", Help: "Reset to the end."},
		tool.Option{Name: "to-current", Help: "Reset to the committed offset, or to the end if nothing is committed."},
		tool.Option{Name: "shift-by", Kind: tool.Long, Label: "number-of-offsets", Help: "Reset to so many offsets after the committed one, or before it when negative."},
		tool.Option{Name: "validate-regex", Kind: tool.Text, Label: "regex", Help: "See whether a regular expression is one that brokers take as a subscription (RE2)."},
	)
}

var consumerGroupsActions = []string{"list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"}

// resetScenarios are the options that say where offsets are reset to.
var resetScenarios = []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"}

func ConsumerGroups(c *tool.Call) error {
	v, err := consumerGroupsOptions().Parse(c.Args)
	if err == nil {
		err = cmp.Or(
			v.Available([]string{"describe"}, "members", "verbose", "offsets"),
			v.Available([]string{"describe", "list"}, "state"),
			v.Available([]string{"list"}, "type"))
	}
	if e, ok := errors.AsType[*tool.ParseError](err); ok && e.Class == tool.NotConverted { // Kafka's tool reads numbers late
		c.Printf("\nError: Executing consumer group command failed due to %s\n", e.Text)
		return nil
	}
	if err != nil {
		return tool.Uncaught(err)
	}
	if err := checkConsumerGroups(c, v); err != nil {
		return err
	}
	if v.Has("validate-regex") {
		validateRegex(c, v.Get("validate-regex"))
		return nil
	}
	g := &consumerGroups{Call: c, Values: v}
	err = g.perform(map[string]func() error{
		"list": g.list, "describe": g.describe, "delete": g.delete, "reset-offsets": g.reset, "delete-offsets": g.deleteOffsets,
	})
	if _, ends := errors.AsType[*tool.Exit](err); err == nil || ends {
		return err
	}
	g.printError("Executing consumer group command failed due to %s", faults.Explain(err)) // Kafka's tool ends with 0 all the same
	return nil
}

// checkConsumerGroups sees that the options fit together.
func checkConsumerGroups(c *tool.Call, v *tool.Values) error {
	if err := cmp.Or(v.HelpOrVersion(c.Args), v.Require("bootstrap-server")); err != nil {
		return err
	}
	misuse := v.Options.Misuse
	anyGroup := v.Has("group") || v.Has("all-groups")
	if err := checkDescribe(v, "[group], [all-groups]"); err != nil {
		return err
	}
	if v.Has("delete") {
		switch {
		case !anyGroup:
			return misuse("Option [delete] takes one of these options: [group], [all-groups]")
		case v.Has("topic"):
			return misuse("The consumer does not support topic-specific offset deletion from a consumer group.")
		}
	}
	if v.Has("delete-offsets") && (!v.Has("group") || !v.Has("topic")) {
		return misuse("Option [delete-offsets] takes the following options: [group], [topic]")
	}
	if v.Has("reset-offsets") {
		if err := checkReset(c, v, anyGroup); err != nil {
			return err
		}
	}
	if err := cmp.Or(v.Exclude("group", "all-groups"), v.Exclude("group", "list"), v.Exclude("topic", "list", "describe")); err != nil {
		return err
	}
	if len(v.Among(consumerGroupsActions...)) != 1 {
		return misuse("Command must include exactly one action: --%s", strings.Join(consumerGroupsActions, ", --"))
	}
	return nil
}

// checkDescribe checks the options of --describe. Each of Kafka's tools has its own order of groupOptions in the message.
func checkDescribe(v *tool.Values, groupOptions string) error {
	switch misuse := v.Options.Misuse; {
	case !v.Has("describe"):
	case !v.Has("group") && !v.Has("all-groups"):
		return misuse("Option [describe] takes one of these options: %s", groupOptions)
	case len(v.Among("members", "offsets", "state")) > 1:
		return misuse("Option [describe] takes at most one of these options: [members], [offsets], [state]")
	case v.Get("state") != "":
		return misuse("Option [describe] does not take a value for [state]")
	}
	return nil
}

func checkReset(c *tool.Call, v *tool.Values, anyGroup bool) error {
	if v.Has("dry-run") && v.Has("execute") {
		return v.Options.Misuse("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
	}
	if !v.Has("dry-run") && !v.Has("execute") {
		fmt.Fprintln(c.Stderr, "WARN: No action will be performed as the --execute option is missing.In a future major release, the default behavior of this command will be to prompt the user before executing the reset rather than doing a dry run. You should add the --dry-run option explicitly if you are scripting this command and want to keep the current default behavior without prompting.")
	}
	if !anyGroup {
		return v.Options.Misuse("Option [reset-offsets] takes one of these options: [group], [all-groups]")
	}
	return v.AtMostOne(resetScenarios...)
}

// validateRegex prints whether brokers would accept a subscription pattern. They use RE2, as Go does.
func validateRegex(c *tool.Call, expression string) {
	parsed, err := syntax.Parse(expression, syntax.Perl)
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		c.Printf("The regular expression `%s` is invalid: %s.\n", expression, e.Code)
		return
	}
	named := make(map[string]bool)
	for _, name := range parsed.CapNames() {
		if name != "" && named[name] {
			c.Printf("The regular expression `%s` is invalid: duplicate capture group name.\n", expression)
			return
		}
		named[name] = true
	}
	c.Printf("The regular expression `%s` is valid.\n", expression)
}

// consumerGroups is one run of kafka-consumer-groups.
type consumerGroups struct {
	*tool.Call
	*tool.Values
	admin *tool.Admin
}

// perform does the action that the command line has.
func (g *consumerGroups) perform(actions map[string]func() error) (err error) {
	g.Patience = time.Duration(g.Int("timeout")) * time.Millisecond
	if g.admin, err = g.Call.Admin(g.Values); err != nil {
		return err
	}
	defer g.admin.Close()
	for action, do := range actions {
		if g.Has(action) {
			return do()
		}
	}
	return nil
}

// bounded returns the call with the time that one request may take: that of --timeout.
func (g *consumerGroups) bounded() (*tool.Call, context.CancelFunc) {
	c := *g.Call
	ctx, cancel := context.WithTimeout(g.Call, g.Patience)
	c.Context = ctx
	return &c, cancel
}

// printError prints an error after which the tool continues or exits with 0. Kafka's tool prints these on stdout.
func (g *consumerGroups) printError(format string, args ...any) {
	g.Printf("\nError: "+format+"\n", args...)
}

// warn prints to stderr what Kafka prints there. It flushes stdout first, to keep the order.
func (g *consumerGroups) warn(format string, args ...any) {
	g.Stdout.Flush()
	io.WriteString(g.Stderr, fmt.Sprintf(format, args...)+"\n")
}

// executionError is what Java's ExecutionException says of the error that it carries.
func executionError(err error) error { return errors.New(javaText(err)) }

// nestedError is the same in a RuntimeException.
func nestedError(err error) error {
	return errors.New("java.util.concurrent.ExecutionException: " + javaText(err))
}

// javaText is faults.Java; a request that --timeout ended has Java's class too.
func javaText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "org.apache.kafka.common.errors.TimeoutException: the cluster did not answer within --timeout"
	}
	return faults.Java(err)
}

// groupNames are the groups that --group or --all-groups means.
func (g *consumerGroups) groupNames() ([]string, error) {
	if !g.Has("all-groups") {
		names := slices.Clone(g.Of["group"])
		slices.Sort(names)
		return slices.Compact(names), nil
	}
	return g.allNames()
}

// listed lists groups of consumers.
func (g *consumerGroups) listed(types, states []string) ([]*groups.Group, error) {
	c, cancel := g.bounded()
	defer cancel()
	all, err := groups.List(c, g.admin.Raw, types, states)
	return slices.DeleteFunc(all, func(group *groups.Group) bool { return !group.OfConsumers() }), err
}

func (g *consumerGroups) list() error {
	if !g.Has("type") && !g.Has("state") {
		names, err := g.allNames()
		for _, name := range names {
			g.Printf("%s\n", name)
		}
		return err
	}
	types, err := g.wordsOf("type", "types", []string{"Classic", "Consumer"})
	if err != nil {
		return err
	}
	states, err := g.wordsOf("state", "state", []string{"PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"})
	if err != nil {
		return err
	}
	groups, err := g.listed(types, states)
	if err != nil {
		return executionError(err)
	}
	width := 15
	for _, group := range groups {
		width = max(width, len(group.Name))
	}
	row := func(name, kind, state string) {
		g.Printf("%-*s", width+10, name)
		if g.Has("type") {
			g.Printf(" %-20s", kind)
		}
		if g.Has("state") {
			g.Printf(" %-20s", state)
		}
		g.Printf("\n")
	}
	row("GROUP", "TYPE", "STATE")
	for _, group := range groups {
		row(group.Name, typeName(group), group.State)
	}
	return nil
}

func (g *consumerGroups) allNames() ([]string, error) {
	listed, err := g.listed([]string{"Classic", "Consumer"}, nil)
	if err != nil {
		return nil, nestedError(err)
	}
	var names []string
	for _, group := range listed {
		names = append(names, group.Name)
	}
	return names, nil
}

// wordsOf reads the value of --type or --state, which are names of any case with commas between.
func (g *consumerGroups) wordsOf(option, plural string, valid []string) ([]string, error) {
	value := g.Get(option)
	if strings.Trim(value, ",") == "" { // nothing between the commas is no word to Java
		return nil, nil
	}
	var words []string
	for _, word := range tool.JavaSplit(value, ",") {
		i := slices.IndexFunc(valid, func(v string) bool { return strings.EqualFold(v, tool.JavaTrim(word)) })
		if i < 0 {
			return nil, g.Options.Misuse("Invalid %s list '%s'. Valid %ss are: %s", plural, value, option, strings.Join(valid, ", "))
		}
		words = append(words, valid[i])
	}
	return words, nil
}

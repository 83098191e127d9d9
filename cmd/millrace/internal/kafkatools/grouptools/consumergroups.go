package grouptools

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func consumerGroupsOptions() *tool.Options {
	return groupOptions("Lists, describes and deletes consumer groups, and resets their offsets.",
		tool.Option{Name: "timeout", Kind: tool.Long, Label: "timeout (ms)", Fallback: "5000", Help: "How long each request may take, in milliseconds."},
		tool.Option{Name: "group", Kind: tool.Text, Label: "consumer group", Many: true, Help: "The consumer group; may be repeated."},
		tool.Option{Name: "all-groups", Help: "All consumer groups."},
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Many: true, Help: "A topic whose offsets are reset or deleted, or some partitions of it, as topic:0,1,2; may be repeated."},
		tool.Option{Name: "all-topics", Help: "All topics that the group has committed offsets of. For --reset-offsets."},
		tool.Option{Name: "list", Help: "List the consumer groups."},
		tool.Option{Name: "type", Kind: tool.Text, Optional: true, Help: "With --list, show the types of groups, and with a value only groups of these types: classic, consumer."},
		tool.Option{Name: "offsets", Help: "With --describe, show every partition of the group with its offset and lag; this is the default."},
		tool.Option{Name: "members", Help: "With --describe, show the members of the group."},
		tool.Option{Name: "verbose", Help: "With --describe, show more: leader epochs, assignments, group epochs."},
		tool.Option{Name: "delete-offsets", Help: "Delete a group's committed offsets for some topics."},
		tool.Option{Name: "reset-offsets", Help: "Reset the offsets of groups that are empty: to plan it (--dry-run, the default), to do it (--execute), or to print the plan as CSV (--export). It takes one of --to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current, --to-offset, and one of --all-topics, --topic unless it is --from-file."},
		tool.Option{Name: "export", Help: "Print the plan of --reset-offsets as CSV."},
		tool.Option{Name: "to-offset", Kind: tool.Long, Label: "offset", Many: true, Help: "Reset to an offset."},
		tool.Option{Name: "from-file", Kind: tool.Text, Label: "path to CSV file", Many: true, Help: "Reset to the offsets in a CSV file."},
		tool.Option{Name: "to-datetime", Kind: tool.Text, Label: "datetime", Many: true, Help: "Reset to the first record of a time or later, as YYYY-MM-DDTHH:mm:SS.sss."},
		tool.Option{Name: "by-duration", Kind: tool.Text, Label: "duration",
			Help: "Reset to the first record within this duration before now, as PnDTnHnMnS."},
		tool.Option{Name: "to-current", Help: "Reset to the committed offset, or to the end if nothing is committed."},
		tool.Option{Name: "shift-by", Kind: tool.Long, Label: "number-of-offsets",
			Help: "Shift the committed offset by this number, which may be negative."},
		tool.Option{Name: "validate-regex", Kind: tool.Text, Label: "regex",
			Help: "Validate a regular expression (RE2) for a subscription."},
	)
}

var consumerGroupsActions = []string{"list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"}

var consumerStates = []string{"PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"}

// resetScenarios are the options that say where offsets are reset to.
var resetScenarios = []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"}

func ConsumerGroups(c *tool.Call) error {
	g := &consumerGroups{Call: c, kind: groups.Consumer, states: consumerStates}
	if err := g.parse(consumerGroupsOptions(), "members", "verbose", "offsets"); err != nil {
		return g.unparsed(err)
	}
	if err := checkConsumerGroups(c, g.Values); err != nil {
		return err
	}
	if g.Has("validate-regex") {
		validateRegex(c, g.Get("validate-regex"))
		return nil
	}
	return g.perform(g)
}

// checkConsumerGroups validates the combination of options.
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

// consumerGroups is one run of kafka-consumer-groups. The tools for share groups and streams groups build on it.
type consumerGroups struct {
	*tool.Call
	*tool.Values
	admin  *tool.Admin
	kind   string   // groups.Consumer, groups.Share or groups.Streams
	states []string // that --state may name
}

// bounded returns the call with the time that one request may take: that of --timeout.
func (g *consumerGroups) bounded() (*tool.Call, context.CancelFunc) {
	c := *g.Call
	ctx, cancel := context.WithTimeout(g.Call, g.Timeout)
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

// javaText is kafkaerr.Java; a request that --timeout ended has Java's class too.
func javaText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "org.apache.kafka.common.errors.TimeoutException: the cluster did not answer within --timeout"
	}
	return kafkaerr.Java(err)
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

// forEach runs a job for several groups or topics at once. It prints what the jobs print in their order, up to the first that fails, and
// returns the results before that one. Later jobs may have run too, so a job must not change anything.
func forEach[G, R any](g *consumerGroups, all []G, job func(*consumerGroups, G) (R, error)) (results []R, _ error) {
	type outcome struct {
		result         R
		stdout, stderr strings.Builder
	}
	run := func(ctx context.Context, group G) (_ *outcome, err error) {
		o, own, call := new(outcome), *g, *g.Call
		call.Context, call.Stdout, call.Stderr = ctx, bufio.NewWriter(&o.stdout), &o.stderr
		own.Call = &call
		o.result, err = job(&own, group)
		return o, cmp.Or(err, call.Stdout.Flush())
	}
	err := parallel.Ahead(g, all, parallel.Requests, run, func(_ G, o *outcome, err error) error {
		if o.stderr.Len() > 0 {
			g.warn("%s", strings.TrimSuffix(o.stderr.String(), "\n"))
		}
		g.Printf("%s", &o.stdout)
		if err == nil {
			results = append(results, o.result)
		}
		return err
	})
	return results, err
}

// changeEach is forEach for jobs that change something. A failure interrupts no other job, so it returns the error of each group.
func changeEach(g *consumerGroups, names []string, job func(*consumerGroups, string) error) []error {
	errs, _ := forEach(g, names, func(g *consumerGroups, name string) (outcome, _ error) { return job(g, name), nil })
	return errs
}

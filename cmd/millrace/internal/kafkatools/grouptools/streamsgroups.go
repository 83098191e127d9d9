package grouptools

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/streamsgroups"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

func streamsGroupsOptions() *tool.Options {
	return groupOptions("Lists, describes and deletes streams groups, and resets their offsets.",
		tool.Option{Name: "timeout", Kind: tool.Long, Label: "timeout (ms)", Fallback: "30000", Help: "How long each request may take, in milliseconds."},
		tool.Option{Name: "group", Kind: tool.Text, Label: "streams group", Many: true, Help: "The streams group, which is the application.id of an application; may be repeated."},
		tool.Option{Name: "all-groups", Help: "All streams groups."},
		tool.Option{Name: "input-topic", Kind: tool.Text, Label: "topic", Many: true, Help: "An input topic whose offsets are reset or deleted, or some partitions of it, as topic:0,1,2; may be repeated."},
		tool.Option{Name: "all-input-topics", Help: "All input topics of the application. For --reset-offsets and --delete-offsets."},
		tool.Option{Name: "list", Help: "List the streams groups."},
		tool.Option{Name: "offsets", Help: "With --describe, show every partition that the group reads with its lag; this is the default."},
		tool.Option{Name: "members", Help: "With --describe, show the members of the group and their tasks."},
		tool.Option{Name: "verbose", Help: "With --describe, show more: offsets and leader epochs, member epochs and target assignments, group epochs."},
		tool.Option{Name: "delete-offsets", Help: "Delete a group's committed offsets for input topics."},
		tool.Option{Name: "delete-internal-topic", Kind: tool.Text, Many: true, Help: "With --reset-offsets --execute, delete an internal topic of the application as well; may be repeated."},
		tool.Option{Name: "delete-all-internal-topics", Help: "With --delete, or with --reset-offsets --execute, delete the repartition and changelog topics of the application as well."},
		tool.Option{Name: "reset-offsets", Help: "Reset the offsets of groups that are empty: to plan it (--dry-run) or to do it (--execute). It takes one of --to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current, --to-offset, and one of --all-input-topics, --input-topic unless it is --from-file."},
		tool.Option{Name: "export", Help: "Print the plan of --reset-offsets as CSV."},
		tool.Option{Name: "to-offset", Kind: tool.Long, Label: "offset", Many: true, Help: "Reset to an offset."},
		tool.Option{Name: "from-file", Kind: tool.Text, Label: "path to CSV file", Many: true, Help: "Reset to the offsets in a CSV file."},
		tool.Option{Name: "to-datetime", Kind: tool.Text, Label: "datetime", Many: true, Help: "Reset to the first record of a time or later, as YYYY-MM-DDThh:mm:ss.sss."},
		tool.Option{Name: "by-duration", Kind: tool.Text, Label: "duration",
			Help: "Reset to the first record within this duration before now, as PnDTnHnMnS."},
		tool.Option{Name: "to-current", Help: "Reset to the committed offset, or to the end if nothing is committed."},
		tool.Option{Name: "shift-by", Kind: tool.Long, Label: "number-of-offsets",
			Help: "Shift the committed offset by this number, which may be negative."},
	)
}

var streamsGroupsActions = []string{"list", "describe", "delete", "reset-offsets", "delete-offsets"}

// streamsGroups is one run of kafka-streams-groups. It bounds requests, plans offsets and prints errors as kafka-consumer-groups does.
type streamsGroups struct{ *consumerGroups }

func StreamsGroups(c *tool.Call) error {
	states := []string{"Empty", "NotReady", "Stable", "Assigning", "Reconciling", "Dead"}
	g := &streamsGroups{&consumerGroups{Call: c, kind: groups.Streams, states: states}}
	if err := g.parse(streamsGroupsOptions(), "members", "offsets", "verbose"); err != nil {
		return tool.Terse("%s", err)
	}
	if err := checkStreamsGroups(c, g.Values); err != nil {
		return err
	}
	return g.perform(g)
}

// checkStreamsGroups validates the combination of options.
func checkStreamsGroups(c *tool.Call, v *tool.Values) error {
	if err := cmp.Or(v.HelpOrVersion(c.Args), v.Require("bootstrap-server")); err != nil {
		return err
	}
	misuse := v.Options.Misuse
	anyGroup := v.Has("group") || v.Has("all-groups")
	if err := checkDescribe(v, "[all-groups], [group]"); err != nil {
		return err
	}
	if v.Has("delete") {
		switch {
		case !anyGroup:
			return misuse("Option [delete] takes one of these options: [all-groups], [group]")
		case v.Has("input-topic") || v.Has("all-input-topics"):
			return misuse("Kafka Streams does not support topic-specific offset deletion from a streams group.")
		}
	}
	if v.Has("delete-offsets") {
		switch {
		case !v.Has("group") || !v.Has("input-topic") && !v.Has("all-input-topics"):
			return misuse("Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]")
		case len(v.Of["group"]) > 1:
			return misuse("Option [delete-offsets] supports only one [group] at a time, but found: [%s]", strings.Join(v.Of["group"], ", "))
		}
	}
	if v.Has("reset-offsets") {
		if err := checkStreamsReset(v, anyGroup); err != nil {
			return err
		}
	}
	switch reset := v.Has("reset-offsets"); {
	case v.Has("delete-all-internal-topics") && !reset && !v.Has("delete"):
		return misuse("Option [delete-all-internal-topics] takes one of these options: [delete], [reset-offsets]")
	case v.Has("delete-all-internal-topics") && reset && !v.Has("execute"):
		return misuse("Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.")
	case v.Has("delete-internal-topic") && !v.Has("delete-all-internal-topics") && (!reset || !v.Has("execute")):
		return misuse("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.")
	case (v.Has("dry-run") || v.Has("execute")) && !reset:
		return misuse("Only Option [reset-offsets] accepts [execute] or [dry-run]")
	}
	if err := cmp.Or(v.Exclude("list", "members", "offsets"), v.Exclude("group", "all-groups", "list"), v.Exclude("input-topic", "list", "describe", "delete")); err != nil {
		return err
	}
	if len(v.Among(streamsGroupsActions...)) != 1 {
		return misuse("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.")
	}
	return nil
}

func checkStreamsReset(v *tool.Values, anyGroup bool) error {
	misuse := v.Options.Misuse
	switch {
	case v.Has("dry-run") && v.Has("execute"):
		return misuse("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
	case !v.Has("dry-run") && !v.Has("execute"):
		return misuse("Option [reset-offsets] takes the option: [execute] or [dry-run]")
	case !anyGroup:
		return misuse("Option [reset-offsets] takes one of these options: [all-groups], [group]")
	}
	return v.AtMostOne(resetScenarios...)
}

// described describes streams groups by name.
func (g *streamsGroups) described(names ...string) (groups map[string]streamsgroups.Group, err error) {
	c, cancel := g.bounded()
	defer cancel()
	err = kafkaerr.Settled(c, func() error {
		groups, err = streamsgroups.Describe(c, g.admin.Raw, names...)
		for _, group := range groups {
			if kafkaerr.Unsettled(group.Err) {
				return group.Err
			}
		}
		return err
	})
	for name, group := range groups {
		if group.Err == nil && group.Topology == nil {
			group.Err = errors.New("java.lang.IllegalStateException: Topology information is missing")
			groups[name] = group
		}
	}
	return groups, err
}

// describedOne describes a group. An unknown group is an error.
func (g *streamsGroups) describedOne(name string) (streamsgroups.Group, error) {
	groups, err := g.described(name)
	return groups[name], cmp.Or(err, groups[name].Err)
}

// internalTopics returns the internal topics of a group that may be deleted with it.
func (g *streamsGroups) internalTopics(name string) []string {
	group, err := g.describedOne(name)
	if err != nil {
		g.printError("Retrieving internal topics failed due to %s", javaText(err))
		return nil
	}
	return slices.DeleteFunc(group.Internal(), func(topic string) bool {
		internal := copyrules.InternalTo(topic, name)
		if !internal {
			g.printError("The internal topic '%s' is not inferred as internal and thus will not be deleted with the group '%s'.", topic, name)
		}
		return !internal
	})
}

// deleteTopics deletes topics. It returns those that are left, and the first error.
func (g *consumerGroups) deleteTopics(names []string) (left []string, first error) {
	c, cancel := g.bounded()
	defer cancel()
	deleted, err := topics.Delete(c, g.admin.Raw, slices.Sorted(slices.Values(names))...)
	if err != nil {
		return names, err
	}
	for _, topic := range deleted {
		if topic.Err != nil {
			first, left = cmp.Or(first, topic.Err), append(left, topic.Name)
		}
	}
	return left, first
}

// quoted lists names as 'a', 'b'.
func quoted(names []string) string { return fmt.Sprintf("'%s'", strings.Join(names, "', '")) }

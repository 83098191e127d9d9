package grouptools

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func shareGroupsOptions() *tool.Options {
	return groupOptions("Lists, describes and deletes share groups, and resets their offsets.",
		tool.Option{Name: "timeout", Kind: tool.Long, Label: "timeout (ms)", Fallback: "30000", Help: "How long each request may take, in milliseconds."},
		tool.Option{Name: "group", Kind: tool.Text, Label: "share group", Many: true, Help: "The share group; may be repeated for --describe and --delete."},
		tool.Option{Name: "all-groups", Help: "All share groups."},
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Many: true, Help: "A topic whose offsets are reset or deleted; to reset some partitions of it, topic:0,1,2; may be repeated."},
		tool.Option{Name: "all-topics", Help: "All topics that the group has offsets of. For --reset-offsets."},
		tool.Option{Name: "list", Help: "List the share groups."},
		tool.Option{Name: "offsets", Help: "With --describe, show every partition of the group with its start offset and lag; this is the default."},
		tool.Option{Name: "members", Help: "With --describe, show the members of the group."},
		tool.Option{Name: "verbose", Help: "With --describe, show more: leader epochs, member epochs, group epochs."},
		tool.Option{Name: "delete-offsets", Help: "Delete a group's offsets for some topics."},
		tool.Option{Name: "reset-offsets", Help: "Reset the offsets of a group that is empty: to plan it (--dry-run) or to do it (--execute). It takes one of --to-datetime, --to-earliest, --to-latest, and one of --all-topics, --topic."},
		tool.Option{Name: "to-datetime", Kind: tool.Text, Label: "datetime", Many: true, Help: "Reset to the first record of a time or later, as YYYY-MM-DDThh:mm:ss.sss."},
	)
}

var (
	shareGroupsActions  = []string{"list", "describe", "delete", "reset-offsets", "delete-offsets"}
	shareResetScenarios = []string{"to-datetime", "to-earliest", "to-latest"}
)

// shareGroups is one run of kafka-share-groups. It bounds requests, plans offsets and prints errors as kafka-consumer-groups does.
type shareGroups struct{ *consumerGroups }

func ShareGroups(c *tool.Call) error {
	g := &shareGroups{&consumerGroups{Call: c, kind: groups.Share, states: []string{"Empty", "Stable", "Dead"}}}
	if err := g.parse(shareGroupsOptions(), "members", "offsets", "verbose"); err != nil {
		return g.unparsed(err)
	}
	if err := checkShareGroups(c, g.Values); err != nil {
		return err
	}
	return g.perform(g)
}

// checkShareGroups validates the combination of options.
func checkShareGroups(c *tool.Call, v *tool.Values) error {
	if err := cmp.Or(v.HelpOrVersion(c.Args), v.Require("bootstrap-server")); err != nil {
		return err
	}
	misuse := v.Options.Misuse
	if err := checkDescribe(v, "[all-groups], [group]"); err != nil {
		return err
	}
	if v.Has("delete") {
		switch {
		case !v.Has("group") && !v.Has("all-groups"):
			return misuse("Option [delete] takes the options [group] or [all-groups]")
		case v.Has("group") && v.Has("all-groups"):
			return misuse("Option [delete] takes either [group] or [all-groups], not both.")
		case v.Has("topic"):
			return misuse("Option [delete] does not take the option: [topic]")
		}
	}
	if v.Has("delete-offsets") && (!v.Has("group") || !v.Has("topic")) {
		return misuse("Option [delete-offsets] takes the following options: [group], [topic]")
	}
	if v.Has("reset-offsets") {
		if err := checkShareReset(v); err != nil {
			return err
		}
	}
	if err := cmp.Or(v.Exclude("group", "all-groups", "list"), v.Exclude("topic", "list", "describe")); err != nil {
		return err
	}
	if len(v.Among(shareGroupsActions...)) != 1 {
		return misuse("Command must include exactly one action: --%s.", strings.Join(shareGroupsActions, ", --"))
	}
	return nil
}

func checkShareReset(v *tool.Values) error {
	misuse := v.Options.Misuse
	switch {
	case v.Has("dry-run") && v.Has("execute"):
		return misuse("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
	case !v.Has("dry-run") && !v.Has("execute"):
		return misuse("Option [reset-offsets] takes the option: [execute] or [dry-run]")
	case !v.Has("group"):
		return misuse("Option [reset-offsets] takes the option: [group]")
	case !v.Has("topic") && !v.Has("all-topics"):
		return misuse("Option [reset-offsets] takes one of these options: [all-topics], [topic]")
	case !slices.ContainsFunc(shareResetScenarios, v.Has):
		return misuse("Option [reset-offsets] takes one of these options: [%s]", strings.Join(shareResetScenarios, "], ["))
	}
	return v.AtMostOne(shareResetScenarios...)
}

// delete deletes whole groups, of those that are share groups and empty.
func (g *shareGroups) delete() error {
	names, refused, err := g.deletable("is not a share group")
	if err != nil {
		return err
	}
	deleted, failed := g.requestDelete(names)
	maps.Copy(failed, refused)
	g.reportDeletion(deleted, failed)
	return nil
}

// deleteOffsets deletes the offsets that a group has of topics.
func (g *shareGroups) deleteOffsets() error {
	group, err := g.oneGroup()
	if err != nil {
		return err
	}
	topics := slices.Compact(slices.Sorted(slices.Values(g.Of["topic"])))
	results, whole := g.requestOffsetDelete(group, topics)
	first := whole
	for _, topic := range topics {
		first = cmp.Or(first, results[topic])
	}
	switch {
	case first == nil || oneOf(first, kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition): // they are in the table
	case oneOf(first, kerr.InvalidGroupID, kerr.GroupIDNotFound, kerr.GroupAuthorizationFailed, kerr.NonEmptyGroup):
		g.printError("%s", kafkaerr.Explain(first))
	default:
		g.printError("Encounter some unknown error: %s", javaText(first))
	}
	width := 15
	for _, topic := range topics {
		width = max(width, len(topic))
	}
	g.Printf("\n%-*s %s", width, "TOPIC", "STATUS")
	for _, topic := range topics {
		status := "Successful"
		if err := cmp.Or(whole, results[topic]); err != nil {
			status = "Error: " + kafkaerr.Explain(err).Error()
		}
		g.Printf("\n%-*s %s", width, topic, status)
	}
	g.Printf("\n")
	return nil
}

// requestOffsetDelete sends the request, and returns the error of each topic, or one of the whole group.
func (g *shareGroups) requestOffsetDelete(group string, topics []string) (map[string]error, error) {
	c, cancel := g.bounded()
	defer cancel()
	request := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	request.GroupID = group
	for _, name := range topics {
		request.Topics = append(request.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: name})
	}
	var response *kmsg.DeleteShareGroupOffsetsResponse
	err := kafkaerr.Settled(c, func() (err error) {
		if response, err = request.RequestWith(c, g.admin.Raw); err == nil {
			err = kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	results := make(map[string]error)
	for _, topic := range response.Topics {
		results[topic.Topic] = kafkaerr.Code(topic.ErrorCode, topic.ErrorMessage)
	}
	return results, nil
}

// reset plans new offsets for a group that has no members, and sets them with --execute.
func (g *shareGroups) reset() error {
	group, err := g.oneGroup()
	if err != nil {
		return err
	}
	described := g.descriptions(group)[0]
	err = described.Err
	switch _, ofBroker := errors.AsType[*kerr.Error](err); {
	case errors.Is(err, kerr.GroupIDNotFound): // it is made
	case ofBroker:
		return tool.Terse("%s", kafkaerr.Explain(err))
	case err != nil:
		return errors.New(javaText(err))
	case described.State != "Empty":
		return tool.Terse("Share group '%s' is not empty.", group)
	}
	partitions, err := g.scope(group)
	if err != nil {
		return err
	}
	p, err := g.plan(group, partitions)
	if err != nil {
		return err
	}
	if g.Has("execute") && len(p) > 0 {
		if err := g.alter(group, p); err != nil {
			return err
		}
	}
	g.printPlans(map[string]offsets.Map{group: p})
	return nil
}

// scope returns the partitions that are reset: those of --topic, or all that the group has offsets of.
func (g *shareGroups) scope(group string) ([]kafka.TopicPartition, error) {
	if g.Has("topic") {
		return g.consumerGroups.scope(group)
	}
	offsets, err := g.offsetsOf(group)
	return g.checked(slices.SortedFunc(maps.Keys(offsets), groups.Compare), err)
}

// alter sets the start offsets of a group. Its error names the partitions that failed; the reason is printed on stderr.
func (g *shareGroups) alter(group string, p offsets.Map) error {
	c, cancel := g.bounded()
	defer cancel()
	var refused []groups.Refusal
	err := kafkaerr.Settled(c, func() (err error) {
		if refused, err = groups.Commit(c, g.admin.Client, &groups.Group{Name: group, Type: groups.Share}, p); len(refused) > 0 {
			err = refused[0].Err
		}
		return err
	})
	if err == nil {
		return nil
	}
	failed := slices.DeleteFunc(p.Sorted(), func(tp kafka.TopicPartition) bool {
		return refused != nil && !slices.ContainsFunc(refused, func(r groups.Refusal) bool { return r.TopicPartition == tp })
	})
	g.warn("WARN %s", kafkaerr.Explain(err))
	return fmt.Errorf("Failed altering group offsets for the following partitions: [%s]", tool.Join(failed, ", "))
}

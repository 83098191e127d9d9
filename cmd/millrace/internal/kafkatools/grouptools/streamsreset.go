package grouptools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// streamsReset is one run of kafka-streams-application-reset. It plans and commits offsets as kafka-consumer-groups does.
type streamsReset struct {
	*consumerGroups
	application string
	topics      []string // of the cluster, except Kafka's internal topics
}

func streamsResetOptions() *tool.Options {
	return tool.NewOptions("Makes a Kafka Streams application reprocess its input: it resets the offsets of input topics and deletes "+
		"the internal topics. Local state stores are kept; KafkaStreams#cleanUp() deletes them.",
		tool.Option{Name: "application-id", Kind: tool.Text, Label: "id", Help: "REQUIRED: The application.id of the application."},
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to",
			Help: "The bootstrap brokers. (default: localhost:9092)"},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "file name", Help: "A client properties file."},
		tool.Option{Name: "config-file", Kind: tool.Text, Label: "file name", Help: "The old name of --command-config."},
		tool.Option{Name: "input-topics", Kind: tool.Text, Label: "list", Comma: true,
			Help: "Input topics, comma-separated: they are reset to the first offset unless another option says where to."},
		tool.Option{Name: "intermediate-topics", Kind: tool.Text, Label: "list", Comma: true,
			Help: "Topics that the application both writes and reads, comma-separated: they are reset to their end. Deprecated."},
		tool.Option{Name: "internal-topics", Kind: tool.Text, Label: "list", Comma: true,
			Help: "The internal topics to delete, comma-separated, of those that --dry-run shows; all unless it is given."},
		tool.Option{Name: "to-offset", Kind: tool.Long, Help: "Reset to an offset."},
		tool.Option{Name: "to-datetime", Kind: tool.Text, Help: "Reset to the first record of a time or later, as YYYY-MM-DDThh:mm:ss.sss."},
		tool.Option{Name: "by-duration", Kind: tool.Text,
			Help: "Reset to the first record within this duration before now, as PnDTnHnMnS."},
		tool.Option{Name: "to-earliest", Help: "Reset to the first offset."},
		tool.Option{Name: "to-latest", Help: "Reset to the end."},
		tool.Option{Name: "from-file", Kind: tool.Text, Help: "Reset to the offsets in a CSV file: topic,partition,offset."},
		tool.Option{Name: "shift-by", Kind: tool.Long, Label: "number-of-offsets",
			Help: "Shift the committed offset by this number, which may be negative."},
		tool.Option{Name: "force", Help: "Remove the members that the group still has, such as those that were stopped and have a long session timeout."},
		tool.Option{Name: "dry-run", Help: "Only show what would be done."},
	)
}

var streamsResetScenarios = []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file", "shift-by"}

func StreamsReset(c *tool.Call) error {
	v, err := streamsResetOptions().ReadRequiring(c.Args, "application-id")
	if err != nil {
		return err
	}
	if err := cmp.Or(v.AtMostOne(streamsResetScenarios...), v.AtMostOne("config-file", "command-config")); err != nil {
		return err
	}
	if v.Has("config-file") {
		c.Printf("Option --config-file has been deprecated and will be removed in a future version. Use --command-config instead.\n")
	}
	err = resetApplication(c, v)
	if _, ends := errors.AsType[*tool.Exit](err); err == nil || ends {
		return err
	}
	return tool.Terse("ERROR: %s", javaText(err))
}

func resetApplication(c *tool.Call, v *tool.Values) error {
	client, err := c.Client(cmp.Or(v.Get("bootstrap-server"), "localhost:9092"), cmp.Or(v.Get("command-config"), v.Get("config-file")))
	if err != nil {
		return err
	}
	r := &streamsReset{consumerGroups: &consumerGroups{Call: c, Values: v, admin: tool.AdminOf(client)}, application: v.Get("application-id")}
	defer r.admin.Close()
	r.Timeout = time.Minute
	if err := r.removeMembers(); err != nil {
		return err
	}
	ctx, cancel := r.bounded()
	defer cancel()
	all, err := r.admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	r.topics = all.Names()
	if err := r.checkDeletable(ctx); err != nil {
		return err
	}
	if v.Has("dry-run") {
		c.Printf("----Dry run displays the actions which will be performed when running Streams Reset Tool----\n")
	}
	whole, err := r.resetTopics()
	if err != nil {
		return err
	}
	if err := r.deleteInternalTopics(); err != nil {
		return err
	}
	if !whole {
		return &tool.Exit{Code: 1}
	}
	return nil
}

// removeMembers checks that the group has no members. With --force it removes them.
func (r *streamsReset) removeMembers() error {
	group := r.descriptions(r.application)[0]
	switch err := group.Err; {
	case errors.Is(err, kerr.GroupIDNotFound):
		return nil
	case err != nil:
		return executionError(err)
	case len(group.Members) == 0:
		return nil
	case !r.Has("force"):
		names := make([]string, len(group.Members))
		for i, m := range group.Members {
			names[i] = m.ID
		}
		return fmt.Errorf("java.lang.IllegalStateException: Consumer group '%s' is still active and has following members: [%s]. Make sure to stop all running application instances before running the reset tool. You can use option '--force' to remove active members from the group.", r.application, strings.Join(names, ", "))
	}
	r.Printf("Force deleting all active members in the group: %s\n", r.application)
	c, cancel := r.bounded()
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group = r.application
	for _, m := range group.Members {
		member := kmsg.NewLeaveGroupRequestMember()
		member.MemberID = m.ID
		if m.Instance != nil { // a static member leaves by its instance id
			member.MemberID, member.InstanceID = "", m.Instance
		}
		request.Members = append(request.Members, member)
	}
	response, err := request.RequestWith(c, r.admin.Raw)
	if err == nil {
		err = kafkaerr.Code(response.ErrorCode, nil)
	}
	if err != nil {
		return executionError(err)
	}
	for _, m := range response.Members {
		if err := kafkaerr.Code(m.ErrorCode, nil); err != nil && !errors.Is(err, kerr.UnknownMemberID) { // it has left by itself
			return executionError(err)
		}
	}
	return nil
}

// resetTopics resets the offsets of input topics, and of intermediate topics to their ends. It reports whether all the topics exist.
func (r *streamsReset) resetTopics() (whole bool, err error) {
	inputs, intermediate := r.Of["input-topics"], r.Of["intermediate-topics"]
	if r.Has("intermediate-topics") {
		r.Printf("WARN: `--intermediate-topics` is deprecated and will be removed in a future release\n")
	}
	if len(inputs)+len(intermediate) == 0 {
		r.Printf("No input or intermediate topics specified. Skipping seek.\n")
		return true, nil
	}
	if len(inputs) > 0 {
		r.Printf("Reset-offsets for input topics [%s]\n", strings.Join(inputs, ", "))
	}
	if len(intermediate) > 0 {
		r.Printf("Seek-to-end for intermediate topics [%s]\n", strings.Join(intermediate, ", "))
	}
	inputs, missing := r.existing(inputs)
	if len(missing) > 0 {
		r.Printf("Following input topics are not found, skipping them\nTopic: %s\n", strings.Join(missing, "\nTopic: "))
	}
	whole = len(missing) == 0
	intermediate, missing = r.existing(intermediate)
	if len(missing) > 0 {
		r.Printf("Following intermediate topics are not found, skipping them\nTopic:%s\n", strings.Join(missing, "\nTopic:"))
	}
	whole = whole && len(missing) == 0
	if len(inputs)+len(intermediate) == 0 {
		return whole, nil
	}
	all := make(offsets.Map)
	if len(inputs) > 0 {
		r.Printf("Following input topics offsets will be reset to (for consumer group %s)\n", r.application)
		partitions, err := r.namedPartitions(inputs)
		if err != nil {
			return false, err
		}
		if all, err = r.planInputs(partitions); err != nil {
			return false, err
		}
		for _, tp := range all.Sorted() {
			r.Printf("Topic: %s Partition: %d Offset: %d\n", tp.Topic, tp.Partition, all[tp])
		}
	}
	if len(intermediate) > 0 {
		r.Printf("Following intermediate topics offsets will be reset to end (for consumer group %s)\n", r.application)
		partitions, err := r.namedPartitions(intermediate)
		if err != nil {
			return false, err
		}
		for _, tp := range partitions {
			r.Printf("Topic: %s\n", tp.Topic)
		}
		ends, err := r.offsetsAt(partitions, latest)
		if err != nil {
			return false, err
		}
		maps.Copy(all, ends)
	}
	if !r.Has("dry-run") {
		if err := r.commit(r.application, all); err != nil {
			return false, err
		}
	}
	r.Printf("Done.\n")
	return whole, nil
}

// existing parts topics into those that the cluster has and those that are missing.
func (r *streamsReset) existing(topics []string) (there, missing []string) {
	for _, topic := range topics {
		if slices.Contains(r.topics, topic) {
			there = append(there, topic)
		} else {
			missing = append(missing, topic)
		}
	}
	return there, missing
}

// planInputs returns where the partitions of input topics are reset to.
func (r *streamsReset) planInputs(partitions []kafka.TopicPartition) (offsets.Map, error) {
	target, err := r.target()
	if r.Has("from-file") {
		target.Offsets, err = r.planOfFile(partitions)
	} else if r.Has("shift-by") {
		target.Uncommitted = &offsets.Position{Kind: offsets.End}
	}
	if err != nil {
		return nil, err
	}
	plan, err := r.steps(r.application, partitions, target)
	numbered := r.Has("to-offset") || r.Has("shift-by") || r.Has("from-file")
	for _, s := range plan {
		switch {
		case target.To.Kind == offsets.Time && s.After == s.End:
			r.Printf("Partition %d from topic %s is empty, without a committed record. Falling back to latest known offset.\n", s.Partition, s.Topic)
		case numbered && s.Wanted >= s.End:
			r.Printf("New offset (%d) is higher than latest offset. Value will be set to %d\n", s.Wanted, s.After)
		case numbered && s.Wanted <= s.Start:
			r.Printf("New offset (%d) is lower than earliest offset. Value will be set to %d\n", s.Wanted, s.After)
		}
	}
	return plan.Offsets(), err
}

// planOfFile reads lines of topic,partition,offset, which must have all the partitions.
func (r *streamsReset) planOfFile(partitions []kafka.TopicPartition) (offsets.Map, error) {
	file := r.Get("from-file")
	text, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	rows, err := textfile.Rows(text, 3, "topic", "partition", "offset")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	p, given := make(offsets.Map), make(offsets.Map)
	for _, row := range rows {
		if len(row.Cells) != 3 {
			return nil, errors.New("java.text.ParseException: Reset plan CSV file is not following the format `TOPIC,PARTITION,OFFSET`.")
		}
		partition, err := strconv.ParseInt(row.Cells[1], 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%s: the partition in line %d is %q, which is not a number", file, row.Line, row.Cells[1])
		}
		offset, err := strconv.ParseInt(row.Cells[2], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: the offset in line %d is %q, which is not a number", file, row.Line, row.Cells[2])
		}
		given[kafka.TopicPartition{Topic: row.Cells[0], Partition: int32(partition)}] = offset
	}
	for _, tp := range partitions {
		offset, ok := given[tp]
		if !ok {
			return nil, fmt.Errorf("%s has no offset for partition %d of %s", file, tp.Partition, tp.Topic)
		}
		p[tp] = offset
	}
	return p, nil
}

// internalTopics returns the topics that are named like internal topics of the application.
func (r *streamsReset) internalTopics() []string {
	users := slices.Concat(r.Of["input-topics"], r.Of["intermediate-topics"]) // whose names may be like those of internal ones
	return slices.DeleteFunc(slices.Clone(r.topics), func(topic string) bool {
		return slices.Contains(users, topic) || !copyrules.InternalTo(topic, r.application)
	})
}

// checkDeletable refuses a reset that would rewind the offsets and keep the state, after which the application counts its input twice.
func (r *streamsReset) checkDeletable(ctx context.Context) error {
	chosen := r.Of["internal-topics"]
	return parallel.Each(ctx, r.internalTopics(), parallel.Requests, func(ctx context.Context, topic string) error {
		if len(chosen) > 0 && !slices.Contains(chosen, topic) {
			return nil
		}
		policy, _ := topics.PolicyOf(ctx, r.admin.Raw, topic) // the tool needs no permission to read the settings
		return policy.CheckDelete()
	})
}

// deleteInternalTopics deletes the internal topics of the application, or some of them.
func (r *streamsReset) deleteInternalTopics() error {
	topics := r.internalTopics()
	which := "inferred"
	if some := r.Of["internal-topics"]; len(some) > 0 {
		if slices.ContainsFunc(some, func(topic string) bool { return !slices.Contains(topics, topic) }) {
			return errors.New("java.lang.IllegalArgumentException: Invalid topic specified in the --internal-topics option. Ensure that the topics specified are all internal topics. Do a dry run without the --internal-topics option to see the list of all internal topics that can be deleted.")
		}
		which, topics = "specified", some
	}
	r.Printf("Deleting %s internal topics [%s]\n", which, strings.Join(topics, ", "))
	if !r.Has("dry-run") && len(topics) > 0 {
		left, err := r.deleteTopics(topics)
		for _, topic := range left {
			r.warn("ERROR: deleting topic %s", topic)
		}
		if err != nil {
			return fmt.Errorf("java.lang.RuntimeException: Encountered an error deleting one or more topics: %v", err)
		}
	}
	r.Printf("Done.\n")
	return nil
}

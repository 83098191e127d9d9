package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// resetOptions are the flags of `millrace group reset`.
type resetOptions struct {
	command.Connection
	out           command.OutputFlag
	to, by, file  string
	source        string
	shift         int64
	execute       bool
	share         bool
	allPartitions bool
}

const resetTargetHelp = "earliest, latest, an offset, -N for the last N records of each partition, " +
	"or a time: 2026-11-25T10:00:00Z, 2026-11-25, or @ and milliseconds since 1970"

func resetCommand() *cobra.Command {
	var o resetOptions
	cmd := &cobra.Command{
		Use:   "reset GROUP [TOPIC[:PARTITIONS]...]",
		Short: "Reset the offsets of a group",
		Long: `Reset sets the offsets at which a group continues, in the named topics or else in the partitions where it has committed
offsets. It prints its plan and changes nothing until --execute is given. Then the group must have no members.

A consumer commits only where it has read a record, so a group may have no offset in some partitions of its topics. Reset names
the partitions that it leaves out for that reason. --all-partitions includes them; a shift then counts from the start of their logs.

An offset outside the log becomes the log's start or end.

A streams group is reset in its input topics, unless others are named. The application keeps its state: ` + "`millrace kafka-streams-groups --reset-offsets --delete-all-internal-topics`" + `
deletes the state in the cluster, and KafkaStreams.cleanUp() the state on the disks of the instances.

A share group gets all records from the offset on again, including those that it had finished. With --share, a group that
does not exist yet is created as a share group.`,
		Example: `  millrace group reset billing --to earliest --all-partitions
  millrace group reset billing orders:0,2-4 --to 2026-11-25T10:00:00Z --execute
  millrace group reset billing --by -1h --execute
  millrace group reset billing orders --shift -100
  millrace group reset billing --from plan.csv --execute
  millrace group reset billing-v2 orders --from-group billing --execute`,
		Args: command.Arguments(1, -1, "the name of a group, and topics"),
		// The first word is a group, those after it are topics.
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return command.CompleteGroups(&o.Connection, 1)(cmd, args, word)
			}
			return command.CompleteTopics(&o.Connection, -1)(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error { return groupReset(cmd, o, args[0], args[1:]) },
	}
	o.Flags(cmd)
	o.out.Flag(cmd, "table")
	f := cmd.Flags()
	f.StringVar(&o.to, "to", "", "the `POSITION` to continue at: "+resetTargetHelp)
	f.StringVar(&o.by, "by", "", "continue at a time in the past, given as a `DURATION` such as -1h or -2d")
	f.Int64Var(&o.shift, "shift", 0, "move the committed offset by this many records; a negative number moves it back")
	f.StringVar(&o.file, "from", "", "continue at the offsets in a `FILE`, whose lines are TOPIC,PARTITION,OFFSET or GROUP,TOPIC,PARTITION,OFFSET")
	f.StringVar(&o.source, "from-group", "", "continue at the committed offsets of another `GROUP`, which must have no members")
	f.BoolVar(&o.execute, "execute", false, "change the offsets instead of only printing the plan")
	f.BoolVar(&o.allPartitions, "all-partitions", false, "also reset the partitions of the group's topics in which it has no committed offset")
	f.BoolVar(&o.share, "share", false, "a group that does not exist yet becomes a share group")
	cmd.RegisterFlagCompletionFunc("to", cobra.FixedCompletions([]string{"earliest", "latest"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("from-group", command.CompleteGroups(&o.Connection, -1))
	for _, name := range []string{"by", "shift"} {
		cmd.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
	}
	command.DryRunFlag(cmd)
	return cmd
}

// target reads the flags that say where to.
func (o resetOptions) target(cmd *cobra.Command, group string, topics []string) (groups.Target, error) {
	given := slices.DeleteFunc([]string{"to", "by", "shift", "from", "from-group"}, func(name string) bool { return !cmd.Flags().Changed(name) })
	if len(given) != 1 {
		return groups.Target{}, command.Usagef("%s takes exactly one of --to, --by, --shift, --from and --from-group; it has %s",
			cmd.CommandPath(), command.Plural(int64(len(given)), "of them"))
	}
	if o.allPartitions && (given[0] == "from" || len(topics) > 0) {
		return groups.Target{}, command.Usagef("--all-partitions takes the topics from the group's offsets, so it goes with neither topics nor --from")
	}
	switch given[0] {
	case "to":
		at, err := parseResetTarget(o.to, time.Now())
		return groups.Target{To: at}, err
	case "by":
		now := time.Now()
		at, err := command.ParseTime(o.by, now)
		if d, ok := amount.ParseDuration(o.by); ok && d == 0 {
			at = now
		} else if err != nil || !strings.HasPrefix(o.by, "-") {
			return groups.Target{}, command.Usagef("--by is %q; it counts back from now, such as -90s, -1h or -2d", o.by)
		}
		return groups.Target{To: offsets.Since(at)}, nil
	case "from-group": // groupReset fetches the offsets
		if o.allPartitions || o.source == "" {
			return groups.Target{}, command.Usagef("--from-group takes the name of a group, and does not go with --all-partitions")
		}
		return groups.Target{}, nil
	case "shift":
		if o.allPartitions {
			return groups.Target{Shift: &o.shift, Uncommitted: &offsets.Position{Kind: offsets.Start}}, nil
		}
		return groups.Target{Shift: &o.shift}, nil
	}
	if len(topics) > 0 {
		return groups.Target{}, command.Usagef("--from names the topics itself; leave out %s", strings.Join(topics, ", "))
	}
	text, err := textfile.Read(o.file)
	if err != nil {
		return groups.Target{}, fmt.Errorf("cannot read --from: %w", err)
	}
	plans, err := textfile.Offsets(text, []string{group})
	if err != nil {
		return groups.Target{}, fmt.Errorf("%s: %w", o.file, err)
	}
	if len(plans[group]) == 0 {
		return groups.Target{}, fmt.Errorf("%s has no line for group %s", o.file, group)
	}
	return groups.Target{Offsets: plans[group]}, nil
}

// parseResetTarget reads a position, or a time without the @ that positions have before it.
func parseResetTarget(text string, now time.Time) (offsets.Position, error) {
	at, err := command.ParsePosition("--to", text, now)
	if err == nil {
		return at, nil
	}
	t, err := command.ParseTime(text, now)
	if err != nil {
		return offsets.Position{}, command.Usagef("--to is %q; it is %s", text, resetTargetHelp)
	}
	return offsets.Since(t), nil
}

func groupReset(cmd *cobra.Command, o resetOptions, group string, topics []string) error {
	target, err := o.target(cmd, group, topics)
	if err != nil {
		return err
	}
	command.NoteLocalTime(cmd, "--to")
	cl, err := o.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	all, err := cl.Groups(cmd.Context())
	if err != nil {
		return err
	}
	g, err := checkReset(cmd, all, group, o)
	if err == nil {
		err = cl.FetchOffsets(cmd.Context(), g)
	}
	if err == nil && o.source != "" {
		target.Offsets, err = o.sourceOffsets(cmd, cl, all)
	}
	if err != nil {
		return err
	}
	r := groupResetter{Cluster: cl, group: g, target: target, allPartitions: o.allPartitions, absence: effects.GroupAmong(all, group)}
	r.source = o.source
	if err := r.makePlan(cmd.Context(), topics); err != nil {
		return err
	}
	if command.DryRun(cmd) {
		o.execute = false
		if err := command.Permitted(cmd, r.allowed(cmd.Context())); err != nil {
			return fmt.Errorf("group %s was not reset: %w", group, err)
		}
	}
	var failures command.Failures
	if o.execute {
		refused, err := groups.Commit(cmd.Context(), cl.Admin, g, r.plan.Offsets())
		if err != nil {
			return fmt.Errorf("group %s was not reset: %w", group, kafkaerr.Explain(err))
		}
		r.failed = make(map[kafka.TopicPartition]error)
		for _, p := range refused {
			r.failed[p.TopicPartition] = p.Err
			failures.Add("partition %d of %s was not reset: %w", p.Partition, p.Topic, kafkaerr.Explain(p.Err))
		}
	}
	if err := r.print(cmd, o); err != nil {
		return err
	}
	if !o.out.JSON { // the lines of JSON have fields for these facts
		// Verdict: harmless.
		command.Warn(cmd, r.warnings()...)
	}
	// Verdict: harmless.
	command.Warn(cmd, r.leftOutWarnings()...)
	switch done := len(r.plan) - len(r.failed); {
	case command.DryRun(cmd):
		cmd.PrintErrln("Nothing was changed; --execute without --dry-run does it.")
	case !o.execute:
		cmd.PrintErrln("Nothing was changed; --execute does it.")
	case !o.out.JSON && done > 0:
		cmd.PrintErrf("Reset group %s in %s: it continues at the offsets under NEW.\n", group, command.Plural(int64(done), "partition"))
	}
	return failures.Error()
}

// checkReset finds the group, and checks that it has no members; a plan only warns of them. A reset creates a group that does not exist.
func checkReset(cmd *cobra.Command, all []*groups.Group, name string, o resetOptions) (*groups.Group, error) {
	g := groups.Find(all, name)
	switch {
	case g == nil && o.share:
		return &groups.Group{Name: name, Type: groups.Share}, nil
	case g == nil:
		return &groups.Group{Name: name, Type: groups.Classic}, nil
	case o.share && g.Type != groups.Share:
		return nil, fmt.Errorf("group %s is no share group, but of type %s; leave out --share to reset it", name, g.Type)
	case g.Idle():
		return g, nil
	case o.execute || command.DryRun(cmd):
		return nil, fmt.Errorf("group %s has members (it is %s), which would overwrite the new offsets; stop them, then reset it", name, g.State)
	}
	cmd.PrintErrf("Group %s has members (it is %s); it can be reset when they have stopped.\n", name, g.State)
	return g, nil
}

// groupResetter resets one group.
type groupResetter struct {
	*command.Cluster
	group   *groups.Group
	absence effects.Absence // of the group before the reset
	target  groups.Target
	plan    groups.Plan
	failed  map[kafka.TopicPartition]error // of the commit

	allPartitions bool
	source        string                 // the group of --from-group, or ""
	leftOut       []kafka.TopicPartition // the partitions of the plan's topics that it omits because they have no offset
	uncopied      []kafka.TopicPartition // the named partitions in which the group of --from-group has no offset
}

// allowed checks the rights that the commit needs.
func (r *groupResetter) allowed(ctx context.Context) error {
	topics := command.SortedKeys(offsets.ByTopic(r.plan.Offsets().Sorted()))
	for i, err := range access.OnTopics(ctx, r.Client, topics, kmsg.ACLOperationRead) {
		if err != nil {
			return fmt.Errorf("topic %s: %w", topics[i], err)
		}
	}
	return r.group.Allows(ctx, r.Client, kmsg.ACLOperationRead)
}

// makePlan fills the plan.
func (r *groupResetter) makePlan(ctx context.Context, words []string) error {
	scope, err := r.scope(ctx, words)
	if err != nil {
		return err
	}
	var partitions []kafka.TopicPartition
	for _, topic := range command.SortedKeys(scope) {
		partitions = append(partitions, offsets.Partitions(topic, scope[topic]...)...)
	}
	if r.target.Offsets != nil { // with --from-group, a named topic may have partitions without an offset to copy
		partitions = slices.DeleteFunc(partitions, func(tp kafka.TopicPartition) bool {
			_, has := r.target.Offsets[tp]
			if !has {
				r.uncopied = append(r.uncopied, tp)
			}
			return !has
		})
		if len(partitions) == 0 {
			return fmt.Errorf("there are no offsets to copy in %s", strings.Join(words, ", "))
		}
	}
	r.plan, err = r.group.PlanReset(ctx, r.Leaders(false), partitions, r.target)
	if _, ok := errors.AsType[groups.NoOffset](err); ok {
		return fmt.Errorf("group %s has %w; --to sets one", r.group.Name, err)
	}
	return err
}

// scope returns the partitions to reset by topic: those of the words, of the file, or that have offsets.
func (r *groupResetter) scope(ctx context.Context, words []string) (map[string][]int32, error) {
	scope := make(map[string][]int32)
	for _, word := range words {
		topic, list, limited := strings.Cut(word, ":")
		if limited && list == "" {
			return nil, command.Usagef("%s names no partitions; leave out the colon to reset all of them", word)
		}
		all, err := r.partitionsOf(ctx, topic)
		if err != nil {
			return nil, err
		}
		some, err := command.ParsePartitions("what is after the topic", list, all)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", topic, err)
		}
		scope[topic] = append(scope[topic], some...)
	}
	if len(words) > 0 {
		return scope, nil
	}
	if r.group.Type == groups.Streams && r.target.Offsets == nil {
		if groups.Describe(ctx, r.Client, r.group); r.group.Err != nil {
			return nil, fmt.Errorf("the topics of the group %s: %w", r.group.Name, kafkaerr.Explain(r.group.Err))
		}
	}
	of := r.group.ResetScope()
	if r.target.Offsets != nil {
		of = r.target.Offsets.Sorted()
	}
	if len(of) == 0 && r.absence.Warning != "" {
		return nil, fmt.Errorf("%s; to create the group, name the topics that it is to read", r.absence.Warning)
	}
	if len(of) == 0 {
		return nil, fmt.Errorf("group %s has committed no offsets; name the topics that it is to read", r.group.Name)
	}
	for _, tp := range of {
		scope[tp.Topic] = append(scope[tp.Topic], tp.Partition)
	}
	for _, topic := range command.SortedKeys(scope) {
		all, err := r.partitionsOf(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, p := range scope[topic] {
			if !slices.Contains(all, p) {
				return nil, fmt.Errorf("topic %s has no partition %d; it has %s, from 0", topic, p, command.Plural(int64(len(all)), "partition"))
			}
		}
		switch {
		case r.allPartitions:
			scope[topic] = all
		case r.target.Offsets == nil:
			_, withoutCommit := r.group.SplitByCommit(offsets.Partitions(topic, all...))
			r.leftOut = append(r.leftOut, withoutCommit...)
		}
	}
	return scope, nil
}

func (r *groupResetter) partitionsOf(ctx context.Context, topic string) ([]int32, error) {
	detail, err := r.Topic(ctx, topic)
	return detail.Partitions.Numbers(), err
}

// resetLine is a line of `group reset --output json`.
type resetLine struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"` // before; null when there was none
	Offset    int64  `json:"offset"`
	Lag       int64  `json:"lag"` // of the new offset
	Executed  bool   `json:"executed"`

	Skipped   int64  `json:"skipped,omitempty"`   // unread offsets that the reset passes
	Requested *int64 `json:"requested,omitempty"` // the offset that was asked for, if it is outside the log
	NewGroup  bool   `json:"newGroup,omitempty"`
}

func (r *groupResetter) print(cmd *cobra.Command, o resetOptions) error {
	columns := []string{"TOPIC", ">PARTITION", ">COMMITTED", ">NEW", ">LAG"}
	if len(r.failed) > 0 {
		columns = append(columns, "RESET")
	}
	list := o.out.Listing(cmd, columns...)
	for _, s := range r.plan {
		line := resetLine{
			Group: r.group.Name, Topic: s.Topic, Partition: s.Partition, Committed: s.Before, Offset: s.After, Lag: s.End - s.After,
			Executed: o.execute && r.failed[s.TopicPartition] == nil, Skipped: s.Skipped(), NewGroup: r.absence.Warning != "",
		}
		if s.Wanted != s.After {
			line.Requested = &s.Wanted
		}
		cells := []any{s.Topic, s.Partition, command.OrDash(s.Before), line.Offset, line.Lag}
		if len(r.failed) > 0 {
			cells = append(cells, map[bool]string{true: "yes", false: "no"}[line.Executed])
		}
		list.Add(line, cells...)
	}
	return list.End("")
}

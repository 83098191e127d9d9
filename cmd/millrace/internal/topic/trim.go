package topic

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

func trimCommand() *cobra.Command {
	var (
		c            command.Connection
		yes          command.YesFlag
		before, list string
	)
	cmd := &cobra.Command{
		Use:   "trim TOPIC --before POSITION",
		Short: "Delete the oldest records of a topic",
		Long: `Trim deletes the records before a position. The topic, its settings and the offsets of groups stay.
Brokers delete only whole segments, so files still hold the trimmed records; the command says until when.
--before -N keeps the last N committed records of each partition. A time in the future is refused.
It names the views that use the topic, because they keep values of its records.
It asks for confirmation on a terminal, but not in a script.`,
		Example: `  millrace topic trim orders --before @-24h --dry-run
  millrace topic trim orders --partition 3 --before 4711
  millrace topic trim orders --before end`,
		Args:              command.Arguments(1, 1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&c, 1),
	}
	c.Flags(cmd)
	yes.Flag(cmd)
	viewsFlag(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().StringVar(&before, "before", "", "the `POSITION` of the first record that stays: "+command.PositionHelp)
	cmd.Flags().StringVarP(&list, "partition", "p", "", "the partitions to trim, such as 0,2-4 (default all)")
	var to offsets.Position
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		switch {
		case before == "":
			return command.Usagef("say which records go with --before; --before end deletes all")
		case strings.TrimSpace(list) == "" && cmd.Flags().Changed("partition"):
			return command.Usagef("--partition is empty; leave it out to trim all partitions")
		}
		command.NoteLocalTime(cmd, "--before")
		to, err = command.ParsePosition("--before", before, time.Now())
		if to.Kind == offsets.Time && to.N > time.Now().UnixMilli() {
			return command.Usagef("--before %s is in the future, so all records would go; a time ago has a minus, as in @-24h", before)
		}
		return err
	}
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		plan, err := planTrim(cmd, cl, args[0], list, to)
		if err != nil {
			return err
		}
		what := fmt.Sprintf("up to %s of %s", command.Plural(plan.count, "record"), args[0])
		if plan.count == 0 {
			what = fmt.Sprintf("no records of %s, because none are before %s", args[0], before)
		}
		if plan.count > 0 {
			warnOfViews(cmd, cl, view.Dependent.OnTrim, args[0])
		}
		if command.DryRun(cmd) {
			if err := command.Permitted(cmd, access.OnTopic(cmd.Context(), cl.Client, args[0], kmsg.ACLOperationDelete)); err != nil {
				return err
			}
			return command.Would(cmd, "delete %s", what)
		}
		if err := yes.Confirm(cmd, "Only a backup can undo this. Delete %s?", what); err != nil {
			return err
		}
		if err := trim(cmd, cl, plan.starts); err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Deleted %s.\n", what)
		if plan.count > 0 {
			fmt.Fprintln(cmd.OutOrStdout(), plan.policy.TrimmedFiles(plan.emptied))
		}
		return nil
	})
	return cmd
}

// trimPlan is what a trim will do.
type trimPlan struct {
	starts  kadm.Offsets // the new log start offsets
	count   int64        // of the offsets before them
	emptied bool         // these partitions keep no record
	policy  topics.Policy
}

func planTrim(cmd *cobra.Command, cl *command.Cluster, name, list string, to offsets.Position) (*trimPlan, error) {
	ctx := cmd.Context()
	detail, err := cl.Topic(ctx, name)
	if err != nil {
		return nil, err
	}
	partitions, err := command.ParsePartitions("--partition", list, detail.Partitions.Numbers())
	if err != nil {
		return nil, err
	}
	policy, err := topics.PolicyOf(ctx, cl.Client, name)
	if err != nil && command.DryRun(cmd) { // in the action, the leaders refuse
		command.Unchecked(cmd, "the settings of the topic")
	}
	if err := policy.CheckTrim(); err != nil {
		return nil, err
	}
	leaders := cl.Leaders(to.Kind == offsets.BeforeEnd) // records of aborted and open transactions do not count among the last
	spans, err := leaders.Spans(ctx, offsets.Partitions(name, partitions...))
	if err != nil {
		return nil, err
	}
	plan := &trimPlan{starts: kadm.Offsets{}, emptied: true, policy: policy}
	found, err := scan.Find(ctx, leaders, to, spans)
	for _, tp := range found.Sorted() {
		at, span := found[tp], spans[tp]
		if at > span.End {
			return nil, fmt.Errorf("offset %d is beyond the end of partition %d, which is %d", at, tp.Partition, span.End)
		}
		if at > span.Start {
			plan.starts.AddOffset(name, tp.Partition, at, -1)
			plan.count += at - span.Start
			plan.emptied = plan.emptied && at == span.End
		}
	}
	return plan, err
}

func trim(cmd *cobra.Command, cl *command.Cluster, starts kadm.Offsets) error {
	responses, err := cl.Admin.DeleteRecords(cmd.Context(), starts)
	failures := command.Failures{kafkaerr.Explain(err)}
	var trimmed []int32
	for _, p := range responses.Sorted() {
		if p.Err != nil {
			failures.Add("partition %d of %s: %w", p.Partition, p.Topic, kafkaerr.Explain(p.Err))
		} else {
			trimmed = append(trimmed, p.Partition)
		}
	}
	if failures.Error() != nil && trimmed != nil {
		failures.Add("the partitions %s were trimmed", command.JoinIDs(trimmed))
	}
	return failures.Error()
}

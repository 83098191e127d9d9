package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func deleteCommand() *cobra.Command {
	var (
		c        command.Connection
		yes      command.YesFlag
		ifExists bool
	)
	cmd := &cobra.Command{
		Use:     "delete TOPIC...",
		Aliases: []string{"rm"},
		Short:   "Delete topics and all their records",
		Long: `Delete deletes topics and all their records. It asks for confirmation on a terminal, but not in a script.
Either all of the topics exist and are deleted, or none is. A topic with deletion.protection.enable=true is refused.

"millrace topic undelete" restores what a backup has copied of a topic. Without a backup, the records are lost permanently.`,
		Example: `  millrace topic delete orders
  millrace topic delete orders --yes --if-exists`,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&c, -1),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	viewsFlag(cmd)
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "a topic that does not exist is not an error")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, names []string) error {
		var existing []string
		var partitions []kafka.TopicPartition
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			detail, err := cl.Topic(cmd.Context(), name)
			if ifExists && errors.Is(err, kerr.UnknownTopicOrPartition) {
				cmd.PrintErrln("millrace: skipped:", err)
				continue
			}
			if err != nil {
				return err
			}
			existing = append(existing, detail.Topic)
			partitions = append(partitions, offsets.Partitions(name, detail.Partitions.Numbers()...)...)
		}
		if len(existing) == 0 {
			return nil
		}
		if err := checkProtection(cmd, cl, existing); err != nil {
			return err
		}
		if command.DryRun(cmd) || yes.WillPrompt(cmd) { // the count helps only before the decision
			describeLoss(cmd, cl, existing, partitions)
		}
		for _, name := range existing {
			if warning := topics.DeletionWarning(name); warning != "" {
				cmd.PrintErrln("millrace: warning:", warning)
			}
		}
		warnOfViews(cmd, cl, view.Dependent.OnDeletion, existing...)
		if err := yes.Confirm(cmd, "Only a backup can undo this. Delete %s and all records in it?", strings.Join(existing, ", ")); err != nil {
			return err
		}
		deleted, err := deleteTopics(cmd, cl, existing)
		if err != nil {
			return err
		}
		var failures command.Failures
		for _, topic := range deleted {
			if topic.Err != nil {
				failures.Add("topic %s was not deleted: %w", topic.Name, topic.Err)
				continue
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s topic %s.\n", command.Did(cmd, "Deleted", "Would delete"), topic.Name)
		}
		return failures.Error()
	})
	return cmd
}

// countTimeout bounds the count of records, since a topic without a leader can be deleted too.
const countTimeout = 3 * time.Second

// describeLoss says how many records the topics have.
func describeLoss(cmd *cobra.Command, cl *command.Cluster, names []string, partitions []kafka.TopicPartition) {
	ctx, cancel := context.WithTimeout(cmd.Context(), countTimeout)
	defer cancel()
	spans, _ := offsets.Leaders{Client: cl.Client}.Spans(ctx, partitions)
	records, uncounted := map[string]int64{}, map[string]bool{}
	for _, tp := range partitions {
		span, known := spans[tp]
		records[tp.Topic] += span.End - span.Start
		uncounted[tp.Topic] = uncounted[tp.Topic] || !known
	}
	for _, name := range names {
		switch {
		case uncounted[name]:
			cmd.PrintErrf("The records of topic %s could not be counted.\n", name)
		case records[name] > 0:
			cmd.PrintErrf("Topic %s has up to %s.\n", name, command.Plural(records[name], "record"))
		}
	}
}

func deleteTopics(cmd *cobra.Command, cl *command.Cluster, names []string) (results []topics.Result, _ error) {
	if !command.DryRun(cmd) {
		return topics.Delete(cmd.Context(), cl.Client, names...)
	}
	for i, err := range access.OnTopics(cmd.Context(), cl.Client, names, kmsg.ACLOperationDelete) {
		results = append(results, topics.Result{Name: names[i], Err: command.Permitted(cmd, err)})
	}
	command.Unchecked(cmd, "delete.topic.enable of the controllers")
	return results, nil
}

// checkProtection returns an error if any of the topics is protected against deletion.
func checkProtection(cmd *cobra.Command, cl *command.Cluster, names []string) error {
	read := func(ctx context.Context, name string) (topics.Policy, error) {
		return effects.PolicyOf(ctx, cl.Client, name)
	}
	return parallel.Ahead(cmd.Context(), names, parallel.Requests, read, func(name string, policy topics.Policy, err error) error {
		if err != nil && command.DryRun(cmd) { // a deletion needs no permission to read the settings
			command.Unchecked(cmd, "the deletion protection of "+name)
		}
		if err := policy.CheckDelete(); err != nil {
			return fmt.Errorf("no topic was deleted: %w", err)
		}
		return nil
	})
}

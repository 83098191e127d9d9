// Package link is `millrace link`.
package link

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "link",
		Short: "Replicate another Kafka with the same offsets, and migrate clients",
		Long: `A cluster link replicates topics from a running source cluster, byte for byte, with the same offsets and consumer group
offsets. A linked topic, also called a copy, is readable immediately. It accepts writes after it is promoted.

Run all of these commands against the Millrace cluster that holds the linked topics.`,
		GroupID: command.ClientGroup,
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(createCommand(), alterCommand(), statusCommand(), promoteCommand(), verifyCommand(),
		pauseCommand(), resumeCommand(), restartCommand(), backCommand(), deleteCommand())
	return cmd
}

// withLink opens the cluster and one of its links.
func withLink(cmd *cobra.Command, c *command.Connection, name string, do func(*links.Link) error) error {
	return withClusterAndLink(cmd, c, name, func(_ *command.Cluster, l *links.Link) error { return do(l) })
}

func withClusterAndLink(cmd *cobra.Command, c *command.Connection, name string, do func(*command.Cluster, *links.Link) error) error {
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	l, err := links.Open(cmd.Context(), cl.Client, name)
	if missing, is := errors.AsType[*links.Missing](err); is && missing.Near == "" {
		return fmt.Errorf("%w; %s shows what there is", err, c.Suggest("link", "status"))
	}
	if err != nil {
		return err
	}
	l.CheckOnly = command.DryRun(cmd)
	return do(cl, l)
}

// completeLink completes the name of a link, and then the topics that a function returns; nil for no topics.
func completeLink(c *command.Connection, topics func(context.Context, *command.Cluster, *links.Link) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 && topics == nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return command.Complete(cmd, c, word, func(ctx context.Context, cl *command.Cluster) (names []string) {
			if len(args) == 0 {
				names, _ = links.List(ctx, cl.Client)
			} else if l, err := links.Open(ctx, cl.Client, args[0]); err == nil {
				names, _ = topics(ctx, cl, l)
				names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(args[1:], name) })
			}
			return names
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

func itsCopies(ctx context.Context, _ *command.Cluster, l *links.Link) ([]string, error) {
	return l.Topics(ctx)
}

func anyTopics(ctx context.Context, cl *command.Cluster, _ *links.Link) ([]string, error) {
	all, err := cl.Admin.ListTopics(ctx)
	return all.Names(), err
}

// topicsOrAll checks that a command has names of topics or --all, and not both.
func topicsOrAll(cmd *cobra.Command, topics []string, all bool) error {
	switch {
	case all && len(topics) > 0:
		return command.Usagef("--all and names of topics do not go together; take one of them")
	case !all && len(topics) == 0:
		return command.Usagef("%s needs the names of topics, or --all", cmd.CommandPath())
	}
	return nil
}

// someTopics names a few topics, and counts many.
func someTopics(names []string) string {
	if len(names) > 3 {
		return command.Plural(int64(len(names)), "topic")
	}
	return strings.Join(names, ", ")
}

// linkOrTopics names what `link pause` and `link resume` were given.
func linkOrTopics(args []string) string {
	if len(args) == 1 {
		return "the link " + args[0]
	}
	return someTopics(args[1:])
}

func pauseCommand() *cobra.Command {
	var c command.Connection
	cmd := &cobra.Command{
		Use:   "pause LINK [TOPIC...]",
		Short: "Pause replication",
		Long: `Pause suspends the replication of some topics, or of the whole link including new topics and group offsets. Linked topics
remain readable.`,
		Example: `  millrace link pause eu
  millrace link pause eu orders`,
		Args:              command.Arguments(1, -1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if err := command.Permitted(cmd, l.Pause(cmd.Context(), args[1:])); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s %s.\n", command.Did(cmd, "Paused", "Would pause"), linkOrTopics(args))
			return nil
		})
	}
	return cmd
}

// planFlags adds --plan, and --dry-run with the same meaning.
func planFlags(cmd *cobra.Command, plan *bool, help string) {
	cmd.Flags().BoolVar(plan, "plan", false, help)
	cmd.Flags().BoolVar(plan, "dry-run", false, "the same as --plan")
	command.Exclusive(cmd, "plan", "dry-run") // the later one would override the other
}

// maxTruncateFlag adds --cut to a command.
func maxTruncateFlag(cmd *cobra.Command, maxTruncate *uint32) {
	cmd.Flags().Uint32Var(maxTruncate, "cut", 0, "let each partition truncate up to `N` records that the source lacks")
	cmd.RegisterFlagCompletionFunc("cut", cobra.NoFileCompletions)
}

func resumeCommand() *cobra.Command {
	var (
		c           command.Connection
		yes         command.YesFlag
		maxTruncate uint32
		force       bool
	)
	cmd := &cobra.Command{
		Use:   "resume LINK [TOPIC...]",
		Short: "Resume replication after a pause, or after the source has lost records",
		Long: `Resume continues paused replication. A linked topic stops automatically if it has records that the source lacks, because they
may exist nowhere else. --cut allows it to truncate those records and continue. A group that has read them is moved
back, so that it does not skip the records that take their offsets.`,
		Example: `  millrace link resume eu
  millrace link resume eu invoices --cut 7`,
		Args:              command.Arguments(1, -1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	maxTruncateFlag(cmd, &maxTruncate)
	cmd.Flags().BoolVar(&force, "force", false, "with --cut, truncate although a group cannot be moved back")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if maxTruncate > 0 && len(args) == 1 {
			return command.Usagef("--cut deletes records, so it needs the names of the topics")
		}
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if maxTruncate > 0 {
				if err := yes.Confirm(cmd, "Delete up to %s of each partition of %s?", command.Plural(int64(maxTruncate), "record"), someTopics(args[1:])); err != nil {
					return err
				}
			}
			l.Force = force
			err := command.Permitted(cmd, l.Resume(cmd.Context(), args[1:], int64(maxTruncate)))
			if printMoved(cmd, l); err != nil {
				return err
			}
			if l.CheckOnly && maxTruncate > 0 {
				return command.Would(cmd, "resume %s, and delete up to %s of each partition",
					linkOrTopics(args), command.Plural(int64(maxTruncate), "record"))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s %s.\n", command.Did(cmd, "Resumed", "Would resume"), linkOrTopics(args))
			return nil
		})
	}
	return cmd
}

func restartCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use:   "restart LINK TOPIC...",
		Short: "Delete the records of linked topics, and re-replicate them",
		Long: `Restart deletes the records of linked topics, and replicates what the source has now. Use it for a topic that was recreated
at the source, or for a compacted topic whose replication has lagged for too long. Nothing is deleted while the source lacks the topic.`,
		Example:           `  millrace link restart eu prices`,
		Args:              command.Arguments(2, -1, "the name of a link and of a topic"),
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withClusterAndLink(cmd, &c, args[0], func(cl *command.Cluster, l *links.Link) error {
			if !l.CheckOnly && command.Terminal(cmd.OutOrStdout()) {
				describeLoss(cmd, cl, args[1:])
			}
			if err := yes.Confirm(cmd, "Delete the records of %s here, and copy them anew?", someTopics(args[1:])); err != nil {
				return err
			}
			if err := l.Restart(cmd.Context(), args[1:]); err != nil {
				return err
			}
			if l.CheckOnly {
				describeLoss(cmd, cl, args[1:])
				return command.Would(cmd, "delete the records of %s here, and copy them anew", someTopics(args[1:]))
			}
			if config.IsTrue(l.Settings[kafka.LinkPaused]) {
				fmt.Fprintf(cmd.OutOrStdout(), "The link is paused. The restart of %s begins after %s.\n",
					someTopics(args[1:]), c.Suggest("link", "resume", l.Name))
				return nil
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Restarted %s. %s shows how far the copies are.\n", someTopics(args[1:]), c.Suggest("link", "status", l.Name))
			return nil
		})
	}
	return cmd
}

// describeLoss says how many records a restart deletes.
func describeLoss(cmd *cobra.Command, cl *command.Cluster, names []string) {
	var partitions []kafka.TopicPartition
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		detail, err := cl.Topic(cmd.Context(), name)
		if err != nil {
			return // the restart reports it
		}
		partitions = append(partitions, offsets.Partitions(name, detail.Partitions.Numbers()...)...)
	}
	for _, text := range effects.OfTopicDeletion(cmd.Context(), cl.Client, partitions) {
		fmt.Fprintf(cmd.OutOrStdout(), "%s: %s.\n", someTopics(names), text)
	}
}

func deleteCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use:     "delete LINK",
		Aliases: []string{"rm"},
		Short:   "Delete a link that no longer has linked topics",
		Long: `Delete removes a link and its credentials for the source. It deletes no topic: promote its linked topics first,
or delete them.`,
		Example:           `  millrace link delete eu`,
		Args:              command.Arguments(1, 1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, nil),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if err := yes.Confirm(cmd, "Delete the link %s?", l.Name); err != nil {
				return err
			}
			if err := l.Delete(cmd.Context()); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s the link %s.\n", command.Did(cmd, "Deleted", "Would delete"), l.Name)
			return nil
		})
	}
	return cmd
}

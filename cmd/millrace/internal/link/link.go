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
	"github.com/millrace-io/millrace/internal/client/links"
	"github.com/millrace-io/millrace/kafka"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "link",
		Short: "Copy topics of another Kafka with the same offsets, and move clients over",
		Long: `A link copies topics of another cluster, its source, while both run: the same offsets, bytes and offsets of groups.
A copy can be read at once. It takes writes when it is promoted.

All of these commands go to the Millrace cluster that holds the copies.`,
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
	return do(l)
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
		Short: "Stop copying for a while",
		Long:  `Pause stops the copying of some topics, or of the whole link with its new topics and groups. The copies can still be read.`,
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

// cutFlag adds --cut to a command.
func cutFlag(cmd *cobra.Command, cut *uint32) {
	cmd.Flags().Uint32Var(cut, "cut", 0, "let each partition delete up to `N` records that the source lacks")
	cmd.RegisterFlagCompletionFunc("cut", cobra.NoFileCompletions)
}

func resumeCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
		cut uint32
	)
	cmd := &cobra.Command{
		Use:   "resume LINK [TOPIC...]",
		Short: "Go on copying after a pause, or after the source has lost records",
		Long: `Resume ends a pause. A copy that has records which the source lacks stops by itself, since it may have the last ones;
--cut lets it delete them and go on.`,
		Example: `  millrace link resume eu
  millrace link resume eu invoices --cut 7`,
		Args:              command.Arguments(1, -1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cutFlag(cmd, &cut)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cut > 0 && len(args) == 1 {
			return command.Usagef("--cut deletes records, so it needs the names of the topics")
		}
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if cut > 0 {
				if err := yes.Ask(cmd, "Delete up to %s of each partition of %s?", command.Plural(int64(cut), "record"), someTopics(args[1:])); err != nil {
					return err
				}
			}
			if err := command.Permitted(cmd, l.Resume(cmd.Context(), args[1:], int64(cut))); err != nil {
				return err
			}
			if l.CheckOnly && cut > 0 {
				return command.Would(cmd, "resume %s, and delete up to %s of each partition",
					linkOrTopics(args), command.Plural(int64(cut), "record"))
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
		Short: "Delete what copies have, and copy them anew",
		Long: `Restart deletes the records of copies, and copies what the source has now. It is for a topic that was created again at the source,
and for a compacted one whose copy was behind for too long. Nothing is deleted while the source lacks the topic.`,
		Example:           `  millrace link restart eu prices`,
		Args:              command.Arguments(2, -1, "the name of a link and of a topic"),
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if err := yes.Ask(cmd, "Delete the records of %s here, and copy them anew?", someTopics(args[1:])); err != nil {
				return err
			}
			if err := l.Restart(cmd.Context(), args[1:]); err != nil {
				return err
			}
			if l.CheckOnly {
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

func deleteCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use:               "delete LINK",
		Aliases:           []string{"rm"},
		Short:             "Delete a link that has no copies any more",
		Long:              `Delete removes a link and its login to the source. It deletes no topic: promote its copies first, or delete them.`,
		Example:           `  millrace link delete eu`,
		Args:              command.Arguments(1, 1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, nil),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if err := yes.Ask(cmd, "Delete the link %s?", l.Name); err != nil {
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

package link

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/links"
)

func verifyCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:   "verify LINK [TOPIC...]",
		Short: "Compare linked topics with the source, byte for byte",
		Long: `Verify reads topics on both sides and compares all batches with their offsets, leader epochs and CRCs.
Without names it checks all linked and promoted topics. It also names the groups, replicas, settings, ACLs and quotas that differ.

It exits with 1 if records differ, a linked topic has stopped, the source has received records since a promotion, or a matching topic is not
copied.

Each side compacts independently. In a compacted topic a record may therefore be missing on one side, if a later one has its key.`,
		Example: `  millrace link verify eu
  millrace link verify eu orders`,
		Args:              command.Arguments(1, -1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, anyTopics),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			var outcome error
			progress := command.NewProgress(cmd.ErrOrStderr())
			findings, err := l.Verify(cmd.Context(), args[1:], func(v links.Verified) {
				if progress.End(); out.JSON {
					outcome = cmp.Or(command.PrintJSON(cmd.OutOrStdout(), v), outcome)
				} else {
					printVerified(cmd.OutOrStdout(), v)
				}
				if len(v.Differences) > 0 && outcome == nil {
					outcome = command.ExitCode(1)
				}
			}, func(topic string, done, all int) {
				progress.Line(fmt.Sprintf("%s: %d of %d partitions", topic, done, all))
			})
			progress.End()
			if out.JSON { // each line of the output is a topic
				printLinkFindings(cmd.ErrOrStderr(), findings)
			} else {
				printLinkFindings(cmd.OutOrStdout(), findings)
			}
			if outcome == nil && slices.ContainsFunc(findings, func(f links.Finding) bool { return f.Blocks }) {
				outcome = command.ExitCode(1)
			}
			return cmp.Or(err, outcome)
		})
	}
	return cmd
}

func printVerified(w io.Writer, v links.Verified) {
	line := fmt.Sprintf("%s: the same: %s in %s", v.Topic, command.Plural(v.Records, "record"), command.Plural(int64(v.Partitions), "partition"))
	if len(v.Differences) > 0 {
		line = v.Topic + ": differs"
	}
	if v.Uncopied > 0 {
		line += fmt.Sprintf("; the source has %s more", command.Plural(v.Uncopied, "offset"))
	}
	fmt.Fprintln(w, line)
	for _, d := range v.Differences {
		fmt.Fprintf(w, "  %s\n", d)
	}
}

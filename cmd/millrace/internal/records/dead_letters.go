package records

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// DeadLetterCommands are the subcommands of `millrace group` for the dead letters of a share group.
func DeadLetterCommands() []*cobra.Command {
	return []*cobra.Command{lettersCommand(), returnCommand()}
}

// onQueue returns the RunE of a command whose argument is a share group, and adds the flag that chooses its queue.
func onQueue(cmd *cobra.Command, c *command.Connection, do func(*cobra.Command, *transfer.Queue) error) func(*cobra.Command, []string) error {
	internal := cmd.Flags().Bool("internal", false, "use the dead letters that the cluster keeps, even if the group has a dead-letter topic now")
	return func(cmd *cobra.Command, args []string) error {
		cl, err := c.Open(cmd, readerOptions)
		if err != nil {
			return err
		}
		defer cl.Close()
		find := transfer.FindQueue
		if dismiss, _ := cmd.Flags().GetBool("dismiss"); *internal || dismiss {
			find = transfer.InternalQueue
		}
		q, err := find(cmd.Context(), cl.Client, args[0])
		if err != nil {
			return err
		}
		return do(cmd, q)
	}
}

// listedLetter is a line of `group dead-letters --output json`.
type listedLetter struct {
	Record string `json:"record"` // in the dead-letter topic
	Time   int64  `json:"timestamp"`
	transfer.Letter
	Resent bool `json:"resent"`
}

func lettersCommand() *cobra.Command {
	var c command.Connection
	var out command.OutputFlag
	var all, dismiss bool
	var records []string
	var yes command.YesFlag
	cmd := &cobra.Command{
		Use:   "dead-letters GROUP",
		Short: "List the dead-letter records of a share group, with their causes",
		Long: `Dead-letters lists the records that a share group has archived. Their dead letters are in the group's dead-letter topic or, if it has
none, in an internal topic of the cluster. The cluster keeps those until you resend or dismiss them.`,
		Example:           "  millrace group dead-letters workers\n  millrace group dead-letters workers --all --output json",
		Args:              command.Arguments(1, 1, "the name of a share group"),
		ValidArgsFunction: command.CompleteGroups(&c, 1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().BoolVar(&all, "all", false, "also list the records that were already resent")
	cmd.Flags().StringSliceVar(&records, "record", nil, "only these dead-letter records, each as `PARTITION/OFFSET` from the column RECORD")
	cmd.Flags().BoolVar(&dismiss, "dismiss", false, "delete the listed dead letters from the internal topic, so that they cannot be resent")
	yes.Flag(cmd)
	cmd.RunE = onQueue(cmd, &c, func(cmd *cobra.Command, q *transfer.Queue) error {
		chosen, err := chosenRecords(cmd, records)
		if err != nil {
			return err
		}
		var listed []transfer.Position
		list := out.Listing(cmd, "RECORD", "TIME", "TOPIC", "ORIGIN", ">DELIVERIES", "STATE", "CAUSE")
		p, err := q.List(cmd.Context(), scan.Budget{}, func(r *scan.Record, l transfer.Letter, resent bool) {
			letter := transfer.Position{Partition: r.Partition, Offset: r.Offset}
			position, state := letter.String(), "dead"
			if resent {
				state = "resent"
			}
			if (all || !resent) && (chosen == nil || slices.Contains(chosen, letter)) {
				listed = append(listed, letter)
				at := time.UnixMilli(r.Timestamp).Format(amount.DateTime)
				list.Add(listedLetter{position, r.Timestamp, l, resent}, position, at,
					command.Printable(l.Topic), l.Origin().String(), l.Deliveries, state, command.Printable(l.Cause))
			}
		})
		if err != nil {
			return err
		}
		if err := conclude(cmd, p, list.End("")); err != nil || !dismiss {
			return err
		}
		letters := command.Plural(int64(len(listed)), "dead letter")
		if len(listed) > 0 {
			if err := yes.Confirm(cmd, "Dismiss %s of %s? Their jobs then stay undone.", letters, q.Group); err != nil {
				return err
			}
		}
		if err := q.Dismiss(cmd.Context(), listed); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "Dismissed %s.\n", letters)
		return nil
	})
	return cmd
}

func returnCommand() *cobra.Command {
	var c command.Connection
	var send sendFlags
	var how transfer.Return
	var records []string
	cmd := &cobra.Command{
		Use:   "resend GROUP",
		Short: "Resend the dead-letter records of a share group to their original topics",
		Long: `Resend reads the original of each dead-letter record from its topic, and appends it to its partition again, with its headers.
Every group that reads the topic receives it again. A second run sends only new dead-letter records: the cluster tracks what was resent,
for a dead-letter topic in a topic with the suffix ".receipts". If some cannot be resent, the command says why and exits with 3.`,
		Example:           "  millrace group resend workers --dry-run\n  millrace group resend workers --record 0/3,0/4",
		Args:              command.Arguments(1, 1, "the name of a share group"),
		ValidArgsFunction: command.CompleteGroups(&c, 1),
	}
	c.Flags(cmd)
	send.flags(cmd)
	cmd.Flags().StringSliceVar(&records, "record", nil, "only these dead-letter records, each as `PARTITION/OFFSET` in the dead-letter topic")
	cmd.Flags().BoolVar(&how.Again, "again", false, "also send the records that were already resent")
	cmd.Flags().BoolVar(&how.Guess, "guess", false,
		"also send records whose original cannot be identified with certainty; in a topic that was recreated or has lost records, this sends "+
			"unrelated records")
	cmd.RunE = onQueue(cmd, &c, func(cmd *cobra.Command, q *transfer.Queue) (err error) {
		if how.Chosen, err = chosenRecords(cmd, records); err != nil {
			return err
		}
		writer, closeWriter, err := send.writer(cmd, &c,
			fmt.Sprintf("Send dead letters of %s back? Every group that reads their topics gets the records again.", q.Group))
		if err != nil {
			return err
		}
		defer closeWriter()
		how.Writer = writer
		report, end := showTransfer(cmd)
		p, err := q.Resend(cmd.Context(), how, report)
		end()
		if p.Skipped > 0 {
			letters := command.Plural(p.Skipped, "letter")
			p.Notes = append(p.Notes, fmt.Sprintf("Left out %s sent back before; --again includes them.", letters))
		}
		return send.finish(cmd, p, cmp.Or(err, cmd.Context().Err()), "job", "back")
	})
	return cmd
}

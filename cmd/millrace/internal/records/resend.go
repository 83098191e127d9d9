package records

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/live"
)

// sendFlags are those of the commands that write records again.
type sendFlags struct {
	out    command.OutputFlag
	yes    command.YesFlag
	dryRun bool
}

func (o *sendFlags) flags(cmd *cobra.Command) {
	o.out.Flag(cmd, "text")
	o.yes.Flag(cmd)
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "read and count the records, and write nothing")
}

// writer asks the user for confirmation, and returns a writer with the function that closes it. In a dry run the writer is nil.
func (o *sendFlags) writer(cmd *cobra.Command, c *command.Connection, question string) (*live.Writer, func(), error) {
	p, err := c.Load(cmd)
	if err != nil {
		return nil, nil, err
	}
	connection, err := dial.Options(cmd.Context(), p)
	if err != nil {
		return nil, nil, err
	}
	producing, err := p.Over(dial.Properties{"max.request.size": "104857600", "buffer.memory": "104857600"}).Writer() // the topic decides
	if err != nil || o.dryRun {
		return nil, func() {}, err
	}
	if err := o.yes.Confirm(cmd, "%s", question); err != nil {
		return nil, nil, err
	}
	w, err := live.NewWriter(live.WriterConfig{Options: append(connection, producing...)})
	if err != nil {
		return nil, nil, err
	}
	return w, w.Close, nil
}

// sent is what these commands print with --output json.
type sent struct {
	transfer.Progress
	DryRun   bool `json:"dryRun"`
	Complete bool `json:"complete"`
}

// finish says how many records went to a destination, also after an error.
func (o *sendFlags) finish(cmd *cobra.Command, p transfer.Progress, err error, noun, position string) error {
	switch what := command.Plural(p.Written, noun) + " " + position; {
	case o.out.JSON:
		if err := command.PrintJSON(cmd.OutOrStdout(), sent{p, o.dryRun, err == nil && len(p.Problems) == 0}); err != nil {
			return err
		}
	case o.dryRun:
		fmt.Fprintf(cmd.OutOrStdout(), "Would send %s.\n", what)
	default:
		fmt.Fprintf(cmd.OutOrStdout(), "Sent %s.\n", what)
	}
	return conclude(cmd, p, err)
}

// ResendCommand is `millrace resend`.
func ResendCommand() *cobra.Command {
	var o selectionFlags
	var send sendFlags
	var keepTime bool
	cmd := &cobra.Command{
		Use:   "resend TOPIC TARGET",
		Short: "Write selected records to a topic again",
		Long: `Resend writes the records of a topic that the flags select to another topic, or to the end of the same one. Keys, values and
headers keep their bytes. A record keeps its partition number if both topics have the same partition count; otherwise, or with
--partitioner, it is partitioned by key.

Each run writes the records again. For the dead-letter records of a share group, "group resend" remembers what it has sent.
If records are missing, the command says so and exits with 3.`,
		Example: `  millrace resend orders orders-retry --where "status = 'failed'" --dry-run
  millrace resend orders orders --record 0/17
  millrace resend orders orders-test --from @-1h --keep-time`,
		GroupID:           command.ClientGroup,
		Args:              command.Arguments(2, 2, "a topic to read and a topic to write"),
		ValidArgsFunction: command.CompleteTopics(&o.Connection, 2),
	}
	o.flags(cmd)
	send.flags(cmd)
	cmd.Flags().BoolVar(&keepTime, "keep-time", false, "keep the timestamps; the retention of the target then counts from them")
	partitionerFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		byKey, err := takePartitioner(cmd, &o.PropertyFlags)
		if err != nil {
			return err
		}
		cl, err := o.Open(cmd, readerOptions)
		if err != nil {
			return err
		}
		defer cl.Close()
		s, err := o.choose(cmd, cl, args[0])
		if err != nil {
			return err
		}
		if _, err := cl.Topic(cmd.Context(), args[1]); err != nil {
			return err
		}
		if send.dryRun {
			if err := command.Permitted(cmd, access.OnTopic(cmd.Context(), cl.Client, args[1], kmsg.ACLOperationWrite)); err != nil {
				return fmt.Errorf("topic %s: %w", args[1], err)
			}
		}
		preview, err := transfer.NewResender(cmd.Context(), s.Topic, args[1], nil)
		if err != nil {
			return err
		}
		preview.ByKey = byKey
		warned := preview.Warnings()
		for _, warning := range warned {
			cmd.PrintErrln("millrace:", warning)
		}
		writer, closeWriter, err := send.writer(cmd, &o.Connection,
			fmt.Sprintf("Send up to %s of %s to %s?", command.Plural(s.MaxRecords(), "record"), args[0], args[1]))
		if err != nil {
			return err
		}
		defer closeWriter()
		to, err := transfer.NewResender(cmd.Context(), s.Topic, args[1], writer)
		if err != nil {
			return err
		}
		to.KeepTime, to.ByKey = keepTime, byKey
		p, err := o.run(cmd, s, to)
		p.Note(slices.DeleteFunc(to.Warnings(), func(text string) bool { return slices.Contains(warned, text) })...)
		return send.finish(cmd, p, err, "record", "to "+args[1])
	}
	return cmd
}

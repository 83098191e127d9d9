package records

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

// ExportCommand is `millrace export`.
func ExportCommand() *cobra.Command {
	var o selectionFlags
	var output string
	cmd := &cobra.Command{
		Use:   "export TOPIC",
		Short: "Print selected records as JSON lines or CSV",
		Long: `Export prints the records of a topic that the flags select, up to its current end.

JSON lines preserve every byte, and "produce --input json" writes them again. CSV is for people: keys and values are decoded, and a cell
that a spreadsheet would run or rewrite gets an apostrophe in front. If records are missing, the command says so and exits with 3.

Both keep a value in one piece. For decoded JSON, or CSV with a column for each field, use "millrace sql".`,
		Example: `  millrace export orders > orders.jsonl
  millrace export orders --where "total > 100" --output csv > large.csv
  millrace export orders --record 0/17,2/4
  millrace sql "select * from orders" --output csv > fields.csv`,
		GroupID:           command.ClientGroup,
		Args:              command.Arguments(1, 1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&o.Connection, 1),
		RunE:              func(cmd *cobra.Command, args []string) error { return export(cmd, &o, args[0], output) },
	}
	o.flags(cmd)
	cmd.Flags().StringVarP(&output, "output", "o", "json", "the `FORMAT` to print: json, one record in each line, or csv")
	cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"json", "csv"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func export(cmd *cobra.Command, o *selectionFlags, topic, output string) error {
	file := transfer.NewJSON(cmd.OutOrStdout(), topic)
	guesses := func() []string { return nil }
	switch output {
	case "json":
	case "csv":
		d, err := o.schemas.decoder(cmd.Context(), decode.ForPeople)
		if err != nil {
			return err
		}
		guesses, d.Topic = d.Notes, topic
		warn := decodeWarner(cmd)
		file = transfer.NewCSV(cmd.OutOrStdout(), func(r *scan.Record) record.Record {
			key, value := d.Read(decode.KeyPart, r.Key, r.Headers), d.Read(decode.ValuePart, r.Value, r.Headers)
			warn(cmp.Or(key.Err, value.Err))
			return record.Record{Key: key.Bytes, Value: value.Bytes, Headers: r.Headers}
		})
	default:
		return command.Usagef("--output is %q; it is json or csv", output)
	}
	cl, err := o.Open(cmd, readerOptions)
	if err != nil {
		return err
	}
	defer cl.Close()
	s, err := o.choose(cmd, cl, topic)
	if err != nil {
		return err
	}
	if output == "csv" {
		file.MarkUncommitted(s.Topic)
	}
	p, err := o.run(cmd, s, file)
	p.Note(guesses()...)
	if err == nil && command.Terminal(cmd.ErrOrStderr()) {
		cmd.PrintErrf("Exported %s of %s.\n", command.Plural(p.Written, "record"), command.Grouped(p.Read))
		cmd.PrintErrln("An export keeps each value in one piece; `millrace sql` prints its decoded fields as JSON or CSV.")
	}
	return conclude(cmd, p, err)
}

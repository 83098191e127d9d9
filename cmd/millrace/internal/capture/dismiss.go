package capture

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

func dismissCommand() *cobra.Command {
	var s signaler
	var sink string
	cmd := &cobra.Command{
		Use: "dismiss TABLE…", Short: "Clear the findings that tables may differ from their topics",
		Long: `Dismiss clears the findings that a schema change, a truncation or a gap has left for these tables. It corrects no data.
The command changes the connector's signal.list, so its task restarts.

With --sink it clears the findings of a JDBC sink instead, and takes the names of the sink's tables.`,
		Example: "  millrace capture dismiss orders",
		Args:    command.Arguments(1, 1<<20, "a table"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			if sink == "" {
				return s.dismiss(cmd, tables)
			}
			return s.dismissInSink(cmd, sink, tables)
		},
	}
	cmd.Flags().StringVar(&sink, "sink", "", "clear the findings of the JDBC sink with this `NAME`")
	s.flags(cmd)
	return cmd
}

const dismissal = "dismiss-findings"

func (s *signaler) dismiss(cmd *cobra.Command, tables []string) error {
	id, err := s.send(cmd, dismissal, tables)
	if err != nil {
		return err
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "restart the task of %s, and clear the findings about %s", s.name, strings.Join(tables, ", "))
	}
	return s.outcome(cmd, id, func(*connect.Report) (string, error) {
		return fmt.Sprintf("Connector %s has cleared the findings about %s.", s.name, strings.Join(tables, ", ")), nil
	})
}

func (s *signaler) dismissInSink(cmd *cobra.Command, sink string, tables []string) error {
	if s.name != "" {
		return command.Usagef("--name and --sink exclude each other")
	}
	props, err := s.Stored(cmd, sink)
	if err != nil {
		return err
	}
	if !isJDBCSink(props) {
		return fmt.Errorf("there is no JDBC sink of Debezium's class with the name %s", sink)
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "clear the findings of %s about %s", sink, strings.Join(tables, ", "))
	}
	for _, table := range tables {
		out, err := s.CompareRows(cmd, sink, rowdiff.Request{Step: rowdiff.Dismiss, Sink: sink, Table: table})
		if err != nil {
			return err
		}
		format := "Connector %s has cleared the findings about %s.\n"
		if out.Dismissed == 0 {
			format = "Connector %s has no finding about %s.\n"
		}
		fmt.Fprintf(cmd.OutOrStdout(), format, sink, table)
	}
	return nil
}

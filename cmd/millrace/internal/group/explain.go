package group

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/system/amount"
)

func explainCommand() *cobra.Command {
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use:   "explain GROUP",
		Short: "Say why a group has rebalanced, and how long that took",
		Long: `Explain says what happened last in a group: which members joined, left, or stopped responding; why each rebalance began, how long its phases
took, and which member joined last.

The group's coordinator, a Millrace node, keeps the events since it loaded the group, and serves them on its HTTP port:

  GET /groups               the groups that a node coordinates, as JSON
  GET /groups/NAME/explain  what happened last in one: {"group", "type", "state", "since", "events": [{"at", "event", "text", …}]}`,
		Example: `  millrace group explain billing
  millrace group explain billing --http 10.0.0.7:9644 --output json`,
		Args:              command.Arguments(1, 1, "the name of a group"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().String("http", "", command.NodeService.Usage("the HTTP port of the group's coordinator, as HOST:PORT or a URL, or a "+
		"comma-separated list for all nodes"))
	cmd.RegisterFlagCompletionFunc("http", cobra.NoFileCompletions)
	new(command.PropertyFlags).Flags(cmd, cmd.Flags(), "node.url, with the HTTP ports of the nodes")
	out.Flag(cmd, "text")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		nodes, err := command.NodeService.Open(cmd)
		if err != nil {
			return err
		}
		defer nodes.Client.CloseIdleConnections()
		e, err := groups.Nodes{URLs: nodes.URLs, Client: nodes.Client}.Explain(cmd.Context(), args[0])
		switch {
		case errors.Is(err, groups.ErrNotCoordinator):
			return fmt.Errorf("%w; --http has to be a port of the group's coordinator, which `millrace group list` shows", err)
		case errors.Is(err, groups.ErrNoNode):
			return fmt.Errorf("%w; a node has one when its properties have http.listeners=http://HOST:PORT, and --http says where it is", err)
		case err != nil:
			return err
		}
		if out.JSON {
			_, err := cmd.OutOrStdout().Write(e.JSON)
			return err
		}
		printExplanation(cmd.OutOrStdout(), e, time.Local)
		return nil
	}
	return cmd
}

// printExplanation prints a line for each event, and the date whenever it changes.
func printExplanation(w io.Writer, e *groups.Explanation, zone *time.Location) {
	since := e.Since.In(zone).Format(amount.DateTime)
	fmt.Fprintf(w, "Group %s (%s) is %s. History since %s.\n", e.Group, e.Type, e.State, since)
	if len(e.Events) == 0 {
		fmt.Fprintln(w, "Nothing has happened since.")
		return
	}
	day := ""
	for _, event := range e.Events {
		at := event.At.In(zone)
		if d := at.Format(time.DateOnly); d != day {
			day = d
			fmt.Fprintf(w, "\n%s\n", day)
		}
		fmt.Fprintf(w, "  %s  %s\n", at.Format("15:04:05.000"+amount.Zone), event.Text)
	}
}

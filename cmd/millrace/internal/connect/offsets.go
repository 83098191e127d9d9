package connect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

func (c workerClient) offsets() *cobra.Command {
	var output command.OutputFlag
	cmd := &cobra.Command{
		Use: "offsets NAME", Example: "  millrace connect offsets lines",
		Short: "Show the offsets of a connector", Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.printOffsets(cmd, output, args[0])
		},
	}
	output.Flag(cmd, "text")
	return cmd
}

// position is an offset of a connector, and a line of `connect offsets --output json`.
type position struct {
	Partition json.RawMessage `json:"partition"`
	Offset    json.RawMessage `json:"offset"`
}

func (c workerClient) printOffsets(cmd *cobra.Command, output command.OutputFlag, name string) error {
	var all struct{ Offsets []position }
	if err := c.read(cmd, "/connectors/"+url.PathEscape(name)+"/offsets", &all); err != nil {
		return err
	}
	if len(all.Offsets) == 0 && !output.JSON {
		cmd.PrintErrf("Connector %s has stored no offsets.\n", name)
	}
	slices.SortFunc(all.Offsets, func(a, b position) int { return bytes.Compare(a.Partition, b.Partition) })
	for _, o := range all.Offsets {
		if err := output.Print(cmd, o, fmt.Sprintf("%s at %s\n", o.Partition, o.Offset)); err != nil {
			return err
		}
	}
	return nil
}

func (c workerClient) reset() *cobra.Command {
	var yes command.YesFlag
	cmd := &cobra.Command{
		Use: "reset NAME", Short: "Delete the offsets of a stopped connector", Args: command.Arguments(1, 1, "the name of a connector"),
		Long: `Reset prints the offsets of a stopped connector, and deletes them. When it is resumed, it starts as a new connector does,
so it may copy records again, or skip some. It asks for confirmation on a terminal, but not in a script.`,
		Example: "  millrace connect reset lines --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, path := args[0], "/connectors/"+url.PathEscape(args[0])
			var s connectStatus
			if err := c.read(cmd, path+"/status", &s); err != nil {
				return err
			}
			if s.Connector.State != "STOPPED" {
				return fmt.Errorf("connector %s is %s, not STOPPED; `millrace connect stop %s` stops it", name, s.Connector.State, command.Quoted(name))
			}
			if err := c.printOffsets(cmd, command.OutputFlag{}, name); err != nil {
				return err
			}
			if command.DryRun(cmd) {
				return command.Would(cmd, "delete the offsets of connector %s", name)
			}
			if err := yes.Confirm(cmd, "Delete the offsets of %s? It may copy records again, or skip some.", name); err != nil {
				return err
			}
			if _, err := c.call(cmd, "DELETE", path+"/offsets", nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Deleted the offsets of connector %s.\n", name)
			return nil
		},
	}
	yes.Flag(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

// warnOfExpiry warns before a sink is stopped: its group then has no members, so the brokers expire its offsets.
func (c workerClient) warnOfExpiry(cmd *cobra.Command, name string) {
	var s connectStatus
	if c.read(cmd, "/connectors/"+url.PathEscape(name)+"/status", &s) == nil && s.Type == "sink" {
		// Verdict: harmless.
		command.Warn(cmd, "the offsets of a stopped sink expire after offsets.retention.minutes, 7 days by default; a paused sink keeps them")
	}
}

package connect

import (
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/system/amount"
)

func (c workerClient) dismiss() *cobra.Command {
	cmd := &cobra.Command{
		Use: "dismiss NAME [SUBJECT]", Short: "Clear a connector's findings about dropped or altered data",
		Long: `Dismiss clears the lasting findings about data that a connector has dropped or altered, or only those about one topic or table.
It corrects no data. "millrace connect explain NAME" lists the findings.`,
		Example: "  millrace connect dismiss search orders",
		Args:    command.Arguments(1, 2, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			step, about := rowdiff.Request{Step: rowdiff.Dismiss, Sink: args[0]}, ""
			if len(args) > 1 {
				step.Table, about = args[1], " about "+args[1]
			}
			if _, err := c.config(cmd, step.Sink); err != nil {
				return err
			}
			if command.DryRun(cmd) {
				command.Unchecked(cmd, "whether there are such findings")
				return command.Would(cmd, "clear the findings of %s%s", step.Sink, about)
			}
			body, err := c.call(cmd, "POST", "/connectors/"+url.PathEscape(step.Sink)+"/verify", step)
			if err != nil {
				return err
			}
			var out rowdiff.Response
			if err := json.Unmarshal(body, &out); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Cleared %s of %s%s.\n", amount.Of(int64(out.Dismissed), "finding"), step.Sink, about)
			return nil
		},
	}
	command.DryRunFlag(cmd)
	return cmd
}

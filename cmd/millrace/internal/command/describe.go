package command

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/internal/system/parallel"
)

// DescribeEach prints the description of each name, as a line of JSON or with text. It describes up to width names at once, and goes on
// after one that fails.
func DescribeEach[D any](cmd *cobra.Command, out OutputFlag, names []string, width int,
	describe func(name string) (D, error), text func(D, *cobra.Command)) error {
	var failures Failures
	done := 0
	request := func(_ context.Context, name string) (D, error) { return describe(name) }
	err := parallel.Ahead(cmd.Context(), names, width, request, func(_ string, d D, err error) error {
		done++
		switch {
		case err != nil:
			failures.Add("%w", err)
		case out.JSON:
			return PrintJSON(cmd.OutOrStdout(), d)
		default:
			if done > 1 {
				fmt.Fprintln(cmd.OutOrStdout())
			}
			text(d, cmd)
		}
		return nil
	})
	return cmp.Or(err, failures.Error())
}

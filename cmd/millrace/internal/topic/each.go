package topic

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// forEach runs a job for up to width names at once, and returns all failures. Each job gets a copy of the command whose output is
// printed in the order of the names, so a job must not ask the user.
func forEach(cmd *cobra.Command, names []string, width int, job func(cmd *cobra.Command, name string) error) error {
	type output struct{ stdout, stderr strings.Builder }
	run := func(_ context.Context, name string) (*output, error) {
		own, printed := *cmd, new(output)
		own.SetOut(&printed.stdout)
		own.SetErr(&printed.stderr)
		return printed, job(&own, name)
	}
	var failures command.Failures
	err := parallel.Ahead(cmd.Context(), names, width, run, func(_ string, printed *output, err error) error {
		fmt.Fprint(cmd.OutOrStdout(), &printed.stdout)
		cmd.PrintErr(&printed.stderr)
		if err != nil {
			failures.Add("%w", err)
		}
		return nil
	})
	return cmp.Or(err, failures.Error())
}

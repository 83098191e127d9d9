package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
)

// DryRunFlag adds --dry-run to a command that changes something.
func DryRunFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("dry-run", false, "check, say what would happen, and change nothing")
}

// DryRun reports whether the command was given --dry-run.
func DryRun(cmd *cobra.Command) bool {
	given, _ := cmd.Flags().GetBool("dry-run") // false for a command without the flag
	return given
}

// Did returns the words for what the command has done, or in a dry run those for what it would do.
func Did(cmd *cobra.Command, done, would string) string {
	if DryRun(cmd) {
		return would
	}
	return done
}

// Would prints the outcome of a dry run.
func Would(cmd *cobra.Command, format string, args ...any) error {
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "Would %s.\n", fmt.Sprintf(format, args...))
	return err
}

// Warn prints warnings. They do not change the exit code.
func Warn(cmd *cobra.Command, warnings ...string) {
	for _, text := range warnings {
		if !strings.HasSuffix(text, "?") {
			text += "."
		}
		cmd.PrintErrln("Warning:", text)
	}
}

// Unchecked tells the user of a check that a dry run cannot make.
func Unchecked(cmd *cobra.Command, what string) { cmd.PrintErrf("Not checked: %s.\n", what) }

// Permitted returns the error of a permission check. If the cluster does not report permissions, it prints a note and returns nil.
func Permitted(cmd *cobra.Command, err error) error {
	if errors.Is(err, access.ErrUnknown) {
		Unchecked(cmd, "your rights, which the cluster does not report")
		return nil
	}
	return err
}

// May checks that the user has permission for at least one of the operations on the cluster resource.
func (c *Cluster) May(cmd *cobra.Command, anyOf ...kmsg.ACLOperation) error {
	return Permitted(cmd, access.OnCluster(cmd.Context(), c.Requestor(), anyOf...))
}

package group

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/groups"
)

func deleteCommand() *cobra.Command {
	var (
		c        command.Connection
		yes      command.YesFlag
		ifExists bool
	)
	cmd := &cobra.Command{
		Use:     "delete GROUP...",
		Aliases: []string{"rm"},
		Short:   "Delete groups and the offsets that they have committed",
		Long: `Delete deletes groups and all offsets that they have committed. A group that has members is not deleted. It asks
for confirmation on a terminal, but not in a script.`,
		Example:           `  millrace group delete billing`,
		Args:              command.Arguments(1, -1, "the name of a group"),
		ValidArgsFunction: command.CompleteGroups(&c, -1),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "a group that does not exist is not an error")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, names []string) error {
		names = slices.Compact(slices.Sorted(slices.Values(names)))
		warnOfUnread(cmd, cl, names)
		if err := yes.Confirm(cmd, "Delete %s and the offsets committed there?", strings.Join(names, ", ")); err != nil {
			return err
		}
		var failures command.Failures
		remove := groups.Delete
		if command.DryRun(cmd) {
			remove = groups.CheckDelete
		}
		failed := remove(cmd.Context(), cl.Client, names...)
		for _, name := range names {
			switch err := command.Permitted(cmd, failed[name]); {
			case err == nil:
				fmt.Fprintf(cmd.OutOrStdout(), "%s group %s.\n", command.Did(cmd, "Deleted", "Would delete"), name)
			case errors.Is(err, kerr.GroupIDNotFound) && ifExists:
			case errors.Is(err, kerr.GroupIDNotFound):
				failures.Add("there is no group %s; --if-exists ignores that", name)
			case errors.Is(err, kerr.NonEmptyGroup):
				failures.Add("group %s has members; stop them, then delete it", name)
			default:
				failures.Add("group %s was not deleted: %w", name, err)
			}
		}
		return failures.Error()
	})
	return cmd
}

package command

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout bounds how long the shell waits for names out of the cluster.
const completionTimeout = 2 * time.Second

// Completing opens the cluster for a completion; whatever goes wrong, there is nothing to complete.
func Completing(cmd *cobra.Command, c *Connection) (*Cluster, context.CancelFunc, bool) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	cmd.SetContext(ctx)
	cmd.SetErr(io.Discard)
	cl, err := c.Open(cmd, nil)
	if err != nil {
		cancel()
		return nil, nil, false
	}
	return cl, func() { cl.Close(); cancel() }, true
}

// CompleteTopics completes names of topics, for the first `most` arguments, or all if most is -1. It leaves out
// names that are already on the command line.
func CompleteTopics(c *Connection, most int) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if most >= 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		cl, done, ok := Completing(cmd, c)
		if !ok {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer done()
		topics, err := cl.Admin.ListTopics(cmd.Context())
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names := slices.DeleteFunc(topics.Names(), func(name string) bool {
			return slices.Contains(args, name) || !strings.HasPrefix(name, word)
		})
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteGroups completes names of groups, for the first `most` arguments, or all if most is -1.
func CompleteGroups(c *Connection, most int) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if most >= 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		cl, done, ok := Completing(cmd, c)
		if !ok {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer done()
		all, err := cl.Groups(cmd.Context())
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var names []string
		for _, g := range all {
			if !slices.Contains(args, g.Name) && strings.HasPrefix(g.Name, word) {
				names = append(names, g.Name)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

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

// Complete completes a word with the names that list finds in the cluster. After any error there is nothing to complete.
func Complete(cmd *cobra.Command, c *Connection, word string, list func(context.Context, *Cluster) []string) []string {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	cmd.SetContext(ctx)
	cmd.SetErr(io.Discard)
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return nil
	}
	defer cl.Close()
	return slices.DeleteFunc(list(ctx, cl), func(name string) bool { return !strings.HasPrefix(name, word) })
}

// CompleteFrom completes the first `maxArgs` arguments, or all if maxArgs is -1, with the names that list gets from a service.
func CompleteFrom(maxArgs int, list func(*cobra.Command) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if maxArgs >= 0 && len(args) >= maxArgs {
			return nil, cobra.ShellCompDirectiveDefault
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		cmd.SetContext(ctx)
		unfit := func(name string) bool { return !strings.HasPrefix(name, word) || slices.Contains(args, name) }
		return slices.DeleteFunc(list(cmd), unfit), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeArguments completes the first `maxArgs` arguments, or all if maxArgs is -1. It leaves out names that are already on the
// command line.
func completeArguments(c *Connection, maxArgs int, list func(context.Context, *Cluster) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) (names []string, _ cobra.ShellCompDirective) {
		if maxArgs < 0 || len(args) < maxArgs {
			names = slices.DeleteFunc(Complete(cmd, c, word, list), func(name string) bool { return slices.Contains(args, name) })
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteTopics completes names of topics, for the first `maxArgs` arguments, or all if maxArgs is -1.
func CompleteTopics(c *Connection, maxArgs int) cobra.CompletionFunc {
	return completeArguments(c, maxArgs, func(ctx context.Context, cl *Cluster) []string {
		topics, _ := cl.Admin.ListTopics(ctx)
		return topics.Names()
	})
}

// CompleteGroups completes names of groups, as CompleteTopics does.
func CompleteGroups(c *Connection, maxArgs int) cobra.CompletionFunc {
	return completeArguments(c, maxArgs, func(ctx context.Context, cl *Cluster) (names []string) {
		all, _ := cl.Groups(ctx)
		for _, g := range all {
			names = append(names, g.Name)
		}
		return names
	})
}

package view

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func listCommand() *cobra.Command {
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use: "list", Short: "List the views with their state and their last refresh",
		Example: "  millrace view list",
		Args:    command.Arguments(0, 0, "no arguments"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: withWorker(func(cmd *cobra.Command, w worker, _ []string) error {
			configs, err := w.configs(cmd.Context())
			if err != nil {
				return err
			}
			statusOf := func(ctx context.Context, props map[string]string) (view.Status, error) {
				v, err := view.Parse(props)
				if err != nil { // a setting may be a variable that only the worker resolves
					return view.Status{Name: props["name"], State: "unknown", Problems: []string{err.Error()}}, nil
				}
				return v.Status(ctx, w.get)
			}
			all, err := parallel.Map(cmd.Context(), configs, parallel.Requests, statusOf)
			if err != nil {
				return err
			}
			list := out.Listing(cmd, "VIEW", "STATE", "ROWS", "REFRESHED", "SOURCES")
			for _, s := range all {
				rows, refreshed := "-", "never"
				if s.Refresh != nil {
					rows, refreshed = amount.Grouped(s.Refresh.Rows), command.Ago(s.Refresh.At, time.Now())
				}
				list.Add(s, s.Name, s.State, rows, refreshed, strings.Join(s.Sources, ","))
			}
			return list.End("There are no views.")
		}),
	}
	workerFlag(cmd)
	out.Flag(cmd, "table")
	return cmd
}

func statusCommand() *cobra.Command {
	var to command.Connection
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use: "status NAME", Short: "Show the last refresh of a view, and why a refresh has written nothing",
		Long: `Status shows the age, the duration, the rows and the memory of the last complete refresh, and how many offsets the sources have
got since. The state "blocked" means that the view runs, and that its last refresh has written nothing. The reason follows.`,
		Example: "  millrace view status revenue",
		Args:    command.Arguments(1, 1, "the name of a view"), ValidArgsFunction: completeNames,
		RunE: withWorker(func(cmd *cobra.Command, w worker, args []string) error {
			v, err := w.view(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			s, err := v.Status(cmd.Context(), w.get)
			if err != nil {
				return err
			}
			if s.Behind, err = added(cmd, &to, s.Refresh); err != nil { // the worker's answer is what explains an outage
				command.Unchecked(cmd, "the offsets of the sources: "+strings.Join(strings.Fields(err.Error()), " "))
			}
			return out.Print(cmd, s, statusText(s, v.Timeout, time.Now()))
		}),
	}
	to.Flags(cmd)
	workerFlag(cmd)
	out.Flag(cmd, "text")
	return cmd
}

func added(cmd *cobra.Command, to *command.Connection, since *view.Refresh) (*int64, error) {
	if since == nil {
		return nil, nil
	}
	cl, err := to.Open(cmd, nil)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	return since.Added(cmd.Context(), cl.Client)
}

func statusText(s view.Status, timeout time.Duration, now time.Time) string {
	var lines []string
	add := func(label, format string, args ...any) {
		lines = append(lines, fmt.Sprintf("%-11s", label)+fmt.Sprintf(format, args...))
	}
	add("View", "%s", s.Name)
	add("State", "%s, with a refresh every %v", s.State, time.Duration(s.EveryMs)*time.Millisecond)
	add("Sources", "%s", strings.Join(s.Sources, ", "))
	if r := s.Refresh; r == nil {
		add("Refreshed", "never")
	} else {
		add("Refreshed", "%s", command.Ago(r.At, now))
		add("Rows", "%s; the last run of the query wrote %s and deleted %s", amount.Grouped(r.Rows), amount.Grouped(r.Written),
			amount.Grouped(r.Deleted))
		add("Time", "%v of %v, for %s", time.Duration(r.TookMs)*time.Millisecond, timeout, amount.Of(r.Read, "record"))
		add("Memory", "%s of %s", amount.Bytes(r.Memory), amount.Bytes(r.MemoryLimit))
	}
	if s.Behind != nil {
		add("Behind", "%s", amount.Of(*s.Behind, "offset"))
	}
	return strings.Join(append(append(lines, s.Problems...), s.Notes...), "\n") + "\n"
}

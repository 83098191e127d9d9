package view

import (
	"cmp"
	"context"
	"fmt"
	"slices"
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
			list := out.Listing(cmd, "VIEW", "STATE", "ROWS", "REFRESHED", "PLAN", "SOURCES")
			for _, s := range all {
				rows, refreshed := "-", "never"
				if s.Refresh != nil {
					rows, refreshed = amount.Grouped(s.Refresh.Rows), command.Ago(s.Refresh.At, time.Now())
				}
				list.Add(s, s.Name, s.State, rows, refreshed, cmp.Or(s.Plan, "-"), strings.Join(s.Sources, ","))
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
		Use: "status NAME", Short: "Show the plan and the progress of a view, and why it is blocked",
		Long: `Status shows the view's plan, the reason for it, and what its memory grows with. It also shows the age, the rows and the memory of
the last complete refresh, and how many offsets the sources have got since. The state "blocked" means that the view runs, but writes
nothing. The reason follows.`,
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
			if err := observe(cmd, &to, &s); err != nil { // the worker's answer is what explains an outage
				command.Unchecked(cmd, "the offsets of the sources: "+strings.Join(strings.Fields(err.Error()), " "))
			}
			return out.Print(cmd, s, statusText(v, s, time.Now()))
		}),
	}
	to.Flags(cmd)
	workerFlag(cmd)
	out.Flag(cmd, "text")
	return cmd
}

// observe adds to a status what only the cluster knows.
func observe(cmd *cobra.Command, to *command.Connection, s *view.Status) error {
	if s.Refresh == nil {
		return nil
	}
	cl, err := to.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	if s.Behind, err = s.Refresh.Added(cmd.Context(), cl.Client); err != nil {
		return err
	}
	_, _ = s.ObserveOutput(cmd.Context(), cl.Client) // the status needs no permission for the view's topic
	return nil
}

// fields are lines with a label and a value.
type fields []string

func (f *fields) add(label, format string, args ...any) {
	*f = append(*f, fmt.Sprintf("%-11s", label)+fmt.Sprintf(format, args...))
}

func (f *fields) addChoice(c view.Choice) {
	for _, line := range [][2]string{{"Plan", c.Plan}, {"Reason", c.Reason}, {"Grows with", c.Grows}} {
		if line[1] != "" {
			f.add(line[0], "%s", line[1])
		}
	}
}

func (f fields) text() string { return strings.Join(f, "\n") + "\n" }

func statusText(v *view.View, s view.Status, now time.Time) string {
	var f fields
	f.add("View", "%s", s.Name)
	f.add("State", "%s, with a refresh every %v", s.State, v.Every)
	f.add("Sources", "%s", strings.Join(s.Sources, ", "))
	f.addChoice(s.Choice)
	if s.Refresh == nil {
		f.add("Refreshed", "never")
	} else {
		f.addRefresh(v, s.Refresh, now)
	}
	if s.Behind != nil {
		f.add("Behind", "%s", amount.Of(*s.Behind, "offset"))
	}
	f = slices.Concat(f, s.Problems, s.Notes)
	if slices.ContainsFunc(s.Problems, isAboutPermissions) {
		f = append(f, v.Permissions())
	}
	return f.text()
}

func (f *fields) addRefresh(v *view.View, r *view.Refresh, now time.Time) {
	f.add("Refreshed", "%s", command.Ago(r.At, now))
	if r.Positions == nil {
		f.add("Rows", "%s; the last run of the query wrote %s and deleted %s", amount.Grouped(r.Rows), amount.Grouped(r.Written),
			amount.Grouped(r.Deleted))
		f.add("Time", "%v of %v, for %s", time.Duration(r.TookMs)*time.Millisecond, v.Timeout, amount.Of(r.Read, "record"))
	} else {
		f.add("Rows", "%s", amount.Grouped(r.Rows))
	}
	f.add("Memory", "%s of %s", amount.Bytes(r.Memory), amount.Bytes(r.MemoryLimit))
	if !r.Watermark.IsZero() {
		f.add("Watermark", "%s", r.Watermark.UTC().Format(time.RFC3339))
	}
	if !r.Frozen.IsZero() {
		f.add("Frozen", "the rows before %s", r.Frozen.UTC().Format(time.RFC3339))
	}
	if len(r.Skipped) > 0 {
		f.add("Skipped", "%s", amount.Of(int64(len(r.Skipped)), "record"))
	}
	if v.Rejects != "" {
		f.add("Rejected", "%s, in the topic %s", amount.Of(r.Rejected, "record"), v.Rejects)
	}
}

// isAboutPermissions reports whether a problem quotes a broker's refusal, which names neither the operation nor always the resource.
func isAboutPermissions(problem string) bool {
	return strings.Contains(problem, "AUTHORIZATION_FAILED") || strings.Contains(problem, "not authorized")
}

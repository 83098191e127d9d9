package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// route is the two workers of `check` and `move`: that of --url, and that of --to.
type route struct{ sameConverters, sameProviders bool }

func (r *route) flags(cmd *cobra.Command) {
	cmd.Flags().String("to", "", command.WorkerService.Usage("the `URL` of the other worker"))
	cmd.Flags().BoolVar(&r.sameConverters, "same-converters", false,
		"both workers have the same key.converter and value.converter with the same settings, so a connector need not set its own")
	cmd.Flags().BoolVar(&r.sameProviders, "same-providers", false,
		"both workers have the config providers that a connector refers to, with the same values")
}

// with calls do with a move between the two workers.
func (r *route) with(cmd *cobra.Command, do func(connectors.Move) error) error {
	var workers [2]*connectors.Worker
	for i, flag := range []string{"url", "to"} {
		workerService := command.WorkerService
		workerService.Flag = flag
		api, err := workerService.Open(cmd)
		if err != nil {
			return err
		}
		api.Client.Timeout = 0 // the move has limits of its own
		defer api.Client.CloseIdleConnections()
		if i == 1 && api.URLs[0] == workers[0].String() {
			return command.Usagef("--url and --to are both %s; --url names the worker that has the connector, --to the other", workers[0])
		}
		if workers[i], err = connectors.Dial(cmd.Context(), api); err != nil {
			return unreached(err, flag)
		}
	}
	return do(connectors.Move{From: workers[0], To: workers[1], SameConverters: r.sameConverters, SameProviders: r.sameProviders})
}

func checkCommand() *cobra.Command {
	var out command.OutputFlag
	var r route
	cmd := &cobra.Command{
		Use: "check [NAME…]", Short: "Say which connectors of one worker another can run, and which can move there",
		Long: `Check has the worker of --to validate the connectors of the worker of --url, and changes nothing. For each it prints whether
that worker can run it, whether "millrace connect move" would move it, and the reasons. The exit status is 1 if one cannot run.`,
		Example: `  millrace connect check --url http://old-worker:8083`,
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			return r.with(cmd, func(m connectors.Move) error { return check(cmd, out, m, names) })
		},
	}
	r.flags(cmd)
	out.Flag(cmd, "table")
	return cmd
}

// checkedLine is a line of `connect check --output json`.
type checkedLine struct {
	Connector string   `json:"connector"`
	Class     string   `json:"class"`
	Runs      bool     `json:"runs"`
	Moves     bool     `json:"moves"`
	Errors    []string `json:"errors"`
	Obstacles []string `json:"obstacles"`
	Warnings  []string `json:"warnings"`
}

func check(cmd *cobra.Command, out command.OutputFlag, m connectors.Move, names []string) (err error) {
	if len(names) == 0 {
		if names, err = m.From.Names(cmd.Context()); err != nil {
			return err
		}
		slices.Sort(names)
	}
	w := cmd.OutOrStdout()
	if len(names) == 0 && !out.JSON {
		fmt.Fprintf(w, "%s has no connectors.\n", m.From)
		return nil
	}
	word := map[bool]string{true: "yes", false: "no"}
	t, all := out.Listing(cmd, "CONNECTOR", "CLASS", "RUNS", "MOVES"), true
	var reasons string
	outcomes, err := parallel.Map(cmd.Context(), names, checkWidth, func(ctx context.Context, name string) (connectors.Assessment, error) {
		one := m
		one.Name = name
		return one.Check(ctx)
	})
	if err != nil {
		return err
	}
	for i, v := range outcomes {
		m.Name = names[i]
		runs := len(v.Errors) == 0
		all = all && runs
		line := checkedLine{m.Name, v.Class, runs, runs && len(v.Obstacles) == 0,
			command.List(v.Errors), command.List(v.Obstacles), command.List(v.Warnings)}
		t.Add(line, m.Name, v.Class, word[runs], word[line.Moves])
		for _, sentence := range slices.Concat(v.Errors, v.Obstacles, v.Warnings) {
			reasons += "\n" + m.Name + ": " + sentence
		}
	}
	if err := t.End(""); err != nil {
		return err
	}
	if reasons != "" && !out.JSON {
		fmt.Fprintln(w, reasons)
	}
	if !all {
		return command.ExitCode(1)
	}
	return nil
}

func moveCommand() *cobra.Command {
	var r route
	var resume bool
	var settle time.Duration
	cmd := &cobra.Command{
		Use: "move NAME [KEY=VALUE…]", Short: "Move a connector with its offsets to another worker",
		Long: `Move takes a connector from the worker of --url to that of --to, which is in another group on the same Kafka cluster. It
creates a stopped copy there, with each KEY=VALUE overriding the configuration, stops the connector, copies and compares its offsets,
and resumes the copy. The old connector stays, stopped. With the two URLs swapped, it moves back.

The two never run at the same time. After an interruption the same command continues, and the opposite one undoes the move.`,
		Example: `  millrace connect move orders --url http://old-worker:8083
  millrace connect move orders --to http://old-worker:8083`,
		Args: command.Arguments(1, -1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := command.KeyValues("a setting", args[1:])
			if err != nil {
				return err
			}
			for _, key := range []string{"name", "connector.class"} {
				if _, set := changes[key]; set {
					return command.Usagef("a move cannot change %s, because the offsets belong to it", key)
				}
			}
			if settle < 0 {
				return command.Usagef("--settle is %s; it is a time such as 2s", settle)
			}
			return r.with(cmd, func(m connectors.Move) error {
				m.Name, m.Changes, m.Resume, m.Settle = args[0], changes, resume, settle
				m.DryRun = command.DryRun(cmd)
				m.Report = func(sentence string) { fmt.Fprintln(cmd.OutOrStdout(), sentence) }
				err := m.Run(cmd.Context())
				if _, begun := errors.AsType[connectors.Unfinished](err); begun {
					return fmt.Errorf("%w\nThe move is unfinished, and %s may be stopped on both workers. The same command continues it; "+
						"with --url and --to swapped, it is undone", err, m.Name)
				}
				return err
			})
		},
	}
	r.flags(cmd)
	cmd.Flags().BoolVar(&resume, "resume", false, "also move a connector that is paused or stopped, which starts it")
	command.DurationFlag(cmd.Flags(), &settle, "settle", 2*time.Second,
		"how long the offsets of the stopped connector must stay the same before they are copied")
	command.DryRunFlag(cmd)
	return cmd
}

// checkWidth is how many connectors are checked at once. A validation may connect to a database.
const checkWidth = 8

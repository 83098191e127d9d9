package connect

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/connectors"
)

type connectStatus struct{ connectors.Status }

// summary returns the worst state of a connector and its tasks, and what the tasks do.
func (s connectStatus) summary() (state, tasks string) {
	state = s.State()
	running, retries, skips := 0, "", ""
	for _, task := range s.Tasks {
		line, _, _ := strings.Cut(task.Trace, "\n")
		shown := task.Shown()
		if shown == connectors.Running {
			running++
		}
		switch {
		case (shown == connectors.Retrying || shown == connectors.Blocked) && shown == state:
			retries = cmp.Or(retries, fmt.Sprintf("; task %d is %s", task.ID, line))
		case line != "" && (shown == connectors.Running || shown == "paused"):
			skips = cmp.Or(skips, fmt.Sprintf("; task %d has %s", task.ID, line))
		}
	}
	return state, fmt.Sprintf("%d of %d run%s", running, len(s.Tasks), cmp.Or(retries, skips))
}

func (c workerClient) list() *cobra.Command {
	var output command.OutputFlag
	cmd := &cobra.Command{
		Use: "list", Short: "List the connectors", Args: command.Arguments(0, 0, "no argument"),
		Example: "  millrace connect list --output json",
		Long: `List prints each connector with the worst state among itself and its tasks: failed if one of them has failed, retrying if a
task moves no data because of an error, blocked if a view writes nothing, and unassigned if a task has no worker. Skipped records
are named beside the tasks. "millrace connect explain NAME" says more.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, err := c.call(cmd, "GET", "/connectors?expand=status", nil)
			if err != nil {
				return err
			}
			var all map[string]struct{ Status connectStatus }
			if err := json.Unmarshal(out, &all); err != nil {
				return err
			}
			t := output.Listing(cmd, "CONNECTOR", "TYPE", "STATE", "TASKS")
			for _, name := range command.SortedKeys(all) {
				s := all[name].Status
				state, tasks := s.summary()
				t.Add(s.line(name), name, s.Type, state, tasks)
			}
			return t.End("")
		},
	}
	output.Flag(cmd, "table")
	return cmd
}

func (c workerClient) status() *cobra.Command {
	var output command.OutputFlag
	cmd := &cobra.Command{
		Use: "status NAME", Example: "  millrace connect status lines", Short: "Show the status of a connector and its tasks",
		Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			out, err := c.call(cmd, "GET", "/connectors/"+url.PathEscape(args[0])+"/status", nil)
			if err != nil {
				return err
			}
			var s connectStatus
			if err := json.Unmarshal(out, &s); err != nil {
				return err
			}
			if output.JSON {
				return command.PrintJSON(cmd.OutOrStdout(), s.line(args[0]))
			}
			table := command.NewTable("PART", "STATE", "WORKER")
			table.Add("connector", strings.ToLower(s.Connector.State), s.Connector.Worker)
			for _, t := range s.Tasks {
				table.Add(fmt.Sprintf("task %d", t.ID), t.Shown(), t.Worker)
			}
			table.Print(cmd.OutOrStdout())
			for _, trace := range s.traces() {
				fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", strings.TrimSpace(trace))
			}
			return nil
		},
	}
	output.Flag(cmd, "table")
	return cmd
}

func (c workerClient) explain() *cobra.Command {
	var output command.OutputFlag
	cmd := &cobra.Command{
		Use: "explain NAME", Example: "  millrace connect explain lines", Aliases: []string{"logs"},
		Short: "Say why a connector does not run, and what happened to its tasks",
		Args:  command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			out, err := c.call(cmd, "GET", "/connectors/"+url.PathEscape(args[0])+"/explain", nil)
			var refused *workerError
			if errors.As(err, &refused) && refused.status == http.StatusNotFound && !strings.Contains(refused.message, args[0]) {
				if output.JSON {
					return c.explainByStatus(cmd, args[0])
				}
				return c.status().RunE(cmd, args) // a worker of Apache Kafka has no more to say
			}
			if err != nil {
				return err
			}
			e := explanation{Connector: args[0]}
			if err := json.Unmarshal(out, &e); err != nil {
				return err
			}
			if output.JSON {
				return e.print(cmd)
			}
			w := cmd.OutOrStdout()
			fmt.Fprintln(w, e.Summary)
			for _, f := range append(e.Findings, e.Progress...) {
				fmt.Fprintln(w, "  "+f)
			}
			if len(e.Events) > 0 {
				fmt.Fprintf(w, "\n%s\n", strings.Join(e.Events, "\n"))
			}
			return nil
		},
	}
	output.Flag(cmd, "text")
	return cmd
}

// statusLine is the JSON of `connect list` and `connect status`. Its state is that of summary.
type statusLine struct {
	Connector string     `json:"connector"`
	Type      string     `json:"type"`
	State     string     `json:"state"`
	Worker    string     `json:"worker"`
	Trace     string     `json:"trace,omitempty"`
	Tasks     []taskLine `json:"tasks"`
}

// taskLine is a task of a statusLine.
type taskLine struct {
	Task   int    `json:"task"`
	State  string `json:"state"`
	Worker string `json:"worker"`
	Trace  string `json:"trace,omitempty"`
}

func (s connectStatus) line(name string) statusLine {
	state, _ := s.summary()
	line := statusLine{name, s.Type, state, s.Connector.Worker, s.Connector.Trace, []taskLine{}}
	for _, t := range s.Tasks {
		line.Tasks = append(line.Tasks, taskLine{t.ID, strings.ToLower(t.State), t.Worker, t.Trace})
	}
	return line
}

// explanation is what a worker says of a connector, and the JSON of `connect explain`.
type explanation struct {
	Connector string   `json:"connector"`
	Summary   string   `json:"summary"`
	Findings  []string `json:"findings"`
	Progress  []string `json:"progress"`
	Events    []string `json:"events"`
}

func (e explanation) print(cmd *cobra.Command) error {
	e.Findings, e.Progress, e.Events = command.List(e.Findings), command.List(e.Progress), command.List(e.Events)
	return command.PrintJSON(cmd.OutOrStdout(), e)
}

// explainByStatus prints an explanation whose findings are the traces of a status.
func (c workerClient) explainByStatus(cmd *cobra.Command, name string) error {
	var s connectStatus
	if err := c.read(cmd, "/connectors/"+url.PathEscape(name)+"/status", &s); err != nil {
		return err
	}
	state, tasks := s.summary()
	return explanation{Connector: name, Summary: fmt.Sprintf("State: %s. Tasks: %s.", state, tasks), Findings: s.traces()}.print(cmd)
}

func (s connectStatus) traces() (all []string) {
	if s.Connector.Trace != "" {
		all = append(all, "connector: "+s.Connector.Trace)
	}
	for _, t := range s.Tasks {
		if t.Trace != "" {
			all = append(all, fmt.Sprintf("task %d: %s", t.ID, t.Trace))
		}
	}
	return all
}

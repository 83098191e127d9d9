// Package connect is `millrace connect` and `millrace logs`.
package connect

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/service"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "connect",
		GroupID: command.ClientGroup,
		Short:   "Copy data in and out with connectors",
		Long: `Connect manages the connectors of a worker of Kafka Connect: that of "millrace up", one of "millrace connect worker", or one
of Apache Kafka.`,
		Example: `  millrace connect create lines connector.class=FileStreamSource file=/var/log/syslog topic=lines
  millrace connect list
  millrace connect explain lines`,
		Args: cobra.ArbitraryArgs,
		RunE: command.Parent,
	}
	var c workerClient
	cmd.PersistentFlags().String("url", "", command.BesideWorker.Usage("the `URL` of a worker's REST API; with a name and password as http://NAME:PASSWORD@HOST:PORT"))
	new(command.PropertyFlags).Flags(cmd, cmd.PersistentFlags(), "connect.url, connect.ssl.* or ssl.*, and basic.auth.user.info")
	cmd.AddCommand(workerCommand(), c.list(), c.plugins(), c.create(), c.status(), c.explain(), c.offsets(), c.replay(), c.delete(),
		checkCommand(), moveCommand(), tryCommand(), fromLogstashCommand())
	for _, do := range []struct{ verb, method, path, short, done string }{
		{"pause", "PUT", "/pause", "Pause a connector; its tasks stay on their workers", "Paused"},
		{"resume", "PUT", "/resume", "Resume a paused or stopped connector", "Resumed"},
		{"stop", "PUT", "/stop", "Stop a connector and end its tasks", "Stopped"},
		{"restart", "POST", "/restart?includeTasks=true", "Restart a connector with all its tasks", "Restarted"},
	} {
		cmd.AddCommand(&cobra.Command{
			Use: do.verb + " NAME", Short: do.short, Example: "  millrace connect " + do.verb + " lines", Args: command.Arguments(1, 1, "the name of a connector"),
			RunE: func(cmd *cobra.Command, args []string) error {
				if _, err := c.call(cmd, do.method, "/connectors/"+url.PathEscape(args[0])+do.path, nil); err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s connector %s.\n", do.done, args[0])
				return nil
			},
		})
	}
	return cmd
}

// workerClient asks a worker. The flags of a command say which one.
type workerClient struct{}

// call sends a request and returns the JSON of the answer. An error of the worker is the error.
func (workerClient) call(cmd *cobra.Command, method, path string, body any) ([]byte, error) {
	workers, err := command.BesideWorker.Open(cmd)
	if err != nil {
		return nil, err
	}
	workers.Client.Timeout = 0 // some answers wait for a rebalance
	defer workers.Client.CloseIdleConnections()
	out, warnings, err := workers.Call(cmd.Context(), method, path, body)
	for _, text := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", text)
	}
	return out, unreached(err, "url")
}

// unreached explains the error of a request to the worker that a flag names.
func unreached(err error, flag string) error {
	if failed, ok := errors.AsType[*url.Error](err); ok && errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("no worker answers on %s; `millrace up` has one, and --%s names another", failed.URL, flag)
	}
	if refused, ok := errors.AsType[*service.Refusal](err); ok {
		if err := command.WithoutTLS(command.BesideWorker.What, refused.Message); err != nil {
			return err
		}
		return &workerError{refused.Status, err.Error()}
	}
	return err
}

// workerError is what a worker answered.
type workerError struct {
	status  int
	message string
}

func (e *workerError) Error() string { return e.message }

type connectStatus struct {
	Name      string
	Type      string
	Connector connectState
	Tasks     []struct {
		ID int
		connectState
	}
}

type connectState struct {
	State, Trace string
	Worker       string `json:"worker_id"`
}

// summary returns the worst state of a connector and its tasks, and what the tasks do.
func (s connectStatus) summary() (state, tasks string) {
	state = strings.ToLower(s.Connector.State)
	running, trouble := 0, ""
	for _, task := range s.Tasks {
		line, _, _ := strings.Cut(task.Trace, "\n")
		switch {
		case task.State == "FAILED": // the connector's own state stays RUNNING
			state = "failed"
		case service.Retrying(line):
			if state == "running" {
				state, trouble = "retrying", fmt.Sprintf("; task %d is %s", task.ID, line)
			}
		case task.State == "RUNNING" || task.State == "PAUSED":
			if task.State == "RUNNING" {
				running++
			}
			if line != "" && trouble == "" {
				trouble = fmt.Sprintf("; task %d has %s", task.ID, line)
			}
		}
	}
	return state, fmt.Sprintf("%d of %d run%s", running, len(s.Tasks), trouble)
}

func (c workerClient) list() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the connectors", Args: command.Arguments(0, 0, "no argument"),
		Long: `List prints each connector with its state. The state is failed if the connector or any of its tasks has failed,
and retrying if a task moves no data because of an error. Skipped records are named beside the tasks.
"millrace connect explain NAME" says more.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, err := c.call(cmd, "GET", "/connectors?expand=status", nil)
			if err != nil {
				return err
			}
			var all map[string]struct{ Status connectStatus }
			if err := json.Unmarshal(out, &all); err != nil {
				return err
			}
			t := command.NewTable("CONNECTOR", "TYPE", "STATE", "TASKS")
			for _, name := range command.SortedKeys(all) {
				s := all[name].Status
				state, tasks := s.summary()
				t.Add(name, s.Type, state, tasks)
			}
			t.Print(cmd.OutOrStdout())
			return nil
		},
	}
}

func (c workerClient) plugins() *cobra.Command {
	return &cobra.Command{
		Use: "plugins", Short: "List the classes of connectors that a worker has", Args: command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, err := c.call(cmd, "GET", "/connector-plugins", nil)
			if err != nil {
				return err
			}
			var all []struct{ Class, Type, Version string }
			if err := json.Unmarshal(out, &all); err != nil {
				return err
			}
			t := command.NewTable("TYPE", "CLASS", "VERSION")
			for _, p := range all {
				t.Add(p.Type, p.Class, p.Version)
			}
			t.Print(cmd.OutOrStdout())
			return nil
		},
	}
}

func (c workerClient) create() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "create NAME [FILE] [KEY=VALUE…]",
		Short: "Create a connector, or update its configuration",
		Long: `Create sends a configuration to the worker: that of a file (properties or JSON), with each KEY=VALUE over it. NAME may be
left out if the file has one. For a key that ends in .pipeline, the value @FILE stands for the text of that file;
in a file, a relative path begins beside that file.`,
		Example: `  millrace connect create lines connector.class=FileStreamSource file=/var/log/syslog topic=lines
  millrace connect create archive sink.json
  millrace connect create --file sink.json`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, file, args := createArguments(args, file)
			config := map[string]string{}
			if file != "" {
				var err error
				if config, err = worker.ReadFile(file); err != nil {
					return err
				}
			}
			if name != "" {
				config["name"] = name
			}
			more, err := command.KeyValues("a setting", args)
			if err != nil {
				return err
			}
			if err := worker.ReadValues(more, "."); err != nil {
				return err
			}
			for key, value := range more {
				config[key] = value
			}
			if config["name"] == "" && file != "" {
				return command.Usagef("%s does not name its connector; use `millrace connect create NAME %s`", file, command.Quoted(file))
			}
			if config["name"] == "" {
				return command.Usagef("millrace connect create needs a name; `millrace connect create --help` shows how")
			}
			if _, err := c.call(cmd, "PUT", "/connectors/"+url.PathEscape(config["name"])+"/config", config); err != nil {
				return err
			}
			same := ""
			if cmd.Flag("url").Changed { // the URL may have a password, so it is not printed
				same = " with the same --url"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Connector %s is configured; `millrace connect status %[1]s`%s shows its tasks.\n", config["name"], same)
			return nil
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "a `FILE` with the configuration: properties, or JSON")
	return cmd
}

// createArguments splits the arguments of `connect create`. A single word is the file if it has the extension of one.
func createArguments(args []string, fileFlag string) (name, file string, settings []string) {
	word := func() (first string) {
		if len(args) > 0 && !strings.Contains(args[0], "=") {
			first, args = args[0], args[1:]
		}
		return first
	}
	if name, file = word(), fileFlag; file == "" {
		file = word()
	}
	if extension := filepath.Ext(name); file == "" && len(args) == 0 && (extension == ".json" || extension == ".properties") {
		return "", name, nil
	}
	return name, file, args
}

func (c workerClient) delete() *cobra.Command {
	var yes command.YesFlag
	cmd := &cobra.Command{
		Use: "delete NAME", Example: "  millrace connect delete lines", Short: "Remove a connector; its topics and positions stay", Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/connectors/" + url.PathEscape(args[0])
			if !yes.Yes && command.Interactive(cmd) {
				if _, err := c.call(cmd, "GET", path, nil); err != nil { // an unknown name needs no question
					return err
				}
			}
			if err := yes.Ask(cmd, "Delete the connector %s and its configuration?", args[0]); err != nil {
				return err
			}
			var explained struct{ Leaves []string }
			if out, err := c.call(cmd, "GET", path+"/explain", nil); err == nil { // a worker of Apache Kafka lacks the route
				_ = json.Unmarshal(out, &explained)
			}
			if _, err := c.call(cmd, "DELETE", path, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Deleted connector %s.\n", args[0])
			for _, sentence := range explained.Leaves {
				fmt.Fprintln(cmd.OutOrStdout(), sentence)
			}
			return nil
		},
	}
	yes.Flag(cmd)
	return cmd
}

func (c workerClient) status() *cobra.Command {
	return &cobra.Command{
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
			table := command.NewTable("PART", "STATE", "WORKER")
			table.Add("connector", strings.ToLower(s.Connector.State), s.Connector.Worker)
			traces := []string{}
			if s.Connector.Trace != "" {
				traces = append(traces, "connector: "+s.Connector.Trace)
			}
			for _, t := range s.Tasks {
				table.Add(fmt.Sprintf("task %d", t.ID), strings.ToLower(t.State), t.Worker)
				if t.Trace != "" {
					traces = append(traces, fmt.Sprintf("task %d: %s", t.ID, t.Trace))
				}
			}
			table.Print(cmd.OutOrStdout())
			for _, trace := range traces {
				fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", strings.TrimSpace(trace))
			}
			return nil
		},
	}
}

func (c workerClient) explain() *cobra.Command {
	return &cobra.Command{
		Use: "explain NAME", Example: "  millrace connect explain lines", Aliases: []string{"logs"}, Short: "Say why a connector does not run, and what happened to its tasks", Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			out, err := c.call(cmd, "GET", "/connectors/"+url.PathEscape(args[0])+"/explain", nil)
			var refused *workerError
			if errors.As(err, &refused) && refused.status == http.StatusNotFound && !strings.Contains(refused.message, args[0]) {
				return c.status().RunE(cmd, args) // a worker of Apache Kafka has no more to say
			}
			if err != nil {
				return err
			}
			var e struct {
				Summary                    string
				Findings, Progress, Events []string
			}
			if err := json.Unmarshal(out, &e); err != nil {
				return err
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
}

func (c workerClient) offsets() *cobra.Command {
	return &cobra.Command{
		Use: "offsets NAME", Example: "  millrace connect offsets lines", Short: "Show where a connector is in its source, or in its topics", Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			out, err := c.call(cmd, "GET", "/connectors/"+url.PathEscape(args[0])+"/offsets", nil)
			if err != nil {
				return err
			}
			var all struct {
				Offsets []struct{ Partition, Offset json.RawMessage }
			}
			if err := json.Unmarshal(out, &all); err != nil {
				return err
			}
			lines := make([]string, 0, len(all.Offsets))
			for _, o := range all.Offsets {
				lines = append(lines, fmt.Sprintf("%s at %s", o.Partition, o.Offset))
			}
			slices.Sort(lines)
			for _, line := range lines {
				fmt.Fprintln(cmd.OutOrStdout(), line)
			}
			return nil
		},
	}
}

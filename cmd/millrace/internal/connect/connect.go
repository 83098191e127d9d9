// Package connect is `millrace connect` and `millrace logs`.
package connect

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/service"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "connect",
		GroupID: command.ClientGroup,
		Short:   "Copy data in and out with connectors",
		Long: `Connect manages the connectors of a Kafka Connect worker. The worker can be that of "millrace up", "millrace connect worker"
or Apache Kafka.`,
		Example: `  millrace connect create lines connector.class=FileStreamSource file=/var/log/syslog topic=lines
  millrace connect list
  millrace connect explain lines`,
		Args: cobra.ArbitraryArgs,
		RunE: command.Parent,
	}
	var c workerClient
	cmd.PersistentFlags().String("url", "", command.WorkerService.Usage("the `URL` of a worker's REST API; with a name and password as http://NAME:PASSWORD@HOST:PORT"))
	new(command.PropertyFlags).Flags(cmd, cmd.PersistentFlags(), "connect.url, connect.ssl.* or ssl.*, and basic.auth.user.info")
	cmd.AddCommand(workerCommand(), c.list(), c.plugins(), c.create(), c.status(), c.explain(), c.offsets(), c.replay(), c.delete(),
		c.show(), c.set(), c.reset(), c.skip(), c.dismiss(), checkCommand(), moveCommand(), tryCommand(), fromLogstashCommand())
	for _, do := range []struct{ verb, method, path, short, done string }{
		{"pause", "PUT", "/pause", "Pause a connector; its tasks stay on their workers", "Paused"},
		{"resume", "PUT", "/resume", "Resume a paused or stopped connector", "Resumed"},
		{"stop", "PUT", "/stop", "Stop a connector and end its tasks", "Stopped"},
		{"restart", "POST", "/restart?includeTasks=true", "Restart a connector with all its tasks", "Restarted"},
	} {
		steer := &cobra.Command{
			Use: do.verb + " NAME", Short: do.short, Example: "  millrace connect " + do.verb + " lines", Args: command.Arguments(1, 1, "the name of a connector"),
			RunE: func(cmd *cobra.Command, args []string) error {
				if do.verb == "stop" {
					c.warnOfExpiry(cmd, args[0])
				}
				if command.DryRun(cmd) {
					if _, err := c.config(cmd, args[0]); err != nil {
						return err
					}
					return command.Would(cmd, "%s connector %s", do.verb, args[0])
				}
				if _, err := c.call(cmd, do.method, "/connectors/"+url.PathEscape(args[0])+do.path, nil); err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s connector %s.\n", do.done, args[0])
				return nil
			},
		}
		command.DryRunFlag(steer)
		cmd.AddCommand(steer)
	}
	for _, sub := range cmd.Commands() {
		if strings.Contains(sub.Use, " [NAME…]") {
			sub.ValidArgsFunction = command.CompleteFrom(-1, c.names)
		} else if strings.Contains(sub.Use, " NAME") && sub.Name() != "create" {
			sub.ValidArgsFunction = command.CompleteFrom(1, c.names)
		}
	}
	return cmd
}

// workerClient calls the REST API of a Connect worker. The flags of a command say which one.
type workerClient struct{}

// call sends a request and returns the JSON of the answer. An error of the worker is the error.
func (workerClient) call(cmd *cobra.Command, method, path string, body any) ([]byte, error) {
	workers, err := command.WorkerService.Open(cmd)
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

// read decodes the answer to a GET.
func (c workerClient) read(cmd *cobra.Command, path string, into any) error {
	text, err := c.call(cmd, "GET", path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// config returns the configuration of a connector that must exist.
func (c workerClient) config(cmd *cobra.Command, name string) (config map[string]string, err error) {
	err = c.read(cmd, "/connectors/"+url.PathEscape(name)+"/config", &config)
	return config, err
}

// names returns the connectors for a completion, and none after an error.
func (c workerClient) names(cmd *cobra.Command) (all []string) {
	_ = c.read(cmd, "/connectors", &all)
	return all
}

// unreached explains the error of a request to the worker that a flag names.
func unreached(err error, flag string) error {
	if failed, ok := errors.AsType[*url.Error](err); ok && errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("no worker answers on %s; `millrace up` has one, and --%s names another", failed.URL, flag)
	}
	if refused, ok := errors.AsType[*service.Refusal](err); ok {
		if err := command.WithoutTLS(command.WorkerService.What, refused.Message); err != nil {
			return err
		}
		return &workerError{refused.Status, err.Error()}
	}
	return err
}

// workerError is the error response of a worker.
type workerError struct {
	status  int
	message string
}

func (e *workerError) Error() string { return e.message }

func (c workerClient) plugins() *cobra.Command {
	var output command.OutputFlag
	cmd := &cobra.Command{
		Use: "plugins", Short: "List the connector plugins of a worker", Args: command.Arguments(0, 0, "no argument"),
		Example: "  millrace connect plugins",
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, err := c.call(cmd, "GET", "/connector-plugins", nil)
			if err != nil {
				return err
			}
			var all []struct{ Class, Type, Version string }
			if err := json.Unmarshal(out, &all); err != nil {
				return err
			}
			t := output.Listing(cmd, "TYPE", "CLASS", "VERSION")
			for _, p := range all {
				t.Add(map[string]string{"type": p.Type, "class": p.Class, "version": p.Version}, p.Type, p.Class, p.Version)
			}
			return t.End("")
		},
	}
	output.Flag(cmd, "table")
	return cmd
}

func (c workerClient) create() *cobra.Command {
	var file string
	var confirm command.YesFlag
	cmd := &cobra.Command{
		Use:   "create NAME [FILE] [KEY=VALUE…]",
		Short: "Create a connector, or update its configuration",
		Long: `Create sends a configuration to the worker: that of a file (properties or JSON), with each KEY=VALUE as an override. NAME may be
left out if the file has one. For a key that ends in .pipeline, the value @FILE stands for the text of that file;
in a file, a relative path is resolved from that file's directory.

If the connector exists, its whole configuration is replaced. The command then says which settings change, and asks on a terminal.
To change some settings and keep the others, use "millrace connect set".`,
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
			if err := connectors.RefuseHidden(config); err != nil {
				return fmt.Errorf("%w; `millrace connect show --secrets` prints it", err)
			}
			if err := confirmReplacement(cmd, confirm, config); err != nil {
				return err
			}
			if command.DryRun(cmd) {
				return Setup{}.checkPut(cmd, config)
			}
			if _, err := c.call(cmd, "PUT", "/connectors/"+url.PathEscape(config["name"])+"/config", config); err != nil {
				return err
			}
			same := ""
			if cmd.Flag("url").Changed { // the URL may have a password, so it is not printed
				same = " with the same --url"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Connector %s is configured; `millrace connect status %s`%s shows its tasks.\n",
				config["name"], command.Quoted(config["name"]), same)
			return nil
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "a `FILE` with the configuration: properties, or JSON")
	confirm.Flag(cmd)
	command.DryRunFlag(cmd)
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
		Use: "delete NAME", Example: "  millrace connect delete lines", Short: "Delete a connector, but keep its topics and offsets",
		Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/connectors/" + url.PathEscape(args[0])
			if command.DryRun(cmd) || !yes.Yes && command.Interactive(cmd) {
				if _, err := c.call(cmd, "GET", path, nil); err != nil { // an unknown name needs no question
					return err
				}
			}
			if err := yes.Confirm(cmd, "Delete the connector %s and its configuration?", args[0]); err != nil {
				return err
			}
			var explained struct{ Leaves []string }
			if out, err := c.call(cmd, "GET", path+"/explain", nil); err == nil { // a worker of Apache Kafka lacks the route
				_ = json.Unmarshal(out, &explained)
			}
			if !command.DryRun(cmd) {
				if _, err := c.call(cmd, "DELETE", path, nil); err != nil {
					return err
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s connector %s.\n", command.Did(cmd, "Deleted", "Would delete"), args[0])
			for _, sentence := range explained.Leaves {
				fmt.Fprintln(cmd.OutOrStdout(), sentence)
			}
			return nil
		},
	}
	yes.Flag(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

func (c workerClient) show() *cobra.Command {
	var output command.OutputFlag
	var secrets bool
	cmd := &cobra.Command{
		Use: "show NAME", Short: "Print the configuration of a connector", Args: command.Arguments(1, 1, "the name of a connector"),
		Long: `Show prints [hidden] for each value that may have a secret.
With --secrets it prints a file for "connect create".`,
		Example: "  millrace connect show lines\n  millrace connect show lines --secrets --output json > lines.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			config, err := c.config(cmd, args[0])
			if err != nil {
				return err
			}
			if !secrets {
				shown := c.withoutSecrets(cmd, config)
				connectors.HideSalts(shown)
				if !maps.Equal(shown, config) {
					cmd.PrintErrln("Values that may have a secret are hidden; --secrets prints them.")
				}
				config = shown
			}
			return output.Print(cmd, config, propertiesText(config))
		},
	}
	output.Flag(cmd, "text")
	cmd.Flags().BoolVar(&secrets, "secrets", false, "also print passwords, and other values that may have a secret")
	return cmd
}

// propertiesText returns settings with the escapes that "connect create" reads.
func propertiesText(settings map[string]string) string {
	var all config.Properties
	for _, key := range command.SortedKeys(settings) {
		all.Set(key, settings[key])
	}
	var text strings.Builder
	_, _ = all.WriteTo(&text) // a builder does not fail
	return text.String()
}

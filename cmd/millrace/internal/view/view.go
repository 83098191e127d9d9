// Package view is `millrace view`.
package view

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "view", GroupID: command.ClientGroup, Short: "Keep the result of a SQL query current in a topic",
		Long: `A materialized view runs a query again at an interval, in a Connect worker, and writes the rows that have changed to a
compacted topic with the view's name. A refresh that cannot be complete writes nothing, and "view status" says why.

A view is a connector, so "millrace connect" pauses, resumes and restarts it. "millrace apply" declares it in a file.`,
		Example: `  millrace view create revenue --key region "select region, sum(amount) as total from stream(orders) group by 1"
  millrace view status revenue
  millrace sql "select * from table(revenue)"`,
		Args: cobra.ArbitraryArgs, RunE: command.Parent,
	}
	cmd.AddCommand(createCommand(), listCommand(), statusCommand(), verifyCommand(), deleteCommand())
	return cmd
}

// worker is the Connect worker that has the views.
type worker struct{ *service.Service }

// workerFlag adds the flag that names the worker. A command that reaches a cluster adds the cluster's flags first.
func workerFlag(cmd *cobra.Command) {
	cmd.Flags().String("url", "", command.WorkerService.Usage("the `URL` of a worker's REST API"))
	cmd.RegisterFlagCompletionFunc("url", cobra.NoFileCompletions)
	if cmd.Flags().Lookup("command-config") == nil {
		new(command.PropertyFlags).Flags(cmd, cmd.Flags(), "connect.url, connect.ssl.* or ssl.*, and basic.auth.user.info")
	}
}

// withWorker returns the RunE of a command that begins with a client of the worker.
func withWorker(do func(*cobra.Command, worker, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		s, err := command.WorkerService.Open(cmd)
		if err != nil {
			return err
		}
		defer s.Client.CloseIdleConnections()
		s.Client.Timeout = 2 * time.Minute // some answers wait for a rebalance
		return do(cmd, worker{s}, args)
	}
}

// call sends a request, and decodes the answer unless into is nil.
func (w worker) call(ctx context.Context, method, path string, body, into any) error {
	response, _, err := w.Call(ctx, method, path, body)
	if failed, is := errors.AsType[*url.Error](err); is && ctx.Err() == nil {
		address, _ := url.Parse(failed.URL)
		return fmt.Errorf("no Connect worker answers at %s: %w; --url URL says where it is", address.Host, failed.Err)
	}
	if err != nil || into == nil {
		return err
	}
	if err := json.Unmarshal(response, into); err != nil {
		return fmt.Errorf("the answer to %s %s is not that of a Connect worker: %w", method, path, err)
	}
	return nil
}

// get implements view.Get. A new connector has no status yet, and one may be deleted between two requests.
func (w worker) get(ctx context.Context, path string, into any) error {
	err := w.call(ctx, http.MethodGet, path, nil, into)
	if refusal, is := errors.AsType[*service.Refusal](err); is && refusal.Status == http.StatusNotFound {
		return nil
	}
	return err
}

func pathOf(name string) string { return "/connectors/" + url.PathEscape(name) }

// config returns the configuration of a view.
func (w worker) config(ctx context.Context, name string) (props map[string]string, _ error) {
	switch err := w.get(ctx, pathOf(name)+"/config", &props); {
	case err != nil:
		return nil, err
	case props == nil:
		return nil, fmt.Errorf("there is no view %s; `millrace view list` shows the views", name)
	case !view.Is(props):
		return nil, fmt.Errorf("the connector %s is no view: its class is %s", name, props["connector.class"])
	}
	return props, nil
}

func (w worker) view(ctx context.Context, name string) (*view.View, error) {
	props, err := w.config(ctx, name)
	if err != nil {
		return nil, err
	}
	return view.Parse(props)
}

// configs returns the configurations of all views, in the order of their names.
func (w worker) configs(ctx context.Context) (all []map[string]string, _ error) {
	var connectors map[string]struct {
		Info struct{ Config map[string]string }
	}
	err := w.call(ctx, http.MethodGet, "/connectors?expand=info", nil, &connectors)
	for _, name := range command.SortedKeys(connectors) {
		all = append(all, connectors[name].Info.Config)
	}
	return slices.DeleteFunc(all, func(props map[string]string) bool { return !view.Is(props) }), err
}

var completeNames = command.CompleteFrom(1, func(cmd *cobra.Command) (names []string) {
	s, err := command.WorkerService.Open(cmd)
	if err != nil {
		return nil
	}
	all, _ := worker{s}.configs(cmd.Context())
	for _, props := range all {
		names = append(names, props["name"])
	}
	return names
})

// memoryFlag bounds the memory of a query that the command runs itself.
type memoryFlag struct{ text string }

func (m *memoryFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.text, "memory", "1GiB", "the `SIZE` of the memory that the query may take in this command")
	cmd.RegisterFlagCompletionFunc("memory", cobra.NoFileCompletions)
}

func (m *memoryFlag) config() (query.Config, error) {
	bytes, err := command.ParseSize("--memory", m.text)
	return query.Config{Budget: scan.Budget{Memory: bytes}, LeaderTimeout: 15 * time.Second}, err // Kafka notices a lost broker after 9 s
}

func deleteCommand() *cobra.Command {
	var yes command.YesFlag
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a view, but keep its topic",
		Long: `Delete removes the view's connector. The topic stays with the rows of the last refresh, and "millrace topic delete" removes it.
It asks for confirmation on a terminal, but not in a script.`,
		Example: "  millrace view delete revenue",
		Args:    command.Arguments(1, 1, "the name of a view"), ValidArgsFunction: completeNames,
		RunE: withWorker(func(cmd *cobra.Command, w worker, args []string) error {
			name := args[0]
			if _, err := w.config(cmd.Context(), name); err != nil {
				return err
			}
			if !command.DryRun(cmd) {
				if err := yes.Confirm(cmd, "Delete the view %s?", name); err != nil {
					return err
				}
				if err := w.call(cmd.Context(), http.MethodDelete, pathOf(name), nil, nil); err != nil {
					return err
				}
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s the view %s. Its topic stays.\n", command.Did(cmd, "Deleted", "Would delete"), name)
			return err
		}),
	}
	workerFlag(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	return cmd
}

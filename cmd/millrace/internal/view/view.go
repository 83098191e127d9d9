// Package view is `millrace view`.
package view

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "view", GroupID: command.ClientGroup, Short: "Keep the result of a SQL query current in a topic",
		Long: `A materialized view follows the topics of a query, in a Connect worker, and writes the rows that change to a topic with the
view's name. A view that cannot be right writes nothing, and "view status" says why.

A view is a connector, so "millrace connect" pauses, resumes and restarts it. "millrace apply" declares it in a file.`,
		Example: `  millrace view create revenue --key region "select region, sum(amount) as total from stream(orders) group by 1"
  millrace view status revenue
  millrace sql "select * from table(revenue)"`,
		Args: cobra.ArbitraryArgs, RunE: command.Parent,
	}
	cmd.AddCommand(createCommand(), explainCommand(), listCommand(), statusCommand(), verifyCommand(), rebuildCommand(), deleteCommand())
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
func (w worker) configs(ctx context.Context) ([]map[string]string, error) {
	return view.Configs(ctx, func(ctx context.Context, path string, into any) error {
		return w.call(ctx, http.MethodGet, path, nil, into)
	})
}

// stop returns once the tasks of a view have ended.
func (w worker) stop(ctx context.Context, name string) error {
	cluster, err := connectors.Dial(ctx, w.Service)
	if err != nil {
		return err
	}
	return cluster.Stop(ctx, name)
}

func (w worker) resume(ctx context.Context, name string) error {
	return w.call(ctx, http.MethodPut, pathOf(name)+"/resume", nil, nil)
}

// deleteWithOffsets deletes a view, and what the worker remembers of it.
func (w worker) deleteWithOffsets(ctx context.Context, name string) error {
	if err := w.stop(ctx, name); err != nil {
		return err
	}
	if err := w.call(ctx, http.MethodDelete, pathOf(name)+"/offsets", nil, nil); err != nil {
		return err
	}
	return w.call(ctx, http.MethodDelete, pathOf(name), nil, nil)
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

const defaultMemory = "1GiB"

// memoryFlag bounds the memory of a query that the command runs itself.
type memoryFlag struct{ text string }

func (m *memoryFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.text, "memory", defaultMemory, "the `SIZE` of the memory that the query may take in this command")
	cmd.RegisterFlagCompletionFunc("memory", cobra.NoFileCompletions)
}

func (m *memoryFlag) config() (query.Config, error) {
	bytes, err := command.ParseSize("--memory", m.text)
	return query.Config{Budget: scan.Budget{Memory: bytes}, LeaderTimeout: 15 * time.Second}, err // Kafka notices a lost broker after 9 s
}

// openQuery reaches the cluster and the schema registry for a query that the command runs itself. The caller closes the cluster.
func openQuery(cmd *cobra.Command, to *command.Connection, registry *schema.RegistryFlag, memory memoryFlag) (query.Config, *command.Cluster, error) {
	cfg, err := memory.config()
	if err != nil {
		return cfg, nil, err
	}
	if err := registry.Lookups(&cfg); err != nil {
		return cfg, nil, err
	}
	cl, err := to.Open(cmd, nil)
	if err != nil {
		return cfg, nil, err
	}
	cfg.Client, cfg.Strict = cl.Client, true
	return cfg, cl, nil
}

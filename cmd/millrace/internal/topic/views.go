package topic

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

// viewsTimeout bounds each search for views, which must not hold up the command.
const viewsTimeout = 5 * time.Second

// viewWorker is the Connect worker that is asked for its views.
func viewWorker() command.HTTPService {
	worker := command.WorkerService
	worker.Flag = "connect"
	return worker
}

func viewsFlag(cmd *cobra.Command) {
	cmd.Flags().String(viewWorker().Flag, "", "the `URL` of a Connect worker whose views may use the topic (default connect.url of the profile)")
	cmd.RegisterFlagCompletionFunc(viewWorker().Flag, cobra.NoFileCompletions)
}

// knownViews returns the views of the worker, and the stored views whose state is in the cluster. The latter are found without a worker, and
// keep values even after they are deleted.
func knownViews(cmd *cobra.Command, cl *command.Cluster) []*view.View {
	all, err := viewsOfWorker(cmd, cl)
	if err != nil && viewWorker().Named(cmd) {
		command.Unchecked(cmd, "the views of the Connect worker: "+strings.Join(strings.Fields(err.Error()), " "))
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), viewsTimeout)
	defer cancel()
	stored, _ := view.FindStored(ctx, cl.Client) // the command reports a cluster that does not answer
	for _, v := range stored {
		if !slices.ContainsFunc(all, func(other *view.View) bool { return other.Name == v.Name && other.Stored }) {
			all = append(all, v)
		}
	}
	return all
}

// viewsOfWorker asks the worker at the default address only about the default cluster, because `millrace up` starts both.
func viewsOfWorker(cmd *cobra.Command, cl *command.Cluster) ([]*view.View, error) {
	if !viewWorker().Named(cmd) && cl.From.Address != command.DefaultListen {
		return nil, nil
	}
	s, err := viewWorker().Open(cmd)
	if err != nil {
		return nil, err
	}
	defer s.Client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(cmd.Context(), viewsTimeout)
	defer cancel()
	configs, err := view.Configs(ctx, func(ctx context.Context, path string, into any) error {
		response, _, err := s.Call(ctx, http.MethodGet, path, nil)
		if err != nil {
			return err
		}
		return json.Unmarshal(response, into)
	})
	return view.ParseAll(configs), err
}

// warnOfViews prints what a removal of records means for each view that uses one of the topics.
func warnOfViews(cmd *cobra.Command, cl *command.Cluster, sentence func(view.Dependent) string, topics ...string) {
	all := knownViews(cmd, cl)
	for _, topic := range topics {
		for _, d := range view.Dependents(topic, all) {
			if text := sentence(d); text != "" {
				cmd.PrintErrln(text)
			}
		}
	}
}

//go:build unix

package assess

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror"
)

// assessConnectors validates the connectors of a worker as a Millrace worker would. None is a blocker, because Kafka's workers can use
// a Millrace cluster.
func (r *report) assessConnectors(ctx context.Context, api *service.Service) error {
	origin, names, err := listConnectors(ctx, api)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		r.add(note, "connectors", "", "%s has no connectors.", origin)
	}
	return parallel.Ahead(ctx, names, parallel.Requests, origin.Config, func(name string, config map[string]string, err error) error {
		var refusals, warnings []string
		if err == nil {
			refusals, warnings, err = worker.Review(ctx, config, mirror.Classes(nil)...)
		}
		if err != nil {
			r.add(unknown, "connectors", name, "Not checked: %v", err)
			return nil
		}
		for _, text := range refusals {
			r.add(change, "connectors", name, "Keep it on Kafka's workers, or change it. %s", text)
		}
		for _, text := range warnings {
			r.add(note, "connectors", name, "%s", text)
		}
		if len(refusals) == 0 {
			r.add(note, "connectors", name, "A Millrace worker accepts the settings. `millrace connect check` makes the remaining checks.")
		}
		return nil
	})
}

// listConnectors returns a worker, and the sorted names of its connectors.
func listConnectors(ctx context.Context, api *service.Service) (*connectors.Worker, []string, error) {
	origin, err := connectors.Dial(ctx, api)
	if err != nil {
		return nil, nil, err
	}
	names, err := origin.Names(ctx)
	slices.Sort(names)
	return origin, names, err
}

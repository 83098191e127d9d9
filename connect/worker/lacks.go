package worker

import (
	"github.com/millrace-io/millrace/connect/internal/group"
	"github.com/millrace-io/millrace/connect/internal/store"
)

// lacks returns the stored connectors that need a class which this worker does not have.
func (w *Worker) lacks() (all []group.Lack) {
	w.mu.Lock()
	names := w.herder.Configs.Names()
	configs := make([]map[string]string, len(names))
	for i, name := range names {
		configs[i] = w.herder.Configs.Get(name).Props // an update replaces the map
	}
	w.mu.Unlock()
	for i, name := range names {
		if class := w.plugins.Missing(configs[i]); class != "" {
			all = append(all, group.Lack{Connector: name, Class: class, Elsewhere: w.elsewhere(name)})
		}
	}
	return all
}

// elsewhere judges by the tasks of a connector, and by its instance if it has none: the instance runs without the transforms.
func (w *Worker) elsewhere(connector string) group.Elsewhere {
	units := w.statuses.Tasks(connector)
	if len(units) == 0 {
		units = []int{-1}
	}
	most := group.Nowhere
	for _, n := range units {
		switch st, found := w.statuses.Get(store.Unit{Connector: connector, Task: n}); {
		case found && (st.State == store.Failed || st.Worker == w.id()):
		case found && st.State == store.Unassigned:
			most = max(most, group.Moving)
		default:
			return group.Runs
		}
	}
	return most
}

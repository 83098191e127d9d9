package worker

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

// countedStates are the states for which Kafka counts the tasks of a connector. A destroyed task has no status here, so that count is 0.
var countedStates = []store.State{store.Running, store.Paused, store.Failed, store.Unassigned, store.Restarting, "DESTROYED"}

// writeStates writes the states of the connectors and tasks that are assigned to this worker, under the names that Strimzi's rules
// for the JMX exporter give them. As with Kafka, each has one worker, so that dashboards can add the workers up.
func (w *Worker) writeStates(out io.Writer, prefix string, histories map[herder.Unit]*unitHistory) {
	var tasks []herder.Unit
	classes := map[string]string{} // of the connectors
	rebalancing := 0.0
	w.mu.Lock()
	for _, u := range w.herder.Assigned() {
		switch c := w.herder.Configs.Get(u.Connector); {
		case c == nil: // it has been deleted since the assignment
		case u.Task < 0:
			classes[u.Connector] = c.Props["connector.class"]
		case u.Task < len(c.Tasks):
			tasks = append(tasks, u)
		}
	}
	if w.herder.Rebalancing() {
		rebalancing = 1
	}
	w.mu.Unlock()
	metrics.Write(out,
		metrics.Gauge(prefix+"worker_connector_count", "Connectors on this worker.").Add(float64(len(classes))),
		metrics.Gauge(prefix+"worker_task_count", "Tasks on this worker.").Add(float64(len(tasks))),
		metrics.Gauge(prefix+"coordinator_assigned_connectors", "Connectors that are assigned to this worker.").Add(float64(len(classes))),
		metrics.Gauge(prefix+"coordinator_assigned_tasks", "Tasks that are assigned to this worker.").Add(float64(len(tasks))),
		metrics.Gauge(prefix+"worker_rebalance_rebalancing", "1 while this worker waits for an assignment.").Add(rebalancing))
	w.writeConnectorStates(out, prefix, classes)
	w.writeTaskStates(out, prefix, tasks, histories)
}

func (w *Worker) reportedState(u herder.Unit) store.State {
	status, _ := w.statuses.Get(store.Unit(u))
	return cmp.Or(status.State, store.Unassigned)
}

func stateLabel(s store.State) string { return strings.ToLower(string(s)) }

func (w *Worker) writeConnectorStates(out io.Writer, prefix string, classes map[string]string) {
	labels := [...]string{"status", "connector_class", "connector_type", "connector_version"}
	var families [len(labels)]*metrics.Family
	for i, label := range labels {
		families[i] = metrics.Gauge(prefix+"connector_"+label, "1 for each connector on this worker, with the label "+label+".")
	}
	for _, name := range slices.Sorted(maps.Keys(classes)) {
		class, kind, version := classes[name], "unknown", "unknown"
		if c, err := w.plugins.Connector(class); err == nil {
			class, kind, version = c.Class(), c.Type(), cmp.Or(c.Version(), version)
		}
		state := w.reportedState(herder.Unit{Connector: name, Task: -1})
		for i, value := range [len(labels)]string{stateLabel(state), class, kind, version} {
			families[i].Add(1, "connector", name, labels[i], value)
		}
	}
	metrics.Write(out, families[:]...)
}

func (w *Worker) writeTaskStates(out io.Writer, prefix string, tasks []herder.Unit, histories map[herder.Unit]*unitHistory) {
	type connectorState struct {
		connector string
		state     store.State
	}
	counts, totals := map[connectorState]float64{}, map[string]float64{}
	status := metrics.Gauge(prefix+"connector_task_status", "1 for each task on this worker, with the label status.")
	failures := metrics.Gauge(prefix+"task_error_total_record_failures", "Operations on records that failed, for each task on this worker.")
	slices.SortFunc(tasks, compareUnits)
	for _, u := range tasks {
		state := w.reportedState(u)
		status.Add(1, append(taskLabels(u), "status", stateLabel(state))...)
		if h := histories[u]; h != nil {
			failures.Add(float64(h.stats.Failures.Load()), taskLabels(u)...)
		}
		counts[connectorState{u.Connector, state}]++
		totals[u.Connector]++
	}
	connectors := slices.Sorted(maps.Keys(totals))
	total := metrics.Gauge(prefix+"worker_connector_total_task_count", "Tasks of a connector on this worker.")
	for _, name := range connectors {
		total.Add(totals[name], "connector", name)
	}
	metrics.Write(out, status, failures, total)
	for _, state := range countedStates {
		family := metrics.Gauge(prefix+"worker_connector_"+stateLabel(state)+"_task_count", "Tasks of a connector on this worker in that state.")
		for _, name := range connectors {
			family.Add(counts[connectorState{name, state}], "connector", name)
		}
		metrics.Write(out, family)
	}
}

package worker

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

// taskMetrics are the metrics that each task has.
var taskMetrics = []struct {
	family     func(name, help string) *metrics.Family
	name, help string
	value      func(*unitHistory) int64
}{
	{metrics.Counter, "source_task_metrics_source_record_poll_total", "Records that a source has given.",
		func(h *unitHistory) int64 { return h.stats.Polled.Load() }},
	{metrics.Counter, "source_task_metrics_source_record_write_total", "Records that are in Kafka.",
		func(h *unitHistory) int64 { return h.stats.Written.Load() }},
	{metrics.Counter, "sink_task_metrics_sink_record_read_total", "Records that were read for a sink.",
		func(h *unitHistory) int64 { return h.stats.Read.Load() }},
	{metrics.Counter, "sink_task_metrics_sink_record_send_total", "Records that a sink has taken.",
		func(h *unitHistory) int64 { return h.stats.Put.Load() }},
	{metrics.Gauge, "sink_task_metrics_sink_record_active_count", "Records that are read and not stored.",
		func(h *unitHistory) int64 { return h.stats.InFlight.Load() }},
	{metrics.Gauge, "sink_task_metrics_sink_record_lag_max", "Records behind the ends of the partitions.",
		func(h *unitHistory) int64 { return h.stats.Lag.Load() }},
	{metrics.Gauge, "sink_task_metrics_seconds_behind", "Age of the oldest record that is read and not stored.",
		func(h *unitHistory) int64 { return int64(h.stats.Behind().Seconds()) }},
	{metrics.Counter, "connector_task_metrics_offset_commit_success_total", "Commits of positions and offsets.",
		func(h *unitHistory) int64 { return h.stats.Commits.Load() }},
	{metrics.Counter, "connector_task_metrics_offset_commit_failure_total", "Commits that failed.",
		func(h *unitHistory) int64 { return h.stats.CommitFails.Load() }},
	{metrics.Counter, "task_error_metrics_total_record_failures", "Operations on records that failed.",
		func(h *unitHistory) int64 { return h.stats.Failures.Load() }},
	{metrics.Counter, "task_error_metrics_total_records_skipped", "Records that were left out.",
		func(h *unitHistory) int64 { return h.stats.Skipped.Load() }},
	{metrics.Counter, "task_error_metrics_total_retries", "Operations that were tried again.",
		func(h *unitHistory) int64 { return h.stats.Retries.Load() }},
	{metrics.Counter, "task_error_metrics_deadletterqueue_produce_requests", "Records for the dead-letter queue.",
		func(h *unitHistory) int64 { return h.stats.DeadLetters.Load() }},
	{metrics.Counter, "task_error_metrics_deadletterqueue_produce_failures", "Records that did not reach it.",
		func(h *unitHistory) int64 { return h.stats.DeadLetterFails.Load() }},
	{metrics.Gauge, "task_error_metrics_last_error_timestamp", "When the last error was, in milliseconds.",
		func(h *unitHistory) int64 { return h.stats.LastError.Load() }},
	{metrics.Gauge, "task_retrying_seconds", "How long a task has retried without moving data; 0 if it does not.", retryingSeconds},
}

func retryingSeconds(h *unitHistory) int64 {
	if o := h.retryCause(); o.Err != nil {
		return int64(time.Since(o.Since).Seconds())
	}
	return 0
}

// Metrics writes what Kafka's worker has in JMX, under the same names, for Prometheus.
func (a *api) Metrics(w io.Writer) {
	const prefix = "kafka_connect_"
	a.forgetDeleted()
	a.runsMu.Lock()
	units := maps.Clone(a.history)
	a.runsMu.Unlock()
	writeGauges(w, prefix, units)
	maps.DeleteFunc(units, func(u herder.Unit, _ *unitHistory) bool { return u.Task < 0 })
	tasks := sortedUnits(units)
	for _, m := range taskMetrics {
		family := m.family(prefix+m.name, m.help)
		for _, u := range tasks {
			family.Add(float64(m.value(units[u])), taskLabels(u)...)
		}
		metrics.Write(w, family)
	}
	events := metrics.Counter(prefix+"transform_events_total", "What transforms count, such as the events for which a filter failed.")
	for _, u := range tasks {
		sums := map[count]int64{}
		addCounts(sums, &units[u].stats)
		for _, c := range sortedCounts(sums) {
			events.Add(float64(sums[c]), append(taskLabels(u), "transform", c.transform, "count", c.name)...)
		}
	}
	states := map[store.State]float64{}
	connectors := 0.0
	for _, u := range a.statuses.All() {
		if st, found := a.statuses.Get(u); found && u.Task >= 0 {
			states[st.State]++
		} else if found {
			connectors++
		}
	}
	byState := metrics.Gauge(prefix+"tasks", "Tasks of the cluster, by state.")
	for _, state := range slices.Sorted(maps.Keys(states)) {
		byState.Add(states[state], "state", strings.ToLower(string(state)))
	}
	all := metrics.Gauge(prefix+"connect_worker_metrics_connector_count", "Connectors of the cluster.").Add(connectors)
	metrics.Write(w, events, all, byState)
	a.writeStates(w, prefix, units)
	a.clients.traffic.write(w)
	reporter.Group{a.reporter}.Metrics(w)
	if a.config.Metrics != nil {
		a.config.Metrics(w)
	}
}

func sortedUnits(units map[herder.Unit]*unitHistory) []herder.Unit {
	return slices.SortedFunc(maps.Keys(units), compareUnits)
}

func compareUnits(x, y herder.Unit) int {
	return cmp.Or(cmp.Compare(x.Connector, y.Connector), cmp.Compare(x.Task, y.Task))
}

func taskLabels(u herder.Unit) []string {
	return []string{"connector", u.Connector, "task", strconv.Itoa(int(u.Task))}
}

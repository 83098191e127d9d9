package worker

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect/internal/herder"
	"github.com/millrace-io/millrace/connect/internal/rest"
	"github.com/millrace-io/millrace/connect/internal/store"
	"github.com/millrace-io/millrace/connect/internal/task"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/redact"
)

// Explain implements rest.Worker.
func (a *api) Explain(connector string) rest.Explanation {
	out := rest.Explanation{Connector: connector, Worker: a.id(), Findings: []string{}, Events: []string{}}
	var target herder.State
	tasks := 0
	a.View(func(c *herder.Configs) {
		if k := c.Get(connector); k != nil {
			target, tasks = k.Target, len(k.Tasks)
		}
	})
	find := func(format string, args ...any) {
		out.Findings = append(out.Findings, redact.Text(fmt.Sprintf(format, args...)))
	}
	running := 0
	var retrying, skipping []string // a clause for each task
	counts := map[count]int64{}
	for n := -1; n < tasks; n++ {
		what := "The connector"
		if n >= 0 {
			what = fmt.Sprintf("Task %d", n)
		}
		st, found := a.statuses.Get(store.Unit{Connector: connector, Task: n})
		h := a.historyOf(herder.Unit{Connector: connector, Task: n})
		here := h != nil && h.health.Load() != nil
		if here && st.State == store.Running {
			st.Trace = h.trouble() // the status may be some seconds old
		}
		if st.Trace != "" && st.State != store.Failed {
			clauses := troubleClauses(st.Trace)
			if service.Retrying(st.Trace) {
				retrying = append(retrying, fmt.Sprintf("task %d %s", n, clauses[0]))
			} else {
				skipping = append(skipping, fmt.Sprintf("task %d %s", n, clauses[0]))
			}
			for _, clause := range clauses {
				if here { // each worker reports its own tasks
					find("%s %s.", what, clause)
				}
			}
		}
		switch {
		case !found:
			find("%s has not started yet: it waits for a worker.", what)
		case st.State == store.Failed:
			reason, _, _ := strings.Cut(st.Trace, "\n")
			find("%s has failed on %s: %s", what, st.Worker, reason)
		case st.State == store.Unassigned && st.Trace == "":
			find("%s has no worker: %s was the last. What a worker had waits for its return for scheduled.rebalance.max.delay.ms.", what, st.Worker)
		case st.State == store.Running && n >= 0:
			running++
		}
		if h != nil {
			if behind := h.stats.Behind(); behind > time.Minute && target == herder.Started {
				find("%s has a record that is %s old and not stored yet.", what, behind.Round(time.Second))
			}
			addCounts(counts, &h.stats)
		}
	}
	for _, sentence := range failedSteps(counts) {
		find("%s on %s.", sentence, a.id())
	}
	for _, sentence := range a.storedFindings(connector) {
		find("%s", sentence)
	}
	switch {
	case target == herder.Paused:
		out.Summary = fmt.Sprintf("It is paused; PUT /connectors/%s/resume resumes it.", connector)
	case target == herder.Stopped:
		out.Summary = fmt.Sprintf("It is stopped; PUT /connectors/%s/resume starts it.", connector)
	case tasks == 0:
		out.Summary = "It has no tasks yet."
	case len(retrying) > 0:
		out.Summary = redact.Text(fmt.Sprintf("It does not run as it should: %s.", firstOf(retrying)))
	case running == tasks && len(skipping) > 0:
		out.Summary = fmt.Sprintf("It runs, with %d of %d tasks, but %s.", running, tasks, firstOf(skipping))
	case running == tasks:
		out.Summary = fmt.Sprintf("It runs, with %d of %d tasks.", running, tasks)
	default:
		out.Summary = fmt.Sprintf("It does not run as it should: %d of %d tasks do.", running, tasks)
	}
	type event struct {
		task.Event
		unit herder.Unit
	}
	var events []event
	a.runsMu.Lock()
	for u, h := range a.history {
		if u.Connector == connector {
			for _, e := range h.events.All() {
				events = append(events, event{e, u})
			}
		}
	}
	a.runsMu.Unlock()
	slices.SortStableFunc(events, func(x, y event) int { return x.Time.Compare(y.Time) })
	for _, e := range events[max(len(events)-50, 0):] {
		out.Events = append(out.Events, redact.Text(fmt.Sprintf("%s %s: %s", e.Time.UTC().Format(time.RFC3339), e.unit, e.Event)))
	}
	return out
}

// troubleClauses returns the lines of a trouble as what follows the name of its task in a sentence.
func troubleClauses(trace string) (clauses []string) {
	for line := range strings.SplitSeq(trace, "\n") {
		if service.Retrying(line) {
			line = "been " + line
		}
		clauses = append(clauses, "has "+strings.TrimSuffix(line, "."))
	}
	return clauses
}

// firstOf returns the clause of one task, and says how many tasks have one.
func firstOf(clauses []string) string {
	if len(clauses) == 1 {
		return clauses[0]
	}
	return fmt.Sprintf("%s (the first of %d such tasks)", clauses[0], len(clauses))
}

// Others implements rest.Worker.
func (a *api) Others(connector string) (urls []string) {
	for _, u := range a.statuses.All() {
		if st, found := a.statuses.Get(u); found && u.Connector == connector && st.Worker != a.id() &&
			(st.State != store.Unassigned || st.Trace != "") {
			if url := restScheme(a.props) + "://" + st.Worker + "/"; !slices.Contains(urls, url) {
				urls = append(urls, url)
			}
		}
	}
	slices.Sort(urls)
	return urls
}

func (w *Worker) historyOf(u herder.Unit) *history {
	w.runsMu.Lock()
	defer w.runsMu.Unlock()
	return w.history[u]
}

// Metrics writes what Kafka's worker has in JMX, under the same names, for Prometheus.
func (a *api) Metrics(w io.Writer) {
	a.runsMu.Lock()
	units := maps.Clone(a.history)
	a.runsMu.Unlock()
	sorted := slices.SortedFunc(maps.Keys(units), func(x, y herder.Unit) int {
		return strings.Compare(fmt.Sprintf("%s %09d", x.Connector, x.Task), fmt.Sprintf("%s %09d", y.Connector, y.Task))
	})
	for _, m := range []struct {
		name, kind, help string
		value            func(*task.Stats) int64
	}{
		{"source_task_metrics_source_record_poll_total", "counter", "Records that a source has given.", func(s *task.Stats) int64 { return s.Polled.Load() }},
		{"source_task_metrics_source_record_write_total", "counter", "Records that are in Kafka.", func(s *task.Stats) int64 { return s.Written.Load() }},
		{"sink_task_metrics_sink_record_read_total", "counter", "Records that were read for a sink.", func(s *task.Stats) int64 { return s.Read.Load() }},
		{"sink_task_metrics_sink_record_send_total", "counter", "Records that a sink has taken.", func(s *task.Stats) int64 { return s.Put.Load() }},
		{"sink_task_metrics_sink_record_active_count", "gauge", "Records that are read and not stored.", func(s *task.Stats) int64 { return s.InFlight.Load() }},
		{"sink_task_metrics_sink_record_lag_max", "gauge", "Records behind the ends of the partitions.", func(s *task.Stats) int64 { return s.Lag.Load() }},
		{"sink_task_metrics_seconds_behind", "gauge", "Age of the oldest record that is read and not stored.", func(s *task.Stats) int64 { return int64(s.Behind().Seconds()) }},
		{"connector_task_metrics_offset_commit_success_total", "counter", "Commits of positions and offsets.", func(s *task.Stats) int64 { return s.Commits.Load() }},
		{"connector_task_metrics_offset_commit_failure_total", "counter", "Commits that failed.", func(s *task.Stats) int64 { return s.CommitFails.Load() }},
		{"task_error_metrics_total_record_failures", "counter", "Operations on records that failed.", func(s *task.Stats) int64 { return s.Failures.Load() }},
		{"task_error_metrics_total_records_skipped", "counter", "Records that were left out.", func(s *task.Stats) int64 { return s.Skipped.Load() }},
		{"task_error_metrics_total_retries", "counter", "Operations that were tried again.", func(s *task.Stats) int64 { return s.Retries.Load() }},
		{"task_error_metrics_deadletterqueue_produce_requests", "counter", "Records for the dead-letter queue.", func(s *task.Stats) int64 { return s.DeadLetters.Load() }},
		{"task_error_metrics_deadletterqueue_produce_failures", "counter", "Records that did not reach it.", func(s *task.Stats) int64 { return s.DeadLetterFails.Load() }},
		{"task_error_metrics_last_error_timestamp", "gauge", "When the last error was, in milliseconds.", func(s *task.Stats) int64 { return s.LastError.Load() }},
	} {
		fmt.Fprintf(w, "# HELP kafka_connect_%s %s\n# TYPE kafka_connect_%s %s\n", m.name, m.help, m.name, m.kind)
		for _, u := range sorted {
			if u.Task >= 0 {
				fmt.Fprintf(w, "kafka_connect_%s{connector=%q,task=\"%d\"} %d\n", m.name, u.Connector, u.Task, m.value(&units[u].stats))
			}
		}
	}
	const retrying = "kafka_connect_task_retrying_seconds"
	fmt.Fprintf(w, "# HELP %[1]s How long a task has retried without moving data; 0 if it does not.\n# TYPE %[1]s gauge\n", retrying)
	for _, u := range sorted {
		seconds := int64(0)
		if since, err := units[u].stalled(); err != nil {
			seconds = int64(time.Since(since).Seconds())
		}
		if u.Task >= 0 {
			fmt.Fprintf(w, "%s{connector=%q,task=\"%d\"} %d\n", retrying, u.Connector, u.Task, seconds)
		}
	}
	writeCounts(w, sorted, units)
	states := map[store.State]int{}
	connectors := 0
	for _, u := range a.statuses.All() {
		if st, found := a.statuses.Get(u); found && u.Task >= 0 {
			states[st.State]++
		} else if found {
			connectors++
		}
	}
	fmt.Fprintf(w, "# HELP kafka_connect_connect_worker_metrics_connector_count Connectors of the cluster.\n# TYPE kafka_connect_connect_worker_metrics_connector_count gauge\nkafka_connect_connect_worker_metrics_connector_count %d\n", connectors)
	fmt.Fprintf(w, "# HELP kafka_connect_tasks Tasks of the cluster, by state.\n# TYPE kafka_connect_tasks gauge\n")
	for _, state := range slices.Sorted(maps.Keys(states)) {
		fmt.Fprintf(w, "kafka_connect_tasks{state=%q} %d\n", strings.ToLower(string(state)), states[state])
	}
	if a.config.Metrics != nil {
		a.config.Metrics(w)
	}
}

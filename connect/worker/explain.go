package worker

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
)

// Explain implements rest.Worker. The result may contain secrets, which redactingWorker hides.
func (a *api) Explain(connector string) rest.Explanation {
	out := rest.Explanation{Connector: connector, Worker: a.id(), Findings: []string{}, Events: []string{}}
	d := a.diagnose(connector)
	find := func(format string, args ...any) {
		out.Findings = append(out.Findings, fmt.Sprintf(format, args...))
	}
	for _, p := range d.problems {
		if p.sentence != "" {
			find("%s", p.sentence)
		}
	}
	counts := map[count]int64{}
	for _, h := range d.histories {
		addCounts(counts, &h.stats)
		out.Add(explanationOf(h.report()))
	}
	for _, sentence := range failedSteps(counts) {
		find("%s on %s.", sentence, a.id())
	}
	for _, sentence := range a.storedFindings(connector) {
		find("%s", sentence)
	}
	out.Summary = d.summary()
	if d.isRunning() {
		a.explainMissingTopics(&out)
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
		out.Events = append(out.Events, fmt.Sprintf("%s %s: %s", e.Time.UTC().Format(time.RFC3339), e.unit, e.Event))
	}
	return out
}

// isRunning reports whether the connector has tasks, and all of them run without a retry.
func (d *diagnosis) isRunning() bool {
	return d.target == herder.Started && d.tasks > 0 && d.running == d.tasks && len(d.retrying) == 0
}

func (d *diagnosis) summary() string {
	switch {
	case d.target == herder.Paused:
		return fmt.Sprintf("It is paused; PUT /connectors/%s/resume resumes it.", d.connector)
	case d.target == herder.Stopped:
		return fmt.Sprintf("It is stopped; PUT /connectors/%s/resume starts it.", d.connector)
	case d.tasks == 0:
		return "It has no tasks yet."
	case len(d.retrying) > 0:
		return fmt.Sprintf("It is retrying after an error: %s.", firstOf(d.retrying))
	case d.blocked > 0:
		return fmt.Sprintf("It is blocked, with %d of %d tasks.", d.blocked, d.tasks)
	case d.running == d.tasks && len(d.skipping) > 0:
		return fmt.Sprintf("It runs, with %d of %d tasks, but %s.", d.running, d.tasks, firstOf(d.skipping))
	case d.running == d.tasks:
		return fmt.Sprintf("It runs, with %d of %d tasks.", d.running, d.tasks)
	case d.running == 0:
		return "No task is running."
	}
	return fmt.Sprintf("Only %d of its %d tasks are running.", d.running, d.tasks)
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

package worker

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect/internal/herder"
	"github.com/millrace-io/millrace/connect/internal/rest"
	"github.com/millrace-io/millrace/connect/internal/store"
	"github.com/millrace-io/millrace/connect/internal/task"
	"github.com/millrace-io/millrace/internal/client/service"
)

// Explain implements rest.Worker. discreet hides the secrets.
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
		out.Findings = append(out.Findings, fmt.Sprintf(format, args...))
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
			out.Add(explanationOf(h.report()))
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
		out.Summary = fmt.Sprintf("It does not run as it should: %s.", firstOf(retrying))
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
		out.Events = append(out.Events, fmt.Sprintf("%s %s: %s", e.Time.UTC().Format(time.RFC3339), e.unit, e.Event))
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

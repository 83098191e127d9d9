package worker

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// diagnosis has the known problems of a connector. Explain and the cluster's findings both show it.
type diagnosis struct {
	connector          string
	target             herder.State
	tasks, running     int
	retrying, skipping []string // a clause for each such task
	blocked            int      // tasks
	problems           []problem
	histories          []*unitHistory // of the units that have run here
}

// problem is one problem of a connector. It has a text for Explain and another for the health finding, because the errors of a plugin may
// quote records, and more users may read a finding.
type problem struct {
	sentence string       // for Explain; "" if another sentence has it
	code     finding.Code // "" if it is no finding
	text     string       // of the finding
	note     bool         // the finding raises no alert
}

// unitState is what a worker knows of one unit, that is, a task or a connector instance.
type unitState struct {
	herder.Unit
	store.Status
	*unitHistory             // nil if it has not run here
	known        bool        // it has a status
	here         store.State // of its run on this worker, if the status names this worker
	orphaned     bool
}

func (w *Worker) diagnose(connector string) *diagnosis {
	d := &diagnosis{connector: connector}
	w.mu.Lock()
	if k := w.herder.Configs.Get(connector); k != nil {
		d.target, d.tasks = k.Target, len(k.Tasks)
	}
	w.mu.Unlock()
	for n := -1; n < d.tasks; n++ {
		u := w.stateOf(herder.Unit{Connector: connector, Task: n})
		d.addWarnings(u)
		d.addState(u)
		if u.unitHistory != nil {
			d.histories = append(d.histories, u.unitHistory)
			d.addReport(u)
		}
		if n < 0 && u.Worker == w.id() { // only one worker reports them
			d.addLosses(u, w.ledgerOf(connector))
		}
	}
	if w.crashes.reason(connector) != "" { // storedFindings has the sentence
		d.problems = append(d.problems, problem{code: finding.ConnectorFailed,
			text: "the connector " + connector + " was paused, because its worker has crashed several times after starting it"})
	}
	return d
}

func (w *Worker) stateOf(unit herder.Unit) unitState {
	u := unitState{Unit: unit}
	u.Status, u.known = w.statuses.Get(store.Unit(unit))
	w.mu.Lock()
	u.orphaned = w.herder.Orphaned(unit)
	w.mu.Unlock()
	w.runsMu.Lock()
	r := w.runs[unit]
	u.unitHistory = w.history[unit]
	w.runsMu.Unlock()
	if r != nil && u.Worker == w.id() {
		r.mu.Lock()
		u.here = r.state
		r.mu.Unlock()
	}
	return u
}

// title begins a sentence of Explain.
func (u unitState) title() string {
	if u.Task < 0 {
		return "The connector"
	}
	return fmt.Sprintf("Task %d", u.Task)
}

// name begins the text of a finding.
func (u unitState) name() string {
	if u.Task < 0 {
		return "the connector " + u.Connector
	}
	return fmt.Sprintf("task %d of the connector %s", u.Task, u.Connector)
}

// add adds a problem whose arguments follow the unit in a sentence and in a text. A paused or stopped connector has no findings.
func (d *diagnosis) add(u unitState, code finding.Code, sentence, text string) {
	p := problem{text: u.name() + " " + text}
	if sentence != "" {
		p.sentence = u.title() + " " + sentence
	}
	if d.target == herder.Started {
		p.code = code
	}
	d.problems = append(d.problems, p)
}

// addWarnings adds the retries and the skipped records of a task. Each worker reports its own tasks.
func (d *diagnosis) addWarnings(u unitState) {
	runsHere := u.unitHistory != nil && u.health.Load() != nil
	if runsHere {
		if o := u.retryCause(); raisesAlert(o, time.Now()) {
			d.add(u, finding.ConnectorStalled, "", "waits for "+o.WaitsFor)
		}
		if u.State == store.Running {
			u.Trace = u.warningTrace() // the status may be some seconds old
		}
	}
	if service.Blocked(u.Trace) { // the task's report has the reason
		d.blocked++
		_, u.Trace, _ = strings.Cut(u.Trace, "\n")
	}
	if u.Trace == "" || u.State == store.Failed {
		return
	}
	clauses := warningClauses(u.Trace)
	if first := fmt.Sprintf("task %d %s", u.Task, clauses[0]); service.Retrying(u.Trace) {
		d.retrying = append(d.retrying, first)
	} else {
		d.skipping = append(d.skipping, first)
	}
	for _, clause := range clauses {
		if runsHere {
			d.add(u, "", clause+".", "")
		}
	}
}

// longestTransaction is the default of transaction.max.timeout.ms. A healthy producer, such as a Flink job, may take that long.
const longestTransaction = 15 * time.Minute

// raisesAlert reports whether a cause of a stall is a finding. The status of the task shows every cause.
func raisesAlert(o task.StallCause, now time.Time) bool {
	_, behindTransaction := errors.AsType[txns.Blocked](o.Err)
	return o.Err != nil && (!behindTransaction || now.Sub(o.Since) > longestTransaction)
}

// warningClauses turns the lines of a warning trace into clauses that follow the name of the task in a sentence.
func warningClauses(trace string) (clauses []string) {
	for line := range strings.SplitSeq(trace, "\n") {
		if service.Retrying(line) {
			line = "been " + line
		}
		clauses = append(clauses, "has "+strings.TrimSuffix(line, "."))
	}
	return clauses
}

func (d *diagnosis) addState(u unitState) {
	switch {
	case !u.known:
		d.add(u, finding.ConnectorStalled, "has not started yet: it waits for a worker.", "has not started")
	case u.State == store.Failed:
		d.add(u, finding.ConnectorFailed, "has failed on "+u.Worker+": "+connectors.Cause(u.Trace), "has failed")
	case u.State == store.Unassigned && u.Trace == "" || u.orphaned:
		d.add(u, finding.ConnectorStalled,
			"has no worker: "+u.Worker+" was the last. The tasks of a departed worker stay unassigned for scheduled.rebalance.max.delay.ms.",
			"waits for a worker; "+u.Worker+" was the last")
	case u.State == store.Running && u.Task >= 0:
		d.running++
	}
	if u.State == store.Running && (u.here == store.Failed || u.here == store.Unassigned) { // usually only for a moment
		d.add(u, finding.ConnectorStalled, "", "has ended on "+u.Worker+", and waits for the status topic")
	}
}

// addReport adds what a unit says about itself.
func (d *diagnosis) addReport(u unitState) {
	if u.planning.Load() {
		d.add(u, finding.ConnectorStalled, "", "waits for its tasks to be planned and stored")
	}
	if behind := u.stats.Behind(); behind > time.Minute && d.target == herder.Started {
		d.add(u, "", fmt.Sprintf("has a record that is %s old and not stored yet.", behind.Round(time.Second)), "")
	}
	report := u.report()
	for _, c := range report.Conditions { // also of a paused connector: a slot grows then
		p := problem{sentence: c.Text, code: finding.Code(c.Code), text: u.name() + ": " + u.secrets.hide(c.Text)}
		if family, _, _ := strings.Cut(c.Code, "."); !p.code.Known() || family != "connector" && family != "capture" {
			p.code = finding.ConnectorNeedsAttention
		}
		d.problems = append(d.problems, p)
	}
	d.addFindings(u, report.Findings)
}

func (d *diagnosis) addFindings(u unitState, sentences []string) {
	for _, sentence := range sentences {
		d.problems = append(d.problems, problem{sentence: sentence})
	}
	if n := len(sentences); n > 0 {
		d.add(u, finding.ConnectorNeedsAttention, "", "reports "+amount.Of(int64(n), "problem"))
	}
}

func (d *diagnosis) addLosses(u unitState, l findingStore) {
	if sentences := l.sentences(); len(sentences) > 0 {
		d.addFindings(u, sentences)
		d.problems[len(d.problems)-1].note = l.onlyNotes()
	}
}

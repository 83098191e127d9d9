package worker

import (
	"context"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// newReporter creates the reporter that sends the worker's health findings to the cluster. In distributed mode, the service is named after the
// group instead of the worker, so that workers can join and leave.
func (w *Worker) newReporter() *reporter.Reporter {
	c := reporter.Config{Service: "connect/" + w.id(), Log: w.log, Otherwise: "its REST API has GET /findings and GET /metrics"}
	if w.shared {
		c.Service = "connect/" + keyGroup.Get(w.settings)
		c.Topic = keyConfigTopic.Get(w.settings)
	}
	r := reporter.New(c)
	r.Board.Add(finding.Source{Name: "the connectors", Check: w.checkConnectors})
	r.WatchTimeouts(w.config.Kafka)
	return r
}

// startReports starts the reporter. It connects the reporter to the cluster only if Config.Report is set.
func (w *Worker) startReports() {
	var options []kgo.Opt
	if w.config.Report {
		w.startChecks()
		own, err := w.ownClient()
		if err != nil {
			// Verdict: harmless.
			w.log.Warn("the worker cannot send its health reports to the Kafka cluster, so millrace doctor cannot monitor its connectors",
				"err", err)
		} else {
			options = append(own, w.config.Kafka...)
		}
	}
	w.reporter.Start(options)
}

// lasts reports whether the worker stores its source offsets durably, in a topic or a file. Otherwise it is a one-off run.
func (w *Worker) lasts() bool { return w.shared || keyOffsetFile.Get(w.settings) != "" }

// checkConnectors reports the problems of all connectors, or what the worker's startup is still waiting for. Round.Due reports work that must
// make progress, Round.See a current problem, Round.Note an expected condition, and Board.Event a past incident.
func (w *Worker) checkConnectors(_ context.Context, r *finding.Round) error {
	if awaited := w.starting.Load(); awaited != nil {
		r.Due(finding.ServiceStartStalled, w.reporter.Subject(), w.applied.Load(),
			fmt.Sprintf("the start of the worker %s waits for %s", w.id(), *awaited))
		return nil
	}
	w.forgetDeleted()
	w.mu.Lock()
	names := w.herder.Configs.Names()
	w.mu.Unlock()
	for _, name := range names {
		d, subject := w.diagnose(name), finding.Subject("connector", name)
		for _, p := range d.problems {
			if p.code != "" && !p.note {
				r.See(p.code, subject, p.text)
			}
		}
		for _, p := range d.problems { // afterwards, because the first report of a code counts
			if p.code != "" && p.note {
				r.Note(p.code, subject, p.text)
			}
		}
		var missed int64
		for _, h := range d.histories {
			all := h.stats.Missed.Load()
			missed += all - h.missed.Swap(all)
		}
		if missed > 0 {
			w.reporter.Board.Event(finding.ConnectorMissedRecords, subject,
				fmt.Sprintf("the cluster has deleted %s before the connector %s read them", amount.Of(missed, "record"), name))
		}
	}
	return nil
}

// Errors returns a sentence for each finding of the worker that is an error, such as a connector that has failed or is stalled.
// It is for a program that embeds a worker and reports for it.
func (w *Worker) Errors() (sentences []string) {
	for _, f := range w.reporter.Board.List() {
		if f.Severity == finding.Error {
			sentences = append(sentences, f.Text)
		}
	}
	return sentences
}

// ServeFindings implements rest.Worker.
func (a *api) ServeFindings(w http.ResponseWriter, r *http.Request) {
	reporter.Group{a.reporter}.ServeHTTP(w, r)
}

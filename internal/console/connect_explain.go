package console

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/redact"
)

// connectorExplanation is what a Millrace worker says of a connector, as `connect explain` prints it.
type connectorExplanation struct {
	Summary  string   `json:"summary"`
	Findings []string `json:"findings"`
	Events   []string `json:"events"`
	Progress []string `json:"progress,omitempty"`
	Leaves   []string `json:"leaves,omitempty"` // what stays behind if it is deleted
}

// explainConnector passes on the sentences of the worker. A worker of Apache Kafka has none, so there they are the causes of failures.
func explainConnector(r *call, w *service) (any, error) {
	name, e := r.PathValue("connector"), connectorExplanation{Findings: []string{}, Events: []string{}}
	err := w.call(r.ctx, "GET", pathOf("connectors", name, "explain"), nil, &e)
	if missing(err) {
		var status connectorStatus
		if err = w.call(r.ctx, "GET", pathOf("connectors", name, "status"), nil, &status); err == nil {
			e.Findings = status.failures()
		}
	}
	if err == nil && !r.may(manageConnector, name) {
		var config map[string]string
		if err := w.call(r.ctx, "GET", pathOf("connectors", name, "config"), nil, &config); err != nil && !missing(err) && !forbidden(err) {
			return nil, err
		}
		known := redact.Secrets(config)
		e.Summary = redact.Text(e.Summary, known...)
		for _, sentences := range [][]string{e.Findings, e.Events, e.Progress, e.Leaves} {
			for i := range sentences {
				sentences[i] = redact.Text(sentences[i], known...)
			}
		}
	}
	return e, err
}

func (s connectorStatus) failures() []string {
	all := []string{}
	if s.Connector.State == "FAILED" {
		all = append(all, "The connector has failed: "+causeOf(s.Connector.Trace))
	}
	for _, t := range s.Tasks {
		if t.State == "FAILED" {
			all = append(all, fmt.Sprintf("Task %d has failed: %s", t.ID, causeOf(t.Trace)))
		}
	}
	return all
}

// causeOf returns the line of a stack trace that names the first cause. Java's first line mostly says only that the task has ended.
func causeOf(trace string) string {
	const mark = "\nCaused by: "
	if at := strings.LastIndex(trace, mark); at >= 0 {
		trace = trace[at+len(mark):]
	}
	line, _, _ := strings.Cut(strings.TrimSpace(trace), "\n")
	return strings.TrimSpace(line)
}

package console

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// connectorExplanation is what a Millrace worker says of a connector, as `connect explain` prints it.
type connectorExplanation struct {
	Summary  string   `json:"summary"`
	Findings []string `json:"findings"`
	Events   []string `json:"events"`
	Progress []string `json:"progress,omitempty"`
	Leaves   []string `json:"leaves,omitempty"` // what stays behind if it is deleted
}

// explainConnector returns the worker's explanation of a connector. An Apache Kafka worker has none, so the causes of failures are returned
// instead.
func explainConnector(r *call, w *service) (any, error) { return explanationOf(r, w) }

func explanationOf(r *call, w *service) (connectorExplanation, error) {
	name, e := r.PathValue("connector"), connectorExplanation{Findings: []string{}, Events: []string{}}
	err := w.call(r.ctx, "GET", pathOf("connectors", name, "explain"), nil, &e)
	if missing(err) {
		var status connectors.Status
		if err = w.call(r.ctx, "GET", pathOf("connectors", name, "status"), nil, &status); err == nil {
			e.Findings = append(e.Findings, status.Failures()...)
		}
	}
	if err == nil {
		var config map[string]string
		if permitOf(r.Request).readsStore(w) { // the worker would log a denial at each refresh of the page
			var err error
			if config, err = storedConfig(r, w, name); err != nil && !missing(err) && !forbidden(err) {
				return e, err
			}
		}
		for _, sentences := range []*[]string{&e.Findings, &e.Events, &e.Progress} {
			*sentences = r.withoutQuotes(name, config, *sentences)
		}
		if !r.seesErrors(name, config) { // it has the reason of a retry or a skip
			e.Summary = ""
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

// dismissalBasis has the lasting findings of a connector, each of which names the command that clears it.
func (c *Console) dismissalBasis(r *call) (basis, error) {
	w, err := c.worker(r)
	if err != nil {
		return basis{}, err
	}
	e, err := explanationOf(r, w)
	lasting := slices.DeleteFunc(e.Findings, func(sentence string) bool {
		return !strings.Contains(sentence, "`millrace connect dismiss ") && !strings.HasPrefix(sentence, "Further findings ")
	})
	slices.Sort(lasting)
	return basis{what: "The list of findings", shown: lasting, fixed: lasting}, err
}

// dismissFindings clears the lasting findings of a connector, as `millrace connect dismiss` does.
func dismissFindings(r *call, w *service) (any, error) {
	name := r.PathValue("connector")
	var response rowdiff.Response
	err := w.call(r.ctx, "POST", pathOf("connectors", name, "verify"), rowdiff.Request{Step: rowdiff.Dismiss, Sink: name}, &response)
	return map[string]int{"dismissed": response.Dismissed}, err
}

// shortened leaves out the middle of a long error, because an error ends with its cause.
func shortened(text string, length int) string {
	characters := []rune(text)
	if len(characters) <= length {
		return text
	}
	return string(characters[:length/3]) + " … " + string(characters[len(characters)-2*length/3:])
}

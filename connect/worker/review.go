package worker

import (
	"maps"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
)

// logFindings logs the settings that do not take effect as configured. The connector or the worker runs nevertheless.
func (w *Worker) logFindings(found []connect.Finding, hidden *secrets, args ...any) {
	for _, f := range found {
		what := "ignoring a setting"
		if f.Refused {
			what = "running with a setting that is refused in new configurations"
		}
		// Verdict: harmless.
		w.log.With(args...).Warn(what, "key", f.Key, "reason", hidden.hide(f.Message))
	}
}

// storedFindings says why a stored connector was paused after crashes, or which of its settings do not take effect as configured.
func (a *api) storedFindings(connector string) (sentences []string) {
	if reason := a.crashes.reason(connector); reason != "" {
		return []string{reason} // a review reads the files of the connector, which may be what crashes
	}
	var props map[string]string
	a.View(func(c *herder.Configs) {
		if k := c.Get(connector); k != nil {
			props = maps.Clone(k.Props)
		}
	})
	for _, name := range a.missingProviders(props) {
		sentences = append(sentences, "This worker has no config provider "+name+", so a task here takes a reference to it as text.")
	}
	if expanded, err := a.expand(props); err == nil {
		props = expanded
	}
	var found []connect.Finding
	defaults := a.reviewedDefaults(a.ctx, connector, props)
	if err := recoverPanic(func() error { found = a.plugins.Review(props, defaults); return nil }); err != nil {
		sentences = append(sentences, "A plugin cannot check its settings: "+err.Error())
	}
	for _, f := range found {
		if f.Refused {
			f.Message = "A setting does not act as written, and an update that keeps it is refused: " + f.Message
		}
		sentences = append(sentences, f.Message)
	}
	return sentences
}

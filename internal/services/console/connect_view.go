package console

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// showView answers with the definition and the last refresh of a materialized view. Its page reads the rows with a query of the user,
// so the permissions and the masks of the view's topic apply to them.
func (c *Console) showView(r *call, w *service) (any, error) {
	name := r.PathValue("connector")
	config, err := storedConfig(r, w, name)
	if err != nil {
		return nil, err
	}
	if !view.Is(config) {
		return nil, errNotFound.with("The connector %s is no materialized view.", name)
	}
	v, err := view.Parse(config)
	if err != nil {
		return nil, errInvalid.with("The view's configuration cannot be read: %s.", redact.Text(err.Error(), redact.Secrets(config)...))
	}
	s, err := v.Status(r.ctx, func(ctx context.Context, path string, into any) error {
		if err := w.call(ctx, "GET", path, nil, into); !missing(err) { // a new one has no status yet
			return err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.Query = redact.Text(s.Query, redact.Secrets(config)...)
	s.Problems, s.Notes = r.withoutQuotes(config, s.Problems), r.withoutQuotes(config, s.Notes)
	for _, sentences := range [][]string{s.Problems, s.Notes} {
		for i := range sentences {
			sentences[i] = redact.Text(sentences[i], redact.Secrets(config)...)
		}
	}
	if s.Refresh != nil && !slices.ContainsFunc(v.Topics, func(topic string) bool { return !r.may(viewTopic, topic) }) {
		s.Behind, _ = s.Refresh.Added(r.ctx, c.client) // the page shows it as unknown
	}
	return s, nil
}

const withheldSentence = "The view has a message about its last refresh. It may quote records, so only a user who may read the view's " +
	"topic and its sources without masks sees it."

// withoutQuotes replaces a view's messages about its last refresh, unless the user may read the records that they could quote. config is nil if
// the user may not read the view's configuration.
func (r *call) withoutQuotes(config map[string]string, sentences []string) []string {
	if !slices.ContainsFunc(sentences, view.MayQuoteRecords) {
		return sentences
	}
	hidden := func(topic string) bool {
		return !r.may(readTopic, topic) || permitOf(r.Request).access.Masker(topic) != nil
	}
	if v, err := view.Parse(config); err == nil && !hidden(v.Name) && !slices.ContainsFunc(v.Topics, hidden) {
		return sentences
	}
	return append(slices.DeleteFunc(sentences, view.MayQuoteRecords), withheldSentence)
}

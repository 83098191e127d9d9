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
	s.Problems, s.Notes = r.withoutQuotes(name, config, s.Problems), r.withoutQuotes(name, config, s.Notes)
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

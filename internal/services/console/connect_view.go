package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// shownView is the answer about a materialized view.
type shownView struct {
	view.Status
	Written   []string `json:"written"`   // the topics that it writes, its own first
	Statement string   `json:"statement"` // selects its rows
	// OutputVersion changes with the records of the view's topic. It is "" if there is no such topic, and nil if that is unknown.
	OutputVersion *string `json:"outputVersion"`
}

// storedView returns the view that a request names, and the configuration of its connector.
func storedView(r *call, w *service) (*view.View, map[string]string, error) {
	name := r.PathValue("connector")
	config, err := storedConfig(r, w, name)
	if err != nil {
		return nil, nil, err
	}
	if !view.Is(config) {
		return nil, nil, errNotFound.with("The connector %s is no materialized view.", name)
	}
	v, err := view.Parse(config)
	if err != nil {
		return nil, nil, errInvalid.with("The view's configuration cannot be read: %s.", redact.Text(err.Error(), redact.Secrets(config)...))
	}
	return v, config, nil
}

// showView answers with the definition and the last refresh of a materialized view. Its page reads the rows with a query of the user,
// so the permissions and the masks of the view's topic apply to them.
func (c *Console) showView(r *call, w *service) (any, error) {
	v, config, err := storedView(r, w)
	if err != nil {
		return nil, err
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
	s.Problems, s.Notes = r.withoutQuotes(v.Name, config, s.Problems), r.withoutQuotes(v.Name, config, s.Notes)
	for _, sentences := range [][]string{s.Problems, s.Notes} {
		for i := range sentences {
			sentences[i] = redact.Text(sentences[i], redact.Secrets(config)...)
		}
	}
	if s.Refresh != nil && !slices.ContainsFunc(v.Topics, func(topic string) bool { return !r.may(viewTopic, topic) }) {
		s.Behind, _ = s.Refresh.Added(r.ctx, c.client) // the page shows it as unknown
	}
	shown := shownView{Status: s, Written: v.Written(), Statement: v.RowsQuery()}
	if r.may(viewTopic, v.Name) {
		switch output, err := shown.ObserveOutput(r.ctx, c.client); {
		case err != nil: // the page then reads the rows each time
		case output == nil:
			shown.OutputVersion = new("")
		default:
			shown.OutputVersion = new(fmt.Sprintf("%s/%d/%d", output.ID, output.Start, output.End))
		}
	}
	return shown, nil
}

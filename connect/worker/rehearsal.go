package worker

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/connect/plugin"
)

// Rehearsal says in sentences what a worker would do with a connector that another worker has stored. They contain no secrets.
type Rehearsal struct {
	// Failures keep the connector from starting.
	Failures []string
	// Refusals are the reasons why the worker would not accept the configuration as a new one. Some come from the connector's database.
	Refusals []string
	// Effects are those of connect.Source.Describe.
	Effects []string
}

// Rehearse validates a connector, which may connect to its other system. It changes nothing, and the worker need not be started.
func (w *Worker) Rehearse(ctx context.Context, connector map[string]string) (r Rehearsal, _ error) {
	if _, err := w.plugins.Connector(connector["connector.class"]); err != nil {
		return r, fmt.Errorf("this program does not have the class %s", connector["connector.class"])
	}
	infos, err := w.validate(ctx, connector, true)
	if r.Failures = messagesOf(infos); err != nil || r.Failures != nil {
		return r, err
	}
	infos, err = w.validate(ctx, connector, false)
	if r.Refusals = messagesOf(infos); err != nil || r.Refusals != nil {
		return r, err
	}
	r.Effects, err = (&api{w}).Describe(ctx, connector)
	return r, err
}

// messagesOf returns the errors of a validation, each with its key.
func messagesOf(infos plugin.Infos) (all []string) {
	for _, info := range infos.Configs {
		for _, text := range info.Value.Errors {
			if !strings.Contains(text, info.Value.Name) {
				text = info.Value.Name + ": " + text
			}
			all = append(all, text)
		}
	}
	return all
}

//go:build unix

package mirror

import (
	"context"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/console"
	"github.com/millrace-io/millrace/mirror"
)

// Flows returns what measures the flows of a file for the console, as `mirror status` does.
func Flows(file string) (func(context.Context) ([]console.Flow, error), error) {
	layout, err := readLayout(file)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) ([]console.Flow, error) {
		all, err := (&mirror.Runner{Layout: layout, Client: command.ConnectClient}).Status(ctx)
		flows := make([]console.Flow, len(all))
		for i, s := range all {
			flows[i] = console.Flow{Source: s.Source, Target: s.Target, Topics: s.Topics, Records: &s.Records, Behind: s.Behind, Err: faults.Explain(s.Err)}
		}
		return flows, err
	}, nil
}

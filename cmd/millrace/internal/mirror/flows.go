//go:build unix

package mirror

import (
	"cmp"
	"context"
	"errors"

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
		r := &mirror.Runner{Layout: layout, Client: command.ConnectClient}
		all, err := r.Status(ctx)
		flows, unmeasured := make([]console.Flow, len(all)), make([]mirror.Status, len(all))
		for i, s := range all {
			unmeasured[i] = mirror.Status{Flow: s.Flow, Err: s.Err} // the probe then waits for no progress, which the console sees as delay
		}
		for i, halt := range probe(ctx, r, unmeasured) {
			s := all[i]
			flows[i] = console.Flow{Source: s.Source, Target: s.Target, Topics: s.Topics, Records: &s.Records, Behind: s.Behind}
			if errors.Is(halt, mirror.ErrNotRunning) || errors.Is(halt, mirror.ErrStalled) {
				flows[i].Halt = halt
			} else {
				flows[i].Err = faults.Explain(cmp.Or(s.Err, s.Doubt(), halt))
			}
		}
		return flows, err
	}, nil
}

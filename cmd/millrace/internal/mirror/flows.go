//go:build unix

package mirror

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror"
)

// Flows returns a function with which the console measures the replication flows of a file, as `mirror status` does.
func Flows(file string) (func(context.Context) ([]console.Flow, error), error) {
	layout, err := readLayout(file)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) ([]console.Flow, error) {
		r := &mirror.Runner{Layout: layout, Client: command.ConnectClient}
		all, err := r.Status(ctx)
		flows, halts := make([]console.Flow, len(all)), make([]error, len(all))
		parallel.Do(len(all), len(all), func(i int) {
			if all[i].Err == nil { // without the measurement, the probe waits for no progress, which the console sees as delay
				halts[i] = r.Probe(ctx, mirror.Status{Flow: all[i].Flow})
			}
		})
		for i, halt := range halts {
			s := all[i]
			flows[i] = console.Flow{Source: s.Source, Target: s.Target, Topics: s.Topics, Records: &s.Records, Behind: s.Behind}
			if errors.Is(halt, mirror.ErrNotRunning) || errors.Is(halt, mirror.ErrStalled) {
				flows[i].Halt = halt
			} else {
				flows[i].Err = kafkaerr.Explain(cmp.Or(s.Err, s.Doubt(), halt))
			}
		}
		return flows, err
	}, nil
}

// Failover returns a function that gives the console the readiness results of `mirror status` about the regions of a file.
func Failover(file string) (func(context.Context) ([]console.Failover, error), error) {
	layout, err := readLayout(file)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (regions []console.Failover, _ error) {
		r := &mirror.Runner{Layout: layout, Client: command.ConnectClient}
		measured, err := r.Status(ctx)
		for _, v := range r.Assess(ctx, measured).Verdicts {
			regions = append(regions, console.Failover{Region: v.Region, Ready: v.Ready && len(v.Unknown) == 0, Summary: v.Summary})
		}
		return regions, err
	}, nil
}

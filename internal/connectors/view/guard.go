package view

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// probeTotals refuses a configuration with which a stored view would block, because it would lose rows that it cannot compute again. old is
// the present definition, or nil. What keeps the probe from reading the topics is no refusal: the task makes the same checks.
func (v *View) probeTotals(ctx context.Context, c connect.Config, old *View) error {
	worker := workerOf(ctx)
	if !v.Stored && (old == nil || !old.Stored) || worker.Client == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	cfg := query.Config{Budget: scan.Budget{Time: probeTime / 2, Memory: 64 << 20}, Now: time.Now()}
	if _, err := dialRegistry(c, &cfg); err != nil {
		return nil
	}
	var err error
	if cfg.Client, err = worker.Client(); err != nil {
		return nil
	}
	defer cfg.Client.Close()
	checkpoints, _ := v.Checkpoints(ctx, cfg.Client)
	request, _ := rebuildOf(worker.Offset(rebuildPartition))
	for _, checkpoint := range checkpoints {
		if checkpoint == nil {
			continue
		}
		if !v.Stored {
			return fmt.Errorf("the view is stored, and its input may have expired. Keep `stored: true` in its manifest, or give up its state with "+
				"`millrace view delete %s --discard`", v.Name)
		}
		if err := v.checkIdentity(checkpoint); err != nil {
			return err
		}
		pending := pendingRebuild(request, checkpoint)
		if !hasState(checkpoint) || checkpoint.Query == v.Query {
			continue
		}
		p, err := v.prepare(ctx, cfg, v.typesAfter(checkpoint, pending))
		if err != nil {
			return nil
		}
		if err := v.checkClass(p.class); err != nil {
			return err
		}
		found, err := v.situationOf(ctx, cfg.Client, p, checkpoint, pending)
		if err != nil {
			return nil
		}
		if _, err := found.decide(); err != nil {
			return err
		}
	}
	return nil
}

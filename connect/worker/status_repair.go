package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// repairInterval is how often a worker compares the stored statuses with its runs.
const repairInterval = 3 * time.Second

// repairStatuses rewrites the statuses of this worker's units that another worker has overwritten. The status topic has no fencing,
// so a late record can come from a unit's former owner, or from a leader that cleans up after a deleted connector of the same name.
func (w *Worker) repairStatuses() {
	for retry.Sleep(w.ctx, repairInterval) == nil {
		w.runsMu.Lock()
		runs := slices.Collect(maps.Values(w.runs))
		w.runsMu.Unlock()
		if !slices.ContainsFunc(runs, (*run).misreported) || w.syncStatuses() != nil {
			continue
		}
		for _, r := range runs {
			r.writing.Lock()
			if r.misreported() {
				r.publish()
			}
			r.writing.Unlock()
		}
	}
}

// syncStatuses waits until the worker has read back its own statuses, so that repairs do not pile up during an outage.
func (w *Worker) syncStatuses() error {
	ctx, cancel := context.WithTimeout(w.ctx, writeTimeout)
	defer cancel()
	if err := w.topics.Client.Flush(ctx); err != nil {
		return err
	}
	return w.topics.Sync(ctx, keyStatusTopic.Get(w.settings))
}

// misreported reports whether the run is active, and the stored status is not the one that it wrote.
func (r *run) misreported() bool {
	r.mu.Lock()
	state := r.state
	r.mu.Unlock()
	if state == "" || r.ctx.Err() != nil {
		return false
	}
	stored, _ := r.w.statuses.Get(store.Unit(r.unit))
	return stored.State != state || stored.Worker != r.w.id()
}

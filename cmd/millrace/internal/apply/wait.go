package apply

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// steadyFor is how long a connector must keep a state before that counts. A task runs for a moment before its first failure, and a
// connector shows its earlier failure for a moment after a change.
const steadyFor = 3 * time.Second

// awaitConnectors returns a failure for each connector that does not reach its state.
func (r *run) awaitConnectors(ctx context.Context, all []manifest.Connector) (failures []Result) {
	deadline, errs := time.Now().Add(r.Wait), make([]error, len(all))
	parallel.Do(len(all), parallel.Requests, func(i int) { errs[i] = new(*r).awaitConnector(ctx, &all[i], deadline) })
	for i, c := range all {
		if errs[i] != nil && ctx.Err() == nil {
			failures = append(failures, Result{Kind: c.Kind, Name: c.Name, File: c.File, Line: c.Line, Outcome: Failed, Error: errs[i].Error()})
		}
	}
	return failures
}

// awaitConnector returns when a connector and its tasks have the declared state, and an error when one has failed or the deadline has passed.
func (r *run) awaitConnector(ctx context.Context, c *manifest.Connector, deadline time.Time) error {
	var last string
	var since time.Time
	for {
		requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		status, err := r.status(requestCtx, c)
		now := status.progress(c.State)
		if err == nil && now == "" {
			now, err = r.viewProgress(requestCtx, c)
		}
		cancel()
		if err != nil {
			now = "its status is unknown: " + explainWorker(err).Error()
		}
		if since.IsZero() || now != last {
			last, since = now, time.Now()
		}
		switch steady := time.Since(since) >= steadyFor; {
		case now == "" && steady:
			return nil
		case status.failed() && steady:
			return fmt.Errorf("%s; `millrace connect explain` says why", now)
		case now != "" && time.Now().After(deadline):
			return fmt.Errorf("it is not %s after %v: %s", c.State, r.Wait, now)
		}
		if err := retry.Sleep(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
}

// progress says what keeps a connector from a state, or returns "".
func (s connectorStatus) progress(wanted string) string {
	switch {
	case s.failed():
		return "the connector or a task has failed"
	case s.state() == "":
		return "it has no state yet"
	case s.state() != wanted:
		return "it is " + s.state()
	case slices.ContainsFunc(s.Tasks, func(t connectors.TaskStatus) bool { return t.State != s.Connector.State }):
		return "not all tasks are " + wanted
	}
	return ""
}

package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/retry"
)

// task is what outlasts sessions.
type task struct {
	host      *connect.SourceContext
	config    connect.Config
	mode      mode
	partition *connect.Partition
	batches   chan []connect.SourceRecord
	stored    atomic.Uint64 // lsn_commit of the last position that the worker has stored

	// Only the goroutine of the sessions uses these.
	format      *format
	warnings    warnings
	handed      connect.Fields // the position of the last batch that Poll took; at first the stored one
	started     bool           // a session has handed over a position
	midSnapshot bool           // a session has begun a run of the current snapshot
	failures    int            // of sessions, in a row
	refusal     string         // a finding about the last request for a snapshot, or ""
}

func open(_ context.Context, c connect.Config, host *connect.SourceContext) (connect.SourceTask, error) {
	w := warnings{host.Log.Handler(), map[string]slog.Record{}}
	f, err := newFormat(c, slog.New(w))
	if err != nil {
		return nil, err
	}
	t := &task{host: host, config: c, mode: modeOf(c), format: f, warnings: w, batches: make(chan []connect.SourceRecord)}
	t.partition = host.Partition(connect.Fields{"server": f.prefix})
	t.handed = t.partition.Stored()
	if t.handed["incremental_snapshot_collections"] != nil {
		t.refuse("Debezium had not finished an incremental snapshot; send its signal again")
	}
	if plugin.Get(c) != "pgoutput" {
		t.warn("pgoutput is used in place of plugin.name; it reads the tables of a publication", "publication", publicationName.Get(c))
	}
	host.Go("capturing changes", t.run)
	return t, nil
}

// Poll implements connect.SourceTask.
func (t *task) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	select {
	case records := <-t.batches:
		return records, nil
	case <-time.After(pollInterval.Get(t.config)):
		return nil, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Committed implements connect.Committer.
func (t *task) Committed(_ context.Context, at map[*connect.Partition]connect.Fields) error {
	t.stored.Store(uint64(at[t.partition].Int("lsn_commit")))
	return nil
}

// run runs sessions until the task stops, or one fails for good.
func (t *task) run(ctx context.Context) error {
	c := t.config
	if t.handed == nil && t.mode.copies {
		_ = retry.Sleep(ctx, snapshotDelay.Get(c)) // the loop looks at ctx
	}
	pauses := retry.Between(min(100*time.Millisecond, retryWait.Get(c)), retryWait.Get(c))
	for lastFree := time.Now(); ctx.Err() == nil; {
		pause, err := t.session(ctx)
		if !errors.Is(err, errSlotInUse) {
			lastFree = time.Now()
		}
		if err != nil && ctx.Err() == nil {
			t.failures++
			if t.failures == 1 {
				pauses.Reset()
			}
			if t.givesUp(err, time.Since(lastFree)) {
				return err
			}
			pause = pauses.Next()
			t.host.Report(connect.Report{})
			t.host.Retrying(err)
			t.host.Event("the task connects again", "after", pause, "error", err)
		}
		_ = retry.Sleep(ctx, pause)
	}
	if slotDrop.Get(c) && t.started && t.mode.streams {
		t.dropSlot(context.WithoutCancel(ctx))
	}
	return nil
}

func (t *task) givesUp(err error, slotBusy time.Duration) bool {
	if errors.Is(err, errSlotInUse) {
		return slotBusy.Seconds() > float64(slotRetries.Get(t.config))*slotDelay.Get(t.config).Seconds()
	}
	most := maxRetries.Get(t.config)
	return !temporary(err) || most >= 0 && t.failures > most
}

// succeeded ends a series of failures.
func (t *task) succeeded() {
	if t.failures > 0 {
		t.failures = 0
		t.host.Retrying(nil)
	}
}

func (t *task) warn(what string, args ...any) {
	t.host.Log.Warn(what, args...)
	t.host.Event(what, args...)
}

// refuse reports a snapshot that will not be taken. The task goes on: the log has the request, so it would fail again at each start.
func (t *task) refuse(format string, args ...any) {
	t.refusal = fmt.Sprintf(format, args...) + "."
	t.warn(t.refusal)
}

// tolerate returns nil for a badRow that the settings allow to skip.
func (t *task) tolerate(err error) error {
	if _, bad := errors.AsType[badRow](err); !bad || onFailure.Get(t.config) == "fail" {
		return err
	}
	if onFailure.Get(t.config) == "warn" {
		t.warn("skipping a row", "error", err)
	}
	t.host.Skipped(1, "as event.processing.failure.handling.mode says")
	return nil
}

// every calls f in a goroutine after each pause. stop ends f's context and waits for it.
func every(ctx context.Context, pause time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for retry.Sleep(ctx, pause) == nil {
			f(ctx)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

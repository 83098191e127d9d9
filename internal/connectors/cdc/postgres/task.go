package postgres

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// task is the state that is kept across sessions.
type task struct {
	*capture.Task
	mode   capture.Mode
	breaks *capture.Breaks[uint32]
	stored atomic.Uint64 // lsn_commit of the last position that the worker has stored

	// Only the goroutine of the sessions uses these.
	format      *format
	backup      capture.Backup[hiddenState]
	started     bool      // a session has handed over a position
	midSnapshot bool      // a session has begun a run of the current snapshot
	slotFree    time.Time // when a session last ended without finding the slot in use
}

func open(ctx context.Context, c connect.Config, host *connect.SourceContext) (_ connect.SourceTask, err error) {
	t := &task{Task: capture.NewTask(c, host, connect.Fields{"server": envelope.TopicPrefix.Get(c)}), mode: modeOf(c)}
	if t.format, err = newFormat(c, slog.New(t.Warnings)); err != nil {
		return nil, err
	}
	if err := t.LoadLineage(ctx, t.format.frame, database.Get(c)); err != nil {
		return nil, err
	}
	if t.backup, err = capture.LoadBackup[hiddenState](ctx, database.Get(c)); err != nil {
		return nil, err
	}
	if t.breaks, err = capture.LoadBreaks[uint32](ctx, t.Task, database.Get(c)); err != nil {
		return nil, err
	}
	if plugin.Get(c) != "pgoutput" {
		// Verdict: harmless.
		t.Warn("pgoutput is used in place of plugin.name, which is ignored; only the tables of the publication are captured",
			"publication", publicationName.Get(c))
	}
	host.Go("capturing changes", t.run)
	return t, nil
}

// Committed implements connect.Committer.
func (t *task) Committed(ctx context.Context, at map[*connect.Partition]connect.Fields) error {
	t.stored.Store(uint64(at[t.Partition].Int("lsn_commit")))
	t.breaks.Committed(ctx, at[t.Partition])
	return nil
}

func (t *task) run(ctx context.Context) error {
	if t.Handed == nil && t.mode.Copies {
		_ = retry.Sleep(ctx, capture.SnapshotDelay.Get(t.Config)) // Run looks at ctx
	}
	t.slotFree = time.Now()
	err := t.Run(ctx, t)
	if err == nil && slotDrop.Get(t.Config) && t.started && t.mode.Streams {
		t.dropSlot(context.WithoutCancel(ctx))
	}
	return err
}

// Session implements capture.Sessions.
func (t *task) Session(ctx context.Context) (time.Duration, error) {
	pause, err := t.session(ctx)
	if !errors.Is(err, errSlotInUse) {
		t.slotFree = time.Now()
	}
	return pause, err
}

// RetryPolicy implements capture.Sessions.
func (t *task) RetryPolicy(err error) capture.RetryPolicy {
	timeout := float64(slotRetries.Get(t.Config)) * slotDelay.Get(t.Config).Seconds()
	switch {
	case errors.Is(err, errSlotInUse) && time.Since(t.slotFree).Seconds() <= timeout:
		return capture.RetryForever
	case temporary(err):
		return capture.Retry
	}
	return capture.GiveUp
}

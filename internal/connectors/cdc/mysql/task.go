package mysql

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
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
	breaks *capture.Breaks[relation]
	stored atomic.Pointer[connect.Fields] // the last offset that the worker has stored

	// Only the goroutine of the sessions uses these.
	format  *format
	backup  capture.Backup[hiddenState]
	started bool // a session has handed over a position
	// rejected has, by host, the error message with which a server has refused the GTIDs of the position.
	rejected map[string]string
}

// factSystem is the system of the connector's facts. A server has no identity that survives a failover, but the facts name their databases.
const factSystem = ""

func open(ctx context.Context, c connect.Config, host *connect.SourceContext) (_ connect.SourceTask, err error) {
	t := &task{Task: capture.NewTask(c, host, connect.Fields{"server": envelope.TopicPrefix.Get(c)})}
	if t.format, err = newFormat(c, slog.New(t.Warnings)); err != nil {
		return nil, err
	}
	if err := t.LoadLineage(ctx, t.format.frame, factSystem); err != nil {
		return nil, err
	}
	t.format.lineage = t.Lineage
	if t.backup, err = capture.LoadBackup[hiddenState](ctx, factSystem); err != nil {
		return nil, err
	}
	if t.breaks, err = capture.LoadBreaks[relation](ctx, t.Task, factSystem); err != nil {
		return nil, err
	}
	if capture.MigrationMode.Get(c) != "ignore" {
		t.format.frame.ReportLoss = host.ReportLoss
	}
	t.stored.Store(new(t.Handed))
	host.Go("capturing changes", t.run)
	return t, nil
}

// Committed implements connect.Committer.
func (t *task) Committed(ctx context.Context, at map[*connect.Partition]connect.Fields) error {
	if f := at[t.Partition]; f != nil {
		t.stored.Store(&f)
		t.breaks.Committed(ctx, f)
	}
	return nil
}

// awaitStored waits until the worker has stored the last offset that it was handed. It does not wait if records and offsets are written in
// one transaction.
func (t *task) awaitStored(ctx context.Context) error {
	for pauses := retry.Between(5*time.Millisecond, time.Second); !t.Host.Transactional(); {
		if reflect.DeepEqual(*t.stored.Load(), t.Handed) {
			break
		}
		t.Host.RequestCommit()
		if err := retry.Sleep(ctx, pauses.Next()); err != nil {
			return err
		}
	}
	return nil
}

func (t *task) run(ctx context.Context) error {
	if t.Handed == nil && modeOf(t.Config).Copies {
		_ = retry.Sleep(ctx, capture.SnapshotDelay.Get(t.Config)) // Run looks at ctx
	}
	return t.Run(ctx, t)
}

var errBehind = errors.New("it is a replica, so the task waits for it")

// RetryPolicy implements capture.Sessions. After an error of the dump, the next session finds out whether log is missing.
func (t *task) RetryPolicy(err error) capture.RetryPolicy {
	switch {
	case errors.Is(err, errBehind):
		return capture.RetryForever
	case temporary(err), errorNumber(err) == badLog, errors.Is(err, errPurged):
		return capture.Retry
	}
	return capture.GiveUp
}

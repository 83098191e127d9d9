package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// The settings that a Task reads.
var (
	MaxRetries = connect.Optional("errors.max.retries", -1,
		"How many times in a row the task reconnects after a temporary error before it fails. -1: no limit.", connect.AtLeast(-1))
	RetryWait = connect.Optional("retriable.restart.connector.wait.ms", 10*time.Second,
		"The maximum backoff before the task connects again.", connect.AtLeast(1))
	OnFailure = connect.Optional("event.processing.failure.handling.mode", "fail",
		"Whether a row that cannot be converted fails the task. Otherwise the status counts it as skipped; warn also logs it.",
		connect.AnyCase("fail", "warn", "skip", "ignore"))
	PollInterval = connect.Optional("poll.interval.ms", 500*time.Millisecond,
		"How long the worker waits for a batch before it asks again. It delays no record.", connect.AtLeast(1))
)

// Task is the state of a CDC source task that is kept across sessions. It passes the batches of the sessions to Poll.
type Task struct {
	Host      *connect.SourceContext
	Config    connect.Config
	Partition *connect.Partition

	// Only the goroutine of the sessions uses these.
	Warnings Warnings
	Handed   connect.Fields       // the position of the last batch that Poll took; at first the stored one
	Memory   *connect.Reservation // covers the large rows of the next batch
	Refusal  string               // a finding about the last request for a snapshot, or ""
	Lineage  *Lineage             // nil unless the connector hides something
	failures int                  // of sessions, in a row

	lag     lag
	batches chan batch
	polled  *connect.Reservation // of the batch that Poll returned last
}

type batch struct {
	records []connect.SourceRecord
	memory  *connect.Reservation
}

// NewTask returns a task whose position is stored under a partition.
func NewTask(c connect.Config, host *connect.SourceContext, partition connect.Fields) *Task {
	t := &Task{Host: host, Config: c, Partition: host.Partition(partition), Memory: host.NewReservation(), batches: make(chan batch)}
	t.Warnings, t.Handed = Warnings{host.Log.Handler(), map[string]slog.Record{}}, t.Partition.Stored()
	if t.Handed["incremental_snapshot_collections"] != nil {
		t.Refuse("Debezium had not finished an incremental snapshot; send its signal again")
	}
	return t
}

// LoadLineage reads the task's Lineage, and gives it to the frame. system is that of connect.Facts.
func (t *Task) LoadLineage(ctx context.Context, frame *envelope.Frame, system string) (err error) {
	if t.Lineage, err = LoadLineage(ctx, t.Config, frame, system); err != nil || t.Lineage != nil {
		return err
	}
	return forgetLineage(ctx, system)
}

// Poll implements connect.SourceTask.
func (t *Task) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	t.polled.Release()
	t.polled = nil
	select {
	case b := <-t.batches:
		t.polled = b.memory
		return b.records, nil
	case <-time.After(PollInterval.Get(t.Config)):
		return nil, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Hand waits until Poll has taken some records, which may be none, and the position after them. It calls waiting each second.
func (t *Task) Hand(ctx context.Context, records []connect.SourceRecord, at connect.Fields, waiting func(waited time.Duration)) error {
	if err := t.Lineage.Flush(ctx); err != nil {
		return err
	}
	if len(records) > 0 {
		t.Succeeded()
	} else {
		records = append(records, connect.SourceRecord{}) // without a topic, it only moves the position
	}
	for i := range records {
		records[i].From = t.Partition
	}
	records[len(records)-1].At = at
	b := batch{records: records}
	if t.Memory.Bytes() > 0 {
		b.memory, t.Memory = t.Memory, t.Host.NewReservation()
	}
	for began := time.Now(); ; {
		select {
		case <-time.After(time.Second):
			waiting(time.Since(began))
		case t.batches <- b:
			t.Handed = at
			return nil
		case <-ctx.Done():
			b.memory.Release()
			return ctx.Err()
		}
	}
}

// Sessions is the part of a task that knows the database.
type Sessions interface {
	// Session connects and works. Without an error, the next session begins after the pause.
	Session(ctx context.Context) (pause time.Duration, err error)
	// RetryPolicy classifies the error of a session.
	RetryPolicy(err error) RetryPolicy
}

// RetryPolicy says whether a failed session is retried.
type RetryPolicy int

// The retry policies.
const (
	GiveUp       RetryPolicy = iota
	Retry                    // up to errors.max.retries times
	RetryForever             // without a limit
)

// Run runs sessions until ctx ends, or one fails for good.
func (t *Task) Run(ctx context.Context, db Sessions) error {
	pauses := retry.Between(min(100*time.Millisecond, RetryWait.Get(t.Config)), RetryWait.Get(t.Config))
	for ctx.Err() == nil {
		pause, err := db.Session(ctx)
		t.Memory.Release()
		if err != nil && ctx.Err() == nil {
			t.failures++
			if t.failures == 1 {
				pauses.Reset()
			}
			policy, limit := db.RetryPolicy(err), MaxRetries.Get(t.Config)
			if policy == GiveUp || policy == Retry && limit >= 0 && t.failures > limit {
				return err
			}
			pause = pauses.Next()
			t.Host.Report(connect.Report{})
			t.Host.Retrying(err)
			t.Host.Event("the task connects again", "after", pause, "error", err)
		}
		_ = retry.Sleep(ctx, pause) // the loop looks at ctx
	}
	return nil
}

// Succeeded ends a series of failures.
func (t *Task) Succeeded() {
	if t.failures > 0 {
		t.failures = 0
		t.Host.Retrying(nil)
	}
}

// Warn writes to the worker's log and to the task's events. Any goroutine may call it.
func (t *Task) Warn(what string, args ...any) {
	// Verdict: harmless.
	t.Host.Log.Warn(what, args...)
	t.Host.Event(what, args...)
}

// Refuse reports that the task rejects a snapshot request. It does not fail the task, since each restart would read that request again.
func (t *Task) Refuse(format string, args ...any) {
	t.Refusal = fmt.Sprintf(format, args...) + "."
	// Verdict: harmless.
	t.Warn(t.Refusal)
}

// BadRow is the error of a row that cannot become a record.
type BadRow struct{ Err error }

func (b BadRow) Error() string { return b.Err.Error() }
func (b BadRow) Unwrap() error { return b.Err }

// sizeError has the class connect.ErrTooLarge, so the worker does not restart the task for it.
type sizeError string

func (e sizeError) Error() string { return string(e) }
func (e sizeError) Unwrap() error { return connect.ErrTooLarge }

// TooLarge returns the error of a row or a message that can never be read whole.
func TooLarge(format string, args ...any) error {
	return BadRow{Err: sizeError(fmt.Sprintf(format, args...))}
}

// Tolerate returns nil for a BadRow that the settings allow to skip.
func (t *Task) Tolerate(err error) error {
	if _, bad := errors.AsType[BadRow](err); !bad || OnFailure.Get(t.Config) == "fail" {
		return err
	}
	if OnFailure.Get(t.Config) == "warn" {
		// Verdict: setting event.processing.failure.handling.mode: The default fails the task.
		t.Warn("skipping a row that cannot be converted, because event.processing.failure.handling.mode=warn", "error", err)
	}
	// Verdict: setting event.processing.failure.handling.mode: The default fails the task.
	t.Host.ReportLoss(connect.Loss{Subject: t.Host.Connector, Cause: "skipped rows", Text: "The connector has skipped rows that it cannot " +
		"convert, as event.processing.failure.handling.mode says. With warn, the worker's log names them.", Expected: true})
	// Verdict: setting event.processing.failure.handling.mode: The default fails the task.
	t.Host.Skipped(1, "as event.processing.failure.handling.mode says")
	return nil
}

// Every calls f in a goroutine after each pause. stop ends f's context and waits for it.
func Every(ctx context.Context, pause time.Duration, f func(context.Context)) (stop func()) {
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

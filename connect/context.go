package connect

import (
	"context"
	"log/slog"
)

// TaskContext is what every task gets from its worker. Its methods may be called from any goroutine.
type TaskContext struct {
	Log       *slog.Logger
	Connector string // its name
	Task      int    // 0 for the first

	host TaskHost
}

// Go runs f in a goroutine that ends with the task: ctx ends when the task must stop, and the worker waits for f. An error or a panic
// of f fails this task only; a panic in a goroutine started with a go statement ends the whole process.
func (t *TaskContext) Go(what string, f func(ctx context.Context) error) { t.host.Go(what, f) }

// Event notes what happened, for `millrace connect explain`: a sentence, and attributes as for slog.
func (t *TaskContext) Event(what string, args ...any) { t.host.Event(what, args...) }

// Retrying says why the task repeats an operation by itself, and with nil that the operation has succeeded. The status of the task shows
// a failure that lasts. An error that the task returns with [Retry] needs no call.
func (t *TaskContext) Retrying(err error) {
	if h, ok := t.host.(interface{ Retrying(error) }); ok {
		h.Retrying(err)
	}
}

// Skipped counts records that the task has given up without [SinkContext.Reject], for its status. why is one of a few constant texts,
// such as "as drop.invalid.message says". In a sink it also raises a lasting finding.
func (t *TaskContext) Skipped(records int, why string) {
	if h, ok := t.host.(interface{ Skipped(int, string) }); ok {
		// Verdict: harmless.
		h.Skipped(records, why)
	}
}

// SourceContext is what a source task gets from its worker.
type SourceContext struct {
	TaskContext
	host SourceHost
}

// Partition returns the handle of one part of the source, with its stored position.
func (t *SourceContext) Partition(fields Fields) *Partition { return t.host.Partition(fields) }

// Partitions returns the handles of all parts of the source that have a stored position, those of the connector's other tasks included.
// It is for a source that cannot name its parts in advance, such as files that may have been deleted while no task ran.
func (t *SourceContext) Partitions() []*Partition {
	if h, ok := t.host.(interface{ Partitions() []*Partition }); ok {
		return h.Partitions()
	}
	return nil
}

// Forget removes the stored position of a part that no longer exists. It acts after the records that Poll has returned and is about to return.
// A [Committer] gets a nil position for it.
func (t *SourceContext) Forget(p *Partition) {
	if h, ok := t.host.(interface{ Forget(*Partition) }); ok {
		h.Forget(p)
	}
}

// RequestCommit asks for positions to be stored soon, not only at the next offset.flush.interval.ms. It does not end a transaction.
func (t *SourceContext) RequestCommit() {
	if h, ok := t.host.(interface{ RequestCommit() }); ok {
		h.RequestCommit()
	}
}

// LimitInFlight is [Source.InFlightBytes] for one task, whose limit depends on its configuration. The lowest limit applies, and 0 sets none.
func (t *SourceContext) LimitInFlight(bytes int64) {
	if h, ok := t.host.(interface{ LimitInFlight(int64) }); ok {
		h.LimitInFlight(bytes)
	}
}

// Transactional reports whether the worker writes records and positions in one transaction. Otherwise Kafka may have records from
// beyond the stored position.
func (t *SourceContext) Transactional() bool {
	h, ok := t.host.(interface{ Transactional() bool })
	return ok && h.Transactional()
}

// Commit ends the transaction after the records that Poll has returned and is about to return. For transaction.boundary=connector.
func (t *SourceContext) Commit() { t.host.Commit() }

// Abort drops the records of the current transaction, also those that Poll is about to return. Their positions count as passed.
func (t *SourceContext) Abort() { t.host.Abort() }

// SinkContext is what a sink task gets from its worker.
type SinkContext struct {
	TaskContext
	host SinkHost
}

// Done reports that a record is stored. Each record counts once, whatever the order.
func (t *SinkContext) Done(m Mark) { t.host.Done(m) }

// DoneThrough reports that a record is stored, and all that were put before it from its partition.
func (t *SinkContext) DoneThrough(m Mark) { t.host.DoneThrough(m) }

// Reject hands a record that cannot be stored to the dead-letter queue, or leaves it out, as errors.tolerance says; its record is then
// done. It returns the error that must fail the task if errors are not tolerated.
func (t *SinkContext) Reject(m Mark, err error) error { return t.host.Reject(m, err) }

// Hold says that the task has taken over a record, and all that were put before it from its partition, and will report them when they are stored,
// perhaps much later. They no longer count in the memory that the worker gives to the task, no rebalance waits for them, and they cannot be
// rejected any more. For an Async sink that gathers records, such as one that writes large files.
func (t *SinkContext) Hold(m Mark) {
	if h, ok := t.host.(interface{ Hold(Mark) }); ok { // a host of before
		h.Hold(m)
	}
}

// Replaced reports whether the topic of a partition was deleted and created again after the task got records of it. No task gets
// these records again, so one that holds them stores them in Revoked.
func (t *SinkContext) Replaced(tp TopicPartition) bool {
	h, ok := t.host.(interface{ Replaced(TopicPartition) bool })
	return ok && h.Replaced(tp)
}

// PartitionCount asks the cluster how many partitions a topic has, those of other tasks included. It is for use in Put.
// The result is 0 if the host cannot tell.
func (t *SinkContext) PartitionCount(ctx context.Context, topic string) (int, error) {
	if h, ok := t.host.(interface {
		PartitionCount(context.Context, string) (int, error)
	}); ok {
		return h.PartitionCount(ctx, topic)
	}
	return 0, nil
}

// PartitionLog says what a partition has. An offset that its leader has not told is -1, and an unknown id is "".
type PartitionLog struct {
	TopicID    string // as [Mark.TopicID] has it
	Start, End int64
}

// Logs asks the cluster about partitions. A sink that stores offsets with its data compares them with the result.
func (t *SinkContext) Logs(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]PartitionLog, error) {
	if h, ok := t.host.(interface {
		Logs(context.Context, []TopicPartition) (map[TopicPartition]PartitionLog, error)
	}); ok {
		return h.Logs(ctx, partitions)
	}
	logs := map[TopicPartition]PartitionLog{}
	for _, tp := range partitions {
		logs[tp] = PartitionLog{Start: -1, End: -1}
	}
	return logs, nil
}

// AwaitRejections returns when the dead-letter queue has all records that were rejected so far, and all losses are stored. A sink that
// stores offsets with its data calls it first, as the worker does before its own commits. Otherwise a crash could lose such a record.
func (t *SinkContext) AwaitRejections(ctx context.Context) error {
	if h, ok := t.host.(interface{ AwaitRejections(context.Context) error }); ok {
		return h.AwaitRejections(ctx)
	}
	return nil
}

// Confirm returns nil if the task still has its partitions, and otherwise an error of [Retry]. A task calls it before a write that
// could replace newer data: after a pause of its process, or without a connection to the brokers, Revoked comes too late.
// Each call asks the group's coordinator. After the error, Put must return, so that Revoked can come. A task that queues records
// checks them against Revoked after the call, since it may have joined its group again.
func (t *SinkContext) Confirm(ctx context.Context) error {
	if h, ok := t.host.(interface{ Confirm(context.Context) error }); ok {
		return h.Confirm(ctx)
	}
	return nil
}

// Rewind moves the task to this offset, forward or back.
func (t *SinkContext) Rewind(tp TopicPartition, offset int64) { t.host.Rewind(tp, offset) }

// Pause keeps records of these partitions from coming until Resume.
func (t *SinkContext) Pause(partitions ...TopicPartition) { t.host.Pause(partitions...) }

// Resume lets records of these partitions come again.
func (t *SinkContext) Resume(partitions ...TopicPartition) { t.host.Resume(partitions...) }

// RequestCommit asks for offsets to be committed soon, not only at the next offset.flush.interval.ms.
func (t *SinkContext) RequestCommit() { t.host.RequestCommit() }

// TaskHost is implemented by what runs tasks: the worker, and package connecttest. For its optional method see [ReservationHost].
type TaskHost interface {
	Go(what string, f func(ctx context.Context) error)
	Event(what string, args ...any)
}

// SourceHost is the part of a worker behind a [SourceContext]. The methods Partitions, Forget, RequestCommit and LimitInFlight are optional.
type SourceHost interface {
	TaskHost
	Partition(Fields) *Partition
	Commit()
	Abort()
}

// SinkHost is the part of a worker behind a [SinkContext].
type SinkHost interface {
	TaskHost
	Done(Mark)
	DoneThrough(Mark)
	Reject(Mark, error) error
	Rewind(TopicPartition, int64)
	Pause(...TopicPartition)
	Resume(...TopicPartition)
	RequestCommit()
}

// NewSourceContext is for what runs tasks.
func NewSourceContext(log *slog.Logger, connector string, task int, host SourceHost) *SourceContext {
	return &SourceContext{TaskContext{log, connector, task, host}, host}
}

// NewSinkContext is for what runs tasks.
func NewSinkContext(log *slog.Logger, connector string, task int, host SinkHost) *SinkContext {
	return &SinkContext{TaskContext{log, connector, task, host}, host}
}

package connect

import "context"

// Source describes a connector that copies data into Kafka.
type Source struct {
	Class, Version, Doc string
	Aliases             []string // the names of the equivalent Java connectors
	Config              ConfigDef

	// Validate finds errors that the checks of individual keys cannot. It is called only if those checks have passed. May be nil.
	Validate func(ctx context.Context, c Config) []KeyError
	// Plan returns the configuration of each task, at most max. Nil: one task with the connector's configuration.
	// It must change nothing: the worker also calls it to preview a configuration.
	Plan func(ctx context.Context, c Config, max int) ([]Config, error)
	// Watch runs concurrently with the tasks until ctx ends, and calls replan when Plan would return a new result. May be nil.
	Watch func(ctx context.Context, c Config, replan func()) error
	// Open starts a task. ctx ends when the task must stop.
	Open func(ctx context.Context, c Config, t *SourceContext) (SourceTask, error)
	// CheckOffsets refuses positions that a user wants to set (PATCH /connectors/NAME/offsets); a nil position is removed. May be nil:
	// any position is taken.
	CheckOffsets func(c Config, at map[*Partition]Fields) error
	// ExactlyOnce reports whether a stored position always leads to the same next records. Nil: it does not.
	ExactlyOnce func(c Config) bool
	// NoBoundaries says that tasks never call [SourceContext.Commit]. A worker with exactly-once support then refuses
	// transaction.boundary=connector, with which no transaction would end.
	NoBoundaries bool
	// NeverWaits says that Poll does not wait for new records, but returns io.EOF if there are none. The worker then reports a call
	// that lasts as a task that is stalled.
	NeverWaits bool
	// InFlightBytes lowers how much of a task's records may wait for Kafka's acknowledgement before the next Poll, for a source that reads
	// faster than Kafka writes. 0: the task's share of the worker's memory.budget.bytes.
	InFlightBytes int64
	// Probe asks the other system whether a new or changed configuration can run, after all other checks have passed. It is not called
	// when a worker starts with a configuration, because the other system may be down then. May be nil.
	Probe func(ctx context.Context, c Config) []KeyError
	// Describe says in sentences what a valid configuration would do in the other system, for a user who asks for that with the
	// validation. It changes nothing. May be nil.
	Describe func(ctx context.Context, c Config) ([]string, error)
	// Inspect reports what the connector holds in the other system. The worker calls it about twice a minute, also while the connector
	// is paused or stopped and while its tasks have failed. May be nil.
	Inspect func(ctx context.Context, c Config) (Report, error)
	// InspectStored takes the place of Inspect in a source whose report depends on its stored positions. stored returns the position
	// under a partition, or nil. May be nil.
	InspectStored func(ctx context.Context, c Config, stored func(partition Fields) Fields) (Report, error)
}

// Sink describes a connector that copies data out of Kafka. See [Source] for the fields that both have.
type Sink struct {
	Class, Version, Doc string
	Aliases             []string
	Config              ConfigDef

	Validate func(ctx context.Context, c Config) []KeyError
	Plan     func(ctx context.Context, c Config, max int) ([]Config, error) // nil: max times the same configuration
	Watch    func(ctx context.Context, c Config, replan func()) error
	Open     func(ctx context.Context, c Config, t *SinkContext) (SinkTask, error)
	// CheckOffsets refuses offsets that a user wants to set; -1 removes an offset.
	CheckOffsets func(c Config, at map[TopicPartition]int64) error
	// Async: Put may return before the records are stored, and the task reports each with Done, DoneThrough or Reject.
	Async bool
	// Parts: the task writes the [Record.Parts] of a record, and reports the record only when it has finished all of them.
	Parts bool
}

// SourceTask reads from somewhere. All calls come from one goroutine, in order.
type SourceTask interface {
	// Poll returns the next records. It may wait for some, until ctx ends. io.EOF, with or without records: there is nothing more for
	// now, and the worker asks again a little later.
	Poll(ctx context.Context) ([]SourceRecord, error)
}

// SinkTask writes to somewhere. All calls come from one goroutine, in order.
type SinkTask interface {
	// Put takes the next records. Nil: all are stored, unless the sink is Async. After Retry(err) the worker calls Put again with those
	// that were not reported as done. The task may keep the slice only until Put returns; the records and their values may stay.
	Put(ctx context.Context, records []SinkRecord) error
}

// Delivery says what became of one source record.
type Delivery struct {
	Record  *SourceRecord
	Dropped bool // a transform or errors.tolerance left it out: it is not in Kafka
	Mark    Mark // where it is in Kafka, if it was not dropped
}

// Deliverer is a source task that wants to know which records are in Kafka, in the order in which they were polled.
type Deliverer interface {
	Delivered(ctx context.Context, done []Delivery) error
}

// Committer is a source task that wants to know which positions are stored: the source may forget what lies before them.
type Committer interface {
	Committed(ctx context.Context, at map[*Partition]Fields) error
}

// Flusher is a sink task that keeps records beyond Put although the sink is not Async: offsets are committed only after Flush.
type Flusher interface {
	Flush(ctx context.Context) error
}

// Assignee is a sink task that wants to know its partitions. Assigned comes before their first records, and is the place to call
// [SinkContext.Rewind] for a sink that stores offsets with its data. Before Revoked, what was done is committed; lost: it could not
// be, since another task may have the partitions already.
type Assignee interface {
	Assigned(ctx context.Context, partitions []TopicPartition) error
	Revoked(ctx context.Context, partitions []TopicPartition, lost bool) error
}

// RawHeader is a header as Kafka stores it.
type RawHeader struct {
	Key   string
	Value []byte
}

// Converter turns the bytes of a key, a value or a header into a Datum and back. It may be called from several goroutines.
type Converter interface {
	// Decode may keep data, which does not change any more. An error is that of the record.
	Decode(topic string, h *[]RawHeader, data []byte) (Datum, error)
	// Encode appends to dst, and returns nil for a record that has none (a tombstone). Either may use the headers of the record, as the
	// registry's newer ids do; h is nil when a header is converted.
	Encode(dst []byte, topic string, h *[]RawHeader, d Datum) ([]byte, error)
}

// Use says what a converter is for.
type Use uint8

// A converter is made for one use.
const (
	ForValue Use = iota
	ForKey
	ForHeader
)

// ConverterClass describes a kind of converter. Its keys come without "key.converter." before them.
type ConverterClass struct {
	Class, Version, Doc string
	Aliases             []string
	Config              ConfigDef
	New                 func(c Config, use Use) (Converter, error)
}

// Transform changes records one by one, on their way to a converter or to a sink. It may be a [Counter], and an [io.Closer] that is closed
// when its task ends.
type Transform interface {
	// Apply changes r in place. Values are immutable: a transform makes new ones. keep false leaves the record out.
	Apply(r *Record) (keep bool, err error)
}

// Counter is a transform that counts what it does, for `millrace connect explain` and for metrics.
type Counter interface {
	// Counts returns the counts since the transform was made, by name. It may be called from any goroutine, also during Apply.
	Counts() map[string]int64
}

// TransformClass describes a kind of transform. Its keys come without "transforms.NAME." before them.
type TransformClass struct {
	Class, Version, Doc string
	Aliases             []string
	Config              ConfigDef
	New                 func(c Config) (Transform, error)
}

// Predicate decides whether a transform is applied to a record.
type Predicate func(r *Record) bool

// PredicateClass describes a kind of predicate. Its keys come without "predicates.NAME." before them.
type PredicateClass struct {
	Class, Version, Doc string
	Aliases             []string
	Config              ConfigDef
	New                 func(c Config) (Predicate, error)
}

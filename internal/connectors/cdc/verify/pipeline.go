// Package verify is the worker's side of `millrace capture verify`: it runs the steps of package rowdiff on both databases.
package verify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mysql"
	"github.com/millrace-io/millrace/internal/connectors/cdc/postgres"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Pipeline is a CDC source connector and the sink connector whose tables are compared with the source's.
type Pipeline struct {
	SourceClass, SinkClass string
	Source, Sink           connect.Config
	SourceChain, SinkChain []plugin.Step
	Kafka                  Kafka
	SinkName               string
	Feeds                  jdbc.Feeds
	Pool                   *Pool
	// CheckWithheld is task.Sink.CheckWithheld. It keeps a repair from writing a hidden column that has been renamed.
	CheckWithheld func(ctx context.Context, original, transformed connect.Record) error
	// Hiding returns what the sink masks or excludes in a topic. The topic's name is the one from before the source's transforms.
	Hiding func(topic string) capture.Sink
	// SinkFailed says that a task of the sink has failed. It prevents a deadlock: 1. a stale row violates a constraint and fails the task, 2. the
	// repair that would remove the row waits for that task.
	SinkFailed bool
	// PausedTopics are those that findings pause in the sink. For their tables it counts as failed.
	PausedTopics []string
}

// Kafka is the worker's access to the topics and offsets between the two connectors.
type Kafka interface {
	// SourceOffset returns the source's committed offset, or nil.
	SourceOffset(partition connect.Fields) connect.Fields
	// Topics returns the existing topics that the sink consumes.
	Topics(ctx context.Context) ([]string, error)
	// Consumes reports whether the sink subscribes to a topic.
	Consumes(topic string) bool
	// Ends returns the end offsets of the partitions of a topic that have records.
	Ends(ctx context.Context, topic string) (map[int32]int64, error)
	// Consumed reports whether the sink has committed these offsets.
	Consumed(ctx context.Context, topic string, ends map[int32]int64) (bool, error)
}

// Refusal is the error of a request that cannot succeed.
type Refusal string

func (r Refusal) Error() string { return string(r) }

var readers = map[string]func(context.Context, connect.Config, capture.Offsets) (capture.TableReader, error){
	postgres.Source.Class: postgres.NewTableReader, mysql.Source.Class: mysql.NewTableReader, mysql.MariaDBSource.Class: mysql.NewTableReader,
}

// writesSchemaChanges reports whether the source writes DDL to the topic that topic.prefix names.
func (p *Pipeline) writesSchemaChanges() bool {
	setting, _ := p.Source.Lookup("include.schema.changes")
	return p.SourceClass != postgres.Source.Class && !strings.EqualFold(strings.TrimSpace(setting), "false")
}

// session is the state of one request.
type session struct {
	*Pipeline
	rowdiff.Request
	ctx context.Context
	*connections
}

// Do runs a step.
func (p *Pipeline) Do(ctx context.Context, request rowdiff.Request) (none rowdiff.Response, err error) {
	switch {
	case readers[p.SourceClass] == nil:
		return none, Refusal("the source connector does not capture changes")
	case p.SinkClass != jdbc.DebeziumSink.Class:
		return none, Refusal("the class of the sink must be " + jdbc.DebeziumSink.Class)
	case request.Rows < 0 || max(request.Rows, len(request.Suspects)) > rowdiff.MaxRows:
		return none, Refusal(fmt.Sprintf("a request has at most %d rows", rowdiff.MaxRows))
	}
	request.Rows = max(request.Rows, 1)
	key := fmt.Sprintf("%q %q %q %q", p.Source.Map(), p.Sink.Map(), request.Table, request.Step)
	return p.Pool.run(ctx, key, request, p.connect, func(c *connections) (rowdiff.Response, error) {
		s := &session{Pipeline: p, Request: request, ctx: ctx, connections: c}
		if s.Step == rowdiff.Plan {
			return s.plan()
		}
		return s.onTable()
	})
}

// connect returns connections that outlast ctx.
func (p *Pipeline) connect(ctx context.Context) (*connections, error) {
	auditor, err := jdbc.NewAuditor(p.Sink)
	if err != nil {
		return nil, err
	}
	sessionCtx, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, interrupt)()
	reader, err := readers[p.SourceClass](sessionCtx, p.Source, p.Kafka.SourceOffset)
	if err != nil {
		interrupt()
		auditor.Close()
		return nil, err
	}
	return &connections{reader: reader, auditor: auditor, opened: time.Now(), interrupt: interrupt, close: func() {
		reader.Close()
		auditor.Close()
		interrupt()
	}}, nil
}

func (s *session) onTable() (none rowdiff.Response, _ error) {
	if !slices.Contains(s.reader.Tables(), s.Table) {
		return none, Refusal("the table " + s.Table + " is not captured")
	}
	r, err := s.routeOf(s.Table)
	switch {
	case err != nil:
		return none, err
	case r.Refusal != "":
		return none, Refusal(r.Refusal)
	case !s.Kafka.Consumes(r.Topic):
		return none, Refusal("the sink does not consume the topic " + r.Topic)
	case s.Step == rowdiff.Await:
		return s.await(r.Topic)
	}
	width := len(r.sample.Key.StructFields())
	if s.After != nil && len(s.After) != width || slices.ContainsFunc(s.Suspects, func(d rowdiff.Difference) bool { return len(d.Key) != width }) {
		return none, Refusal(fmt.Sprintf("the key of %s now has %d columns", s.Table, width))
	}
	if err := s.auditor.Open(s.ctx, r.sample); err != nil {
		return none, err
	}
	switch s.Step {
	case rowdiff.ScanSink:
		return s.scanSink()
	case rowdiff.ScanSource:
		return s.scanSource()
	case rowdiff.Check, rowdiff.Repair:
		return s.check(r)
	}
	return none, Refusal(fmt.Sprintf("there is no step %q", s.Step))
}

// await advances the barrier of a request as far as the pipeline has come.
func (s *session) await(topic string) (out rowdiff.Response, err error) {
	out.Barrier = s.Barrier
	b := &out.Barrier
	if b.Position == "" {
		if b.Position, err = s.reader.LogEnd(); err != nil {
			return out, err
		}
	}
	if b.Ends == nil {
		offset := s.sourceOffset()
		if offset == nil {
			return out, nil
		}
		if covered, err := s.reader.Covers(offset, b.Position, s.Table); err != nil || !covered {
			return out, err
		}
		if b.Ends, err = s.Kafka.Ends(s.ctx, topic); err != nil {
			return out, err
		}
	}
	b.Passed, err = s.Kafka.Consumed(s.ctx, topic, b.Ends)
	b.SinkFailed = !b.Passed && (b.SinkFailed || s.SinkFailed || slices.Contains(s.PausedTopics, topic))
	return out, err
}

func (s *session) sourceOffset() connect.Fields {
	return s.Kafka.SourceOffset(connect.Fields{"server": envelope.TopicPrefix.Get(s.Source)})
}

// Package verify is the worker's side of `millrace capture verify`: it runs the steps of package rowdiff on both databases.
package verify

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture"
	"github.com/millrace-io/millrace/connect/internal/capture/mysql"
	"github.com/millrace-io/millrace/connect/internal/capture/postgres"
	"github.com/millrace-io/millrace/connect/internal/envelope"
	"github.com/millrace-io/millrace/connect/internal/jdbc"
	"github.com/millrace-io/millrace/connect/internal/plugin"
	"github.com/millrace-io/millrace/internal/client/rowdiff"
)

// Pipeline is a source connector that captures changes, and a sink connector.
type Pipeline struct {
	SourceClass, SinkClass string
	Source, Sink           connect.Config
	SourceChain, SinkChain []plugin.Step
	Kafka                  Kafka
	SinkName               string
	Feeds                  jdbc.Feeds
}

// Kafka is what the worker knows about the way between the two connectors.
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

var readers = map[string]func(context.Context, connect.Config) (capture.TableReader, error){
	postgres.Source.Class: postgres.NewTableReader, mysql.Source.Class: mysql.NewTableReader, mysql.MariaDBSource.Class: mysql.NewTableReader,
}

// session is the work of one request.
type session struct {
	*Pipeline
	rowdiff.Request
	ctx     context.Context
	reader  capture.TableReader
	auditor *jdbc.Auditor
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
	s := &session{Pipeline: p, Request: request, ctx: ctx}
	s.Rows = max(s.Rows, 1)
	if s.auditor, err = jdbc.NewAuditor(p.Sink); err != nil {
		return none, err
	}
	defer s.auditor.Close()
	if s.reader, err = readers[p.SourceClass](ctx, p.Source); err != nil {
		return none, err
	}
	defer s.reader.Close()
	if s.Step == rowdiff.Plan {
		return s.plan()
	}
	return s.onTable()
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
		return s.check()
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
		offset := s.Kafka.SourceOffset(connect.Fields{"server": envelope.TopicPrefix.Get(s.Source)})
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
	return out, err
}

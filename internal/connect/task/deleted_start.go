package task

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// checkStart examines the first record of an assigned partition, before its transforms. It reports a loss if the sink starts in a CDC topic whose
// oldest records have been deleted, because the sink never gets the rows that have not changed since then.
//
// A group with a committed offset has either read the oldest records, or was told to skip them by auto.offset.reset or by a user.
func (r *sink) checkStart(ctx context.Context, p *sinkPartition, first *connect.SinkRecord) {
	p.begun = !first.Value.IsNull() || len(first.Headers) > 0 // a bare tombstone does not show what the topic holds
	tp := kafka.TopicPartition(p.from)
	if first.Mark.Offset() == 0 || !isCapturedRow(&first.Record) {
		return
	}
	if at, _ := r.consumer.Cursor(tp); at.Stored.Known() {
		return
	}
	// Compaction and transaction markers also leave offsets without a record. A leader that does not answer proves nothing.
	leaders := offsets.Leaders{Client: r.consumer.Client(), Timeout: backlogTimeout}
	starts, _ := leaders.List(ctx, []kafka.TopicPartition{tp}, kafka.TimestampEarliest)
	if start, listed := starts[tp]; listed && start == 0 || ctx.Err() != nil {
		return
	}
	// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
	r.Losses.Report(connect.Loss{Subject: tp.Topic, Cause: "deleted start", Text: fmt.Sprintf("Rows of %s are missing in the sink, "+
		"unless the topic still has a complete snapshot. The sink began after the topic's first records had been deleted, so it does "+
		"not get the rows that have not changed since. If the table was copied after that deletion, none are missing. Otherwise "+
		"run `millrace capture copy` for the table, which sends all rows again to every consumer of the topic, "+
		"or `millrace capture verify --repair` for a JDBC sink.", tp.Topic)})
}

// isCapturedRow reports whether a record is a change event, with or without a schema, or a row that a source's transform has taken out of
// one. EventRouter adds the header id to the events of an outbox, which are no state of a table.
func isCapturedRow(r *connect.Record) bool {
	_, hasAfter := r.Value.Field("after")
	source, _ := r.Value.Field("source")
	if _, hasConnector := source.Field("connector"); hasAfter && hasConnector {
		return true
	}
	return envelope.FieldsIn(r.Headers, "__debezium.context.connectorName") != nil &&
		!slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return h.Key == "id" })
}

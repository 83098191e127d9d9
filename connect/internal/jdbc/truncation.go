package jdbc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// truncation is what the sink knows when it decides about a truncate event.
type truncation struct {
	synthetic  bool // the source has emitted it for a replaced table, so no user has asked for it
	deletes    bool // delete.enabled
	ownTopic   bool // see envelope.HasOwnTopic
	anonymous  bool // the event does not name its connector, so the name of its topic tells nothing
	created    bool // the sink has created the table
	partitions int
	other      OtherWriter
}

// objection returns why the rows must stay, or "". A TRUNCATE statement is applied unless the table is known to be shared, or its
// topic may be. A synthetic event is applied only if all rows are known to come from its table.
func (t truncation) objection() string {
	switch {
	case t.other.Certain:
		return t.other.Reason
	case !t.ownTopic && (t.synthetic || !t.anonymous):
		return "the source has renamed the topic, which may have the rows of other tables"
	case !t.synthetic:
		return ""
	case !t.deletes:
		return "delete.enabled is false"
	case t.partitions > 1:
		return "the topic has several partitions"
	case !t.created:
		return "the sink has not created the table, which may have rows from elsewhere"
	}
	return t.other.Reason
}

// checkTruncation makes the sink ignore a truncate event that could delete rows of others, and raises a finding instead.
// It returns an error for a TRUNCATE statement that has no order with the records of other partitions.
func (s *sink) checkTruncation(ctx context.Context, r *row, record *connect.SinkRecord) (err error) {
	topic, event := record.Mark.TopicPartition().Topic, record.Value.Value
	t := truncation{synthetic: envelope.IsSynthetic(event), deletes: s.mapper.remove, ownTopic: envelope.HasOwnTopic(event, topic)}
	t.anonymous = envelope.OriginOf(event)[0] == ""
	t.partitions, err = s.t.PartitionCount(ctx, topic)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition): // a retry would hold up the task's other topics for ever
		return fmt.Errorf("the topic %s was deleted, so its truncation may be out of order", topic)
	case err != nil:
		return connect.Retry(fmt.Errorf("counting the partitions of %s for a truncation: %w", topic, err))
	case t.partitions > 1 && !t.synthetic:
		return fmt.Errorf("the topic %s has %d partitions, so its truncation could delete newer rows and leave older ones; "+
			"set truncate.enabled=false, let the sink catch up, and delete the rows that the source's table lacks", topic, t.partitions)
	}
	if t.synthetic {
		if t.created, err = s.hasCreated(ctx, r.table); err != nil {
			_ = s.db.hangUp() // the retry connects again
			return connect.Retry(fmt.Errorf("reading the table %s for a truncation: %w", r.table, err))
		}
	}
	if s.feeds != nil {
		t.other = FindOtherWriter(ctx, s.feeds(ctx), s.t.Connector, topic, r.table)
	}
	for _, origin := range s.origins[r.table] {
		if origin != envelope.OriginOf(event) && !t.other.Certain {
			t.other = OtherWriter{"it also has rows of " + strings.Join(origin[:], "."), true}
		}
	}
	objection := t.objection()
	if objection == "" {
		s.t.Log.Info("deleting all rows of a table for a truncate event", "table", r.table, "record", record.Mark.String())
		return nil
	}
	advice := "Delete those that you do not want to keep."
	if t.deletes && t.other.Reason == "" {
		advice = "If all its rows come from that source, " + repairAdvice + "."
	}
	r.action, r.skipped = ignore, "as a truncation could delete rows that must stay"
	s.t.ReportLoss(tableLoss(r, "truncated", "may keep rows of a source table that was truncated or replaced (record %s). "+
		"The sink has not emptied it, because %s. %s", record.Mark, objection, advice))
	return nil
}

func (s *sink) noteOrigin(r *row, event connect.Value) {
	if s.mapper.events == nil || !s.mapper.events.truncate || r.action != store {
		return
	}
	known, origin := s.origins[r.table], envelope.OriginOf(event)
	if len(known) < 2 && origin != (envelope.Origin{}) && !slices.Contains(known, origin) {
		s.origins[r.table] = append(known, origin)
	}
}

// hasCreated reports whether the sink manages the primary key of a table. A missing table has no rows to lose, and counts too.
func (s *sink) hasCreated(ctx context.Context, table string) (bool, error) {
	if err := s.ensureConnected(ctx); err != nil {
		return false, err
	}
	t, err := s.load(ctx, table)
	if err != nil {
		return false, err
	}
	return t.kind == "" || t.managesKey(), nil
}

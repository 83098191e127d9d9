package jdbc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// checkTruncation decides about a truncate event. It never empties a table that is known to be shared. A synthetic event (see
// envelope.IsSynthetic) comes from no user's TRUNCATE, so without tables.exclusive the sink deletes only the rows that its topic has
// delivered. Rows that stay get a finding.
func (s *sink) checkTruncation(ctx context.Context, r *row, record *connect.SinkRecord) error {
	topic, synthetic := record.Mark.TopicPartition().Topic, envelope.IsSynthetic(record.Value.Value)
	partitions, err := s.t.PartitionCount(ctx, topic)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition): // a retry would hold up the task's other topics for ever
		return fmt.Errorf("the topic %s was deleted, so its truncation may be out of order", topic)
	case err != nil:
		return connect.Retry(fmt.Errorf("counting the partitions of %s for a truncation: %w", topic, err))
	case partitions > 1 && !synthetic:
		return fmt.Errorf("the topic %s has %d partitions, so its truncation could delete newer rows and leave older ones; "+
			"set truncate.enabled=false, let the sink catch up, and delete the rows that the source's table lacks", topic, partitions)
	}
	objection, advice := s.sharing(ctx, r.table, record), "Delete those that you do not want to keep."
	if objection == "" && s.mapper.remove {
		advice = "If all its rows come from that source, " + repairAdvice + "."
	}
	switch {
	case objection != "":
	case !synthetic:
		s.t.Log.Info("deleting all rows of a table for a truncate event", "table", r.table, "record", record.Mark.String())
		return nil
	case !s.mapper.remove:
		objection = "delete.enabled is false"
	case partitions > 1:
		objection = "the topic has several partitions"
	case s.exclusive && s.mode == "update":
		objection = "insert.mode=update would not insert the new rows"
	default:
		if objection, err = s.retract(ctx, r.table, record); err != nil {
			return err
		}
		if !s.exclusive {
			advice += " If only this sink writes to its tables, set tables.exclusive=true for future replacements."
		}
	}
	r.action = ignore
	if objection != "" {
		r.skipped = "as a truncation could delete rows that must stay"
		// Verdict: setting delete.enabled truncate.enabled: The JDBC sink deletes nothing unless the user asks for it, and keeps rows that may
		// be another's.
		s.t.ReportLoss(tableLoss(r, "truncated", "may keep rows of a source table that was truncated or replaced (record %s). "+
			"The sink has not emptied it, because %s. %s", record.Mark, objection, advice))
	}
	return nil
}

// sharing returns the evidence that a table also has rows of another source table than that of a truncate event, or "".
func (s *sink) sharing(ctx context.Context, table string, event *connect.SinkRecord) string {
	if !header(event, envelope.SharedHeader).IsNull() {
		return "its topic also gets the changes of another source table"
	}
	for _, origin := range s.origins[table] {
		if origin != envelope.OriginOf(event.Value.Value) {
			return "it also has rows of " + strings.Join(origin[:], ".")
		}
	}
	if s.worker.Feeds != nil {
		if other := FindOtherWriter(ctx, s.worker.Feeds(ctx), s.t.Connector, event.Mark.TopicPartition().Topic, table); other.Certain {
			return other.Reason
		}
	}
	return ""
}

// ownsAllRows reports whether the user has declared a table as the sink's own, and none of the sink's other topics may lead to it.
func (s *sink) ownsAllRows(ctx context.Context, table string, event *connect.SinkRecord) bool {
	if !s.exclusive || s.worker.Feeds == nil {
		return s.exclusive
	}
	own := slices.DeleteFunc(s.worker.Feeds(ctx), func(f Feed) bool { return f.Connector != s.t.Connector })
	return FindOtherWriter(ctx, own, s.t.Connector, event.Mark.TopicPartition().Topic, table).Reason == ""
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

package jdbc

import (
	"context"
	"errors"
	"hash/maphash"
	"iter"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// History returns the records of a partition that precede a mark, the newest first, after the sink's converters and transforms.
// It may end before the oldest one.
type History func(ctx context.Context, before connect.Mark) iter.Seq2[*connect.SinkRecord, error]

// retract deletes the rows that a replaced source table has left in a table, as delete events would. It returns why rows remain, or "".
// Its errors are retriable.
func (s *sink) retract(ctx context.Context, table string, event *connect.SinkRecord) (objection string, _ error) {
	empty, err := s.deleteDelivered(ctx, table, event)
	switch {
	case err == nil && empty:
		return "", nil
	case err == nil:
		return "the recent records of the topic do not show that the remaining rows come from that table", nil
	case errors.Is(err, connect.ErrRetriable), ctx.Err() != nil:
		return "", connect.Retry(err)
	case classify(err) == transient:
		if err := s.retryLater(ctx, err); errors.Is(err, connect.ErrRetriable) || ctx.Err() != nil {
			return "", connect.Retry(err)
		}
	}
	s.t.Event("the rows of a replaced table were not deleted", "table", table, "error", withoutValues(err))
	return "the deletion has failed; the events of the task have the error", nil
}

// deleteDelivered reports whether the table is empty afterwards.
func (s *sink) deleteDelivered(ctx context.Context, table string, event *connect.SinkRecord) (empty bool, _ error) {
	if err := s.ensureConnected(ctx); err != nil {
		return false, err
	}
	t, err := s.load(ctx, table)
	if err != nil || t.kind == "" {
		return err == nil, err
	}
	if s.ownsAllRows(ctx, table, event) {
		s.t.Log.Info("a source table was recreated or replaced by another table, so the JDBC sink is deleting all rows of its target "+
			"table. A new snapshot then delivers the current rows",
			"table", table, "record", event.Mark.String())
		st, _ := s.statement(t, &row{table: table, action: removeAll}, s.mode) // it has no value that could be refused
		return s.deleteBatch(ctx, t, []*statement{st})
	}
	s.t.Log.Info("a source table was recreated or replaced by another table, so the JDBC sink is deleting the rows that came from the "+
		"old table. Other rows of the target table stay. A new snapshot then delivers the current rows",
		"table", table, "record", event.Mark.String())
	var batch []*statement
	for r, err := range s.deliveredRows(ctx, table, event) {
		if err != nil {
			return false, err
		}
		if !s.fitKey(t, r.key()) {
			break
		}
		if st, err := s.deletionIfUnchanged(t, r); err == nil { // or the table cannot have the row
			batch = append(batch, st)
		}
		if len(batch) == batchSize.Get(s.c) {
			if empty, err := s.deleteBatch(ctx, t, batch); empty || err != nil {
				return empty, err
			}
			batch = batch[:0]
		}
	}
	return s.deleteBatch(ctx, t, batch)
}

// deletionIfUnchanged returns a statement that deletes a row only if it has the values of its record. Without that: 1. the sink stores a
// row, 2. an application or another source overwrites it, 3. the first source table is replaced, and the sink deletes their data.
func (s *sink) deletionIfUnchanged(t *target, r *row) (*statement, error) {
	st, err := s.statement(t, &row{table: r.table, action: remove, fields: r.key()}, s.mode)
	if err != nil {
		return nil, err
	}
	conditions := []string{st.tail}
	for _, f := range r.fields[len(r.key()):] {
		column, exists := s.db.column(t, f.name)
		if !exists || f.unavailable || t.columns[column].generated {
			continue
		}
		term, err := s.db.term(st, f, column)
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, s.db.equality(t, column, term))
	}
	st.tail = strings.Join(conditions, " AND ")
	return st, nil
}

func (s *sink) deleteBatch(ctx context.Context, t *target, batch []*statement) (empty bool, _ error) {
	if err := s.commit(ctx, batch); err != nil {
		return false, err
	}
	rows, err := s.db.selectAll(ctx, []*statement{{table: t, head: "SELECT 1 FROM " + t.name + " LIMIT 1"}})
	return err == nil && len(rows) == 0, err
}

// deliveredRows returns the last row of each key before a truncate event, if the event's source table has stored it.
// Another writer may have reused a key since its deletion, or since an earlier truncation.
func (s *sink) deliveredRows(ctx context.Context, table string, event *connect.SinkRecord) iter.Seq2[*row, error] {
	return func(yield func(*row, error) bool) {
		if s.worker.History == nil {
			return
		}
		seen := map[uint64]bool{} // a collision only keeps a row
		var hash maphash.Hash
		for record, err := range s.worker.History(ctx, event.Mark) {
			if err != nil {
				yield(nil, err)
				return
			}
			r, err := s.mapper.row(record)
			if err != nil || r.action == ignore || r.table != table {
				continue
			}
			if r.action == removeAll {
				return
			}
			hash.Reset()
			for _, f := range r.key() {
				hash.WriteString(s.encoder.text(f.schema, f.value))
				hash.WriteByte(0)
			}
			superseded := seen[hash.Sum64()]
			seen[hash.Sum64()] = true
			own := r.action == store && envelope.OriginOf(record.Value.Value) == envelope.OriginOf(event.Value.Value)
			if own && !superseded && !yield(&r, nil) {
				return
			}
		}
	}
}

// fitKey reports whether an earlier key has the columns of a table's primary key, so that it matches at most one row.
// It updates the name of a key column that the sink has renamed since.
func (s *sink) fitKey(t *target, key []field) bool {
	unmatched := t.primaryKey()
	if len(unmatched) != len(key) {
		return false
	}
	var renamed *field
	for i := range key {
		if column, exists := s.db.column(t, key[i].name); exists {
			unmatched = slices.DeleteFunc(unmatched, func(name string) bool { return name == column })
		} else {
			renamed = &key[i]
		}
	}
	if len(unmatched) == 1 && renamed != nil && t.managesKey() {
		renamed.name = unmatched[0]
		return true
	}
	return len(unmatched) == 0
}

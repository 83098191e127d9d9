package jdbc

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// countingWriter has all rows except the missing ones. It notes the ids of the statements of its last transaction.
type countingWriter struct {
	writer
	missing, sent []int64
	roundTrips    int
}

func (w *countingWriter) transact(_ context.Context, f func() error) error {
	w.sent = nil
	return f()
}

func (w *countingWriter) send(_ context.Context, all []*statement) error {
	w.roundTrips++
	for _, st := range all {
		id := st.row.fields[0].value.Int()
		w.sent = append(w.sent, id)
		if !slices.Contains(w.missing, id) {
			st.matched = 1
		}
	}
	return nil
}

func TestUpdatesWithUnchangedValuesShareARoundTrip(t *testing.T) {
	for roundTrips, missing := range map[int][]int64{1: nil, 2: {99}, 6: {10, 50}} {
		s, err := newSink(connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d", "insert.mode", "upsert"), detachedContext())
		if err != nil {
			t.Fatal(err)
		}
		db := &countingWriter{writer: s.db, missing: missing}
		s.db = db
		table := &target{kind: "TABLE", columns: map[string]columnType{"id": {}, "body": {}}}
		var all []*statement
		for id := range int64(100) {
			fields := []field{{name: "id", key: true, value: connect.Int64Value(id)}, {name: "body", unavailable: true}}
			all = append(all, &statement{table: table, row: &row{fields: fields}})
		}
		err = s.commit(t.Context(), all)
		if err != nil || db.roundTrips != roundTrips || len(db.sent) != len(all)+len(missing) || !slices.IsSorted(db.sent) {
			t.Errorf("without the rows %v: %d round trips for the statements %v: %v", missing, db.roundTrips, db.sent, err)
		}
	}
}

// lossCounter is the host of a sink whose findings a test counts.
type lossCounter struct {
	detached
	losses int
}

func (h *lossCounter) ReportLoss(connect.Loss) { h.losses++ }

func TestARowThatBeginsToMatchAFilterIsNotWrittenWithoutAValue(t *testing.T) {
	schema := connect.StructOf("", connect.Field{Name: "id", Schema: connect.Int64Schema}, connect.Field{Name: "body", Schema: connect.StringSchema})
	record := connect.SinkRecord{Record: connect.Record{
		Topic: "t", Value: connect.Struct(schema, connect.Int64Value(1), connect.StringValue(unavailable.Default)),
		Headers: []connect.Header{{Key: envelope.FilteredHeader, Value: connect.String("true")}}}}
	for _, c := range []struct {
		mode               string
		missing            []int64
		fails              bool
		statements, losses int
	}{{"fail", nil, false, 1, 0}, {"fail", []int64{1}, true, 1, 0}, {"skip", []int64{1}, false, 1, 1}, {"write", []int64{1}, false, 2, 1}} {
		host := &lossCounter{}
		s, err := newSink(connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d", "insert.mode", "upsert",
			"pk.mode", "record_value", "pk.fields", "id", "lost.values.handling.mode", c.mode), connect.NewSinkContext(detachedContext().Log, "", 0, host))
		if err != nil {
			t.Fatal(err)
		}
		db := &countingWriter{writer: s.db, missing: c.missing}
		s.db = db
		r, err := s.mapper.row(&record)
		if err != nil {
			t.Fatal(err)
		}
		table := &target{kind: "TABLE", columns: map[string]columnType{"id": {}, "body": {}}}
		err = s.commit(t.Context(), []*statement{{table: table, row: &r}})
		if (err != nil) != c.fails || err != nil && classify(err) != fatal || len(db.sent) != c.statements || host.losses != c.losses {
			t.Errorf("%+v: %d statements and %d findings: %v", c, len(db.sent), host.losses, err)
		}
	}
}

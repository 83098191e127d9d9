package jdbc

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// openQuery is a query whose rows are being read.
type openQuery struct {
	s      *source
	table  *table
	rows   cursor
	fields []resultColumn
	schema *connect.Schema
	order  orderColumns

	// Rows can share a position, and only the last of them may carry it. So each record waits until the next row is read.
	held   *connect.SourceRecord
	heldAt position
}

// orderColumns are the indexes of the columns of a result that give a row's position.
type orderColumns struct {
	times []int
	id    int // -1: none
}

func (l *layout) orderColumns(fields []resultColumn) orderColumns {
	index := func(name string) int {
		return slices.IndexFunc(fields, func(f resultColumn) bool { return f.name == name })
	}
	o := orderColumns{id: index(l.id)}
	for _, name := range l.times {
		o.times = append(o.times, index(name))
	}
	return o
}

func (o orderColumns) position(row [][]byte) (p position) {
	for _, at := range o.times {
		if row[at] != nil {
			p.time = string(row[at])
			break
		}
	}
	switch {
	case o.id < 0:
	case row[o.id] == nil:
		p.idBound = atNullID
	default:
		p.id, p.idBound = string(row[o.id]), atID
	}
	return p
}

// read sends a query. The rows come in text form, as they are asked for.
func (s *source) read(t *table, sql string, args [][]byte) (*openQuery, error) {
	if text := suffix.Get(s.c); text != "" {
		sql += " " + text
	}
	rows, err := s.db.query(t, sql, args)
	if err != nil {
		return nil, err
	}
	r := &openQuery{s: s, table: t, rows: rows}
	if r.fields = rows.columns(); len(r.fields) == 0 {
		_, err := rows.next()
		return nil, err
	}
	var fields []connect.Field
	for _, f := range r.fields {
		schema := f.schema
		if !t.layout.notNull[f.name] {
			schema = schema.Optional()
		}
		if slices.ContainsFunc(fields, func(have connect.Field) bool { return have.Name == f.name }) {
			return nil, errorf(fatal, "two columns have the name %q", f.name)
		}
		fields = append(fields, connect.Field{Name: f.name, Schema: schema})
	}
	r.schema, r.order = connect.StructOf(t.Name, fields...), t.layout.orderColumns(r.fields)
	return r, nil
}

// take returns the next records, and whether there are more. The table's position moves with the records that it returns, even if it also returns an error.
func (r *openQuery) take(maxRecords int) (out []connect.SourceRecord, more bool, err error) {
	for len(out) == 0 || len(out) < maxRecords && !r.s.intake.full() {
		var next *connect.SourceRecord
		var nextAt position
		row, err := r.rows.next()
		if err != nil {
			return out, false, r.s.intake.explain(err, r.afterHeld)
		}
		if row != nil {
			if err := r.s.intake.admit(row); err != nil {
				return out, false, r.s.intake.explain(err, func() string { return r.keyOf(row) })
			}
			if next, err = r.record(row); err != nil {
				return out, false, err
			}
			nextAt = r.order.position(row)
		}
		if r.held != nil {
			if r.held.From != nil && (next == nil || nextAt != r.heldAt) {
				if r.held.At, err = r.table.layout.offset(r.heldAt); err != nil {
					return out, false, err
				}
				r.table.position = r.heldAt
			}
			out = append(out, *r.held)
		}
		if r.held, r.heldAt = next, nextAt; next == nil {
			return out, false, nil
		}
	}
	return out, true, nil
}

func (r *openQuery) record(row [][]byte) (_ *connect.SourceRecord, err error) {
	schema, values := r.schema, make([]connect.Value, len(row))
	var lost []string
	for i, f := range r.schema.Fields() {
		if row[i] != nil {
			if values[i], err = r.fields[i].decode(string(row[i])); err != nil {
				return nil, errorf(fatal, "the column %q%s: %w", f.Name, r.keyOf(row), err)
			}
			if values[i].IsNull() {
				// Verdict: setting zeroDateTimeBehavior: The default fails the task. For a NaN, the record names the column in a header, and
				// sinks stop at it.
				r.s.warnOnce(r.table, r.fields[i].whyNull, "column", f.Name)
				if r.fields[i].nullIsLoss {
					lost = append(lost, f.Name)
				}
			}
		}
		if values[i].IsNull() && !f.Schema.IsOptional() { // see whyNull; or the column has just lost its NOT NULL
			fields := slices.Clone(schema.Fields())
			fields[i].Schema = f.Schema.Optional()
			schema = connect.StructOf(schema.Name(), fields...)
		}
	}
	record := connect.Record{Topic: r.table.topic, Value: connect.Struct(schema, values...)}
	if lost != nil {
		record.Headers = []connect.Header{{Key: envelope.LostHeader, Value: connect.String(strings.Join(lost, ","))}}
	}
	return &connect.SourceRecord{Record: record, From: r.table.from}, nil
}

// keyOf names a row for an error: by its primary key, or else by the columns of its position, or else by its first column.
func (r *openQuery) keyOf(row [][]byte) string {
	l := r.table.layout
	var parts []string
	for i, f := range r.fields {
		ordering := f.name == l.id || slices.Contains(l.times, f.name) || i == 0 && r.table.from == nil
		if slices.Contains(l.key, f.name) || len(l.key) == 0 && ordering {
			parts = append(parts, fmt.Sprintf("%s=%.100q", f.name, row[i]))
		}
	}
	return " of the row with " + strings.Join(parts, ", ")
}

// afterHeld names a row that could not be read, by the position of the one before it.
func (r *openQuery) afterHeld() string {
	at := r.table.position
	if r.held != nil {
		at = r.heldAt
	}
	if positionText := strings.TrimSpace(at.time + " " + at.id); positionText != "" {
		return fmt.Sprintf(" of the row after %.100q", positionText)
	}
	return " of a row"
}

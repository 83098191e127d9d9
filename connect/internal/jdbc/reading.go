package jdbc

import (
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
)

// reading is a query whose rows are being read.
type reading struct {
	s      *source
	table  *table
	rows   *pgconn.ResultReader
	fields []pgconn.FieldDescription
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

func (l *layout) orderColumns(fields []pgconn.FieldDescription) orderColumns {
	index := func(name string) int {
		return slices.IndexFunc(fields, func(f pgconn.FieldDescription) bool { return f.Name == name })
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
		p.place = atNullID
	default:
		p.id, p.place = string(row[o.id]), atID
	}
	return p
}

// query sends a statement that may have text of the user. With readOnly it runs in a read-only transaction, which endQuery ends.
func (s *source) query(sql string, args [][]byte) (*pgconn.ResultReader, error) {
	if s.readOnly {
		if _, err := s.conn.Exec(s.ctx, "BEGIN READ ONLY"); err != nil {
			return nil, err
		}
	}
	return s.conn.PgConn().ExecParams(s.ctx, sql, args, nil, nil, nil), nil
}

func (s *source) endQuery() (err error) {
	if s.readOnly && s.conn.PgConn().TxStatus() != 'I' {
		_, err = s.conn.Exec(s.ctx, "COMMIT")
	}
	return err
}

// read sends a query. The rows come in text form, as they are asked for.
func (s *source) read(t *table, sql string, args [][]byte) (*reading, error) {
	if text := suffix.Get(s.c); text != "" {
		sql += " " + text
	}
	rows, err := s.query(sql, args)
	if err != nil {
		return nil, err
	}
	r := &reading{s: s, table: t, rows: rows}
	if r.fields = r.rows.FieldDescriptions(); len(r.fields) == 0 {
		_, err := r.rows.Close()
		return nil, err
	}
	var fields []connect.Field
	for _, f := range r.fields {
		schema := s.decoder.schema(f.DataTypeOID, f.TypeModifier)
		if !t.layout.notNull[f.Name] {
			schema = schema.Optional()
		}
		if slices.ContainsFunc(fields, func(have connect.Field) bool { return have.Name == f.Name }) {
			return nil, errorf(fatal, "two columns have the name %q", f.Name)
		}
		fields = append(fields, connect.Field{Name: f.Name, Schema: schema})
	}
	r.schema, r.order = connect.StructOf(t.Name, fields...), t.layout.orderColumns(r.fields)
	return r, nil
}

// take returns the next records, and whether there are more. The table's position moves with the records that it returns, also beside an error.
func (r *reading) take(most int) (out []connect.SourceRecord, more bool, err error) {
	for len(out) < most {
		var next *connect.SourceRecord
		var nextAt position
		if r.rows.NextRow() {
			if next, err = r.record(r.rows.Values()); err != nil {
				return out, false, err
			}
			nextAt = r.order.position(r.rows.Values())
		} else if _, err := r.rows.Close(); err != nil {
			return out, false, err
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

func (r *reading) record(row [][]byte) (_ *connect.SourceRecord, err error) {
	schema, values := r.schema, make([]connect.Value, len(row))
	for i, f := range r.schema.Fields() {
		if row[i] != nil {
			if values[i], err = r.s.decoder.value(r.fields[i].DataTypeOID, f.Schema, string(row[i])); err != nil {
				return nil, errorf(fatal, "the column %q: %w", f.Name, err)
			}
			if values[i].IsNull() {
				r.s.warnOnce(r.table, "a NUMERIC is NaN, which a decimal or an integer can't represent; it is sent as null", "column", f.Name)
			}
		}
		if values[i].IsNull() && !f.Schema.IsOptional() { // NaN, or the column has just lost its NOT NULL
			fields := slices.Clone(schema.Fields())
			fields[i].Schema = f.Schema.Optional()
			schema = connect.StructOf(schema.Name(), fields...)
		}
	}
	return &connect.SourceRecord{Record: connect.Record{Topic: r.table.topic, Value: connect.Struct(schema, values...)}, From: r.table.from}, nil
}

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// tableReader implements capture.TableReader.
type tableReader struct {
	*catalog
	format *format
	tables map[string]*listedTable
}

// NewTableReader connects to the database of a connector. The reader ends with ctx.
func NewTableReader(ctx context.Context, c connect.Config, stored capture.Offsets) (capture.TableReader, error) {
	f, err := quietFormat(c)
	if err != nil {
		return nil, err
	}
	if _, err := capture.LoadLineage(ctx, c, f.frame, database.Get(c)); err != nil {
		return nil, err
	}
	if offset := stored.Of(c); offset != nil {
		at, err := parsePosition(offset)
		if err != nil {
			return nil, err
		}
		f.protected = at.Protected
	}
	k, err := dialTask(ctx, c)
	if err != nil {
		return nil, err
	}
	all, err := k.listTables(f.frame)
	if err == nil && f.frame.HidesColumns() {
		err = k.readSightings(all)
	}
	if err != nil {
		k.close()
		return nil, err
	}
	f.hiddenInPartitions = all.streamed().hiddenInPartitions(f.frame)
	r := &tableReader{k, f, map[string]*listedTable{}}
	for _, t := range all.copyable() {
		r.tables[t.String()] = t
	}
	return r, nil
}

func (r *tableReader) Close() { r.close() }

func (r *tableReader) Tables() []string { return slices.Sorted(maps.Keys(r.tables)) }

func (r *tableReader) Sample(name string) (connect.Record, error) {
	d, err := r.define(r.tables[name].relation)
	if err != nil {
		return connect.Record{}, err
	}
	t, err := r.format.table(d)
	if err != nil {
		return connect.Record{}, err
	}
	row, err := r.rowsOf(t)(make([]envelope.Cell, len(t.columns)))
	return row.Record, err
}

// Omitted returns the columns of unknown types, and those that the publication lacks, such as generated ones.
func (r *tableReader) Omitted(name string) (all, withheld []string, _ error) {
	defer func() { _, _ = r.db.Exec(r.ctx, "ROLLBACK") }() // a lost connection fails the next query
	t, err := r.begin(name)
	if err != nil {
		return nil, nil, err
	}
	withheld = t.writer.Withheld()
	err = r.db.QueryRow(r.ctx, `SELECT array_agg(attname::text ORDER BY attnum) FROM pg_attribute
		WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped`, t.oid).Scan(&all)
	return slices.DeleteFunc(all, func(column string) bool {
		at := t.index(column)
		return (at >= 0 && t.writer.Uses(at)) || slices.Contains(withheld, column) || !r.format.frame.CapturesColumn(t.schema, t.name, column)
	}), withheld, err
}

func (r *tableReader) Restrictions(offset connect.Fields, name string) (capture.Restrictions, error) {
	p, err := parsePosition(offset)
	return p.RestrictionsOf(r.tables[name].oid), err
}

func (r *tableReader) Frame() *envelope.Frame { return r.format.frame }

// begin starts a transaction, and returns the table as it is published.
func (r *tableReader) begin(name string) (*table, error) {
	if _, _, err := r.beginReading("", "flush", "SET LOCAL jit = off; SET LOCAL enable_sort = on"); err != nil {
		return nil, err
	}
	d, err := r.lock(r.tables[name])
	if err != nil {
		return nil, err
	}
	return r.format.table(d)
}

// rowsOf returns the conversion of a table's rows, which share their field source.
func (r *tableReader) rowsOf(t *table) func([]envelope.Cell) (capture.Row, error) {
	source := r.format.source(t.relation, "true", sourceInfo{time: time.Now()})
	return func(cells []envelope.Cell) (capture.Row, error) {
		return capture.NewRow(t.writer, t.keyOf(cells), cells, source)
	}
}

func (r *tableReader) Keys(name string, after rowdiff.Key, limit int) (keys []rowdiff.Key, _ error) {
	defer func() { _, _ = r.db.Exec(r.ctx, "ROLLBACK") }() // a lost connection fails the next query
	t, err := r.begin(name)
	if err != nil {
		return nil, err
	}
	if !t.writer.HasKey(t.key) {
		return nil, capture.ErrNoKey
	}
	rows := r.rows(fmt.Sprintf("SELECT %s%s LIMIT %d", t.keyList(), keyRange{after: after}.clauses(t, r.tables[name], t.condition), limit), after)
	for rows.NextRow() {
		key := make(rowdiff.Key, len(t.key))
		for i, text := range rows.Values() {
			key[i] = string(text)
		}
		keys = append(keys, key)
	}
	_, err = rows.Close()
	return keys, err
}

func (r *tableReader) Read(name string, keys []rowdiff.Key, after rowdiff.Key, limit int) (p capture.Page, err error) {
	defer func() { _, _ = r.db.Exec(r.ctx, "ROLLBACK") }() // a lost connection fails the next query
	t, err := r.begin(name)
	if err != nil {
		return p, err
	}
	if !t.writer.HasKey(t.key) {
		return p, capture.ErrNoKey
	}
	defer r.admitRows(t, func(bytes int) error { return capture.CheckSize(bytes / copies) }, func() error { return nil })()
	query := selectRows(t, r.tables[name], keyRange{after: after}, t.among(keys, len(after)))
	rows := r.rows(fmt.Sprintf("%s LIMIT %d", query, limit), slices.Concat(after, slices.Concat(keys...)))
	var kept keptRow
	convert := r.rowsOf(t)
	p.Rows = make([]capture.Row, 0, limit)
	for size := 0; err == nil && p.After == nil && rows.NextRow(); {
		kept.set(rows.Values())
		var row capture.Row
		if err = t.allowNulls(kept.cells); err == nil { // a NOT NULL constraint may be NOT VALID
			row, err = convert(kept.cells)
		}
		p.Rows, size = append(p.Rows, row), size+len(kept.text)
		if len(p.Rows) == limit || size >= chunkBytes {
			p.After = row.Key
		}
	}
	_, errQuery := rows.Close()
	if keys != nil && strings.HasPrefix(sqlState(errQuery), "22") { // a data exception
		errQuery = fmt.Errorf("the sink has a key that does not fit the type of the primary key; drop or rename the sink's table, "+
			"and run `millrace capture copy`: %w", errQuery)
	}
	return p, cmp.Or(errQuery, err)
}

// among returns the condition for some keys, whose values follow so many other parameters. It is "" without keys.
func (t *table) among(keys []rowdiff.Key, parameters int) string {
	if keys == nil {
		return ""
	}
	tuples := make([]string, len(keys))
	for i, key := range keys {
		placeholders := make([]string, len(key))
		for j := range key {
			parameters++
			placeholders[j] = fmt.Sprint("$", parameters)
		}
		tuples[i] = "(" + strings.Join(placeholders, ", ") + ")"
	}
	return "(" + t.keyList() + ") IN (" + strings.Join(tuples, ", ") + ")"
}

// LogEnd cannot use the insert position, which an idle server may never flush. An asynchronous commit is flushed within a moment.
func (r *tableReader) LogEnd() (string, error) {
	_, end, err := r.view("flush")
	return end.String(), err
}

func (r *tableReader) Covers(offset connect.Fields, position, name string) (bool, error) {
	p, errOffset := parsePosition(offset)
	end, errEnd := pglogrepl.ParseLSN(position)
	return p.commit >= end && !p.Plans(r.tables[name].oid), cmp.Or(errOffset, errEnd)
}

package jdbc

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

// Auditor compares change events with a table of Debezium's sink, and corrects that table. It maps values as a task does.
type Auditor struct {
	sink   *sink
	sample row // its fields are those of the key
	table  *target
}

// detached is the host of a sink that consumes no topic. Only Event is called on it.
type detached struct{ connect.SinkHost }

func (detached) Event(string, ...any) {}

func detachedContext() *connect.SinkContext {
	return connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, detached{})
}

// NewAuditor takes the configuration of a DebeziumSink. It does not connect yet.
func NewAuditor(c connect.Config) (*Auditor, error) {
	s, err := newDebeziumSink(c, detachedContext())
	return &Auditor{sink: s}, err
}

// Close closes the connection.
func (a *Auditor) Close() { _ = a.sink.Close() }

// Deletes reports whether the sink applies deletions.
func (a *Auditor) Deletes() bool { return a.sink.mapper.remove }

// IsDeletion reports whether a record makes the sink delete a row.
func (a *Auditor) IsDeletion(record connect.Record) bool {
	r, err := a.rowOf(record)
	return err == nil && r.action == remove
}

// Target returns the table of a record, and an error if its rows cannot be compared.
func (a *Auditor) Target(record connect.Record) (string, error) {
	r, err := a.rowOf(record)
	if err == nil && (a.sink.mode != "upsert" || record.Key.Type() != connect.TypeStruct ||
		!slices.EqualFunc(r.key(), record.Key.StructSchema().Fields(), func(f field, k connect.Field) bool { return f.name == k.Name })) {
		err = errors.New("the sink needs insert.mode=upsert, and the key of the records as its primary key")
	}
	return r.table, err
}

func (a *Auditor) rowOf(record connect.Record) (row, error) {
	record.Mark = connect.NewMark(&connect.TopicPartition{Topic: record.Topic}, 0)
	r, err := a.sink.mapper.row(&connect.SinkRecord{Record: record})
	if err != nil {
		return r, a.sink.reworded(err)
	}
	return r, nil
}

func (r *row) key() []field {
	if at := slices.IndexFunc(r.fields, func(f field) bool { return !f.key }); at >= 0 {
		return r.fields[:at]
	}
	return r.fields
}

// Open connects once, and looks up the table of a record for the methods below. A table that does not exist counts as empty.
func (a *Auditor) Open(ctx context.Context, sample connect.Record) (err error) {
	if a.sample, err = a.rowOf(sample); err != nil {
		return err
	}
	a.sample.fields = a.sample.key()
	if a.table == nil {
		if err := a.sink.db.dial(ctx); err != nil {
			return err
		}
	}
	if a.table, err = a.sink.load(ctx, a.sample.table); err != nil || a.table.kind == "" {
		return err
	}
	for _, f := range a.sample.fields {
		if _, ok := a.sink.db.column(a.table, f.name); !ok {
			return fmt.Errorf("the table %s lacks the key column %q", a.table.name, f.name)
		}
	}
	return nil
}

// Stores reports whether the table has a column for a field, and does not generate its values.
func (a *Auditor) Stores(field string) bool {
	column, exists := a.sink.db.column(a.table, field)
	return exists && !a.table.columns[column].generated
}

// deletion returns the row for a key of the sink's table.
func (a *Auditor) deletion(key rowdiff.Key) row {
	r := row{table: a.sample.table, action: remove}
	for i, f := range a.sample.fields {
		column, _ := a.sink.db.column(a.table, f.name)
		value := connect.StringValue(key[i])
		if bytes, err := hex.DecodeString(strings.TrimPrefix(key[i], `\x`)); err == nil && a.table.columns[column].holdsBytes() {
			value = connect.BytesValue(bytes)
		}
		r.fields = append(r.fields, field{name: f.name, value: value, key: true})
	}
	return r
}

// keyColumns returns the qualified names of the key's columns, and the SQL for their texts.
func (a *Auditor) keyColumns() (names, texts []string) {
	for _, f := range a.sample.fields {
		column, _ := a.sink.db.column(a.table, f.name)
		names, texts = append(names, "t."+a.sink.db.quote(column)), append(texts, a.sink.db.printed(a.table, column))
	}
	return names, texts
}

// Keys returns up to limit keys of the rows that meet all conditions, after a key, which is nil at first.
func (a *Auditor) Keys(ctx context.Context, where []rowdiff.Condition, after rowdiff.Key, limit int) (keys []rowdiff.Key, _ error) {
	if a.table.kind == "" {
		return nil, nil
	}
	names, texts := a.keyColumns()
	st := &statement{table: a.table, row: &a.sample, head: "SELECT " + strings.Join(texts, ", ") + " FROM " + a.table.name + " t"}
	var conditions []string
	if after != nil {
		st.row = new(a.deletion(after))
		terms, err := a.sink.bind(st)
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, "("+a.sink.db.beyond(names, terms)+")")
	}
	for _, c := range where {
		condition, err := a.conditionSQL(st, c)
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, condition)
	}
	if conditions != nil {
		st.head += " WHERE " + strings.Join(conditions, " AND ")
	}
	st.tail = fmt.Sprintf(" ORDER BY %s LIMIT %d", strings.Join(names, ", "), limit)
	rows, err := a.sink.db.selectAll(ctx, []*statement{st})
	for _, key := range rows {
		keys = append(keys, key)
	}
	return keys, a.trimmed(err)
}

// Match is what the table has for a row. It is zero if the table lacks the row.
type Match struct {
	Key     rowdiff.Key
	Columns []string // that have other values
	Hash    string   // of the table's values
}

// Compare returns a match for each record. With keysOnly it compares no other columns.
func (a *Auditor) Compare(ctx context.Context, records []connect.Record, keysOnly bool) (_ []Match, err error) {
	rows := make([]row, len(records))
	for i, record := range records {
		if rows[i], err = a.rowOf(record); err != nil {
			return nil, err
		}
		if keysOnly {
			rows[i].fields = rows[i].key()
		}
	}
	return a.match(ctx, rows)
}

// Find returns a match for each key.
func (a *Auditor) Find(ctx context.Context, keys []rowdiff.Key) ([]Match, error) {
	rows := make([]row, len(keys))
	for i, key := range keys {
		rows[i] = a.deletion(key)
	}
	return a.match(ctx, rows)
}

func (a *Auditor) match(ctx context.Context, rows []row) (matches []Match, err error) {
	matches = make([]Match, len(rows))
	if a.table.kind == "" || len(rows) == 0 {
		return matches, nil
	}
	_, texts := a.keyColumns()
	var values []string
	for _, column := range slices.Sorted(maps.Keys(a.table.columns)) {
		values = append(values, a.sink.db.printed(a.table, column))
	}
	const maxArguments = 90 // a function of PostgreSQL takes 100
	hash := "''"
	for some := range slices.Chunk(values, maxArguments) {
		hash = a.sink.db.digest("concat_ws(',', " + hash + ", " + strings.Join(some, ", ") + ")")
	}
	head := "SELECT " + strings.Join(texts, ", ") + ", " + hash
	all := make([]*statement, len(rows))
	last := probeText{head: head}
	for i := range rows {
		if all[i], err = a.probe(&rows[i], i, &last); err != nil {
			return nil, a.sink.explained(&rows[i], err)
		}
	}
	found, err := a.sink.db.selectAll(ctx, all)
	keys := len(texts)
	for _, result := range found { // the key, the hash, the row's number, and a flag for each other field
		i, _ := strconv.Atoi(result[keys+1])
		matches[i] = Match{Key: result[:keys], Hash: result[keys]}
		for j, equal := range result[keys+2:] {
			if equal != "t" && equal != "1" {
				matches[i].Columns = append(matches[i].Columns, rows[i].fields[keys+j].name)
			}
		}
	}
	return matches, a.trimmed(err)
}

// probeTerm is a part of the query for a row. Without a column, its SQL is a result by itself.
type probeTerm struct {
	column, sql string
	key         bool
}

// probeText is the query for the last row. In PostgreSQL the terms are parameters, so most rows share it.
type probeText struct {
	head, sql    string
	terms, spare []probeTerm
}

// probe returns the query for the nth row.
func (a *Auditor) probe(r *row, n int, last *probeText) (*statement, error) {
	db, st := a.sink.db, &statement{table: a.table, row: r, args: make([][]byte, 0, len(r.fields)+1)}
	terms := append(last.spare[:0], probeTerm{sql: db.number(st, n)})
	for _, f := range r.fields {
		column, exists := db.column(a.table, f.name)
		if !exists {
			terms = append(terms, probeTerm{sql: strconv.FormatBool(f.value.IsNull())})
			continue
		}
		arguments := len(st.args)
		switch term, err := db.term(st, f, column); {
		case err == nil:
			terms = append(terms, probeTerm{column, term, f.key})
		case f.key && !errors.Is(err, errNUL):
			return nil, err
		case f.key: // no row has such a key
			terms = append(terms, probeTerm{column, "NULL", true})
		default: // the column cannot hold the value
			terms, st.args = append(terms, probeTerm{sql: "false"}), st.args[:arguments]
		}
	}
	if !slices.Equal(terms, last.terms) {
		last.sql = a.probeSQL(last.head, terms)
	}
	last.terms, last.spare = terms, last.terms
	st.head = last.sql
	return st, nil
}

func (a *Auditor) probeSQL(head string, terms []probeTerm) string {
	results := []string{head}
	var conditions []string
	for _, t := range terms {
		switch {
		case t.column == "":
			results = append(results, t.sql)
		case t.key:
			conditions = append(conditions, a.sink.db.quote(t.column)+" = "+t.sql)
		default:
			results = append(results, a.sink.db.equality(a.table, t.column, t.sql))
		}
	}
	return strings.Join(results, ", ") + " FROM " + a.table.name + " WHERE " + strings.Join(conditions, " AND ")
}

// Write deletes the rows with some keys and upserts records.
func (a *Auditor) Write(ctx context.Context, deleted []rowdiff.Key, records []connect.Record) error {
	var rows []row
	for _, key := range deleted {
		rows = append(rows, a.deletion(key))
	}
	for _, record := range records {
		r, err := a.rowOf(record)
		if err != nil {
			return err
		}
		rows = append(rows, r)
	}
	if len(rows) == 0 {
		return nil
	}
	if err := a.write(ctx, rows); err != nil {
		return a.sink.reworded(a.trimmed(err))
	}
	table, err := a.sink.load(ctx, a.sample.table) // the sink may have created or altered it
	a.table = table
	return err
}

func (a *Auditor) write(ctx context.Context, rows []row) error {
	err := a.sink.transaction(ctx, rows)
	if classify(err) != badRecord {
		return err
	}
	if len(rows) == 1 {
		return fmt.Errorf("%w (key: %s)", err, a.sink.keyOf(&rows[0]))
	}
	if err := a.write(ctx, rows[:len(rows)/2]); err != nil {
		return err
	}
	return a.write(ctx, rows[len(rows)/2:])
}

func (a *Auditor) trimmed(err error) error {
	if trimErrors.Get(a.sink.c) {
		return withoutValues(err)
	}
	return err
}

package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// relation names a table.
type relation struct {
	oid          uint32
	schema, name string
}

func (r relation) String() string { return r.schema + "." + r.name }
func (r relation) quoted() string { return quote(r.schema, r.name) }

// definition is what the catalog, or the log together with the catalog, says about a table.
type definition struct {
	relation
	columns []column
	primary []string // the columns of the primary key
	// identity are the columns of a unique index that the log has for each change; nil if there is none.
	identity   []string
	full       bool // the log has whole old rows
	keyUnknown bool // the table has a key or may have had one, and the log's columns do not tell it

	ancestors     []relation // the partitioned tables above it
	partitioned   bool
	fullConflicts bool   // it has a generated column that the log lacks, so REPLICA IDENTITY FULL would make its updates fail
	condition     string // the publication's row filter; only lock reads it
	// operators has, by column of the identity, the schema of the operators that order an extension's type.
	operators map[string]string
	unordered bool // the user may not use such a schema
}

type column struct {
	pgtypes.Attribute
	number   int  // in the catalog, from 1; dropped columns keep theirs
	bytewise bool // its collation sorts as the bytes of UTF-8 do
	denied   bool // the user may not select it
}

func (d *definition) index(name string) int {
	return slices.IndexFunc(d.columns, func(c column) bool { return c.Name == name })
}

// inAncestors returns the names that a column has in the partitioned tables above its table.
func (d *definition) inAncestors(column string) (names []string) {
	for _, above := range d.ancestors {
		names = append(names, above.String()+"."+column)
	}
	return names
}

// formerNames returns the names that some columns of now have in d, which is an earlier state of the table.
// A renamed column is known by its position, if no column before it was dropped.
func (d *definition) formerNames(now *definition, names []string) []string {
	names = slices.Clone(names)
	for i, name := range names {
		at := now.index(name)
		if d.index(name) < 0 && at >= 0 && at < len(d.columns) && now.columns[at].number == at+1 && now.index(d.columns[at].Name) < 0 {
			names[i] = d.columns[at].Name
		}
	}
	return names
}

func (c column) comparison() func(a, b string) int {
	switch c.Type.OID {
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID:
		return compareIntegers
	case pgtype.DateOID, pgtype.TimestampOID, pgtype.TimestamptzOID:
		return compareTimes
	case pgtype.UUIDOID, pgtype.ByteaOID:
		return strings.Compare
	case pgtype.TextOID, pgtype.VarcharOID:
		if c.bytewise {
			return strings.Compare
		}
	}
	return nil
}

// table makes the records of one version of a table.
type table struct {
	definition
	format *format
	writer *envelope.Writer
	hidden bool // see stream.isHidden

	key     []int    // the indexes of the identity's columns, in whose order the table is copied; nil: it has no order
	order   string   // their names and types: a stored key holds only while this stays the same
	compare ordering // nil: only the server can compare keys, or the records have other keys
}

func (f *format) table(d definition) (*table, error) {
	t := &table{definition: d, format: f}
	if d.keyUnknown {
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		f.log.Warn("captured changes have no key, because the table's primary key cannot be determined: the WAL lacks a key column, or "+
			"the table has since been dropped. Name the key columns in message.key.columns",
			"table", d.String())
	}
	if !d.unordered && !slices.ContainsFunc(d.identity, func(name string) bool { return d.index(name) < 0 }) {
		for _, name := range d.identity {
			c := d.columns[d.index(name)]
			t.key, t.compare = append(t.key, d.index(name)), append(t.compare, c.comparison())
			t.order += fmt.Sprintf("%s:%d ", name, c.Type.OID)
		}
	}
	unknown := func(f func(a, b string) int) bool { return f == nil }
	if f.ownKeys || !slices.Equal(d.identity, t.recordKey()) || slices.ContainsFunc(t.compare, unknown) {
		t.compare = nil
	}
	return t, t.build()
}

func (d *definition) recordKey() []string {
	if len(d.primary) == 0 {
		return d.identity
	}
	return d.primary
}

func (t *table) build() (err error) {
	described := envelope.Table{Schema: t.schema, Name: t.name, Key: t.recordKey(), WantsUnknown: !pgtypes.UnknownTypes.IsSet(t.format.config),
		WholeRows: "give the table and its partitions REPLICA IDENTITY FULL"}
	if t.fullConflicts {
		described.WholeRows = "REPLICA IDENTITY FULL would make the updates of this table fail, because a generated column is not published"
	}
	for i, c := range t.columns {
		form := t.format.types.Column(c.Attribute)
		form.Former = t.format.protected.former(&t.definition, i, t.format.frame)
		form.Related = append(t.inAncestors(c.Name), t.format.hiddenInPartitions[t.oid][c.Name]...)
		form.Unreadable = c.denied
		form.Omitted = !t.full && !slices.Contains(t.identity, c.Name)
		described.Columns = append(described.Columns, form)
	}
	t.writer, err = t.format.frame.Table(described)
	return err
}

func (t *table) keyOf(row []envelope.Cell) []string {
	if t.key == nil {
		return nil
	}
	key := make([]string, len(t.key))
	for i, at := range t.key {
		key[i] = string(row[at].Text)
	}
	return key
}

// allowNulls makes the columns optional that are null in a whole row. The catalog is newer than the log, so it may have a NOT NULL
// that did not hold yet.
func (t *table) allowNulls(row []envelope.Cell) error {
	changed := false
	for i, cell := range row {
		if cell.Text == nil && !cell.Unchanged && t.columns[i].NotNull && t.writer.Uses(i) {
			t.columns[i].NotNull, changed = false, true
		}
	}
	if !changed {
		return nil
	}
	return t.build()
}

// decode converts a row, which may be nil. It may replace t.writer.
func (t *table) decode(cells []envelope.Cell) (envelope.Row, error) {
	if cells == nil {
		return nil, nil
	}
	if err := t.checkWhole(cells); err != nil {
		return nil, err
	}
	for fresh := false; ; fresh = true {
		row, err := t.writer.Row(cells)
		if err == nil {
			return row, nil
		}
		unknown, is := errors.AsType[*pgtypes.UnknownLabel](err)
		if !is || fresh && !t.addLabel(cells, unknown.Label) {
			return nil, capture.BadRow{Err: err}
		}
		if !fresh {
			if err := t.readLabels(); err != nil {
				return nil, err
			}
		}
		if err := t.build(); err != nil {
			return nil, err
		}
	}
}

// readLabels reads the table's enumerations again: the log does not announce ALTER TYPE.
func (t *table) readLabels() error {
	for _, c := range t.columns {
		if enum := enumOf(c.Type); enum != nil {
			now, err := t.format.catalog.typeOf(enum.OID)
			if err != nil {
				return err
			}
			enum.Labels = now.Labels
		}
	}
	return nil
}

// addLabel allows a label that was renamed after the row was written, and reports whether a column lacked it.
func (t *table) addLabel(row []envelope.Cell, label string) (added bool) {
	for i, c := range t.columns {
		if enum := enumOf(c.Type); enum != nil && !slices.Contains(enum.Labels, label) && (enum != c.Type || string(row[i].Text) == label) {
			enum.Labels, added = append(enum.Labels, label), true
		}
	}
	return added
}

// baseOf returns the type below domains.
func baseOf(t *pgtypes.Type) *pgtypes.Type {
	for t.Base != nil {
		t = t.Base
	}
	return t
}

// enumOf returns the enumeration below arrays and domains, or nil.
func enumOf(t *pgtypes.Type) *pgtypes.Type {
	switch {
	case t == nil || t.Enum:
		return t
	case t.Element != nil:
		return enumOf(t.Element)
	}
	return enumOf(t.Base)
}

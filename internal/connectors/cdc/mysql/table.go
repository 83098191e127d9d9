package mysql

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// relation names a table. Its JSON is part of stored offsets.
type relation struct {
	Database string `json:"database"`
	Name     string `json:"name"`
}

func (r relation) String() string { return r.Database + "." + r.Name }
func (r relation) quoted() string { return mywire.Quote(r.Database, r.Name) }

// definition is what the catalog, or the log together with the catalog, says about a table. It is immutable.
type definition struct {
	relation
	columns []mytypes.Attribute // one that the server keeps for itself has no name
	// key has the columns that identify a row: the primary key, or the unique key of NOT NULL columns that the server uses in its place.
	// It is nil if there is none.
	key []int

	// The binlog lacks the following fields, so they come from the catalog.
	descending []bool // by part of the key
	unordered  bool   // the key's index cannot give the rows in order: it is a hash, or has only the start of a column
	prefixKey  bool   // the key is a unique index with a prefix, which the server does not take for the primary key
	versioned  bool
	mariaDB    bool
}

func (d *definition) index(name string) int {
	return slices.IndexFunc(d.columns, func(a mytypes.Attribute) bool { return a.Name == name })
}

// chunked reports whether the table can be copied in ranges of keys.
func (d *definition) chunked() bool { return d.key != nil && !d.unordered }

// table makes the records of one version of a table.
type table struct {
	definition
	identity []int // the columns of key or, if there is none, of message.key.columns
	writer   *envelope.Writer
	order    string // describes the key: a stored key holds only while this stays the same
}

// rowHash names the columns in which MariaDB keeps the hashes of long unique keys.
var rowHash = regexp.MustCompile(`^DB_ROW_HASH_\d+$`)

// logged returns the table of a table map. known is from the catalog; it may be older or newer than the map, or nil.
func (f *format) logged(m *binlog.Table, known *definition) (*table, error) {
	known = cmp.Or(known, &definition{mariaDB: f.dialect == envelope.MariaDB})
	d := &definition{relation: relation{m.Database, m.Name}, key: m.Key, versioned: known.versioned}
	for i, c := range m.Columns {
		a := mytypes.Logged(c)
		switch at := known.index(c.Name); {
		case at >= 0 && a.Complete(known.columns[at]):
		case c.Type == binlog.BigInt && rowHash.MatchString(c.Name):
			a = mytypes.Attribute{}
		case f.types.NeedsCatalog(a, known.mariaDB) && f.frame.CapturesColumn(d.Database, d.Name, a.Name):
			if renamed, ok := known.successor(m, i); ok && a.Complete(renamed) {
				// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it
				// got.
				f.log.Warn("binlog events have a column that is no longer in information_schema. The connector assumes that the column "+
					"was renamed, and decodes it with the type of the column that is now at the same position (now)",
					"table", d.String(), "column", a.Name, "now", renamed.Name)
				break
			}
			// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
			f.log.Warn("a column of some binlog events is no longer in information_schema, so its exact type is unknown: a UUID or an "+
				"IP address is captured as bytes, and a boolean as a number",
				"table", d.String(), "column", a.Name)
		}
		d.columns = append(d.columns, a)
	}
	if d.key == nil && known.prefixKey {
		for _, at := range known.key {
			d.key = append(d.key, d.index(known.columns[at].Name))
		}
		if slices.Contains(d.key, -1) {
			d.key = nil
		}
	}
	f.noteLayout(d)
	return f.table(d)
}

// successor returns the column that a column of a table map was probably renamed to. It has a new name, and the same distance from the
// nearest earlier column that has kept its name.
func (d *definition) successor(m *binlog.Table, column int) (_ mytypes.Attribute, found bool) {
	at := column
	for i, c := range m.Columns[:column+1] {
		if kept := d.index(c.Name); kept >= 0 {
			at = kept + column - i
		}
	}
	if at >= len(d.columns) || slices.ContainsFunc(m.Columns, func(c binlog.Column) bool { return c.Name == d.columns[at].Name }) {
		return mytypes.Attribute{}, false
	}
	return d.columns[at], true
}

// sameKey reports whether a later version of the table has the same key, perhaps with renamed columns.
func (t *table) sameKey(later *table) bool {
	return slices.EqualFunc(t.identity, later.identity, func(a, b int) bool {
		old, current := t.columns[a].Name, later.columns[b].Name
		return old == current || later.index(old) < 0 && t.index(current) < 0
	})
}

// table returns an error if the table cannot be captured.
func (f *format) table(d *definition) (*table, error) {
	if d.versioned {
		return nil, fmt.Errorf("table %s is system-versioned, so the log has its deletions as updates: "+
			"leave it out with table.exclude.list", d.relation)
	}
	t := &table{definition: *d, identity: d.key}
	described := envelope.Table{Schema: d.Database, Name: d.Name}
	for _, at := range d.key {
		described.Key = append(described.Key, d.columns[at].Name)
		t.order += d.columns[at].Order() + " "
	}
	if slices.Contains(d.descending, true) {
		t.order += fmt.Sprint(d.descending)
	}
	for _, a := range d.columns {
		described.Columns = append(described.Columns, envelope.Column{Name: a.Name})
	}
	recordKey, err := f.frame.KeyOf(described)
	if err != nil {
		return nil, fmt.Errorf("table %s: %w", d.relation, err)
	}
	for i, a := range d.columns {
		inKey := slices.Contains(recordKey, a.Name)
		if inKey && d.key == nil {
			t.identity = append(t.identity, i)
		}
		if a.Name == "" || !inKey && !f.frame.CapturesColumn(d.Database, d.Name, a.Name) {
			continue
		}
		if described.Columns[i], err = f.types.Column(d.String(), a, inKey); err != nil {
			return nil, fmt.Errorf("table %s, column %s: %w", d.relation, a.Name, err)
		}
		described.Columns[i].Former = f.formerNames(d.relation, described.Columns[i])
	}
	t.writer, err = f.frame.Table(described)
	return t, err
}

// needs reports whether the records or the key have a column.
func (t *table) needs(column int) bool {
	return t.writer.Uses(column) || slices.Contains(t.key, column)
}

// cellsOf returns the cells of a row of the log, which may be nil. It reuses dst.
func cellsOf(dst []envelope.Cell, row [][]byte) []envelope.Cell {
	if row == nil {
		return nil
	}
	dst = dst[:0]
	for _, text := range row {
		dst = append(dst, envelope.Cell{Text: text})
	}
	return dst
}

// decode converts a row, which may be nil.
func (t *table) decode(cells []envelope.Cell) (envelope.Row, error) {
	if cells == nil {
		return nil, nil
	}
	row, err := t.writer.Row(cells[:min(len(cells), len(t.columns))])
	if err != nil {
		return nil, capture.BadRow{Err: err}
	}
	return row, nil
}

// appendKey appends bytes that identify a row. They are the same in the log and in a copy.
func (t *table) appendKey(dst []byte, cells []envelope.Cell) []byte {
	for _, at := range t.identity {
		dst = append(binary.AppendUvarint(dst, uint64(len(cells[at].Text))), cells[at].Text...)
	}
	return dst
}

// keyNames names the columns that appendKey uses.
func (t *table) keyNames() (names string) {
	for _, at := range t.identity {
		names += t.columns[at].Name + "\x00"
	}
	return names
}

// text returns a value in UTF-8.
func (t *table) text(cells []envelope.Cell, column int) string {
	return t.columns[column].Text(cells[column].Text)
}

package postgres

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/pgwire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// reread replaces the unchanged TOAST values of a row with those that the table has now. If the row has changed again, a later
// record has that change, so the last record of each key is right. A value stays unknown if its row, column or table is gone, or if
// the server refuses the query. The task then continues, and the record names the column.
func (f *walReader) reread(t *table, row []envelope.Cell) error {
	var wanted []int
	var names []string
	for i, cell := range row {
		if cell.Unchanged && t.writer.NeedsValue(i) && (!t.writer.HasPlaceholder(i) || reselect.Get(f.c)) {
			wanted, names = append(wanted, i), append(names, quote(t.columns[i].Name))
		}
	}
	if wanted == nil || t.identity == nil {
		return nil
	}
	if visible, err := f.awaitOpen(); !visible {
		if err == nil {
			f.warnUnread(t, "its transaction waits for a synchronous standby; synchronous_standby_names must not match this connector")
		}
		return err
	}
	from := listedTable{relation: t.relation, partitioned: t.partitioned}
	query := fmt.Sprintf("SELECT %s FROM %s WHERE to_regclass($1) = %d::oid", strings.Join(names, ", "), from.only(), t.oid)
	parameters := []string{t.quoted()}
	for _, name := range t.identity {
		at := t.index(name)
		parameters = append(parameters, string(row[at].Text))
		query += fmt.Sprintf(" AND %s %s $%d", quote(name), t.equality(name), len(parameters))
	}
	f.catalog.wire.OnLarge = func(m *pgwire.Message) error {
		if m.Type == pgwire.DataRow {
			m.Row(func(_, size int) string { return admit(m, size, f.reserve) })
		}
		return nil
	}
	defer func() { f.catalog.wire.OnLarge = nil }()
	defer f.closeAfter(2*quietLimit + lockTimeout.Get(f.c)).Stop()
	result, found := f.rows(query, parameters), false
	for result.NextRow() {
		found = true
		for i, text := range result.Values() {
			if at := wanted[i]; result.FieldDescriptions()[i].DataTypeOID == baseOf(t.columns[at].Type).OID {
				row[at] = envelope.Cell{Text: slices.Clone(text)}
				f.bytes += len(text)
			} else {
				f.warnUnread(t, "the column "+t.columns[at].Name+" has another type now")
			}
		}
	}
	_, err := result.Close()
	if err == nil && !found {
		var same bool
		err = f.db.QueryRow(f.ctx, "SELECT coalesce(to_regclass($1::text) = $2::oid, false)", t.quoted(), t.oid).Scan(&same)
		if err == nil && !same {
			f.warnUnread(t, "another table has its name now")
		}
	}
	switch state := sqlState(err); {
	case err == nil:
		return t.allowNulls(row)
	case state != "" && !f.db.IsClosed() && state != lockTimedOut: // DDL has come since, or the user may not read the row
		f.warnUnread(t, err.Error())
		return nil
	}
	return fmt.Errorf("reading the unchanged large values of %s again: %w", t.relation, err)
}

// awaitOpen waits until queries see the stream's transaction, in which an earlier change may have written a value.
func (f *walReader) awaitOpen() (visible bool, err error) {
	xid := f.stream.open.xid
	if xid == f.visible {
		return true, nil
	}
	timeout := quietLimit / 3
	if f.invisible {
		timeout = 0
	}
	visible, err = f.becomesVisible(xid, timeout)
	f.invisible = !visible
	if visible {
		f.visible = xid
	}
	return visible, err
}

func (f *walReader) warnUnread(t *table, why string) {
	// Verdict: stops: The record names the column in a header, and sinks stop at it.
	f.format.log.Warn("an unchanged TOAST value cannot be read again from its table, so its change event lacks it",
		"table", t.String(), "error", why)
}

// equality returns the operator that the index of a key's column serves.
func (d *definition) equality(column string) string {
	if schema := d.operators[column]; schema != "" {
		return "OPERATOR(" + quote(schema) + ".=)"
	}
	return "="
}

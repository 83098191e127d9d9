package envelope

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// Cell is a value as the database sent it.
type Cell struct {
	Text      []byte // nil: NULL
	Unchanged bool   // the database left out a TOAST value that an update did not change
}

// Row has a value for each column of a Table. Records share its memory, so it must not change.
type Row []connect.Value

// ErrStale is the class of an error of Column.Decode that a newer description of the table fixes. Row always returns such an error.
var ErrStale = errors.New("the description of the table is out of date")

// Caution is an error of Column.Decode for a value that is converted as Debezium does it, but differs from the value in the database. It
// never fails a row. Row logs it once for each column, and counts the value as lost.
type Caution string

func (c Caution) Error() string { return string(c) }

// ErrZeroDate is the Caution for MySQL's usual way to store no date. Where the record can have null, it raises only a note.
// Verdict: harmless: A zero date is MySQL's way to store no date, and null says the same.
const ErrZeroDate = Caution("a zero date is captured as null")

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errReplacedZeroDate = Caution("a zero date in a NOT NULL column is captured as the default or 1970-01-01, so sinks stop at it; " +
	"let the column allow NULL, or give the sinks lost.values.handling.mode=write")

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errUnknownType = Caution("a column of an unknown type has a value, which the change event lacks, so sinks stop at it. " +
	"Set include.unknown.datatypes=true to capture it as bytes. To leave it out, add it to column.exclude.list, or set that to false")

var errUnavailable = errors.New("an update lacks a large value that did not change, and its type has no placeholder")

// Row decodes cells. A value that cannot be converted is returned as an error or logged, with its table and column.
// No message has a value or a key, because its readers may lack the permission to read the topic.
func (w *Writer) Row(cells []Cell) (Row, error) {
	if len(cells) != len(w.columns) {
		return nil, fmt.Errorf("table %s has %d columns, and a row has %d", w.id, len(w.columns), len(cells))
	}
	if w.frame.Inheritance != nil {
		if err := w.inherit(cells); err != nil {
			return nil, err
		}
	}
	w.lost, w.zeroDates, w.substituted, w.unchanged = nil, 0, nil, nil
	row := make(Row, len(cells))
	for i, cell := range cells {
		var err error
		switch c := &w.columns[i]; {
		case w.Misses(i) && (cell.Text != nil || cell.Unchanged):
			err = errUnknownType
		case !w.NeedsValue(i):
		case cell.Unchanged:
			w.unchanged = append(w.unchanged, i)
			row[i] = c.Unavailable
			if !w.HasPlaceholder(i) {
				err = errUnavailable
			}
		case cell.Text != nil:
			row[i], err = c.Decode(cell.Text)
			if errors.Is(err, ErrZeroDate) && !c.Zero.IsNull() {
				err = errReplacedZeroDate
			}
		}
		if err != nil {
			if !errors.Is(err, ErrZeroDate) {
				w.substituted = append(w.substituted, i)
			}
			if err = w.report(cells, i, err); err != nil {
				return nil, err
			}
		}
	}
	return row, nil
}

// Lost returns the columns in which the last result of Row has a substitute for the value.
func (w *Writer) Lost() []string { return w.lost }

// LacksValues reports whether Lost has a column with anything but a zero date.
func (w *Writer) LacksValues() bool { return len(w.lost) > w.zeroDates }

// noteZeroDate reports the first zero date of a column. It logs no warning, because a task's warnings raise an alert.
func (w *Writer) noteZeroDate(at int) {
	w.zeroDates++
	if slices.Contains(w.noted, at) {
		return
	}
	w.noted = append(w.noted, at)
	name := w.columns[at].Name
	if w.frame.ReportLoss != nil {
		// Verdict: harmless: A zero date is MySQL's way to store no date, and null says the same.
		w.frame.ReportLoss(connect.Loss{Subject: w.id, Cause: "zero date " + name, Expected: true,
			Text: fmt.Sprintf("In the column %s of %s, %s.", name, w.id, ErrZeroDate)})
	}
}

// report returns the error of a cell, or logs it if the record may have the substitute.
func (w *Writer) report(cells []Cell, at int, err error) error {
	if caution, is := errors.AsType[Caution](err); is {
		w.lost = append(w.lost, w.columns[at].Name)
		if caution == ErrZeroDate {
			w.noteZeroDate(at)
		} else if !slices.Contains(w.cautioned, at) {
			w.cautioned = append(w.cautioned, at)
			// Verdict: stops: The record names the column in a header, and sinks stop at it.
			w.frame.log.Warn(string(caution), "table", w.id, "column", w.columns[at].Name)
		}
		return nil
	}
	c := &w.columns[at]
	if w.frame.strict || w.InKey(at) || errors.Is(err, ErrStale) {
		return fmt.Errorf("table %s, column %s: %w", w.id, c.Name, err)
	}
	w.lost = append(w.lost, c.Name)
	if cells[at].Unchanged {
		// Verdict: stops: The record names the column in a header, and sinks stop at it.
		w.frame.log.Warn("an update lacks a large value (TOAST) that it did not change, so a sink stops at it unless it keeps its stored "+
			"value. The WAL omits the value, and the column's type has no placeholder for it. To send the value again, snapshot the table with "+
			"`millrace capture copy`. Advice for this table: "+w.wholeRows,
			"table", w.id, "column", c.Name)
		return nil
	}
	// Verdict: stops: The record names the column in a header, and sinks stop at it.
	w.frame.log.Warn("a value cannot be converted, so the change event is sent without the value of this column, and sinks stop at it",
		"table", w.id, "column", c.Name, "error", err)
	return nil
}

// of returns the struct of a row, and null without a row.
func (p *projection) of(row Row) connect.Datum {
	if row == nil || p.schema == nil {
		return connect.Datum{}
	}
	if n := len(p.fields); p.isStartOf(row) {
		return connect.Struct(p.schema, row[:n:n]...)
	}
	values := make([]connect.Value, len(p.fields))
	for i, f := range p.fields {
		v := row[f.at]
		if v.IsNull() {
			v = f.Zero
		}
		if f.mask != nil {
			v = f.mask.apply(f.Column, v)
		}
		values[i] = v
	}
	return connect.Struct(p.schema, values...)
}

// isStartOf reports whether the fields are the first values of the row as they are. That is usual, and saves a copy.
func (p *projection) isStartOf(row Row) bool {
	for i, f := range p.fields {
		if f.at != i || f.mask != nil || row[i].IsNull() && !f.Zero.IsNull() {
			return false
		}
	}
	return true
}

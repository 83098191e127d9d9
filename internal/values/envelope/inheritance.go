package envelope

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
)

// A migration can copy the values of a hidden column into a new one, which no setting names. So a writer compares each column that has
// had only nulls with the hidden values of the same row. If its first value equals one of them, the column becomes an heir: the settings
// that hide the other column, its donor, apply to it too. A column of a key is never an heir, because that would withhold its table.

// PublishedColumns is the setting that ends an inheritance.
var PublishedColumns = connect.Optional("column.publish.list", "",
	"Regular expressions for the columns, as schema.table.column, that never inherit the mask or the exclusion of a column that they "+
		"seem to be a copy of. millrace capture copy --publish sets it. Debezium lacks this key.", CheckPatterns, connect.NullDefault())

// Inheritance is what a source has learned about copies of hidden columns. Tables are named SCHEMA.TABLE, and donors and heirs
// SCHEMA.TABLE.COLUMN. Several goroutines may call it.
type Inheritance interface {
	// DonorOf returns the donor of an heir, or "".
	DonorOf(heir string) string
	// Unpublished reports whether a column was added to a known table, and no record has had a value of it.
	Unpublished(table, column string) bool
	// Inherit makes a column an heir.
	Inherit(table, column, donor string)
	// Publish notes that a record has a value of a column.
	Publish(table, column string)
	// Version changes with each new heir.
	Version() int64
}

const (
	// minCopyLength is the number of characters below which equal values prove nothing.
	minCopyLength = 6
	// ComparedBytes is the length of the prefix by which long values are compared.
	ComparedBytes = 1024
	// minToastBytes is the size from which a value may be the copy of one that PostgreSQL stores out of line, and leaves out of the WAL.
	minToastBytes = 128
)

// copyWatch is the part of a Writer that looks for copies.
type copyWatch struct {
	table   Table // from which the writer is made again for a new heir
	version int64 // of the Inheritance, when the writer was made
	donors  []donor
	// unpublished has the indexes of the columns that may become heirs. shown has those of them that had a value in a row since the last
	// record. They count as published only with that record, because an update's old row may have the default of a column that it fills.
	unpublished, shown []int
}

// donor is a hidden column.
type donor struct {
	at   int
	name string // as a setting matches it
}

// donorsOf returns the donors of a column that has or had some names.
func (f *Frame) donorsOf(names ...string) (donors []string) {
	if f.Inheritance == nil || f.published.matchesAny(names[0]) {
		return nil
	}
	for _, name := range names {
		if donor := f.Inheritance.DonorOf(name); donor != "" && !f.published.matchesAny(name) && !slices.Contains(donors, donor) {
			donors = append(donors, donor)
		}
	}
	return donors
}

// HidingName returns a name under which a setting masks or excludes a column, or "". names begins with the column's present name.
func (f *Frame) HidingName(names ...string) string {
	for _, name := range slices.Concat(names, f.donorsOf(names...)) {
		if f.names(name, false) {
			return name
		}
	}
	return ""
}

// watchCopies must follow projectKey and projectValue.
func (w *Writer) watchCopies() {
	f := w.frame
	for _, field := range w.value.fields {
		if f.Inheritance.Unpublished(w.id, field.Name) && f.HidingName(w.namesOf(field.Column)...) == "" {
			w.copies.unpublished = append(w.copies.unpublished, field.at)
		}
	}
	if w.copies.unpublished == nil {
		return
	}
	for at := range w.columns {
		if name := f.HidingName(w.namesOf(&w.columns[at])...); name != "" && !w.InKey(at) {
			w.copies.donors = append(w.copies.donors, donor{at, name})
		}
	}
}

// namesOf returns the present name of a column, and then its other names.
func (w *Writer) namesOf(c *Column) []string {
	return slices.Concat([]string{w.id + "." + c.Name}, c.Related, c.Former)
}

// Compares reports whether Row needs the cell of a hidden column to recognize a copy of it. ComparedBytes of it are enough.
func (w *Writer) Compares(column int) bool {
	return slices.ContainsFunc(w.copies.donors, func(d donor) bool { return d.at == column })
}

// inherit finds the new heirs in a row, and makes the writer again if it or another writer has found one.
func (w *Writer) inherit(cells []Cell) error {
	known := w.frame.Inheritance
	for _, at := range w.copies.unpublished {
		if cells[at].Text == nil || slices.Contains(w.copies.shown, at) && w.copies.donors == nil {
			continue
		}
		if from := w.donorIn(cells, at); from != "" && known.Unpublished(w.id, w.columns[at].Name) {
			known.Inherit(w.id, w.columns[at].Name, from)
		} else if !slices.Contains(w.copies.shown, at) && !w.undecided(cells, at) {
			w.copies.shown = append(w.copies.shown, at)
		}
	}
	if known.Version() == w.copies.version {
		return nil
	}
	next, err := w.frame.Table(w.copies.table)
	if err != nil {
		return err
	}
	next.copies.shown = slices.DeleteFunc(w.copies.shown, func(at int) bool { return !slices.Contains(next.copies.unpublished, at) })
	*w = *next
	return nil
}

// undecided reports whether a column has the value of a hidden one, but too short a value to show that it is a copy. Otherwise one empty
// string at the start of a migration would have the values of all further rows published.
func (w *Writer) undecided(cells []Cell, at int) bool {
	value := compared(cells[at])
	return utf8.RuneCount(value) < minCopyLength && slices.ContainsFunc(w.copies.donors, func(d donor) bool {
		return cells[d.at].Text != nil && bytes.Equal(value, compared(cells[d.at]))
	})
}

// compared returns the part of a value by which copies are recognized.
func compared(c Cell) []byte { return bytes.TrimRight(c.Text[:min(len(c.Text), ComparedBytes)], " ") }

// donorIn returns the hidden column of a row whose value a column has, or may have, or "".
func (w *Writer) donorIn(cells []Cell, at int) string {
	c, value := &w.columns[at], compared(cells[at])
	kind := strings.ToLower(c.TypeName)
	if utf8.RuneCount(value) < minCopyLength || strings.HasPrefix(kind, "timestamp") || kind == "datetime" ||
		w.InKey(at) || w.frame.published.matchesAny(w.id+"."+c.Name) {
		return ""
	}
	for _, d := range w.copies.donors {
		unknown := cells[d.at].Unchanged && len(value) >= minToastBytes || w.columns[d.at].Unreadable && cells[d.at].Text == nil
		if unknown || bytes.Equal(value, compared(cells[d.at])) {
			return d.name
		}
	}
	return ""
}

// notePublished is called for each record.
func (w *Writer) notePublished() {
	c := &w.copies
	for _, at := range c.shown {
		w.frame.Inheritance.Publish(w.id, w.columns[at].Name)
	}
	c.unpublished = slices.DeleteFunc(c.unpublished, func(at int) bool { return slices.Contains(c.shown, at) })
	c.shown = nil
}

// warnOfHeir reports a column that only a donor hides.
func (w *Writer) warnOfHeir(c *Column, donors []string) {
	w.withheld = append(w.withheld, c.Name)
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	w.frame.log.Warn("a new column is masked or excluded, because it seems to be a copy of a hidden column (original). If it is "+
		"sensitive, add its name to the setting that hides the original. Otherwise run `millrace capture copy TABLE --publish COLUMN`",
		"table", w.id, "column", c.Name, "original", strings.Join(donors, ", "))
}

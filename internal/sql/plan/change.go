package plan

import (
	"errors"
	"slices"
)

var errNoChange = errors.New("its value is no change event with the fields op and after, which captured(…) needs")

// After returns the row that one of Debezium's change events leaves. It is null for a tombstone, and for the event of a deletion, a
// truncation or a message.
func (d Datum) After() Datum {
	if d.Bytes == nil || d.Err != nil {
		return d
	}
	text, op, after, end := view(d.Bytes), "", Datum{Form: Schema}, -1
	if from := begin(text); d.Form < Guessed && from < len(text) && text[from] == '{' {
		end = skipObject(text, from, 0, func(member string, from, to int) {
			if member == "op" && text[from] == '"' {
				op = text[from+1 : to-1]
			} else if member == "after" && text[from] == '{' {
				after.Bytes = d.Bytes[from:to]
			}
		})
	}
	if end < 0 {
		op = ""
	}
	if after = after.LeftBy(op, after.Bytes != nil); after.Err != nil {
		after.Bytes = d.Bytes
	}
	return after
}

// LeftBy is After for an event that is taken apart: d is its field after, unless that is no record.
func (d Datum) LeftBy(op string, hasAfter bool) Datum {
	switch {
	case op == "d", op == "t", op == "m":
		return Datum{}
	case hasAfter && (op == "c" || op == "r" || op == "u"):
		return d
	}
	return Datum{Bytes: d.Bytes, Form: Binary, Err: errNoChange}
}

// RowOf returns what the declaration of a change event says about its row. Both may be nil.
func RowOf(event Declaration) Declaration {
	if event != nil {
		for name, field := range event.Members() {
			if name == "after" {
				return field
			}
		}
	}
	return nil
}

// Reading says how a column of a statement gets at a field of a captured row.
type Reading uint8

// The ways of reading a field, from the least to the most direct.
const (
	NotRead      Reading = iota
	ReadInWhole          // as a part of the whole value, or of a change event's whole after
	ReadByStar           // as a column that * stands for
	ReadAsMember         // as after.FIELD, or within another object that a transform has made
	ReadByName           // as a column that the statement names
)

// IsColumn reports whether the column's slot has the value of the field itself.
func (r Reading) IsColumn() bool { return r == ReadByStar || r == ReadByName }

// ReadingOf says how the column at an index of Slots reads a field.
func (s *Source) ReadingOf(index int, field string) Reading {
	switch c := s.columns[index]; {
	case c.part == partValue:
		return ReadInWhole
	case c.part != partField:
	case c.name.fits(field) != fitsNot && c.written:
		return ReadByName
	case c.name.fits(field) != fitsNot:
		return ReadByStar
	case s.Captured || c.field == nil:
	case c.name.fits("before") != fitsNot || c.name.fits("source") != fitsNot: // these parts of a change event are not the new row
	case c.field.hasMember(field):
		return ReadAsMember
	case (len(c.field.members) == 0 || c.field.isWhole) && c.name.fits("after") != fitsNot:
		return ReadInWhole
	}
	return NotRead
}

// NamesField reports whether the column at an index of Slots is a field of the value that the statement names.
func (s *Source) NamesField(index int) bool { return s.columns[index].field != nil }

// hasMember reports whether the statement names a field at any depth within f.
func (f *namedField) hasMember(field string) bool {
	return slices.ContainsFunc(f.asText, func(n name) bool { return n.fits(field) != fitsNot }) ||
		slices.ContainsFunc(f.members, func(m *namedField) bool { return m.name.fits(field) != fitsNot || m.hasMember(field) })
}

package plan

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Form says what the bytes of a key or a value are.
type Form uint8

// The forms of keys and values.
const (
	Plain   Form = iota // text; JSON if it is an object or an array
	Schema              // JSON that was decoded from the bytes with a schema
	Guessed             // the digits of the integer that 4 or 8 bytes seem to be
	Binary
	Filled // a decoder has written its fields into the row; see Targets
)

// Datum is a decoded key or value.
type Datum struct {
	Bytes []byte // nil is null
	Form  Form
	Err   error // why bytes that have a schema were not decoded
	// Payload marks the payload of Connect's JSON with a schema. The name payload finds all of it, unless it has such a field.
	Payload bool
	// Declared is what the schema of the bytes says about their JSON, or nil.
	Declared Declaration
	Targets  *Targets // of the form Filled
}

// Record is a decoded record.
type Record struct {
	Partition         int32
	Offset, Timestamp int64
	Key, Value        Datum
	Headers           []record.RecordHeader
}

// part is a part of a record.
type part uint8

const (
	partField part = iota // of the value
	partHeader
	partKey
	partValue
	partHeaders
	partTime
	partPartition
	partOffset
	partColumn // of a select in from, or the element of an unnest
	partMember // of a field; see memberColumn
)

// partOf returns the part that a name stands for in every topic; partField for other names.
func partOf(n name) part {
	for i, fixed := range [...]string{"key", "value", "headers", "rowtime", "rowpartition", "rowoffset"} {
		if n.fits(fixed) != fitsNot {
			return partKey + part(i)
		}
	}
	return partField
}

// column is a part of a record that a statement reads, with its slot in a row.
type column struct {
	source  *Source
	part    part
	name    name // of a field or a header
	slot    int
	typ     Type
	index   int         // in the rows of an inner select
	written bool        // the statement names it; a star does not
	field   *namedField // nil unless it is a field that the statement names
	parent  *column     // of a member
	members []*column

	fit  int    // how well the best field of the current record matches name; see fitsNot
	json string // the JSON of that field
	seen bool   // a record has had it
}

// Source is a topic or a select in from, and what the statement reads of it.
type Source struct {
	Topic    string  // of a select: its alias
	Inner    *Plan   // of a select; nil for a topic
	Union    []*Plan // of a union: its selects, of which Inner is the first
	Latest   bool    // only the last record of each key counts
	Captured bool    // the value of a record is the row of its change event; see Datum.After
	Filter   Eval    // of its rows alone; nil for none
	Bounds   Bounds  // a part of the filter that shortens what is read
	// Versioned is set, with Latest, for the table of an as-of join. A version that fails Filter is like a tombstone.
	Versioned bool
	Lateness  *Lateness // nil unless the stream declares one
	// ClockBounds are the conditions on now() that a continuous plan leaves out of Filter.
	ClockBounds []*ClockBound
	// Key and Value say what Fill needs decoded.
	Key, Value bool
	// NeedsWhole says that the statement reads the value itself, so that its fields are not enough.
	NeedsWhole bool

	table    syntax.Table
	alias    string
	side     int
	uses     uses
	types    []Type // of the columns of a select, or of the elements of an unnest
	filters  []node // the parts of Filter
	shape    *Shape
	columns  []*column
	fields   []*column // those of the columns that are fields
	star     bool      // the fields stand for all that a record has
	hiding   []*column // fields that the statement's key, value or headers hide; they have no slot in a row
	named    namedField
	key      namedField  // the root of the fields of the key
	elements namedFields // of an unnest
	targets  int         // how many Targets it has
	// nameLengths has the lengthBit of each of the fields. It saves most comparisons of names in a wide record.
	nameLengths uint64
	// What the records have shown so far.
	records, texts int64
	extra          string // a field that the star lacks
	lostTypes      *LostTypes

	timeConditions []timeFunction // see Earliest
}

var (
	errBroken = errors.New("its value is not valid JSON")
	errBinary = errors.New("its value is binary and has no schema, so it has no fields")
)

// WantsValue reports whether Fill needs the value of the next record decoded.
func (s *Source) WantsValue() bool { return s.Value || s.Captured || s.peeks() }

// Reads reports whether the statement needs a field of the value, unless NeedsWhole is set.
func (s *Source) Reads(field string) bool {
	if s.Captured {
		return field == "op" || field == "after"
	}
	return s.star || slices.ContainsFunc(s.fields, func(c *column) bool { return c.name.fits(field) != fitsNot })
}

// peeks reports whether Fill looks for hidden fields in the next record. A sample keeps a statement fast that reads only keys.
func (s *Source) peeks() bool { return len(s.hiding) > 0 && (s.records < 100 || s.records%1000 == 0) }

// Fill writes the columns of a record into their slots in a row. The values point into the record. An error says why the record cannot be read.
func (s *Source) Fill(row []Value, r *Record) error {
	if s.Key && r.Key.Err != nil {
		return r.Key.Err
	}
	if (s.Value || s.Captured) && r.Value.Err != nil {
		return r.Value.Err
	}
	isFilled := r.Value.Form == Filled
	if isFilled {
		r.Value.Targets.complete()
	} else if len(s.fields) > 0 {
		if err := s.split(r.Value); err != nil {
			return err
		}
	}
	if !isFilled && s.peeks() {
		for _, c := range s.hiding {
			c.seen = c.seen || r.Value.value().member(c.name) != ""
		}
	}
	s.records++
	for _, c := range s.columns {
		switch v := &row[c.slot]; c.part {
		case partField:
			if !isFilled {
				c.typ.readInto(v, c.json)
			}
		case partMember:
			if !isFilled || !slices.Contains(r.Value.Targets.split, c.parent) {
				c.typ.readInto(v, row[c.parent.slot].member(c.name))
			}
		case partHeader:
			*v = c.header(r.Headers)
		case partKey:
			*v, c.seen = c.typ.Adopt(r.Key.value()), c.seen || r.Key.Bytes != nil
		case partValue:
			*v = c.typ.Adopt(r.Value.value())
		case partHeaders:
			*v = headers(r.Headers)
		case partTime:
			if *v = (Value{}); r.Timestamp >= 0 && r.Timestamp < maxTime/1000 {
				*v = instant(r.Timestamp * 1000)
			}
		case partPartition:
			*v = integer(int64(r.Partition))
		case partOffset:
			*v = integer(r.Offset)
		}
	}
	s.watchTypes(row, r)
	return nil
}

func lengthBit(name string) uint64 { return 1 << (len(name) % 64) }

// split finds the fields in a value.
func (s *Source) split(d Datum) error {
	for _, c := range s.fields {
		c.fit, c.json, s.nameLengths = fitsFolded, "", s.nameLengths|lengthBit(c.name.text)
		if d.Payload && c.written && c.name.isPayload() {
			c.json, c.seen = view(d.Bytes), true
		}
	}
	text := view(d.Bytes)
	from := begin(text)
	switch {
	case d.Bytes == nil:
		return nil
	case d.Form >= Guessed:
		return errBinary
	case from == len(text) || text[from] != '{':
		if !slices.ContainsFunc(s.fields, func(c *column) bool { return c.json != "" }) {
			s.texts++
		}
		return nil
	}
	end := skipObject(text, from, 0, func(member string, from, to int) {
		if !s.star && s.nameLengths&lengthBit(member) == 0 {
			return
		}
		known := false
		for _, c := range s.fields {
			if fit := c.name.fits(member); fit >= c.fit {
				c.fit, c.json, c.seen, known = fit, text[from:to], true, true
			}
		}
		if s.star && !known && s.extra == "" {
			s.extra = strings.Clone(member)
		}
	})
	if end < 0 || skipSpace(text, end) < len(text) {
		return errBroken
	}
	return nil
}

func (d Datum) value() Value {
	text := view(d.Bytes)
	switch {
	case d.Bytes == nil:
		return Value{}
	case d.Form == Binary:
		return Value{Kind: Bytes, s: text}
	}
	if from := begin(text); d.Form != Plain || from < len(text) && (text[from] == '{' || text[from] == '[') {
		if json, valid := document(text); valid {
			v := fromJSON(json)
			v.payload = d.Payload
			return v
		}
	}
	return plainText(text)
}

// header returns the last header that has the name of the column.
func (c *column) header(all []record.RecordHeader) (v Value) {
	best := fitsFolded
	for _, h := range all {
		if fit := c.name.fits(view(h.Key)); fit >= best {
			if best, v, c.seen = fit, plainText(view(h.Value)), true; h.Value == nil {
				v = Value{}
			}
		}
	}
	return v
}

// headers returns all headers as an object.
func headers(all []record.RecordHeader) Value {
	b := []byte{'{'}
	for i, h := range all {
		if i > 0 {
			b = append(b, ',')
		}
		if b = append(AppendQuoted(b, view(h.Key)), ':'); h.Value == nil {
			b = append(b, "null"...)
		} else {
			b = AppendQuoted(b, view(h.Value))
		}
	}
	return Value{Kind: JSON, s: view(append(b, '}'))}
}

// Slots returns the slots of a row that Fill writes.
func (s *Source) Slots() []int {
	slots := make([]int, len(s.columns))
	for i, c := range s.columns {
		slots[i] = c.slot
	}
	return slots
}

package plan

import (
	"iter"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// A record reaches a plan as JSON, which has few types. This file takes the others from the record's schema, and keeps them in the origin
// of each value. So a value is printed as its JSON has it, and compared as its type demands.

// Type is what a schema says about a value, beyond its JSON. Its implementations are comparable.
type Type interface {
	Meaning() (*logical.Type, Storage)
	Members() iter.Seq2[string, Type]
	Element() Type // nil unless it is an array
}

// Storage is the plain type of a value, where its JSON does not show that.
type Storage uint8

// The storages.
const (
	StoredOther Storage = iota
	StoredBigint
	StoredFloat
	StoredBytes
	StoredArray
	StoredMap
)

// declaration is what the schemas have said about a field.
type declaration struct {
	origin origin // of its values, by the last schema. A field that any schema has declared as an enumeration stays one.
	width  width  // the widest so far, because PostgreSQL converts the old rows when a column is widened
	local  bool   // it is a timestamp without a time zone
	isMap  bool
}

// Declare takes the type of a record's value before Fill, or nil.
func (s *Source) Declare(t Type) {
	if t == nil || t == s.declared {
		return
	}
	s.declared = t
	if !s.Captured {
		s.named.declare(t)
		return
	}
	for name, field := range t.Members() {
		if name == "after" {
			s.named.declare(field)
		}
	}
}

// DeclareKey is Declare for the key.
func (s *Source) DeclareKey(t Type) {
	if t != nil && t != s.declaredKey {
		s.declaredKey = t
		s.key.declare(t)
	}
}

// forget drops the declarations of a field and of all within it.
func (f *namedField) forget() {
	f.declaration = declaration{}
	for _, m := range f.members {
		m.forget()
	}
	if f.element != nil {
		f.element.forget()
	}
}

func (f *namedField) declare(t Type) {
	meaning, storage := t.Meaning()
	f.local = meaning.Kind == logical.Timestamp && !meaning.Zoned
	f.isMap = storage == StoredMap
	if f.origin != fromEnum {
		f.origin = originOf(meaning, storage)
	}
	switch {
	case meaning.Kind == logical.Decimal, meaning.Kind == logical.Duration, storage == StoredFloat:
		f.width = widthNumeric
	case storage == StoredBigint:
		f.width = max(f.width, widthBigint)
	}
	if f.element != nil {
		if element := t.Element(); element != nil {
			f.element.declare(element)
		}
	}
	for _, m := range f.members {
		if f.prefix == "" && m.name.isPayload() {
			m.declare(t)
		}
		var best Type
		bestFit := fitsFolded
		for name, field := range t.Members() {
			if fit := m.name.fits(name); fit >= bestFit {
				best, bestFit = field, fit
			}
		}
		if best != nil {
			m.declare(best)
		}
	}
}

var logicalOrigins = map[logical.Kind]origin{logical.Enum: fromEnum, logical.Time: fromTimeColumn, logical.Duration: fromIntervalColumn,
	logical.Date: fromDateColumn, logical.Timestamp: fromTimestampColumn, logical.JSON: fromJSONColumn}

func originOf(meaning *logical.Type, storage Storage) origin {
	switch {
	case storage == StoredArray:
		return fromArrayColumn
	case storage == StoredBytes && meaning == logical.Plain:
		return fromBytesColumn
	case meaning == logical.DebeziumBits:
		return fromBitsColumn
	}
	return logicalOrigins[meaning.Kind]
}

// valueOf converts the JSON of a field. f may be nil.
func (f *namedField) valueOf(json string) Value {
	v := fromJSON(json)
	if f != nil {
		f.mark(&v)
	}
	return v
}

func (all namedFields) valueOf(json string) Value {
	v := fromJSON(json)
	for _, f := range all {
		f.mark(&v)
	}
	return v
}

// mark gives a value the declared type of its field, if it has the form of that type. A masked value, for one, may not.
func (d *declaration) mark(v *Value) {
	fits := v.Kind == Text
	switch d.origin {
	case 0:
		return
	case fromIntervalColumn, fromTimestampColumn:
		fits = fits || v.Kind == Decimal && v.scale == 0 && v.big == nil
	case fromBytesColumn, fromBitsColumn:
		fits = fits && len(v.s) >= len(hexPrefix) && v.s[:len(hexPrefix)] == hexPrefix
	case fromArrayColumn, fromJSONColumn:
		fits = v.Kind == JSON
	}
	if fits && v.origin == 0 {
		v.origin = d.origin
	}
}

// part returns a member or an element of a value. What lies within a json is one, too.
func (v Value) part(inner Value) Value {
	if v.origin == fromJSONColumn && inner.Kind == JSON {
		inner.origin = fromJSONColumn
	}
	return inner
}

// mayBeSQLArray reports whether a value is an array that is not known to be json.
func (v Value) mayBeSQLArray() bool {
	return v.Kind == JSON && v.s[0] == '[' && v.origin != fromJSONColumn
}

const hexPrefix = `\x`

const (
	ambiguousSubscript ambiguity = "PostgreSQL counts the elements of an array from 1, and `millrace sql` from 0. " +
		"Write COLUMN->0 for the first element, which counts from 0 in both"
	ambiguousBytes ambiguity = `bytes are a string such as \x00ff here. Write COLUMN::text to work with that string`
)

// ofBytes wraps the body of a function that PostgreSQL applies to the bytes of a bytea, and not to their hexadecimal string.
func (s scope) ofBytes(e *syntax.Expr, f body) body {
	c, counts := s.comparer(e, forRange), e.Text == "length" || e.Text == "octet_length"
	return func(v []Value) (Value, error) {
		for i := range v {
			switch {
			case v[i].origin != fromBytesColumn:
			case counts && c.refuses:
				return integer(int64(len(v[i].s)-len(hexPrefix)) / 2), nil
			case c.ambiguous(ambiguousBytes) != nil:
				return Value{}, ambiguousBytes
			}
		}
		return f(v)
	}
}

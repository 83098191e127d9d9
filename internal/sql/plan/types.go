package plan

import (
	"iter"
	"slices"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// TypeID names a type of SQL. The zero value is TypeDynamic.
type TypeID uint8

// The types, with the Kind of their values. Numbers and times are each listed from the narrowest to the widest.
const (
	// TypeDynamic is the type of what neither a schema nor a sample decides, such as a header, a key of plain text, or an object of plain
	// JSON. Its values have any Kind, and its numbers are never integers.
	TypeDynamic TypeID = iota
	TypeUnknown        // a null or a constant in quotes, until its use gives it a type
	TypeBool
	TypeInt     // Int, also for smallint
	TypeBigint  // Int
	TypeNumeric // Decimal, or Float for NaN and the infinities
	TypeReal    // Float
	TypeDouble  // Float
	TypeText
	// TypeString is a string of a schema. It is a text, but it may have been a char(n) or a uuid in a database; see ambiguityOfStrings.
	TypeString
	TypeChar   // Text, with its padding
	TypeCitext // Text
	// TypeCollated is a Text of MySQL whose collation ignores case; see collation.go.
	TypeCollated
	TypeUUID // Text in lower case
	TypeEnum // Text
	TypeBytea
	TypeBits // Bytes
	TypeDate
	TypeTimestamp   // Time
	TypeTimestampTZ // Time
	TypeTime        // Clock
	TypeTimeTZ      // Clock in UTC
	TypeInterval
	// TypeMicroseconds is Debezium's MicroDuration. It is a Decimal, and stands for a number beside a number, and else for an interval.
	TypeMicroseconds
	TypeJSONB  // JSON for an object, an array and JSON's null; else Text, Bool or a number
	TypeArray  // JSON
	TypeRecord // JSON
	TypeMap    // JSON
)

// String returns PostgreSQL's name of the type.
func (t TypeID) String() string {
	return [...]string{"a value without a schema", "unknown", "boolean", "integer", "bigint", "numeric", "real", "double precision", "text",
		"text", "character", "citext", "collated text", "uuid", "enum", "bytea", "bit", "date", "timestamp", "timestamptz", "time", "timetz", "interval",
		"interval", "jsonb", "array", "record", "map"}[t]
}

func (t TypeID) isNumber() bool    { return TypeInt <= t && t <= TypeDouble }
func (t TypeID) isExact() bool     { return TypeInt <= t && t <= TypeNumeric }
func (t TypeID) isFloat() bool     { return t == TypeReal || t == TypeDouble }
func (t TypeID) isText() bool      { return TypeText <= t && t <= TypeEnum }
func (t TypeID) ignoresCase() bool { return t == TypeCitext || t == TypeCollated }
func (t TypeID) isBytes() bool     { return t == TypeBytea || t == TypeBits }
func (t TypeID) isInstant() bool   { return TypeDate <= t && t <= TypeTimestampTZ }
func (t TypeID) isDuration() bool  { return TypeTime <= t && t <= TypeMicroseconds }
func (t TypeID) isTemporal() bool  { return t.isInstant() || t.isDuration() }
func (t TypeID) isStructure() bool { return t >= TypeJSONB }

// Declaration is what a schema says about a value. Its implementations are comparable.
type Declaration interface {
	// Meaning returns the logical type, and the type that the value has without it.
	Meaning() (*logical.Type, TypeID)
	Members() iter.Seq2[string, Declaration]
	Element() Declaration // nil unless it is an array
}

// Type is the type of a column or of an expression. The zero value is dynamic.
type Type struct {
	ID TypeID

	// declared has what the schemas say, the newest first. The types of members and elements are looked up when a statement needs them,
	// because a schema may refer to itself.
	declared []Declaration
	element  *Type // of an array that the statement makes
	// fractional marks a dynamic or sampled number that is no integer in PostgreSQL, whatever it was computed from.
	fractional bool

	sampled bool    // the type is, or follows from, one that was inferred for plain JSON; see infer.go
	content content // of a sampled text
	parts   *sample // of an object or an array of plain JSON
}

// TypeOf returns the type that holds the values of some declarations, the newest first. It is dynamic if they disagree.
func TypeOf(declared ...Declaration) Type {
	var t Type
	for i, d := range declared {
		if d == nil {
			return Type{}
		}
		switch id := declaredID(d); {
		case i == 0:
			t.ID = id
		case id != t.ID:
			t.ID = commonType(t, Type{ID: id}).ID
		}
	}
	t.declared = declared
	return t
}

func declaredID(d Declaration) TypeID {
	meaning, plain := d.Meaning()
	zoned := func(local TypeID) TypeID {
		if meaning.Zoned {
			return local + 1
		}
		return local
	}
	switch meaning.Kind {
	case logical.Date:
		return TypeDate
	case logical.Time:
		return zoned(TypeTime)
	case logical.Timestamp:
		return zoned(TypeTimestamp)
	case logical.Duration:
		if meaning == logical.MicroDuration {
			return TypeMicroseconds
		}
		return TypeInterval
	case logical.Decimal:
		return TypeNumeric
	case logical.JSON:
		return TypeJSONB
	case logical.UUID:
		return TypeUUID
	case logical.Enum:
		return TypeEnum
	case logical.Bits:
		if meaning == logical.DebeziumBits {
			return TypeBits
		}
	}
	return plain
}

// member returns the type of a member, and whether a schema declares it.
func (t Type) member(n name) (Type, bool) {
	if t.parts != nil {
		return t.parts.member(n), false
	}
	var found []Declaration
	for _, d := range t.declared {
		var best Declaration
		bestFit := fitsFolded
		for name, field := range d.Members() {
			if fit := n.fits(name); fit >= bestFit {
				best, bestFit = field, fit
			}
		}
		if best != nil && !slices.Contains(found, best) {
			found = append(found, best)
		}
	}
	if t.ID != TypeRecord || found == nil {
		return Type{}, false
	}
	return TypeOf(found...), true
}

// elementType returns the type of the elements of a value.
func (t Type) elementType() Type {
	switch {
	case t.ID == TypeJSONB:
		return Type{ID: TypeJSONB, sampled: t.sampled}
	case t.parts != nil:
		return t.parts.element()
	case t.ID != TypeArray:
		return Type{}
	case t.element != nil:
		return *t.element
	}
	elements := make([]Declaration, len(t.declared))
	for i, d := range t.declared {
		elements[i] = d.Element()
	}
	return TypeOf(elements...)
}

// arrayType returns the type of an array of some values. Its JSON does not tell a jsonb that is a string from the text of a document.
func arrayType(element Type) Type {
	if element.ID == TypeJSONB || element.ID == TypeUnknown || element.parts != nil {
		element = Type{}
	}
	return Type{ID: TypeArray, element: &element}
}

// commonType returns the type in which the values of two types meet, as in coalesce or in a union. Where PostgreSQL has none, it is
// dynamic, so that each value stays as it is.
func commonType(a, b Type) Type {
	t := unitedType(a, b)
	if a.ID != TypeUnknown && b.ID != TypeUnknown && t.ID != TypeDynamic && (a.sampled || b.sampled) {
		t.sampled = t.ID == TypeNumeric || t.ID == a.ID && t.ID == b.ID
		t.content, t.fractional = a.content.and(b.content), !a.mayBeInteger() || !b.mayBeInteger()
	}
	return t
}

func unitedType(a, b Type) Type {
	switch x, y := a.ID, b.ID; {
	case y == TypeUnknown:
		return a
	case x == TypeUnknown:
		return b
	case x == y && (x == TypeRecord || x == TypeArray && a.element == nil && b.element == nil):
		others := slices.DeleteFunc(slices.Clone(b.declared), func(d Declaration) bool { return slices.Contains(a.declared, d) })
		return Type{ID: x, declared: slices.Concat(a.declared, others)}
	case x == y && x == TypeArray:
		return arrayType(commonType(a.elementType(), b.elementType()))
	case x == TypeDynamic || y == TypeDynamic:
		return Type{fractional: !a.mayBeInteger() || !b.mayBeInteger()}
	case x == y:
		return a
	case x.isNumber() && y.isNumber(), x.isInstant() && y.isInstant():
		return Type{ID: max(x, y)}
	case x.isText() && y.isText() && x <= TypeChar && y <= TypeChar: // each converts to the others, so the first stays
		return Type{ID: x}
	case x.isText() && y.isText():
		return Type{ID: min(x, y, TypeString)}
	case x.isDuration() && y.isDuration() && max(x, y) == TypeTimeTZ:
		return Type{ID: TypeTimeTZ}
	case x.isDuration() && y.isDuration():
		return Type{ID: TypeInterval}
	}
	return Type{}
}

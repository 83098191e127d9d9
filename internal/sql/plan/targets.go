package plan

import (
	"iter"
	"math"
	"slices"
	"time"
	"unicode/utf8"
)

// Targets says in which slots of a row the fields of one schema belong. A decoder writes them there, and then calls Fill.
type Targets struct {
	// ByField has the columns that read each field. It is empty for a field that the decoder can skip.
	ByField [][]Target
	// Row is the row that is being filled. The decoder sets it for each record.
	Row []Value
	// Number is different for each Targets of a source.
	Number int

	source   *Source
	names    []string
	absent   []*column // the fields that the statement reads and the schema lacks
	members  []*column // by the members of Source.named; nil for an absent one
	split    []*column // the fields whose members the decoder writes; see Target.Split
	observed bool      // the source knows that a record has had these fields
}

// Target is a column that a field fills. Each of its methods gives the same value as SetJSON would of the field's JSON. Those with a
// result report false if they cannot, and the decoder then calls SetJSON. The row points into the bytes that they take.
type Target struct {
	of     *Targets
	column *column
}

// Targets takes the names of the fields of a schema, or for captured() those of its row.
func (s *Source) Targets(names []string) *Targets {
	s.targets++
	t := &Targets{ByField: make([][]Target, len(names)), Number: s.targets, source: s, names: names, members: make([]*column, len(s.named.members))}
	for _, c := range s.fields {
		at := c.name.index(names)
		if at < 0 {
			t.absent = append(t.absent, c)
			continue
		}
		t.ByField[at] = append(t.ByField[at], Target{t, c})
		if i := slices.IndexFunc(s.named.members, func(m *namedField) bool { return m.name == c.name }); i >= 0 {
			t.members[i] = c
		}
	}
	return t
}

// index returns the index of the field that a name stands for, or -1. It chooses as find does.
func (n name) index(fields []string) int {
	at, best := -1, fitsFolded
	for i, field := range fields {
		if fit := n.fits(field); fit >= best {
			at, best = i, fit
		}
	}
	return at
}

// Fill makes d the value of a record whose fields are in Row.
func (t *Targets) Fill(d *Datum, encoded []byte) { d.Bytes, d.Form, d.Targets = encoded, Filled, t }

// complete makes the absent fields null.
func (t *Targets) complete() {
	for _, c := range t.absent {
		t.Row[c.slot] = Value{}
	}
	if t.observed {
		return
	}
	t.observed = true
	s := t.source
	for i, field := range t.names {
		for _, target := range t.ByField[i] {
			target.column.seen = true
		}
		for _, c := range s.hiding {
			c.seen = c.seen || c.name.fits(field) != fitsNot
		}
		if s.star && t.ByField[i] == nil && s.extra == "" {
			s.extra = field
		}
	}
}

// walk is that of namedField, but leaves out the top fields that the statement does not name.
func (t *Targets) walk(depth int, visit func(Field)) {
	for i, m := range t.source.named.members {
		c := t.members[i]
		visit(Field{Name: m.name.text, Named: true, Absent: c == nil})
		if c != nil && t.Row[c.slot].Kind == JSON {
			m.enter(t.Row[c.slot].s, depth-1, visit)
		}
	}
}

// Contents returns the name of each field in Row, with its text, its bytes or its JSON. A number or a null has "".
func (t *Targets) Contents() iter.Seq2[string, string] {
	return func(yield func(field, content string) bool) {
		for i, targets := range t.ByField {
			if targets != nil && !yield(t.names[i], t.Row[targets[0].column.slot].s) {
				return
			}
		}
	}
}

// Members returns a test for the members that the statement needs of a field that is a record, or nil if it needs all.
func (t Target) Members() func(member string) bool {
	f := t.column.field
	if f == nil || f.isWhole || t.of.source.star {
		return nil
	}
	return func(member string) bool {
		return slices.ContainsFunc(f.asText, func(n name) bool { return n.fits(member) != fitsNot }) ||
			slices.ContainsFunc(f.members, func(m *namedField) bool { return m.name.fits(member) != fitsNot })
	}
}

func (t Target) slot() *Value { return &t.of.Row[t.column.slot] }

// SetJSON takes valid JSON.
func (t Target) SetJSON(json []byte) { t.column.typ.readInto(t.slot(), view(json)) }

// SetNull takes a null.
func (t Target) SetNull() { *t.slot() = t.column.typ.read("null") }

// SetBool takes a boolean.
func (t Target) SetBool(b bool) { *t.slot() = t.column.typ.Adopt(boolean(b)) }

// SetExact takes an integer, divided by 10 to the power of scale.
func (t Target) SetExact(n int64, scale int) bool {
	switch id := t.column.typ.ID; {
	case scale == 0 && (id == TypeInt || id == TypeBigint):
		*t.slot() = integer(n)
	case scale < 0 || scale > smallDigits || id.isFloat():
		return false
	case id == TypeNumeric:
		*t.slot() = Value{Kind: Decimal, scale: int32(scale), n: n}
	default:
		*t.slot() = t.column.typ.Adopt(Value{Kind: Decimal, scale: int32(scale), n: n})
	}
	return true
}

// SetFloat takes a float of 32 or 64 bits.
func (t Target) SetFloat(f float64, bits int) bool {
	id := t.column.typ.ID
	*t.slot() = floatOf(id, f)
	return id.isFloat() && floatBits(id) == bits && !math.IsNaN(f)
}

// SetText takes a string.
func (t Target) SetText(text []byte) bool {
	if v := TextOf(view(text)); t.column.typ.ID == TypeString {
		*t.slot() = v
	} else {
		*t.slot() = t.column.typ.Adopt(v)
	}
	return utf8.Valid(text)
}

// SetBytes takes bytes.
func (t Target) SetBytes(b []byte) bool {
	*t.slot() = Value{Kind: Bytes, s: view(b)}
	return t.column.typ.ID.isBytes()
}

// SetDate takes a midnight in the years 1 to 9999.
func (t Target) SetDate(at time.Time) bool {
	*t.slot() = Value{Kind: Date, n: at.UnixMicro()}
	return t.column.typ.ID == TypeDate
}

// SetTimestamp takes a time in the years 1 to 9999, and the text as which it is printed.
func (t Target) SetTimestamp(at time.Time, text []byte) bool {
	*t.slot() = Value{Kind: Time, n: at.UnixMicro(), s: view(text)}
	return t.column.typ.ID == TypeTimestamp || t.column.typ.ID == TypeTimestampTZ
}

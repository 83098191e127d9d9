package avro

import (
	"cmp"
	"iter"
	"math"
	"strconv"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/registry/format"
)

// Type is a type of a schema, for a caller that reads records with a [Cursor]. All uses of a named type are equal.
type Type struct{ n *node }

// Root returns the type of the schema's records.
func (s *Schema) Root() Type { return Type{s.root} }

// Kind is record, error, enum, fixed, array, map, union, or the name of a primitive type.
func (t Type) Kind() string { return t.n.kind }

// Size returns the length of a fixed.
func (t Type) Size() int { return t.n.size }

// Symbols returns those of an enum. The caller must not change them.
func (t Type) Symbols() []string { return t.n.symbols }

// Items returns the type of the items of an array, or of the values of a map.
func (t Type) Items() Type { return Type{t.n.items} }

// Branches returns the types of a union.
func (t Type) Branches() []Type {
	all := make([]Type, len(t.n.branches))
	for i, branch := range t.n.branches {
		all[i] = Type{branch}
	}
	return all
}

// Fields returns the names and the types of a record's fields.
func (t Type) Fields() iter.Seq2[string, Type] {
	return func(yield func(string, Type) bool) {
		for _, f := range t.n.fields {
			if !yield(f.name, Type{f.schema}) {
				return
			}
		}
	}
}

// Meaning is the logical type of a type. An invalid one is ignored, as Avro's specification demands, except that a decimal does not
// need a valid precision to be read: converters write the scale 5 with the precision 3 for PostgreSQL's numeric(3,5).
type Meaning struct {
	*logical.Type
	// Scale and Precision are those of a decimal. Precision is 0 if the schema has no valid one.
	Scale, Precision int
	// BigDecimal marks a decimal whose values each have their own scale; see [SplitBigDecimal].
	BigDecimal bool
	// Duration marks a fixed with months, days and milliseconds.
	Duration bool
}

// Parameter returns a parameter of the Connect schema from which a converter has made the type, or "".
func (t Type) Parameter(key string) string {
	if value := t.n.props.get("connect.parameters").Get(key); value != nil {
		return value.Text
	}
	return ""
}

// ConnectName returns the name of the Connect schema from which a converter has made the type, or "".
func (t Type) ConnectName() string { return t.n.props.text("connect.name") }

// Meaning returns what the properties logicalType and connect.name say of a type.
func (t Type) Meaning() Meaning { return t.n.meaning() }

func (n *node) meaning() Meaning {
	name := n.props.text("logicalType")
	m := Meaning{Type: logical.ByAvro(n.kind, name, n.props.text("connect.name"))}
	switch {
	case n.isRecord() && n.name.full() == logical.VariableScaleDecimal.Name: // also with connect.meta.data=false
		m.Type = logical.VariableScaleDecimal
	case name == "big-decimal" && n.kind == "bytes":
		m.Type, m.BigDecimal = logical.KafkaDecimal, true
	case name == "uuid" && n.kind == "fixed" && n.size == 16:
		m.Type = logical.DebeziumUUID
	case name == "duration" && n.kind == "fixed" && n.size == 12:
		m.Type, m.Duration = logical.Interval, true
	case m.Type == logical.KafkaDecimal:
		return n.decimal()
	}
	return m
}

func (n *node) decimal() Meaning {
	m, valid := Meaning{Type: logical.KafkaDecimal}, true
	if scale := n.props.get("scale"); scale != nil {
		m.Scale, valid = wholeNumber(scale)
	} else if scale := n.props.get("connect.parameters").Get("scale"); scale != nil {
		m.Scale, valid = wholeNumber(&format.Node{Kind: format.Number, Text: scale.Text}) // parameters are strings
	}
	if !valid {
		return Meaning{Type: logical.Plain}
	}
	if precision, valid := wholeNumber(n.props.get("precision")); valid && precision > 0 && precision >= m.Scale {
		m.Precision = precision
	}
	return m
}

// readableProps returns the properties of a type for [Schema.Readable].
func (n *node) readableProps() attributes {
	if n.props.text("logicalType") != "decimal" {
		return n.props
	}
	capacity := 1 << 16 // the greatest precision of github.com/twmb/avro
	if n.kind == "fixed" {
		capacity = min(capacity, int((8*float64(n.size)-1)*math.Log10(2)))
	}
	props := otherThan(&format.Node{Keys: n.props.keys, Items: n.props.values}, logicalFirst...)
	if m := n.meaning(); m.Kind == logical.Decimal && 0 <= m.Scale && max(m.Scale, 1) <= capacity {
		number := func(n int) *format.Node { return &format.Node{Kind: format.Number, Text: strconv.Itoa(n)} }
		props.keys = append(props.keys, "scale", "precision", "logicalType")
		props.values = append(props.values, number(m.Scale), number(min(cmp.Or(m.Precision, capacity), capacity)), n.props.get("logicalType"))
	}
	return props
}

func wholeNumber(n *format.Node) (int, bool) {
	if n == nil || n.Kind != format.Number {
		return 0, false
	}
	whole, err := strconv.ParseInt(n.Text, 10, 32)
	return int(whole), err == nil
}

func (a attributes) get(key string) *format.Node {
	return (&format.Node{Kind: format.Object, Keys: a.keys, Items: a.values}).Get(key)
}

func (a attributes) text(key string) string {
	if value := a.get(key); value != nil && value.Kind == format.String {
		return value.Text
	}
	return ""
}

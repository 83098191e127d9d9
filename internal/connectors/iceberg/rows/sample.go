package rows

import (
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/values/columns"
	"github.com/millrace-io/millrace/internal/values/digits"
)

const (
	// An object that is deeper or has more names than this becomes JSON text. Its names are then likely to be data.
	maxDepth, maxMembers = 12, 100
	// wideScale leaves 20 digits before the point. Iceberg cannot change the scale of a column later.
	wideScale = 18
	// floatDigits is the number of digits from which a number is likely to be a printed double.
	floatDigits = 16
)

// Sample proposes the columns for some records. Those of plain JSON are optional.
type Sample struct {
	Optional bool // those of a schema are optional too

	typed []schema.Field
	last  *connect.Schema
	plain guess
}

// Add adds the value of a record.
func (s *Sample) Add(d connect.Datum) {
	switch {
	case d.IsNull(), d.Schema != nil && d.Schema == s.last:
	case d.Schema != nil:
		s.typed, s.last = Merge(s.typed, fieldsOf(d, s.Optional), false), d.Schema
	case isRow(d):
		s.plain.add(d.Value, 0)
	default:
		s.plain.member(valueColumn).add(d.Value, 1)
	}
}

// Fields returns the columns. A field of plain JSON that was always null has none yet.
func (s *Sample) Fields() []schema.Field { return Merge(s.typed, s.plain.fields(), false) }

// guess is what the values of one field of plain JSON have in common.
type guess struct {
	kind  schema.Kind // "": all were null. Long stands for any number
	mixed bool        // the values become JSON text

	names   []string // of members, in the order of their first appearance
	members map[string]*guess
	item    *guess

	fractions    bool // a number was not written as a long
	rounds       bool // a double does not hold one of the numbers
	whole, scale int  // the most digits before and after the point
	digits       int  // the most significant digits of a fraction
}

func (g *guess) member(name string) *guess {
	if g.members[name] == nil {
		if g.members == nil {
			g.members = map[string]*guess{}
		}
		g.names, g.members[name] = append(g.names, name), &guess{}
	}
	return g.members[name]
}

func kindOf(v connect.Value) schema.Kind {
	switch t := v.Type(); {
	case isNumber(v):
		return schema.Long
	case t == connect.TypeArray:
		return schema.List
	case t == connect.TypeMap:
		return schema.Struct
	}
	return plainKinds[v.Type()]
}

func (g *guess) add(v connect.Value, depth int) {
	if v.IsNull() || g.mixed {
		return
	}
	kind := kindOf(v)
	if kind == "" || g.kind != "" && g.kind != kind || depth > maxDepth {
		*g = guess{mixed: true}
		return
	}
	switch g.kind = kind; kind {
	case schema.Long:
		g.addNumber(v)
	case schema.List:
		if g.item == nil {
			g.item = &guess{}
		}
		for _, item := range v.Items() {
			g.item.add(item, depth+1)
		}
	case schema.Struct:
		for _, e := range v.Entries() {
			if depth > 0 && (len(g.names) > maxMembers || e.Key.Str() == "") {
				*g = guess{mixed: true}
				return
			}
			g.member(e.Key.Str()).add(e.Value, depth+1)
		}
	}
}

func (g *guess) addNumber(v connect.Value) {
	n, finite := numberOf(connect.Datum{Value: v}, nil)
	g.whole, g.scale = max(g.whole, n.whole()), max(g.scale, n.scale)
	if isInteger(v) {
		g.rounds = g.rounds || !holdsInteger(v.Float(), v.Int())
		return
	}
	g.fractions, g.rounds, g.digits = true, g.rounds || digits.Rounds(v), max(g.digits, len(n.digits))
	if !finite {
		g.digits = floatDigits
	}
}

func (g *guess) fields() (fields []schema.Field) {
	for _, name := range g.names {
		if member := g.members[name]; member.kind != "" || member.mixed {
			fields = append(fields, member.field(name))
		}
	}
	return fields
}

// field returns JSON text for what has no type of its own, such as a list that was always empty.
func (g *guess) field(name string) schema.Field {
	f := schema.Field{Name: name, Type: schema.Type{Kind: g.kind}}
	switch g.kind {
	case schema.Long:
		f.Type = g.numberType()
	case schema.List:
		if f.Type = listOf(g.item.field("")); isJSON(f.Type.Fields[0]) {
			return jsonField(name)
		}
	case schema.Struct:
		if f.Type.Fields = g.fields(); len(f.Type.Fields) == 0 || differOnlyInCase(g.names) {
			return jsonField(name)
		}
	}
	if f.Type.Kind == "" {
		return jsonField(name)
	}
	return f
}

// numberType returns the zero type if no type holds all the numbers.
func (g *guess) numberType() schema.Type {
	scale := min(max(g.scale, wideScale), columns.MaxDigits-g.whole)
	switch fits := scale >= g.scale; {
	case !g.fractions:
		return schema.Type{Kind: schema.Long}
	case !g.rounds && (g.digits >= floatDigits || !fits): // later doubles can be too small or too large for any decimal
		return schema.Type{Kind: schema.Double}
	case fits:
		return schema.Type{Kind: schema.Decimal, Precision: columns.MaxDigits, Scale: scale}
	}
	return schema.Type{}
}

// differOnlyInCase reports whether two names are one column for most query engines.
func differOnlyInCase(names []string) bool {
	seen := make(map[string]bool, len(names))
	for _, name := range names {
		seen[strings.ToLower(name)] = true
	}
	return len(seen) < len(names)
}

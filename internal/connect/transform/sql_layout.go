package transform

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// valueKind classifies the record values of one schema for the Sql transform.
type valueKind uint8

const (
	plainRow    valueKind = iota
	changeEvent           // a row in its envelope
	notice                // a heartbeat, a transaction's metadata or another record of CDC that has no row
)

// layout says where the columns of a statement are in the values of one schema, or in one value without a schema.
type layout struct {
	kind      valueKind
	columns   []connect.Field // their schemas are nil in a value without one
	where     *formula        // nil for none
	whereFrom []int           // the indexes of the inputs of where
	outputs   []output
	schema    *connect.Schema // of the result; nil for a value without one, but see GiveSchemas
}

// output is a column of the result.
type output struct {
	name     string
	from     []int    // the indexes of its inputs
	computed *formula // nil for a copy of its only input
	refused  error    // why the expression does not fit the types of its inputs; nil if it does
}

func (t *sqlTransform) layoutOf(d connect.Datum) (*layout, error) {
	switch {
	case d.Schema != nil && d.Type() == connect.TypeStruct:
		return t.layouts.get(d.Schema, func() (*layout, error) { return t.layoutOfStruct(d.Schema) })
	case d.Schema == nil && d.Type() == connect.TypeMap:
		columns := make([]connect.Field, len(d.Entries()))
		for i, e := range d.Entries() {
			columns[i].Name = e.Key.Str()
		}
		l, err := t.newLayout(columns)
		if err == nil && t.givesSchemas && t.castsAll() {
			l.schema, err = t.castSchema(l.outputs)
		}
		return l, err
	}
	return nil, refusal(fmt.Sprintf("its value is of type %s, and has no columns; check value.converter", d.Type()))
}

// GiveSchemas makes the result for plain JSON have a schema if each column has a cast. The task calls it before the first record, and only
// for a destination that uses schemas. Any other would write the bytes of a decimal and the count of a time, in place of their text.
func (t *sqlTransform) GiveSchemas() { t.givesSchemas = true }

// castSchema returns the schema of a result whose columns all have a cast. It is made again only if a record spells a name differently.
func (t *sqlTransform) castSchema(outputs []output) (*connect.Schema, error) {
	sameName := func(f connect.Field, out output) bool { return f.Name == out.name }
	if t.casts != nil && slices.EqualFunc(t.casts.Fields(), outputs, sameName) {
		return t.casts, nil
	}
	fields := make([]connect.Field, len(outputs))
	for i, out := range outputs {
		fields[i] = connect.Field{Name: out.name, Schema: out.computed.result.schema.Optional()}
	}
	s, err := structOf(fields)
	if err == nil {
		t.casts = s.Named("io.millrace.sql.Row")
	}
	return t.casts, err
}

func (s *statement) layoutOfStruct(schema *connect.Schema) (*layout, error) {
	if strings.HasPrefix(schema.Name(), "io.debezium.connector.") {
		return &layout{kind: notice}, nil
	}
	l, err := s.newLayout(schema.Fields())
	if err != nil || l.kind != plainRow {
		return l, err
	}
	fields := make([]connect.Field, len(l.outputs))
	for i, out := range l.outputs {
		if out.computed != nil {
			fields[i] = connect.Field{Name: out.name, Schema: out.computed.result.schema.Optional()}
		} else {
			fields[i] = connect.Field{Name: out.name, Schema: l.columns[out.from[0]].Schema}
		}
	}
	l.schema, err = withFields(schema, fields)
	return l, err
}

func (s *statement) newLayout(columns []connect.Field) (_ *layout, err error) {
	l := &layout{columns: columns}
	if l.indexOf("op") >= 0 && l.indexOf("after") >= 0 && l.indexOf("source") >= 0 { // converters change the name of the schema
		l.kind = changeEvent
		return l, nil
	}
	if s.where != nil {
		if l.whereFrom, err = l.find(s.where.Inputs); err != nil {
			return nil, err
		}
		if l.where, err = l.bind(s.where); err != nil {
			return nil, refusal("where: " + err.Error())
		}
	}
	for _, it := range s.items {
		if it.star {
			for at, c := range columns {
				l.outputs = append(l.outputs, output{name: c.Name, from: []int{at}})
			}
			continue
		}
		out := output{name: it.alias, computed: it.computed}
		if out.from, err = l.find(it.inputs); err != nil {
			return nil, err
		}
		if it.computed != nil {
			if out.computed, err = l.bind(it.computed); err != nil {
				out.computed, out.refused = it.computed, refusal(err.Error())
			}
		}
		if out.name == "" { // a later mask knows the column as the record spells it
			out.name = columns[out.from[0]].Name
		}
		l.outputs = append(l.outputs, out)
	}
	for _, e := range s.members {
		if _, err := l.schemaOf(e); err != nil {
			return nil, err
		}
	}
	return l, l.checkNames()
}

// bind compiles an expression again for the types of the columns. The layout must have all its inputs.
func (l *layout) bind(f *formula) (*formula, error) {
	if len(l.columns) == 0 || l.columns[0].Schema == nil {
		return f, nil
	}
	return f.compiled(func(in plan.Input) plan.Type {
		at, _ := l.find([]plan.Input{in})
		return plan.TypeOf(decode.DeclarationOf(l.columns[at[0]].Schema))
	})
}

// schemaOf returns the schema of a column or of a nested field, or nil if no schema declares it. A field that its struct lacks is an
// error, for the same reason as a missing column.
func (l *layout) schemaOf(e *syntax.Expr) (*connect.Schema, error) {
	fields := l.columns
	switch e.Kind {
	case syntax.Name:
	case syntax.Member:
		parent, err := l.schemaOf(e.Args[0])
		if parent == nil || parent.Type() != connect.TypeStruct || logical.Of(parent).Name != "" {
			return nil, err
		}
		fields = parent.Fields()
	default:
		return nil, nil
	}
	at := slices.IndexFunc(fields, func(f connect.Field) bool { return f.Name == e.Text })
	if at < 0 {
		at = slices.IndexFunc(fields, func(f connect.Field) bool { return plan.InputOf(e).Fits(f.Name) })
	}
	if at < 0 {
		return nil, refusal(fmt.Sprintf("the value has no field %s; correct the name, or write ->> in place of the dot for a field that "+
			"records may lack", e))
	}
	return fields[at].Schema, nil
}

func (l *layout) checkNames() error {
	seen := make(map[string]bool, len(l.outputs))
	for _, out := range l.outputs {
		if seen[out.name] {
			return refusal(fmt.Sprintf("select makes two columns called %s; rename one, or list the columns in place of *", out.name))
		}
		seen[out.name] = true
	}
	return nil
}

// indexOf returns the index of a column, or -1.
func (l *layout) indexOf(name string) int {
	return slices.IndexFunc(l.columns, func(c connect.Field) bool { return c.Name == name })
}

// find returns the indexes of some inputs. A missing column is not null, because a renamed one would then fail the condition for all rows.
func (l *layout) find(inputs []plan.Input) ([]int, error) {
	indexes := make([]int, len(inputs))
	for i, in := range inputs {
		if indexes[i] = l.indexOf(in.Name); indexes[i] >= 0 {
			continue
		}
		fits := func(c connect.Field) bool { return in.Fits(c.Name) }
		switch indexes[i] = slices.IndexFunc(l.columns, fits); {
		case indexes[i] < 0:
			return nil, refusal(fmt.Sprintf("the value has no column %s; correct the name, limit the transform to other topics with a "+
				"predicate, or start the sink after the records that are older than the column", in.Name))
		case slices.ContainsFunc(l.columns[indexes[i]+1:], fits):
			return nil, refusal(fmt.Sprintf("several columns differ from %s only in case; spell it as the record does", in.Name))
		}
	}
	return indexes, nil
}

// sqlRow is the value of a record with its layout.
type sqlRow struct {
	*layout
	values      []connect.Value
	substitutes *substitutes
}

func valuesOf(d connect.Datum) []connect.Value {
	if d.Schema != nil {
		return d.StructFields()
	}
	values := make([]connect.Value, len(d.Entries()))
	for i, e := range d.Entries() {
		values[i] = e.Value
	}
	return values
}

// datumOf returns the result that has these values of the outputs.
func (l *layout) datumOf(values []connect.Value) connect.Datum {
	if l.schema != nil {
		return connect.Struct(l.schema, values...)
	}
	entries := make([]connect.Entry, len(values))
	for i, v := range values {
		entries[i] = connect.Entry{Key: connect.StringValue(l.outputs[i].name), Value: v}
	}
	return connect.Datum{Value: connect.UniqueMapValue(entries...)}
}

// fill converts the columns at some indexes to the operands of an expression.
func (row *sqlRow) fill(f *formula, indexes []int) error {
	for i, at := range indexes {
		c, v := row.columns[at], row.values[at]
		if c.Schema != nil {
			v = field(c, v, false)
		}
		if err := row.substitutes.check(c.Name, v); err != nil {
			return err
		}
		f.operands[i] = operandOf(connect.Datum{Schema: c.Schema, Value: v}, &f.Types[i])
	}
	return nil
}

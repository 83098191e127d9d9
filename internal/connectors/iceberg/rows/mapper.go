package rows

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"math/big"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// ErrNoColumn is the class of the error for a record with a field that the table lacks.
var ErrNoColumn = errors.New("the table has no column")

// Options say how a [Mapper] treats what does not match its table.
type Options struct {
	FoldCase bool
	// Dropped is told each field that has a value and no column. If it is nil, such a field is an error.
	Dropped func(path string)
	// Cut is told each column that has got a time without its last digits.
	Cut func(path string)
}

// Mapper converts records to the rows of one schema of a table. One goroutine uses it at a time.
type Mapper struct {
	// Layout writes the rows. It depends on the table's schema alone.
	Layout *columns.Layout

	options Options
	root    *column
	kafka   []filledColumn

	digits   [48]byte // a buffer for numberOf
	unscaled big.Int
}

// filledColumn is a kafkaColumn that the table has.
type filledColumn struct {
	kafkaColumn
	*column
}

// column is a field of the table at any depth.
type column struct {
	field  schema.Field
	path   string
	schema *connect.Schema
	index  int // in its struct

	convert converter     // nil for a nested type
	unit    *logical.Type // of a date or a time
	absent  connect.Value // its value in a record that lacks the field

	parts  []*column
	byName map[string]*column // the parts of a struct
	reused connect.Value      // the value of a struct that occurs once in a row; null within a list or a map
}

// NewMapper leaves out the optional columns of types that it does not know, which are then null.
func NewMapper(s *schema.Schema, options Options) (*Mapper, error) {
	m := &Mapper{options: options}
	var err error
	if m.root, err = m.newColumn(schema.Field{Required: true, Type: schema.Type{Kind: schema.Struct, Fields: s.Fields}}, "", false); err != nil {
		return nil, err
	}
	for _, k := range kafkaColumns {
		if c := m.root.byName[k.name]; c != nil {
			m.kafka = append(m.kafka, filledColumn{k, c})
		}
	}
	m.Layout, err = columns.NewLayout(m.root.schema, "", columns.ForIceberg)
	return m, err
}

func (m *Mapper) newColumn(f schema.Field, path string, repeats bool) (c *column, err error) {
	c = &column{field: f, path: path, unit: temporalKinds[f.Type.Kind]}
	kind := f.Type.Kind
	for _, field := range f.Type.Fields {
		part, err := m.newColumn(field, strings.TrimPrefix(path+"."+field.Name, "."), repeats || kind != schema.Struct)
		if err != nil && (field.Required || kind != schema.Struct) {
			return nil, err
		} else if err == nil {
			part.index = len(c.parts)
			c.parts = append(c.parts, part)
		}
	}
	switch {
	case kind == schema.List:
		c.schema = connect.ArrayOf(c.parts[0].schema)
	case kind == schema.Map:
		c.schema = connect.MapOf(c.parts[0].schema, c.parts[1].schema)
	case kind == schema.Struct && len(c.parts) > 0:
		c.schema = m.structOf(c)
	default:
		if c.schema, c.convert = scalarSchema(f.Type), converterOf(f); c.schema == nil {
			return nil, fmt.Errorf("the sink cannot write the type %s of the column %s", f.Type, path)
		}
	}
	if c.schema = columns.WithFieldID(c.schema, f.ID); !f.Required {
		c.schema = c.schema.Optional()
	}
	if len(f.WriteDefault) > 0 {
		if c.absent, err = m.defaultOf(c); err != nil {
			return nil, err
		}
	}
	if kind == schema.Struct && !repeats {
		c.reused = connect.StructValue(c.schema)
	}
	return c, nil
}

func (m *Mapper) structOf(c *column) *connect.Schema {
	fields := make([]connect.Field, len(c.parts))
	c.byName = map[string]*column{}
	for i, part := range c.parts {
		fields[i] = connect.Field{Name: part.field.Name, Schema: part.schema}
		c.byName[part.field.Name] = part
	}
	for _, part := range c.parts {
		if folded := strings.ToLower(part.field.Name); m.options.FoldCase && c.byName[folded] == nil {
			c.byName[folded] = part
		}
	}
	return connect.StructOf("", fields...)
}

// defaultOf returns the write-default of a column, which has the form of a value in plain JSON, except for bytes.
func (m *Mapper) defaultOf(c *column) (connect.Value, error) {
	v, err := connect.ParseJSONExact(c.field.WriteDefault)
	if kind := c.field.Type.Kind; err == nil && !v.IsNull() && (kind == schema.Binary || kind == schema.Fixed) {
		decoded, err := hex.DecodeString(v.Str())
		return connect.BytesValue(decoded), err
	}
	if err != nil {
		return v, err
	}
	return m.value(c, connect.Datum{Value: v})
}

// TakesTombstones reports whether a record without a value becomes a row.
func (m *Mapper) TakesTombstones() bool { return m.root.byName[tombstoneColumn] != nil }

// Row returns a value for the layout. It is valid until the next call.
func (m *Mapper) Row(r *connect.SinkRecord) (row connect.Value, err error) {
	d := r.Value
	if !d.IsNull() && !isRow(d) {
		row = m.root.empty()
		err = m.set(m.root, row.StructFields(), valueColumn, d)
	} else {
		row, err = m.members(m.root, d)
	}
	values := row.StructFields()
	for _, k := range m.kafka {
		if err == nil && values[k.index].IsNull() { // a record may have such a field itself
			values[k.index], err = m.value(k.column, k.of(r))
		}
	}
	if err != nil {
		return row, err
	}
	return row, m.root.checkRequired(values)
}

func (m *Mapper) value(c *column, d connect.Datum) (v connect.Value, err error) {
	switch kind, has := c.field.Type.Kind, d.Type(); {
	case has == connect.TypeNull:
		return v, nil
	case c.convert != nil:
		if v, err = c.convert(m, c, d); err != nil {
			return v, c.refusal(d, err)
		}
		return v, nil
	case kind == schema.Struct && (has == connect.TypeStruct || has == connect.TypeMap):
		if v, err = m.members(c, d); err != nil {
			return v, err
		}
		return v, c.checkRequired(v.StructFields())
	case kind == schema.Map && (has == connect.TypeStruct || has == connect.TypeMap):
		return m.entries(c, d)
	case kind == schema.List && has == connect.TypeArray:
		return m.items(c, d)
	}
	return v, c.refusal(d, errOtherType)
}

func (c *column) refusal(d connect.Datum, err error) error {
	return fmt.Errorf("the column %s of type %s %w (the field is of type %s). To keep such values, give the field a new column by renaming it "+
		"with the transform ReplaceField, or write a new table", c.path, FormatType(c.field), err, cmp.Or(d.Schema.LogicalType(), d.Type().String()))
}

// empty returns the value of a struct before it has any field of a record.
func (c *column) empty() connect.Value {
	v := c.reused
	if v.IsNull() {
		v = connect.StructValue(c.schema)
	}
	values := v.StructFields()
	for i, part := range c.parts {
		values[i] = part.absent
	}
	return v
}

func (m *Mapper) members(c *column, d connect.Datum) (connect.Value, error) {
	v := c.empty()
	values := v.StructFields()
	for name, member := range membersOf(d) {
		if err := m.set(c, values, name.Text(), member); err != nil {
			return v, err
		}
	}
	return v, nil
}

// set converts a member of a struct.
func (m *Mapper) set(c *column, values []connect.Value, name string, d connect.Datum) (err error) {
	part := c.byName[name]
	if part == nil && m.options.FoldCase {
		part = c.byName[strings.ToLower(name)]
	}
	switch {
	case part != nil && m.options.FoldCase && !values[part.index].IsNull() && part.absent.IsNull():
		return fmt.Errorf("the record has two fields for the column %s", part.path)
	case part != nil:
		values[part.index], err = m.value(part, d)
		return err
	case d.IsNull():
		return nil
	}
	path := strings.TrimPrefix(c.path+"."+name, ".")
	if m.options.Dropped == nil {
		return fmt.Errorf("%w for the field %.200s", ErrNoColumn, path)
	}
	m.options.Dropped(path)
	return nil
}

func (c *column) checkRequired(values []connect.Value) error {
	for i, part := range c.parts {
		if part.field.Required && values[i].IsNull() {
			return fmt.Errorf("the column %s is required, and the record has no value for it", part.path)
		}
	}
	return nil
}

func (m *Mapper) items(c *column, d connect.Datum) (_ connect.Value, err error) {
	items := slices.Clone(d.Items())
	for i := range items {
		if items[i], err = m.value(c.parts[0], connect.Datum{Schema: valuesOf(d.Schema), Value: items[i]}); err != nil {
			break
		}
	}
	return connect.ArrayValue(items...), err
}

func (m *Mapper) entries(c *column, d connect.Datum) (_ connect.Value, err error) {
	var entries []connect.Entry
	for key, value := range membersOf(d) {
		var e connect.Entry
		if e.Key, err = m.value(c.parts[0], key); err != nil {
			return connect.Value{}, err
		}
		if e.Value, err = m.value(c.parts[1], value); err != nil {
			return connect.Value{}, err
		}
		entries = append(entries, e)
	}
	count := len(entries)
	v := connect.MapValue(entries...)
	if len(v.Entries()) < count {
		return v, fmt.Errorf("two keys become equal in the column %s", c.path)
	}
	return v, nil
}

func (m *Mapper) cut(c *column) {
	if m.options.Cut != nil {
		m.options.Cut(c.path)
	}
}

// membersOf yields the fields of a struct by their names, or the entries of a map.
func membersOf(d connect.Datum) iter.Seq2[connect.Datum, connect.Datum] {
	return func(yield func(key, value connect.Datum) bool) {
		for i, v := range d.StructFields() {
			f := &d.StructSchema().Fields()[i]
			if !yield(connect.String(f.Name), connect.Datum{Schema: f.Schema, Value: v}) {
				return
			}
		}
		var keys *connect.Schema
		if d.Schema != nil {
			keys = d.Schema.Keys()
		}
		for _, e := range d.Entries() {
			if !yield(connect.Datum{Schema: keys, Value: e.Key}, connect.Datum{Schema: valuesOf(d.Schema), Value: e.Value}) {
				return
			}
		}
	}
}

// valuesOf returns the schema of the items of an array or the values of a map, which may have none.
func valuesOf(s *connect.Schema) *connect.Schema {
	if s == nil {
		return nil
	}
	return s.Values()
}

// Package pgtypes maps PostgreSQL's types to Debezium's schemas, and the texts of their values to the values of records.
package pgtypes

import (
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	types "github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Type is a row of pg_type.
type Type struct {
	OID      uint32
	Name     string // typname
	Element  *Type  // of an array
	Base     *Type  // of a domain
	Modifier int32  // of a domain: typtypmod
	Enum     bool
	Labels   []string // of an enumeration, in their order
}

// firstUserOID is the first OID of a type that is not built in.
const firstUserOID = 16384

// Attribute is a column of a table.
type Attribute struct {
	Name     string
	Type     *Type
	Modifier int32 // atttypmod; -1 if there is none
	NotNull  bool
	Default  string // the expression as pg_get_expr writes it, or ""
}

// Mapping holds the modes that the user chose. It is immutable.
type Mapping struct {
	modes                                logical.Modes
	intervalMode, varbitMode, hstoreMode string

	moneyDigits    int
	unknownTypes   bool
	intervalChosen bool // the user has written interval.handling.mode, and so accepts what it changes
	placeholder    []byte
}

// New reads the keys of Config.
func New(c connect.Config) *Mapping {
	m := &Mapping{
		modes: logical.NewModes(c, timeMode), intervalMode: intervalMode.Get(c), varbitMode: varbitMode.Get(c),
		hstoreMode: hstoreMode.Get(c), moneyDigits: int(moneyDigits.Get(c)), unknownTypes: UnknownTypes.Get(c),
	}
	m.intervalChosen = intervalMode.IsSet(c)
	m.placeholder, _ = placeholderBytes(placeholder.Get(c))
	return m
}

type decoder = func(text []byte) (connect.Value, error)

// codec is the form of one type in records. An unknown type has the zero codec.
type codec struct {
	schema      *connect.Schema
	decode      decoder
	zero        string        // the text of Column.Zero
	zeroValue   connect.Value // Column.Zero, where Debezium has one that no text decodes to
	unavailable connect.Value
}

// Column returns the schema and the decoder of a column. The schema is nil if the type is unknown.
func (m *Mapping) Column(a Attribute) envelope.Column {
	c := m.codec(a.Type, a.Modifier)
	column := envelope.Column{Name: a.Name, TypeName: a.typeName(), Schema: c.schema, Decode: c.decode, Unavailable: c.unavailable}
	if c.schema == nil {
		return column
	}
	column.Bare = c.schema
	column.Length, column.Scale = size(a.Type, a.Modifier)
	zero := c.zeroValue
	if zero.IsNull() {
		zero, _ = c.decode([]byte(c.zero))
	}
	if v := c.defaultOf(a); !v.IsNull() {
		column.Schema, zero = column.Schema.WithDefault(v), v
	}
	if a.NotNull {
		column.Zero = zero
	} else {
		column.Schema = column.Schema.Optional()
	}
	return column
}

// root returns the type below all domains, and its modifier.
func root(t *Type, modifier int32) (*Type, int32) {
	for ; t.Base != nil; t = t.Base {
		if modifier < 0 {
			modifier = t.Modifier
		}
	}
	return t, modifier
}

func (m *Mapping) codec(t *Type, modifier int32) (c codec) {
	switch t, modifier = root(t, modifier); {
	case t.Enum:
		c = enumeration(t.Labels)
	case t.Element != nil:
		c = m.array(t.Element, modifier)
	case t.OID >= firstUserOID:
		c = m.extension(t.Name)
	default:
		c = m.builtin(t.Name, modifier)
	}
	if c.schema == nil && m.unknownTypes {
		return m.opaque()
	}
	return c
}

func (m *Mapping) builtin(name string, modifier int32) codec {
	switch name {
	case "bool":
		return boolean
	case "int2":
		return number(logical.Int16)
	case "int4":
		return number(logical.Int32)
	case "int8", "oid":
		return number(logical.Int64)
	case "float4":
		return float4
	case "float8":
		return float8
	case "numeric":
		return m.numeric(modifier)
	case "money":
		return m.money()
	case "text", "varchar", "bpchar", "char", "name", "inet", "cidr", "macaddr", "macaddr8",
		"int4range", "int8range", "numrange", "daterange", "tsrange", "tstzrange":
		return m.text(connect.StringSchema)
	case "json", "jsonb":
		return m.text(logical.JSON)
	case "xml":
		return m.text(logical.Schema(types.DebeziumXML))
	case "uuid":
		return m.text(logical.UUID)
	case "tsvector":
		return m.text(logical.Named(connect.StringSchema, "data.Tsvector"))
	case "bytea":
		return m.bytea()
	case "bit", "varbit":
		if name == "bit" && modifier > 0 { // CREATE TABLE AS can make a bit column without a length
			return bits(modifier)
		}
		return m.varbit(modifier)
	case "date":
		return instants(m.modes.Date())
	case "time":
		return clocks(m.modes.Time(fractionDigits(modifier)))
	case "timestamp":
		return instants(m.modes.Timestamp(fractionDigits(modifier)))
	case "timetz":
		return clocks(logical.ZonedTime)
	case "timestamptz":
		return zonedTimestamp(modifier)
	case "interval":
		return m.interval()
	}
	return shapes[name]
}

func (m *Mapping) extension(name string) codec {
	switch name {
	case "citext", "isbn":
		return m.text(connect.StringSchema)
	case "ltree":
		return m.text(logical.Named(connect.StringSchema, "data.Ltree"))
	case "hstore":
		return m.hstore()
	case "geometry":
		return postGIS(logical.Geometry)
	case "geography":
		return postGIS(logical.Geography)
	case "vector":
		return vector("data.DoubleVector", float8)
	case "halfvec":
		return vector("data.FloatVector", float4)
	case "sparsevec":
		return sparseVector
	}
	return codec{}
}

// Package mytypes maps the types of MySQL and MariaDB to Debezium's schemas, and the texts of their values to the values of records.
//
// The log and a query give the same canonical text for a value (see package binlog and [Attribute.Select]), so both share one decoder.
package mytypes

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Mapping holds the modes that the user chose. It is immutable.
type Mapping struct {
	modes        logical.Modes
	unsignedMode string
	adjustsYears bool
	booleans     []booleanRule
}

// New reads the keys of Config.
func New(c connect.Config) (m *Mapping, err error) {
	m = &Mapping{modes: logical.NewModes(c, timeMode), unsignedMode: unsignedMode.Get(c), adjustsYears: timeAdjuster.Get(c)}
	if m.booleans, err = booleanRules(c); err != nil {
		return nil, connect.KeyError{Key: convertersKey, Err: err}
	}
	return m, nil
}

// codec is the form of one type in records. An unknown type has the zero codec.
type codec struct {
	logical.Form
	zero connect.Value // envelope.Column.Zero of a column without a default
}

// newCodec returns a codec whose zero is the value of a text.
func newCodec(s *connect.Schema, zero string, decode func(text []byte) (connect.Value, error)) codec {
	v, _ := decode([]byte(zero))
	return codec{logical.Form{Schema: s, Decode: decode}, v}
}

// Column returns the schema and the decoder of a column of a table, which is named database.table. inKey: the keys of records have it.
func (m *Mapping) Column(table string, a Attribute, inKey bool) (column envelope.Column, err error) {
	set := charsetNamed(a.Charset)
	c, inUTF8 := m.codec(a, set), m.codec(a, unicode)
	switch isBoolean, err := m.isBoolean(table, a); {
	case err != nil:
		return column, err
	case isBoolean:
		c, inUTF8 = boolean, boolean
	case a.Type == oldTime:
		return column, errors.New("it has a format from before MySQL 5.6: convert the table with ALTER TABLE ... FORCE")
	case c.Schema == nil:
		return column, fmt.Errorf("its type %s is unknown: change the type, or leave the column out with column.exclude.list", a.Type)
	case set.convert == nil:
		return column, fmt.Errorf("the connector cannot convert the character set %s: "+
			"change it to utf8mb4, or leave the column out with column.exclude.list", a.Charset)
	}
	column = envelope.Column{Name: a.Name, Schema: c.Schema, Bare: c.Schema, Decode: c.Decode, Length: a.length(), Scale: a.Scale}
	column.TypeName = a.typeName()
	if c.Schema.Type() == connect.TypeString && (c.Schema.Name() == "" || a.Type == "enum" || a.Type == "set") {
		column.Collation = a.Collation
	}
	if a.temporal() {
		column.Decode = warningOfZeroDates(c.Decode, inKey)
	}
	if v := inUTF8.defaultOf(a); !v.IsNull() {
		column.Schema = column.Schema.WithDefault(v)
		c.zero = v
	}
	if a.Nullable {
		column.Schema = column.Schema.Optional()
	} else {
		column.Zero = c.zero
	}
	return column, nil
}

// defaultOf returns the default of a column's schema, or null.
func (c codec) defaultOf(a Attribute) (v connect.Value) {
	if a.Default == nil {
		return v
	}
	v, err := c.Decode(a.Default)
	if v.IsNull() && err == nil && !a.Nullable { // a zero date
		v, _ = c.Decode([]byte(epoch))
	}
	return v
}

func (m *Mapping) isBoolean(table string, a Attribute) (bool, error) {
	for _, r := range m.booleans {
		if a.Type != "tinyint" || a.Zerofill || a.Length != 1 && !r.anyWidth {
			continue
		}
		if ok, err := r.columns.Match(table + "." + a.Name); ok || err != nil || len(r.columns) == 0 {
			return true, err
		}
	}
	return false, nil
}

// NeedsCatalog reports whether a logged column may have another type than the log says.
func (m *Mapping) NeedsCatalog(a Attribute, mariaDB bool) bool {
	return a.Type == "tinyint" && m.booleans != nil || mariaDB && a.Type == "binary" && (a.Length == 4 || a.Length == 16)
}

func (m *Mapping) codec(a Attribute, set *charset) codec {
	length := max(a.Length, 0)
	switch a.Type {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		return m.integer(a)
	case "float", "double":
		return float(a)
	case "decimal":
		return numeric(m.modes.Decimal(length, max(a.Scale, 0)))
	case "bit":
		return bits(length)
	case "year":
		return year
	case "date":
		return m.instants(m.modes.Date())
	case "datetime":
		return m.instants(m.modes.Timestamp(length))
	case "timestamp":
		return codec{m.instants(logical.Zoned(length)).Form, logical.ZonedEpoch}
	case "time":
		return durations(m.modes.Time(length))
	case "char", "varchar", "tinytext", "text", "mediumtext", "longtext":
		return set.codec(connect.StringSchema)
	case "json":
		return set.codec(logical.JSON)
	case "enum":
		return set.codec(labelled("data.Enum", a.Labels))
	case "set":
		return set.codec(labelled("data.EnumSet", a.Labels))
	case "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob":
		return m.binary()
	case "uuid":
		return uuid
	case "inet4", "inet6":
		return inet
	case "vector":
		return vector
	case "point":
		return point
	}
	if slices.Contains(shapeTypes, a.Type) {
		return geometry
	}
	return codec{}
}

func labelled(name string, labels []string) *connect.Schema {
	escaped := make([]string, len(labels))
	for i, label := range labels {
		escaped[i] = strings.ReplaceAll(label, ",", `\,`)
	}
	return logical.Named(connect.StringSchema, name).WithParam("allowed", strings.Join(escaped, ","))
}

// typeName returns Debezium's name of the column's type.
func (a Attribute) typeName() string {
	switch {
	case a.Zerofill:
		return a.Type + " unsigned zerofill"
	case a.Unsigned:
		return a.Type + " unsigned"
	}
	return a.Type
}

// length returns Debezium's length of the column, in which a label counts as one character.
func (a Attribute) length() int {
	switch a.Type {
	case "enum":
		return 1
	case "set":
		return 2*len(a.Labels) - 1
	}
	return a.Length
}

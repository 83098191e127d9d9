// Package rows turns records into the rows of an Iceberg table.
//
// A [Sample] proposes columns for records, and [ParseColumns] reads those that a user declares. A [Mapper] converts a record to the
// columns that a table has. It changes no value: what a column cannot hold is an error, except for a time that is finer than its column.
package rows

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/columns"
)

const (
	// jsonDoc is the documentation of a string column whose values are JSON texts. It is stored in tables. In such a column a string has
	// its quotes, so that "1" and 1 stay different.
	jsonDoc = "JSON text"
	// valueColumn holds a record that has no fields, such as a string.
	valueColumn = "value"
)

func jsonField(name string) schema.Field {
	return schema.Field{Name: name, Type: schema.Type{Kind: schema.String}, Doc: jsonDoc}
}

func isJSON(f schema.Field) bool { return f.Type.Kind == schema.String && f.Doc == jsonDoc }

func listOf(item schema.Field) schema.Type {
	item.Name = "element"
	return schema.Type{Kind: schema.List, Fields: []schema.Field{item}}
}

func mapOf(key, value schema.Field) schema.Type {
	key.Name, key.Required, value.Name = "key", true, "value"
	return schema.Type{Kind: schema.Map, Fields: []schema.Field{key, value}}
}

// isRow reports whether the fields of a record's value are the columns.
func isRow(d connect.Datum) bool {
	if d.Schema == nil {
		return d.Type() == connect.TypeMap
	}
	return d.Type() == connect.TypeStruct && logical.Of(d.Schema).Kind != logical.Decimal
}

// fieldsOf returns the columns for a value that has a schema.
func fieldsOf(d connect.Datum, optional bool) []schema.Field {
	if !isRow(d) {
		return []schema.Field{fieldOf(valueColumn, d.Schema, optional)}
	}
	return fieldOf("", d.Schema, optional).Type.Fields
}

var plainKinds = map[connect.Type]schema.Kind{
	connect.TypeBoolean: schema.Boolean, connect.TypeInt8: schema.Int, connect.TypeInt16: schema.Int, connect.TypeInt32: schema.Int,
	connect.TypeInt64: schema.Long, connect.TypeFloat32: schema.Float, connect.TypeFloat64: schema.Double,
	connect.TypeString: schema.String, connect.TypeBytes: schema.Binary,
}

func fieldOf(name string, s *connect.Schema, optional bool) schema.Field {
	f := schema.Field{Name: name, Required: !optional && !s.IsOptional(), Type: schema.Type{Kind: plainKinds[s.Type()]}}
	switch t := logical.Of(s); {
	case t == logical.KafkaDecimal:
		f.Type = decimalType(s)
	case t.Kind == logical.Decimal:
		f.Type.Kind = schema.String
	case t.Kind == logical.Date:
		f.Type.Kind = schema.Date
	case t.Kind == logical.Time && !t.Zoned:
		f.Type.Kind = schema.Time
	case t.Kind == logical.Timestamp && t.Zoned:
		f.Type.Kind = schema.Timestamptz
	case t.Kind == logical.Timestamp:
		f.Type.Kind = schema.Timestamp
	case t.Kind == logical.UUID:
		f.Type.Kind = schema.UUID
	case t.Kind == logical.JSON, s.Type() == connect.TypeStruct && len(s.Fields()) == 0: // Parquet has no empty groups
		f.Type.Kind, f.Doc = schema.String, jsonDoc
	case s.Type() == connect.TypeArray:
		f.Type = listOf(fieldOf("", s.Values(), true)) // Iceberg cannot make an item optional later
	case s.Type() == connect.TypeMap:
		f.Type = mapOf(fieldOf("", s.Keys(), optional), fieldOf("", s.Values(), true))
	case s.Type() == connect.TypeStruct:
		f.Type.Kind = schema.Struct
		for _, part := range s.Fields() {
			f.Type.Fields = append(f.Type.Fields, fieldOf(part.Name, part.Schema, optional))
		}
	}
	return f
}

// decimalType returns a decimal, or a string for the exact text of one that Iceberg does not have.
func decimalType(s *connect.Schema) schema.Type {
	precision, fits := columns.Precision(s)
	if !fits {
		return schema.Type{Kind: schema.String}
	}
	return schema.Type{Kind: schema.Decimal, Precision: precision, Scale: s.Scale()}
}

// scalarSchema returns the schema with which columns writes a type, or nil if it is nested or unknown.
func scalarSchema(t schema.Type) *connect.Schema {
	switch t.Kind {
	case schema.Decimal:
		if t.Precision < 1 || t.Precision > columns.MaxDigits || t.Scale < 0 || t.Scale > t.Precision {
			return nil
		}
		return connect.Decimal(t.Scale).WithParam("connect.decimal.precision", strconv.Itoa(t.Precision))
	case schema.UUID:
		return columns.UUID()
	case schema.Fixed:
		return columns.Fixed(t.Length)
	case schema.Date:
		return connect.DateSchema
	case schema.Int:
		return connect.Int32Schema
	}
	if unit := temporalKinds[t.Kind]; unit != nil {
		return connect.Int64Schema.Named(unit.Name)
	}
	for plain, kind := range plainKinds {
		if kind == t.Kind {
			return connect.ScalarSchema(plain)
		}
	}
	return nil
}

// Merge returns the fields of first, and after them those that only second has, at every depth.
func Merge(first, second []schema.Field, foldCase bool) []schema.Field {
	merged := slices.Clone(first)
	for _, f := range second {
		at := slices.IndexFunc(merged, func(m schema.Field) bool { return m.Name == f.Name || foldCase && strings.EqualFold(m.Name, f.Name) })
		if at < 0 {
			merged = append(merged, f)
		} else if t := &merged[at].Type; t.Kind == f.Type.Kind {
			t.Fields = Merge(t.Fields, f.Type.Fields, foldCase)
		}
	}
	return merged
}

// Count returns the number of columns that the fields have in a file.
func Count(fields []schema.Field) (n int) {
	for _, f := range fields {
		n += max(Count(f.Type.Fields), 1)
	}
	return n
}

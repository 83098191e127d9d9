// Package schema has the schemas of Iceberg tables: their types, their values, and how they may change.
//
// A value is a []byte in Iceberg's single-value serialization, and nil is null. Numbers are little-endian, and a decimal is its unscaled
// value in big-endian two's complement.
package schema

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"strings"
)

// Field is a column, or a part of one.
type Field struct {
	ID           int            `json:"id"`
	Name         string         `json:"name"`
	Required     bool           `json:"required"`
	Type         Type           `json:"type"`
	Doc          string         `json:"doc,omitzero"`
	WriteDefault jsontext.Value `json:"write-default,omitzero"` // since format version 3
	Other        jsontext.Value `json:",embed"`                 // the members that this package does not know
}

// Schema is one version of a table's columns. It is immutable.
type Schema struct {
	ID                 int
	Fields             []Field
	IdentifierFieldIDs []int

	other jsontext.Value // the members that this package does not know
}

type schemaJSON struct {
	Kind               Kind           `json:"type"`
	ID                 int            `json:"schema-id"`
	IdentifierFieldIDs []int          `json:"identifier-field-ids,omitzero"`
	Fields             []Field        `json:"fields"`
	Other              jsontext.Value `json:",embed"`
}

// MarshalJSONTo writes the schema as the table's metadata has it.
func (s *Schema) MarshalJSONTo(out *jsontext.Encoder) error {
	return json.MarshalEncode(out, &schemaJSON{Struct, s.ID, s.IdentifierFieldIDs, s.Fields, s.other})
}

// UnmarshalJSONFrom reads what MarshalJSONTo writes.
func (s *Schema) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	var read schemaJSON
	if err := json.UnmarshalDecode(in, &read); err != nil {
		return err
	}
	*s = Schema{read.ID, read.Fields, read.IdentifierFieldIDs, read.Other}
	return checkTypes(s.Fields)
}

// Find returns the field with a name such as "address.city". It looks into structs only.
func (s *Schema) Find(name string) (Field, bool) { return find(s.Fields, name) }

func find(fields []Field, name string) (Field, bool) {
	for _, f := range fields {
		if f.Name == name {
			return f, true
		}
	}
	for _, f := range fields {
		if rest, is := strings.CutPrefix(name, f.Name+"."); is && f.Type.Kind == Struct {
			if inner, found := find(f.Type.Fields, rest); found {
				return inner, true
			}
		}
	}
	return Field{}, false
}

// ByID returns the field with an id, at any depth.
func (s *Schema) ByID(id int) (Field, bool) { return byID(s.Fields, id) }

func byID(fields []Field, id int) (Field, bool) {
	for _, f := range fields {
		if f.ID == id {
			return f, true
		}
		if inner, found := byID(f.Type.Fields, id); found {
			return inner, true
		}
	}
	return Field{}, false
}

// LastID returns the highest id of a field.
func (s *Schema) LastID() int { return lastID(s.Fields) }

func lastID(fields []Field) (last int) {
	for _, f := range fields {
		last = max(last, f.ID, lastID(f.Type.Fields))
	}
	return last
}

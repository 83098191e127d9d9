// Package weight estimates the memory that a value and its JSON take.
package weight

import "github.com/millrace-io/millrace/connect"

// Slot is the estimated size in bytes (the weight) of a value without its content.
const Slot = 32

// Of returns the weight of a value. A part that several fields share, such as a default, counts once for each field, because a sink writes it that
// often.
func Of(v connect.Value) int {
	size := Slot
	if text, encoded := v.Encoded(); encoded {
		return size + len(text)
	}
	switch v.Type() {
	case connect.TypeFloat64:
		text, _ := v.ExactNumber()
		size += len(text)
	case connect.TypeString:
		size += len(v.Str())
	case connect.TypeBytes:
		size += len(v.Bytes())
	case connect.TypeArray:
		for _, item := range v.Items() {
			size += Of(item)
		}
	case connect.TypeMap:
		for _, e := range v.Entries() {
			size += Of(e.Key) + Of(e.Value)
		}
	case connect.TypeStruct:
		values := v.StructFields()
		for i, f := range v.StructSchema().Fields() {
			size += len(f.Name) + Of(values[i])
		}
	}
	return size
}

// OfFields returns the weight of a struct whose fields are all null.
func OfFields(s *connect.Schema) int {
	size, fields := Slot, s.Fields()
	for i := range fields {
		size += Slot + len(fields[i].Name)
	}
	return size
}

// OfSchema returns the weight of a schema, which may be nil. Each schema within it has its own text.
func OfSchema(s *connect.Schema) int {
	if s == nil {
		return 0
	}
	size := len(s.JSON()) + OfSchema(s.Keys()) + OfSchema(s.Values())
	for _, f := range s.Fields() {
		size += OfSchema(f.Schema)
	}
	return size
}

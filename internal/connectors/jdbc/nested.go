package jdbc

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// appendJSON writes a struct, an array or a map. At any depth, a decimal is a number with all its digits, and a date or a time has the
// text that it would have in a column of its own. A point, such as the center of a circle, stays an object.
func (e *encoder) appendJSON(dst []byte, s *connect.Schema, v connect.Value) []byte {
	if s == nil || e.plain || v.Type() != s.Type() || !hasLogicalType(s) { // a value of another type is null, or in text form already
		return v.AppendJSON(dst)
	}
	f := field{schema: s, value: v}
	if e.debezium && v.Type() != connect.TypeArray && f.convertLogical(e.zone) == nil && f.logical != "POINT" {
		v = f.value
	}
	switch sqlType(f) {
	case "DECIMAL":
		return append(dst, e.text(s, v)...)
	case "DATE", "TIME", "TIMESTAMP":
		return connect.AppendJSONString(dst, e.text(s, v))
	}
	switch v.Type() {
	case connect.TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			dst = e.appendJSON(separated(dst, i), s.Values(), item)
		}
		return append(dst, ']')
	case connect.TypeMap:
		dst = append(dst, '{')
		for i, entry := range v.Entries() {
			dst = connect.AppendJSONString(separated(dst, i), e.text(s.Keys(), entry.Key))
			dst = e.appendJSON(append(dst, ':'), s.Values(), entry.Value)
		}
		return append(dst, '}')
	case connect.TypeStruct:
		dst = append(dst, '{')
		for i, member := range v.StructSchema().Fields() {
			dst = connect.AppendJSONString(separated(dst, i), member.Name)
			dst = e.appendJSON(append(dst, ':'), member.Schema, v.StructFields()[i])
		}
		return append(dst, '}')
	}
	return v.AppendJSON(dst)
}

func separated(dst []byte, index int) []byte {
	if index > 0 {
		return append(dst, ',')
	}
	return dst
}

func hasLogicalType(s *connect.Schema) bool {
	if s == nil {
		return false
	}
	return columnTypeOf(namedType(s)) != "" || hasLogicalType(s.Keys()) || hasLogicalType(s.Values()) ||
		slices.ContainsFunc(s.Fields(), func(f connect.Field) bool { return hasLogicalType(f.Schema) })
}

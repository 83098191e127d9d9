package elastic

import (
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// mappingOf returns the mapping of an index for values of a schema, and nil for a schema that is no struct.
func (w writer) mappingOf(s *connect.Schema) map[string]any {
	if s == nil || s.Type() != connect.TypeStruct {
		return nil
	}
	return w.typeOf(s)
}

func (w writer) typeOf(s *connect.Schema) map[string]any {
	simple := func(name string) map[string]any { return map[string]any{"type": name} }
	// Other logical types are mapped as their plain values, which the documents in existing indices have.
	switch t := logical.Of(s); {
	case t == logical.KafkaDecimal:
		return simple("double")
	case t.IsKafka():
		return simple("date")
	case t == logical.ZonedTimestamp && !w.plainTypes: // PostgreSQL's infinity is no date, and stays only in _source
		return map[string]any{"type": "date", "ignore_malformed": true}
	}
	switch s.Type() {
	case connect.TypeBoolean:
		return simple("boolean")
	case connect.TypeInt8:
		return simple("byte")
	case connect.TypeInt16:
		return simple("short")
	case connect.TypeInt32:
		return simple("integer")
	case connect.TypeInt64:
		return simple("long")
	case connect.TypeFloat32:
		return simple("float")
	case connect.TypeFloat64:
		return simple("double")
	case connect.TypeBytes:
		return simple("binary")
	case connect.TypeString: // found by its words, and as a whole
		return map[string]any{"type": "text", "fields": map[string]any{"keyword": map[string]any{"type": "keyword", "ignore_above": 256}}}
	case connect.TypeArray: // any field may hold several values
		return w.typeOf(s.Values())
	case connect.TypeMap:
		if w.compactMaps && s.Keys().Type() == connect.TypeString {
			return simple("object")
		}
		return map[string]any{"properties": map[string]any{"key": w.typeOf(s.Keys()), "value": w.typeOf(s.Values())}}
	}
	fields := map[string]any{}
	for _, f := range s.Fields() {
		fields[f.Name] = w.typeOf(f.Schema)
	}
	return map[string]any{"properties": fields}
}

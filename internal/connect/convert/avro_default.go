package convert

import (
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/weight"
	"github.com/millrace-io/millrace/registry/format"
)

func avroInt(n *format.Node) int {
	if n == nil {
		return 0
	}
	i, _ := strconv.Atoi(n.Text)
	return i
}

// ownParams returns the parameters that Kafka Connect has written into a schema.
func ownParams(n *format.Node) (all []connect.Param) {
	if params := n.Get("connect.parameters"); params != nil {
		for i, key := range params.Keys {
			all = append(all, connect.Param{Key: key, Value: params.Items[i].Text})
		}
	}
	return all
}

func lastDot(name string) int { return strings.LastIndexByte(name, '.') + 1 }

func fullAvroName(name, space string) string {
	if space == "" || strings.Contains(name, ".") {
		return name
	}
	return space + "." + name
}

// avroDefault reads a default in Avro's JSON. It returns false if the default does not fit its schema, and the default is then left out.
func (m *meter) avroDefault(n *avroNode, tree *format.Node) (v connect.Value, ok bool) {
	integer, err := strconv.ParseInt(tree.Text, 10, 64)
	switch n.kind {
	case "int", "long":
		return widen(n.schema, connect.Int64Value(integer)), tree.Kind == format.Number && err == nil
	case "float", "double":
		f, err := strconv.ParseFloat(tree.Text, 64)
		return widen(n.schema, connect.Float64Value(f)), tree.Kind == format.Number && err == nil
	case "boolean":
		return connect.BoolValue(tree.Text == "true"), tree.Kind == format.Bool
	case "string", "enum":
		return connect.StringValue(tree.Text), tree.Kind == format.String
	case "bytes", "fixed":
		var b []byte
		for _, r := range tree.Text {
			if r > 255 {
				return v, false
			}
			b = append(b, byte(r))
		}
		return connect.BytesValue(b), tree.Kind == format.String
	case "array":
		if tree.Kind != format.Array {
			return v, false
		}
		items, entries := []connect.Value{}, []connect.Entry{}
		for _, t := range tree.Items {
			item, ok := m.avroDefault(n.items, t)
			if !ok {
				return v, false
			}
			if items = append(items, item); n.pairs {
				entries = append(entries, connect.Entry{Key: item.StructFields()[0], Value: item.StructFields()[1]})
			}
		}
		if n.pairs {
			return connect.MapValue(entries...), true
		}
		return connect.ArrayValue(items...), true
	case "map":
		var entries []connect.Entry
		for i, key := range tree.Keys {
			item, ok := m.avroDefault(n.items, tree.Items[i])
			if !ok {
				return v, false
			}
			entries = append(entries, connect.Entry{Key: connect.StringValue(key), Value: item})
		}
		return connect.MapValue(entries...), tree.Kind == format.Object
	case "record":
		if !m.Take(weight.OfFields(n.schema)) {
			return v, false
		}
		fields := make([]connect.Value, len(n.parts))
		for i, part := range n.parts {
			f := n.schema.Fields()[i]
			given := tree.Get(f.Name)
			if given == nil {
				if fields[i], _ = f.Schema.Default(); !m.Take(weight.Of(fields[i])) {
					return v, false
				}
			} else if fields[i], ok = m.avroDefault(part, given); !ok {
				return v, false
			}
			if fields[i].IsNull() && !f.Schema.IsOptional() {
				return v, false
			}
		}
		return connect.StructValue(n.schema, fields...), tree.Kind == format.Object
	case "union":
		if tree.Kind == format.Null {
			return v, true
		}
		if !n.plain {
			return v, false
		}
		for _, part := range n.parts {
			if part != nil {
				return m.avroDefault(part, tree)
			}
		}
	}
	return v, false
}

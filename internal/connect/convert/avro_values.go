package convert

import (
	"fmt"

	"github.com/millrace-io/millrace/connect"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// avroReader decodes the values of one record. Errors are reported to its cursor.
type avroReader struct {
	avroformat.Cursor
	meter meter
	// empty counts items that take no bytes: a few bytes could otherwise ask for any number of them.
	empty int
}

// take charges memory before it is allocated, and reports whether the reading may continue.
func (r *avroReader) take(bytes int) bool {
	if err := r.meter.take(bytes); err != nil {
		r.Fail(err)
	}
	return !r.Failed()
}

// integerValue returns an integer of one of the four types.
func integerValue(of connect.Type, n int64) connect.Value {
	switch of {
	case connect.TypeInt8:
		return connect.Int8Value(int8(n))
	case connect.TypeInt16:
		return connect.Int16Value(int16(n))
	case connect.TypeInt32:
		return connect.Int32Value(int32(n))
	}
	return connect.Int64Value(n)
}

func (r *avroReader) value(n *avroNode) connect.Value {
	switch n.kind {
	case "int":
		return integerValue(n.schema.Type(), r.Int())
	case "long":
		return integerValue(n.schema.Type(), r.Long())
	case "float":
		return connect.Float32Value(r.Float())
	case "double":
		return connect.Float64Value(r.Double())
	case "boolean":
		return connect.BoolValue(r.Bool())
	case "string":
		return connect.StringValue(string(r.Bytes()))
	case "bytes":
		return connect.BytesValue(r.Bytes())
	case "fixed":
		return connect.BytesValue(r.Fixed(int64(n.size)))
	case "enum":
		if i := r.Index(len(n.symbols)); i >= 0 && r.take(len(n.symbols[i].Str())) {
			return n.symbols[i]
		}
		return connect.Value{}
	case "record":
		return r.record(n)
	case "union":
		return r.union(n)
	}
	return r.blocks(n)
}

// record needs no limit of its depth, since a schema of Kafka Connect cannot contain itself.
func (r *avroReader) record(n *avroNode) connect.Value {
	if !r.take(weight.OfFields(n.made)) {
		return connect.Value{}
	}
	fields := make([]connect.Value, len(n.parts))
	for i, part := range n.parts {
		if fields[i] = r.value(part); r.Failed() {
			r.InField(n.schema.Fields()[i].Name)
			return connect.Value{}
		}
	}
	return connect.StructValue(n.made, fields...)
}

func (r *avroReader) union(n *avroNode) connect.Value {
	i := r.Index(len(n.parts))
	if i < 0 {
		return connect.Value{}
	}
	if n.parts[i] == nil {
		def, _ := n.schema.Default()
		r.take(weight.Of(def) - weight.Slot) // a sink may write the default for a null
		return connect.Value{}
	}
	v := r.value(n.parts[i])
	if n.plain || !r.take(weight.OfFields(n.schema)) {
		return v
	}
	fields := make([]connect.Value, len(n.schema.Fields()))
	for _, before := range n.parts[:i] {
		if before == nil {
			i--
		}
	}
	fields[i] = v
	return connect.StructValue(n.schema, fields...)
}

// maxEmptyItems bounds avroReader.empty.
const maxEmptyItems = 100_000

// blocks reads an array or a map, which come in blocks with a count each.
func (r *avroReader) blocks(n *avroNode) connect.Value {
	var items []connect.Value
	var entries []connect.Entry
	itemBytes := 2 * weight.Slot // with the spare capacity of a slice that grows
	if n.kind == "map" || n.pairs {
		itemBytes *= 2
	}
	for count := r.Block(); count > 0; count = r.Block() {
		for ; count > 0 && r.take(itemBytes); count-- {
			before := r.Len()
			var key connect.Value
			if n.kind == "map" {
				key = connect.StringValue(string(r.Bytes()))
			}
			item := r.value(n.items)
			if r.Len() == before {
				if r.empty++; r.empty > maxEmptyItems {
					r.Fail(fmt.Errorf("the record has more than %d items without a byte", maxEmptyItems))
				}
			}
			switch {
			case r.Failed():
				return connect.Value{}
			case n.pairs:
				entries = append(entries, connect.Entry{Key: item.StructFields()[0], Value: item.StructFields()[1]})
			case n.kind == "map":
				entries = append(entries, connect.Entry{Key: key, Value: item})
			default:
				items = append(items, item)
			}
		}
	}
	if n.kind == "map" || n.pairs {
		return connect.MapValue(entries...)
	}
	return connect.ArrayValue(items...)
}

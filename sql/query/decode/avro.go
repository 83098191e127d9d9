package decode

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/registry/format/avro"
	"github.com/millrace-io/millrace/sql/plan"
)

func (d *Decoder) avroCodec(parsed *avroformat.Schema) codec {
	schema, err := avro.Parse(parsed.Format("resolved"))
	if err != nil {
		return func(_, _ []byte) ([]byte, error) { return nil, err }
	}
	root, types := schema.Root(), avroTypes{make(map[string]*avro.SchemaNode), d}
	types.add(root)
	return func(dst, payload []byte) ([]byte, error) {
		if types.reserve(root, payload, 0); d.Account.Err() != nil {
			return nil, d.Account.Err()
		}
		var v any
		rest, err := schema.Decode(payload, &v)
		if err == nil && len(rest) > 0 {
			err = fmt.Errorf("%d bytes follow the record", len(rest))
		}
		if err != nil {
			return nil, err
		}
		return types.append(dst, root, v), nil
	}
}

// avroTypes has the named types of a schema. The schema gives the order of fields and the scale of decimals, which decoded values lack.
type avroTypes struct {
	named map[string]*avro.SchemaNode
	*Decoder
}

func (t avroTypes) add(n *avro.SchemaNode) {
	if n == nil {
		return
	}
	if n.Name != "" {
		t.named[n.Name], t.named[n.Namespace+"."+n.Name] = n, n
	}
	for i := range n.Fields {
		t.add(&n.Fields[i].Type)
	}
	for i := range n.Branches {
		t.add(&n.Branches[i])
	}
	t.add(n.Items)
	t.add(n.Values)
}

// What package avro allocates for a value in a slice or a map, and for a record or a map itself.
const valueBytes, recordMapBytes = 48, 320

// reserve charges what Decode will allocate for the value with which b begins: a null or an empty record has no bytes at all.
// It returns the rest of b. After invalid bytes, which it leaves to Decode, or with an exhausted account, ok is false.
func (t avroTypes) reserve(n *avro.SchemaNode, b []byte, depth int) (rest []byte, ok bool) {
	const depthMost = 10_000 // far beyond that of Decode
	if depth > depthMost || !t.Account.Take(valueBytes) {
		return nil, false
	}
	skip := func(count int64) ([]byte, bool) {
		return b[min(max(count, 0), int64(len(b))):], uint64(count) <= uint64(len(b))
	}
	number := func() (v int64) {
		v, size := binary.Varint(b)
		b, ok = b[max(size, 0):], size > 0
		return v
	}
	switch n.Type {
	case "null":
		return b, true
	case "boolean":
		return skip(1)
	case "float":
		return skip(4)
	case "double":
		return skip(8)
	case "fixed":
		return skip(int64(n.Size))
	case "int", "long", "enum":
		number()
	case "string", "bytes":
		if length := number(); ok {
			return skip(length)
		}
	case "record", "error":
		ok = t.Account.Take(recordMapBytes)
		for i := 0; i < len(n.Fields) && ok; i++ {
			b, ok = t.reserve(&n.Fields[i].Type, b, depth+1)
		}
	case "array", "map":
		for count := number(); ok && count != 0; {
			if count < 0 { // the size of the block follows
				count = -count
				number()
			}
			for ; ok && count > 0; count-- {
				if n.Values != nil {
					b, ok = t.reserve(avroKey, b, depth+1)
				}
				if ok {
					b, ok = t.reserve(cmp.Or(n.Items, n.Values), b, depth+1)
				}
			}
			if ok {
				count = number()
			}
		}
	default:
		if named := t.named[n.Type]; named != nil && len(n.Branches) == 0 {
			return t.reserve(named, b, depth+1)
		}
		if i := number(); ok && uint64(i) < uint64(len(n.Branches)) {
			return t.reserve(&n.Branches[i], b, depth+1)
		}
		return nil, false
	}
	return b, ok
}

var avroKey = &avro.SchemaNode{Type: "string"}

// branch returns the first type of a union, or the type itself, that fits; an empty one if none does.
func (t avroTypes) branch(n *avro.SchemaNode, fits func(*avro.SchemaNode) bool) *avro.SchemaNode {
	if n == nil {
		return new(avro.SchemaNode)
	}
	for i := range n.Branches {
		if found := t.branch(&n.Branches[i], fits); found.Type != "" {
			return found
		}
	}
	if named := t.named[n.Type]; named != nil && n.Name == "" {
		n = named
	}
	if !fits(n) {
		return new(avro.SchemaNode)
	}
	return n
}

func (t avroTypes) append(b []byte, n *avro.SchemaNode, v any) []byte {
	if !t.affords(b) {
		return b
	}
	switch v := v.(type) {
	case nil:
		return append(b, "null"...)
	case bool:
		return strconv.AppendBool(b, v)
	case int32:
		return strconv.AppendInt(b, int64(v), 10)
	case int64:
		return strconv.AppendInt(b, v, 10)
	case float32:
		return appendFloat(b, float64(v), 32)
	case float64:
		return appendFloat(b, v, 64)
	case string:
		return plan.AppendQuoted(b, v)
	case []byte:
		return appendBytes(b, v)
	case [16]byte:
		return fmt.Appendf(b, `"%x-%x-%x-%x-%x"`, v[:4], v[4:6], v[6:8], v[8:10], v[10:])
	case *big.Rat:
		return append(b, v.FloatString(t.branch(n, func(n *avro.SchemaNode) bool { return n.LogicalType == "decimal" }).Scale)...)
	case time.Duration:
		return appendTime(b, time.Unix(0, 0).Add(v), "15:04:05.000000")
	case time.Time:
		if t.branch(n, func(n *avro.SchemaNode) bool { return strings.Contains(n.LogicalType, "timestamp") }).Type == "" {
			return appendTime(b, v, time.DateOnly)
		}
		return appendTime(b, v, timeLayout)
	case []any:
		items := t.branch(n, func(n *avro.SchemaNode) bool { return n.Items != nil }).Items
		b = append(b, '[')
		for _, item := range v {
			b = t.append(comma(b), items, item)
		}
		return append(b, ']')
	case map[string]any:
		return append(t.appendMembers(append(b, '{'), n, v), '}')
	}
	return plan.AppendQuoted(b, fmt.Sprint(v))
}

// appendMembers writes a record or a map.
func (t avroTypes) appendMembers(b []byte, n *avro.SchemaNode, v map[string]any) []byte {
	record := t.branch(n, func(n *avro.SchemaNode) bool {
		for i := range n.Fields {
			if _, has := v[n.Fields[i].Name]; !has {
				return false
			}
		}
		return len(n.Fields) == len(v)
	})
	if record.Type != "" {
		for i := 0; i < len(record.Fields) && t.Account.Err() == nil; i++ {
			field := &record.Fields[i]
			b = t.append(appendName(b, field.Name), &field.Type, v[field.Name])
		}
		return b
	}
	values := t.branch(n, func(n *avro.SchemaNode) bool { return n.Values != nil }).Values
	for _, key := range slices.Sorted(maps.Keys(v)) {
		b = t.append(appendName(b, key), values, v[key])
	}
	return b
}

package convert

import (
	"slices"
	"strconv"
	"sync/atomic"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

// supplementOf returns the header of package supplement, or nil.
func (c *protoConverter) supplementOf(headers *[]connect.RawHeader) (value []byte) {
	if headers == nil || !c.options.supplement {
		return nil
	}
	for _, h := range *headers {
		if h.Key == c.supplementHeader() {
			value = h.Value
		}
	}
	return value
}

// protoRestorer gives the decoded records of one message type the logical types and the nulls of their headers.
type protoRestorer struct {
	reader *supplement.Reader
	named  bool // a schema gets the name of its type, and not only the type beside it
	latest atomic.Pointer[restoreRoot]
}

type restoreRoot struct {
	types *supplement.Mark
	*restoreNode
}

func newProtoRestorer(m protoreflect.MessageDescriptor, options protoOptions) *protoRestorer {
	return &protoRestorer{reader: supplement.NewReader(m), named: options.typeNames}
}

// restore applies header to d, which is the result of decoding payload. header may be nil.
func (r *protoRestorer) restore(d connect.Datum, header, payload []byte) connect.Datum {
	if header == nil {
		return d
	}
	types, nulls := r.reader.Read(header, payload)
	root := r.latest.Load()
	if root == nil || root.types != types {
		root = &restoreRoot{types, r.nodeOf(d.Schema, types)}
		r.latest.Store(root)
	}
	return connect.Datum{Schema: root.schema, Value: root.restore(d.Value, nulls)}
}

// restoreNode is a part of a schema.
type restoreNode struct {
	schema  *connect.Schema // with its logical types
	retyped bool            // it differs from the schema of the decoded value
	number  int             // of its field; 0 for a union, whose branches are fields of the message around it
	fields  []*restoreNode
	values  *restoreNode // of an array or a map
}

func (r *protoRestorer) nodeOf(s *connect.Schema, mark *supplement.Mark) *restoreNode {
	n := &restoreNode{schema: s}
	n.number, _ = strconv.Atoi(s.Param(ProtobufTag))
	switch s.Type() {
	case connect.TypeArray:
		if n.values = r.nodeOf(s.Values(), mark); n.values.retyped {
			n.schema = rebuilt(s, connect.ArrayOf(n.values.schema))
		}
	case connect.TypeMap:
		if n.values = r.nodeOf(s.Values(), mark.Of(2)); n.values.retyped {
			n.schema = rebuilt(s, connect.MapOf(s.Keys(), n.values.schema))
		}
	case connect.TypeStruct:
		fields := slices.Clone(s.Fields())
		for i, f := range fields {
			inner := mark
			if number, err := strconv.Atoi(f.Schema.Param(ProtobufTag)); err == nil {
				inner = mark.Of(number)
			}
			n.fields = append(n.fields, r.nodeOf(f.Schema, inner))
			fields[i].Schema = n.fields[i].schema
		}
		if !slices.Equal(fields, s.Fields()) {
			n.schema = rebuilt(s, connect.StructOf("", fields...))
		}
		n.schema = r.typed(n.schema, mark)
	default:
		if mark.HasParts() { // a wrapper
			mark = mark.Of(1)
		}
		n.schema = r.typed(s, mark)
	}
	n.retyped = n.schema != s
	return n
}

// rebuilt gives a new schema all that protoReader has given to the one that it replaces.
func rebuilt(old, s *connect.Schema) *connect.Schema {
	if s = s.Named(old.Name()).WithParams(old.Params()...); old.IsOptional() {
		return s.Optional()
	}
	return s
}

func (r *protoRestorer) typed(s *connect.Schema, mark *supplement.Mark) *connect.Schema {
	if mark == nil || mark.Type == nil || string(mark.Type.Carrier) != s.Type().String() || s.LogicalType() != "" {
		return s
	}
	if mark.Length != 0 {
		s = s.WithParam("length", strconv.Itoa(int(mark.Length)))
	}
	if s = s.WithParam(supplement.TypeParam, mark.Type.Name); r.named {
		return s.Named(mark.Type.Name)
	}
	return s.WithLogicalType(mark.Type.Name)
}

// WithoutSupplement returns the schema that a field, or an array, has in a record without the header.
func WithoutSupplement(s *connect.Schema) *connect.Schema {
	if s.Type() == connect.TypeArray && s.Values().Param(supplement.TypeParam) != "" {
		return rebuilt(s, connect.ArrayOf(WithoutSupplement(s.Values())))
	}
	name := s.Param(supplement.TypeParam)
	if name == "" {
		return s
	}
	plain := connect.ScalarSchema(s.Type())
	if plain == nil {
		plain = connect.StructOf("", s.Fields()...)
	}
	if s.Name() != name {
		plain = plain.Named(s.Name())
	}
	if s.IsOptional() {
		plain = plain.Optional()
	}
	return plain.WithParams(slices.DeleteFunc(slices.Clone(s.Params()), func(p connect.Param) bool {
		return p.Key == supplement.TypeParam || p.Key == "length"
	})...)
}

func (n *restoreNode) restore(v connect.Value, nulls *supplement.Mark) connect.Value {
	if nulls.IsNull() && n.schema.IsOptional() {
		return connect.NullWithDefault(v) // the bytes have the source's default, or zero, which the schema does not tell
	}
	if !n.retyped && !nulls.HasParts() {
		return v
	}
	switch v.Type() {
	case connect.TypeStruct:
		values := slices.Clone(v.StructFields())
		for i, f := range n.fields {
			inner := nulls.Of(f.number)
			if f.number == 0 && nulls.HasParts() {
				inner = nulls
			}
			values[i] = f.restore(values[i], inner)
		}
		return connect.StructValue(n.schema, values...)
	case connect.TypeArray:
		items := slices.Clone(v.Items())
		for i := range items {
			items[i] = n.values.restore(items[i], nulls.Of(i+1))
		}
		return connect.ArrayValue(items...)
	case connect.TypeMap:
		entries := slices.Clone(v.Entries())
		for i := range entries {
			entries[i].Value = n.values.restore(entries[i].Value, nil)
		}
		return connect.MapValue(entries...)
	}
	return v
}

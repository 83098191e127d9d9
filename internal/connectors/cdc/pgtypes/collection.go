package pgtypes

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"errors"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// dimensionsMax is PostgreSQL's limit for an array.
const dimensionsMax = 6

var (
	errDimensions = errors.New("the array has several dimensions, and its schema has one")
	errNullItem   = errors.New("the array has NULL items, which its schema forbids")

	// delimiters has the types whose items are not separated by commas.
	delimiters = map[string]string{"box": ";", "geometry": ":", "geography": ":"}
)

// array reads {1,NULL,"a b"}, which may follow its bounds: [0:2]=. An item that cannot be converted becomes null, with an error.
func (m *Mapping) array(element *Type, modifier int32) codec {
	item := m.codec(element, modifier)
	if item.schema == nil {
		return codec{}
	}
	base, _ := root(element, modifier)
	delimiter, schema := cmp.Or(delimiters[base.Name], ","), item.schema.Optional()
	if element.Enum {
		schema = item.schema // as in Debezium
	}
	decode := func(text []byte) (connect.Value, error) {
		r := arrayReader{scanner: scanner{rest: text}, decode: item.decode, delimiter: delimiter}
		if r.skip("[") {
			_, r.rest, _ = bytes.Cut(text, []byte("="))
		}
		items := r.items(1)
		if !r.done() {
			return logical.Malformed("an array")
		}
		if !schema.IsOptional() && slices.ContainsFunc(items, connect.Value.IsNull) {
			items, r.err = slices.DeleteFunc(items, connect.Value.IsNull), cmp.Or(r.err, errNullItem)
		}
		return connect.ArrayValue(items...), r.err
	}
	return codec{schema: connect.ArrayOf(schema), zero: "{}", decode: decode, unavailable: m.unavailableArray(item)}
}

type arrayReader struct {
	scanner
	decode    decoder
	delimiter string
	err       error // of the last item that could not be converted
}

func (r *arrayReader) items(dimension int) (items []connect.Value) {
	r.list("{", r.delimiter, "}", func() {
		var v connect.Value
		var err error
		if r.more() && r.rest[0] == '{' && dimension < dimensionsMax {
			r.items(dimension + 1)
			err = errDimensions
		} else if text := r.item(r.delimiter + "}"); text != nil {
			v, err = r.decode(text)
		}
		items = append(items, v)
		if err != nil {
			r.err = err
		}
	})
	return items
}

// unavailableArray returns Debezium's placeholder for an array. An array of integers has the placeholder's bytes.
func (m *Mapping) unavailableArray(item codec) connect.Value {
	var items []connect.Value
	switch {
	case item.schema == logical.UUID:
		items = append(items, connect.StringValue(envelope.UUID(md5.Sum(m.placeholder), 3)))
	case item.schema.Type() == connect.TypeInt32:
		for _, b := range m.placeholder {
			items = append(items, connect.Int32Value(int32(int8(b))))
		}
	case item.schema.Type() == connect.TypeInt64:
		for _, b := range m.placeholder {
			items = append(items, connect.Int64Value(int64(int8(b))))
		}
	case item.unavailable.IsNull():
		return connect.Value{}
	default:
		items = append(items, item.unavailable)
	}
	return connect.ArrayValue(items...)
}

// hstore reads "a"=>"1", "b"=>NULL.
func (m *Mapping) hstore() codec {
	schema, value := connect.MapOf(connect.StringSchema, connect.StringSchema.Optional()), connect.MapValue
	if m.hstoreMode == "json" {
		schema = logical.JSON
		value = func(entries ...connect.Entry) connect.Value {
			return connect.StringValue(string(connect.MapValue(entries...).AppendJSON(nil)))
		}
	}
	name := connect.StringValue(string(m.placeholder))
	unavailable := value(connect.Entry{Key: name, Value: name})
	return codec{schema: schema, unavailable: unavailable, decode: func(text []byte) (connect.Value, error) {
		var entries []connect.Entry
		s := scanner{rest: text}
		for ; s.more(); s.skip(", ") {
			e := connect.Entry{Key: connect.StringValue(string(s.item("=")))}
			s.expect("=>")
			if v := s.item(","); v != nil {
				e.Value = connect.StringValue(string(v))
			}
			entries = append(entries, e)
		}
		if !s.done() {
			return logical.Malformed("an hstore")
		}
		return value(connect.HashOrder(entries)...), nil
	}}
}

// vector reads pgvector's [1,2.5].
func vector(name string, item codec) codec {
	return codec{schema: logical.Named(connect.ArrayOf(item.schema), name), zero: "[]", decode: func(text []byte) (connect.Value, error) {
		var items []connect.Value
		s := scanner{rest: text}
		s.list("[", ",", "]", func() { items = append(items, s.value(item, ",]")) })
		if !s.done() {
			return logical.Malformed("a vector")
		}
		return connect.ArrayValue(items...), nil
	}}
}

var (
	sparseIndex  = number(logical.Int16)
	sparseSchema = envelope.Struct("io.debezium.data.SparseDoubleVector", envelope.Field("dimensions", connect.Int16Schema),
		envelope.Field("vector", connect.MapOf(connect.Int16Schema, connect.Float64Schema))).WithDoc("Sparse double vector")
)

// sparseVector reads pgvector's {1:2.5,3:1}/5.
var sparseVector = codec{schema: sparseSchema, zero: "{}/0", decode: func(text []byte) (connect.Value, error) {
	var entries []connect.Entry
	s := scanner{rest: text}
	s.list("{", ",", "}/", func() {
		index := s.value(sparseIndex, ":")
		s.expect(":")
		entries = append(entries, connect.Entry{Key: index, Value: s.value(float8, ",}")})
	})
	if dimensions := s.value(sparseIndex, ""); s.done() {
		return connect.StructValue(sparseSchema, dimensions, connect.MapValue(entries...)), nil
	}
	return logical.Malformed("a sparse vector of at most 32767 dimensions")
}}

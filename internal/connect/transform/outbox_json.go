package transform

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/weight"
)

var (
	expandPayload = connect.Optional("table.expand.json.payload", false,
		"Whether a payload with a JSON object becomes a struct. Other text, and an object with an array of mixed types, stays text.",
		connect.Formerly("debezium.expand.json.payload"))
	expandNulls = connect.Optional("table.json.payload.null.behavior", "ignore",
		"A null in that object is left out (ignore) or kept (optional_bytes).", connect.AnyCase("ignore", "optional_bytes"))
	expandEmptyArrays = connect.Optional("table.json.payload.empty.array.behavior", "ignore",
		"An empty array in it is left out (ignore) or kept (optional_string).", connect.AnyCase("ignore", "optional_string"))
	expandAdjust = adjustmentKey("field.name.adjustment.mode", "How the names of its members are adjusted:")
)

var errNoStruct = errors.New("no struct has the values of this text")

// expander turns a JSON object into a struct whose schema it infers.
type expander struct {
	keepNulls, keepEmptyArrays bool
	adjust                     string
}

func newExpander(c connect.Config) *expander {
	if !expandPayload.Get(c) {
		return nil
	}
	return &expander{expandNulls.Get(c) != "ignore", expandEmptyArrays.Get(c) != "ignore", expandAdjust.Get(c)}
}

// shape describes all values at one path of a text, such as the member a of each item of an array.
type shape struct {
	kind    connect.Type // TypeNull: all were null
	items   *shape       // nil: all arrays were empty
	names   []string     // of members, in the order of their first appearance
	members map[string]*shape
	count   int  // of the values
	nulls   bool // whether one was null

	schema *connect.Schema
	index  int // among the fields of its struct
}

// expansion is the work on one text. A small text can need much memory: each item of an array has the fields of all items.
type expansion struct {
	*expander
	work.Account
}

func (e *expander) expand(name, text string) (d connect.Datum, err error) {
	x, data := expansion{e, footprint.Account(context.Background(), len(text))}, []byte(text)
	defer x.Reset()
	if strings.HasPrefix(text, "{") && x.Take(footprint.JSON(data)) {
		var root shape
		if v, err := connect.ParseJSON(data); err == nil && x.observe(&root, v) && x.describe(&root, name) {
			d = connect.Datum{Schema: root.schema, Value: x.value(&root, v)}
		}
	}
	switch {
	case x.Err() != nil:
		return connect.Datum{}, fmt.Errorf("the expansion of the payload costs too much: %w", x.Err())
	case d.Schema == nil:
		return d, errNoStruct
	}
	return d, nil
}

func (e *expander) ignores(v connect.Value) bool {
	return v.IsNull() && !e.keepNulls || v.Type() == connect.TypeArray && len(v.Items()) == 0 && !e.keepEmptyArrays
}

// observe adds a value to a shape, and reports whether it has the type of the earlier ones.
func (x *expansion) observe(s *shape, v connect.Value) bool {
	s.count, s.nulls = s.count+1, s.nulls || v.IsNull()
	kind := v.Type()
	if kind == connect.TypeInt64 && int64(int32(v.Int())) == v.Int() {
		kind = connect.TypeInt32
	}
	if v.IsNull() {
		return true
	}
	if s.kind != connect.TypeNull && s.kind != kind {
		return false
	}
	s.kind = kind
	for _, item := range v.Items() {
		if s.items == nil {
			s.items = &shape{}
		}
		if !x.observe(s.items, item) {
			return false
		}
	}
	for _, e := range v.Entries() {
		if !x.ignores(e.Value) && !(x.Take(4*weight.Slot) && x.observe(s.member(e.Key.Str()), e.Value)) {
			return false
		}
	}
	return true
}

func (s *shape) member(name string) *shape {
	if s.members == nil {
		s.members = map[string]*shape{}
	}
	if s.members[name] == nil {
		s.members[name], s.names = &shape{index: len(s.names)}, append(s.names, name)
	}
	return s.members[name]
}

// varies reports whether some objects lack a member that others have.
func (s *shape) varies() bool {
	for _, m := range s.members {
		if m.count < s.count || m.varies() {
			return true
		}
	}
	return false
}

// describe sets the schemas of a shape and its parts, and reports whether all have one. A struct is named by its path.
func (x *expansion) describe(s *shape, path string) bool {
	switch {
	case !x.Take(len(path)):
	case s.kind == connect.TypeMap:
		s.schema = x.describeStruct(s, path)
	case s.kind == connect.TypeArray && s.items != nil:
		if s.items.kind != connect.TypeMap {
			path = ""
		}
		if x.describe(s.items, path) {
			if s.items.varies() && !s.items.nulls { // as in Debezium
				s.items.schema = s.items.schema.Required()
			}
			s.schema = connect.ArrayOf(s.items.schema).Optional()
		}
	case s.kind == connect.TypeArray:
		if x.keepEmptyArrays {
			s.schema = connect.ArrayOf(nullable(connect.StringSchema)).Optional()
		}
	case s.kind != connect.TypeNull:
		s.schema = nullable(connect.ScalarSchema(s.kind))
	case x.keepNulls:
		s.schema = nullable(connect.BytesSchema)
	}
	return s.schema != nil && x.Take(3*len(s.schema.JSON())) // the schema around it copies its text at each step
}

func (x *expansion) describeStruct(s *shape, path string) *connect.Schema {
	fields := make([]connect.Field, len(s.names))
	for i, name := range s.names {
		m, adjusted := s.members[name], envelope.AdjustName(x.adjust, name, false)
		if !x.describe(m, strings.TrimPrefix(path+"."+adjusted, ".")) {
			return nil
		}
		fields[i] = connect.Field{Name: adjusted, Schema: m.schema}
	}
	schema, err := structOf(fields)
	if err != nil {
		return nil
	}
	return schema.Named(path).Optional()
}

// value converts a value that the shape has observed or ignored. It is incomplete if the account is exhausted.
func (x *expansion) value(s *shape, v connect.Value) connect.Value {
	switch {
	case v.IsNull(), v.Type() == connect.TypeArray && s.kind != connect.TypeArray, !x.Take(weight.Slot * (1 + len(s.names))):
		return connect.Value{}
	case s.kind == connect.TypeInt32:
		return connect.Int32Value(int32(v.Int()))
	case s.kind == connect.TypeArray:
		items := make([]connect.Value, len(v.Items()))
		for i, item := range v.Items() {
			items[i] = x.value(s.items, item)
		}
		return connect.ArrayValue(items...)
	case s.kind == connect.TypeMap:
		values := make([]connect.Value, len(s.names))
		for _, e := range v.Entries() {
			if m := s.members[e.Key.Str()]; m != nil {
				values[m.index] = x.value(m, e.Value)
			}
		}
		return connect.StructValue(s.schema, values...)
	}
	return v
}

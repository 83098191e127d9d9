package convert

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

// protoWriter writes the records of one schema.
type protoWriter struct {
	err     error
	text    string // for the registry
	name    string // of the message, with its package
	index   int    // its index in the schema
	message *protoStruct
	scalar  *protoField // instead of message: of a wrapper

	supplement *supplement.Writer
	plainLoss  string // the finding, if a field loses its logical type
}

func newProtoWriter(s *connect.Schema, options protoOptions) *protoWriter {
	text, m, err := protoSchema(s, options)
	if err != nil {
		return &protoWriter{err: err}
	}
	w := &protoWriter{text: text, name: string(m.FullName()), index: m.Index()}
	if field, t := plainField("value", s); t != nil && !options.supplement {
		w.plainLoss = fmt.Sprintf("have the field %s of the type %s, which ProtobufConverter's schemas cannot name. Sinks get its plain "+
			"numbers instead of a time or a decimal. Set field.headers.enable=true on the converter.", field, t.Name)
	}
	if s.Type() != connect.TypeStruct {
		w.scalar = &protoField{FieldDescriptor: m.Fields().Get(0), schema: s, branch: -1}
	} else if w.message, w.err = newProtoStruct(s, m, options); w.err != nil {
		return w
	}
	w.supplement = supplement.NewWriter(m, w.types())
	return w
}

// plainField returns the first field whose numbers mean nothing without a logical type that Protobuf lacks, or a nil type.
func plainField(name string, s *connect.Schema) (string, *logical.Type) {
	switch t := logical.Of(s); {
	case t.Unit != 0 && t.Protobuf == "", t == logical.VariableScaleDecimal:
		return name, t
	case s.Type() == connect.TypeArray, s.Type() == connect.TypeMap:
		return plainField(name, s.Values())
	case s.Type() == connect.TypeStruct:
		for _, f := range s.Fields() {
			if name, t := plainField(f.Name, f.Schema); t != nil {
				return name, t
			}
		}
	}
	return "", nil
}

// protoStruct writes structs as messages, with the fields in the order of their numbers.
type protoStruct struct{ fields []*protoField }

type protoField struct {
	protoreflect.FieldDescriptor
	schema     *connect.Schema
	at, branch int // its index in the struct, and in the union there, or -1
	key, value *protoField
	message    *protoStruct // nil: of a plain or logical type
	keepNull   bool         // a null does not become the default
	nullItems  bool         // an item may be null
	entry      bool         // a key or value of a map, which is written whatever it is
}

func newProtoStruct(s *connect.Schema, m protoreflect.MessageDescriptor, options protoOptions) (*protoStruct, error) {
	w := &protoStruct{}
	add := func(name string, s *connect.Schema, at, branch int) error {
		if options.scrub {
			name = scrub(name)
		}
		d := m.Fields().ByName(protoreflect.Name(name))
		if d == nil {
			return fmt.Errorf("the message %s has no field %s", m.FullName(), name)
		}
		f, err := newProtoField(d, s, options)
		if err != nil {
			return err
		}
		f.at, f.branch = at, branch
		f.keepNull = f.schema.IsOptional() && (options.keepNull && d.HasPresence() || options.omitNull)
		w.fields = append(w.fields, f)
		return nil
	}
	for at, f := range s.Fields() {
		if !isUnion(f.Schema) {
			if err := add(f.Name, f.Schema, at, -1); err != nil {
				return nil, err
			}
			continue
		}
		for branch, f := range f.Schema.Fields() {
			if err := add(f.Name, f.Schema, at, branch); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(w.fields, func(a, b *protoField) int { return cmp.Compare(a.Number(), b.Number()) })
	return w, nil
}

func newProtoField(d protoreflect.FieldDescriptor, s *connect.Schema, options protoOptions) (f *protoField, err error) {
	f = &protoField{FieldDescriptor: d, schema: s, branch: -1}
	if d.IsMap() {
		if f.key, err = newProtoField(d.MapKey(), s.Keys(), options); err == nil {
			f.value, err = newProtoField(d.MapValue(), s.Values(), options)
		}
		if err == nil {
			f.key.entry, f.value.entry = true, true
		}
		return f, err
	}
	if d.IsList() {
		f.schema = s.Values()
		f.nullItems = options.nullItems && f.schema.IsOptional()
	}
	if f.schema.Type() == connect.TypeStruct {
		f.message, err = newProtoStruct(f.schema, d.Message(), options)
	}
	return f, err
}

func (w *protoStruct) append(dst []byte, v connect.Value) (_ []byte, err error) {
	values := v.StructFields()
	if values == nil {
		return nil, fmt.Errorf("a value of type %s where the schema has a struct", v.Type())
	}
	for _, f := range w.fields {
		x := values[f.at]
		if f.branch >= 0 {
			branches := x.StructFields()
			if f.branch != slices.IndexFunc(branches, func(v connect.Value) bool { return !v.IsNull() }) {
				continue
			}
			x = branches[f.branch]
		}
		if def, has := f.schema.Default(); has && x.IsNull() && !f.IsList() && !f.keepNull {
			x = def
		}
		if dst, err = f.append(dst, x); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
	}
	return dst, nil
}

// append writes a field with its number; null, and what a reader takes a missing field for, is left out.
func (f *protoField) append(dst []byte, v connect.Value) (_ []byte, err error) {
	switch {
	case v.IsNull():
		return dst, nil
	case f.IsMap():
		if v.Type() != connect.TypeMap {
			return nil, fmt.Errorf("a value of type %s where the schema has a map", v.Type())
		}
		for _, e := range connect.HashOrder(v.Entries()) {
			start := len(dst)
			dst = protowire.AppendTag(dst, f.Number(), protowire.BytesType)
			body := len(dst)
			if dst, err = f.key.append(dst, e.Key); err == nil {
				dst, err = f.value.append(dst, e.Value)
			}
			if err != nil {
				return dst[:start], err
			}
			dst = measure(dst, body)
		}
		return dst, nil
	case f.IsList():
		if v.Type() != connect.TypeArray {
			return nil, fmt.Errorf("a value of type %s where the schema has an array", v.Type())
		}
		if len(v.Items()) == 0 {
			return dst, nil
		}
		if f.IsPacked() {
			dst = protowire.AppendTag(dst, f.Number(), protowire.BytesType)
		}
		body := len(dst)
		for _, item := range v.Items() {
			if item.IsNull() && !f.nullItems {
				return nil, errors.New("an item of an array is null, which Protobuf does not have")
			}
			if !f.IsPacked() {
				dst = protowire.AppendTag(dst, f.Number(), supplement.WireType(f.Kind()))
			}
			if item.IsNull() {
				dst, err = f.nullItem(dst)
			} else {
				dst, err = f.item(dst, item)
			}
			if err != nil {
				return nil, err
			}
		}
		if f.IsPacked() {
			dst = measure(dst, body)
		}
		return dst, nil
	}
	start := len(dst)
	dst = protowire.AppendTag(dst, f.Number(), supplement.WireType(f.Kind()))
	body := len(dst)
	if dst, err = f.item(dst, v); err != nil {
		return nil, err
	}
	if !f.entry && !f.HasPresence() && !slices.ContainsFunc(dst[body:], func(b byte) bool { return b != 0 }) && (f.Kind() != protoreflect.StringKind && f.Kind() != protoreflect.BytesKind || len(dst) == body+1) {
		return dst[:start], nil
	}
	return dst, nil
}

// measure puts the length of what begins at body before it.
func measure(dst []byte, body int) []byte {
	length := len(dst) - body
	size := protowire.SizeVarint(uint64(length))
	dst = append(dst, make([]byte, size)...)
	copy(dst[body+size:], dst[body:body+length])
	protowire.AppendVarint(dst[:body], uint64(length))
	return dst
}

// item writes a value without its number.
func (f *protoField) item(dst []byte, v connect.Value) (_ []byte, err error) {
	if v.Type() != f.schema.Type() {
		return nil, fmt.Errorf("a value of type %s where the schema has %s", v.Type(), f.schema.Type())
	}
	switch f.Kind() {
	case protoreflect.MessageKind:
		body := len(dst)
		if f.message != nil {
			dst, err = f.message.append(dst, v)
		} else {
			dst, err = f.logical(dst, v)
		}
		if err != nil {
			return nil, err
		}
		return measure(dst, body), nil
	case protoreflect.EnumKind:
		if v.Type() == connect.TypeInt32 {
			return protowire.AppendVarint(dst, uint64(v.Int())), nil
		}
		e := f.Enum().Values().ByName(protoreflect.Name(v.Str()))
		if e == nil {
			return nil, fmt.Errorf("%q is no value of the enumeration %s", v.Str(), f.Enum().Name())
		}
		return protowire.AppendVarint(dst, uint64(int64(e.Number()))), nil
	case protoreflect.StringKind:
		return protowire.AppendString(dst, v.Str()), nil
	case protoreflect.BytesKind:
		return protowire.AppendBytes(dst, v.Bytes()), nil
	case protoreflect.BoolKind:
		return protowire.AppendVarint(dst, protowire.EncodeBool(v.Bool())), nil
	case protoreflect.FloatKind:
		return protowire.AppendFixed32(dst, math.Float32bits(float32(v.Float()))), nil
	case protoreflect.DoubleKind:
		return protowire.AppendFixed64(dst, math.Float64bits(v.Float())), nil
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.AppendFixed32(dst, uint32(v.Int())), nil
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.AppendFixed64(dst, uint64(v.Int())), nil
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return protowire.AppendVarint(dst, protowire.EncodeZigZag(v.Int())), nil
	case protoreflect.Uint32Kind:
		return protowire.AppendVarint(dst, uint64(uint32(v.Int()))), nil
	}
	return protowire.AppendVarint(dst, uint64(v.Int())), nil
}

// logical writes the fields of a message that is a logical type or a wrapper here.
func (f *protoField) logical(dst []byte, v connect.Value) ([]byte, error) {
	numbers := func(all ...int64) []byte {
		for i, n := range all {
			if n != 0 {
				dst = protowire.AppendVarint(protowire.AppendTag(dst, protowire.Number(i+1), protowire.VarintType), uint64(n))
			}
		}
		return dst
	}
	switch f.Message().FullName() {
	case protoDecimal:
		dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), v.Bytes())
		digits := v.Unscaled()
		return numbers(0, int64(len(digits.Abs(digits).String())), int64(f.schema.Scale())), nil
	case protoDate:
		t := logical.KafkaDate.Time(v.Int())
		return numbers(int64(t.Year()), int64(t.Month()), int64(t.Day())), nil
	case protoTime:
		ms := v.Int()
		if ms < 0 || ms >= 86_400_000 {
			return nil, fmt.Errorf("%d ms is no time of a day", ms)
		}
		return numbers(ms/3_600_000, ms/60_000%60, ms/1000%60, ms%1000*1e6+int64(v.SubMillis())), nil
	case protoTimestamp:
		t := logical.KafkaTimestamp.Time(v.Int()).Add(v.SubMillis())
		return numbers(t.Unix(), int64(t.Nanosecond())), nil
	}
	return (&protoField{FieldDescriptor: f.Message().Fields().Get(0), schema: f.schema, branch: -1}).append(dst, v)
}

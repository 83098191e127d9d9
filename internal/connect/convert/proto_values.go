package convert

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// protoValues decodes the values of one record. Errors are reported to its reader.
type protoValues struct {
	protoread.Reader
	meter    meter
	unsigned bool // see protoCaveats
}

// protoCaveats says what a record has that Connect's types cannot hold.
type protoCaveats struct {
	unsigned bool // an integer from 2^63 on
	skipped  protoreflect.FieldDescriptor
}

var protoValuesPool = sync.Pool{New: func() any { return new(protoValues) }}

// protoValue converts a message, a scalar or an element of a list.
type protoValue func(r *protoValues, v protoread.Value) connect.Value

// protoPart converts a field of an open message, or all of that message.
type protoPart func(r *protoValues, o protoread.Opened) connect.Value

// convert returns the value of a record of so many bytes, whose message is payload.
func (value protoValue) convert(size int, payload []byte) (_ connect.Value, _ protoCaveats, err error) {
	r := protoValuesPool.Get().(*protoValues)
	defer protoValuesPool.Put(r)
	r.meter, r.unsigned = newMeter(size), false
	defer r.meter.close(&err)
	r.Begin(&r.meter.Account, protoread.DefaultDepth)
	v := value(r, protoread.Value{Bytes: payload})
	if err := r.Finish(); err != nil {
		return connect.Value{}, protoCaveats{}, err
	}
	return v, protoCaveats{r.unsigned, r.Skipped()}, nil
}

// messageValue returns the conversion of a message to the schema that protoReader has made of it.
func (p protoOptions) messageValue(s *connect.Schema, m *protoread.Message) protoValue {
	var convert protoPart
	if s.Type() == connect.TypeStruct {
		convert = p.structValue(s, m)
	} else {
		convert = p.logicalValue(s, m)
	}
	return func(r *protoValues, v protoread.Value) (converted connect.Value) {
		o := r.Open(m, v)
		if !r.Failed() {
			converted = convert(r, o)
		}
		r.Close(&o)
		return converted
	}
}

// structValue has the oneofs first, and then the other fields.
func (p protoOptions) structValue(s *connect.Schema, m *protoread.Message) protoPart {
	var fields []protoPart
	add := func(f *protoread.Field) { fields = append(fields, p.fieldValue(s.Fields()[len(fields)].Schema, f)) }
	oneofs := m.Descriptor.Oneofs()
	for i := range oneofs.Len() {
		if oneofs.Get(i).IsSynthetic() {
			continue
		}
		var branches []*protoread.Field
		for k, of := 0, oneofs.Get(i).Fields(); k < of.Len(); k++ {
			branches = append(branches, m.Field(of.Get(k).Number()))
		}
		if !p.flat {
			fields = append(fields, p.unionValue(s.Fields()[len(fields)].Schema, branches))
			continue
		}
		for _, f := range branches {
			add(f)
		}
	}
	for i := range m.Fields {
		if !alternatives(m.Fields[i].Descriptor) {
			add(&m.Fields[i])
		}
	}
	size := weight.OfFields(s)
	return func(r *protoValues, o protoread.Opened) connect.Value {
		if !r.Take(size) {
			return connect.Value{}
		}
		values := make([]connect.Value, len(fields))
		for i := 0; i < len(fields) && !r.Failed(); i++ {
			values[i] = fields[i](r, o)
		}
		return connect.StructValue(s, values...)
	}
}

func (p protoOptions) unionValue(s *connect.Schema, branches []*protoread.Field) protoPart {
	fields, size := make([]protoPart, len(branches)), weight.OfFields(s)
	for i, f := range branches {
		fields[i] = p.fieldValue(s.Fields()[i].Schema, f)
	}
	return func(r *protoValues, o protoread.Opened) connect.Value {
		for i, f := range branches {
			if r.Has(&o, f) && r.Take(size) {
				values := make([]connect.Value, len(fields))
				values[i] = fields[i](r, o)
				return connect.StructValue(s, values...)
			}
		}
		return connect.Value{}
	}
}

// nullIfUnset reports whether a field that is not repeated becomes null if its message lacks it. Other fields get their default.
func (p protoOptions) nullIfUnset(f protoreflect.FieldDescriptor) bool {
	switch {
	case alternatives(f):
		return true
	case p.defaults && f.HasDefault():
		return false
	case p.empty: // a date without a year is not valid
		return f.Message() != nil && f.Message().FullName() == protoDate
	}
	return f.Message() != nil || f.HasOptionalKeyword() || optionalInEditions(f)
}

func (p protoOptions) fieldValue(s *connect.Schema, f *protoread.Field) protoPart {
	switch {
	case f.Map:
		return p.mapValue(s, f)
	case f.List:
		item := p.itemValue(s.Values(), f)
		return func(r *protoValues, o protoread.Opened) connect.Value {
			var values []connect.Value
			if count := r.Count(&o, f); r.Take(count * weight.Slot) {
				values = make([]connect.Value, 0, count)
			}
			for items := r.Items(&o, f); r.Next(&items); {
				values = append(values, item(r, items.Value))
			}
			return r.inField(f, connect.ArrayValue(values...))
		}
	}
	item, nullIfUnset := p.itemValue(s, f), p.nullIfUnset(f.Descriptor)
	return func(r *protoValues, o protoread.Opened) (converted connect.Value) {
		v, present := r.Get(&o, f)
		if present || !nullIfUnset && r.Take(len(v.Bytes)) { // a default has no bytes in the record
			converted = item(r, v)
		}
		return r.inField(f, converted)
	}
}

// inField returns the value of a field. If that has failed, the error gets the name of the field.
func (r *protoValues) inField(f *protoread.Field, v connect.Value) connect.Value {
	if r.Failed() {
		r.InField(f)
	}
	return v
}

func (p protoOptions) mapValue(s *connect.Schema, f *protoread.Field) protoPart {
	keyField, valueField := f.KeyAndValue()
	key, value := p.itemValue(s.Keys(), keyField), p.itemValue(s.Values(), valueField)
	return func(r *protoValues, o protoread.Opened) connect.Value {
		read := r.Entries(&o, f)
		entries := make([]connect.Entry, len(read))
		for i := 0; i < len(read) && !r.Failed(); i++ {
			entries[i] = connect.Entry{Key: key(r, read[i].Key), Value: value(r, read[i].Value)}
		}
		if s.Keys().Type() == connect.TypeInt64 { // an unsigned key may have become negative
			slices.SortFunc(entries, func(a, b connect.Entry) int { return cmp.Compare(a.Key.Int(), b.Key.Int()) })
		}
		return r.inField(f, connect.UniqueMapValue(connect.HashOrder(entries)...))
	}
}

func (p protoOptions) itemValue(s *connect.Schema, f *protoread.Field) protoValue {
	switch f.Kind {
	case protoreflect.MessageKind:
		return p.messageValue(s, f.Message)
	case protoreflect.EnumKind:
		if s.Type() != connect.TypeInt32 {
			return symbolValue(f)
		}
	case protoreflect.BoolKind:
		return func(_ *protoValues, v protoread.Value) connect.Value { return connect.BoolValue(v.Bits != 0) }
	case protoreflect.StringKind:
		return func(_ *protoValues, v protoread.Value) connect.Value { return connect.StringValue(string(v.Bytes)) }
	case protoreflect.BytesKind:
		return func(_ *protoValues, v protoread.Value) connect.Value { return connect.BytesValue(v.Bytes) }
	case protoreflect.FloatKind:
		return func(_ *protoValues, v protoread.Value) connect.Value { return connect.Float32Value(float32(v.Float())) }
	case protoreflect.DoubleKind:
		return func(_ *protoValues, v protoread.Value) connect.Value { return connect.Float64Value(v.Float()) }
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return func(r *protoValues, v protoread.Value) connect.Value {
			if p.signed {
				return connect.Int64Value(v.Int()) // the highest bit is a sign, as in Java
			}
			r.unsigned = r.unsigned || v.Bits > math.MaxInt64
			return connect.Uint64Value(v.Bits)
		}
	}
	of := s.Type()
	return func(_ *protoValues, v protoread.Value) connect.Value { return integerValue(of, v.Int()) }
}

func symbolValue(f *protoread.Field) protoValue {
	enum := f.Descriptor.Enum().Name()
	return func(r *protoValues, v protoread.Value) connect.Value {
		symbol, known := f.Symbol(v)
		if !known {
			symbol = fmt.Sprintf("UNKNOWN_ENUM_VALUE_%s_%d", enum, v.Int())
		}
		r.Take(len(symbol))
		return connect.StringValue(symbol)
	}
}

// logicalValue converts a message that is no struct here.
func (p protoOptions) logicalValue(s *connect.Schema, m *protoread.Message) protoPart {
	first := m.Field(1)
	scalar := first != nil && !first.List && first.Message == nil // a schema can bring its own file of any name
	switch name := m.Descriptor.FullName(); name {
	case protoObject, protoAnyValue, protoList:
		return jsonText
	case protoDate:
		return fromIntegers(3, dateValue)
	case protoTime:
		return fromIntegers(4, timeValue)
	case protoTimestamp:
		return fromIntegers(2, timestampValue)
	case protoDecimal:
		if !scalar || first.Kind != protoreflect.BytesKind {
			return failing(errors.New("a decimal has no bytes"))
		}
		return decimalValue(s.Scale(), m)
	default: // a wrapper
		if !scalar {
			return failing(fmt.Errorf("the message %s has no plain value", name))
		}
	}
	item := p.itemValue(s, first)
	return func(r *protoValues, o protoread.Opened) connect.Value {
		v, present := r.Get(&o, first)
		if !present && !r.Take(len(v.Bytes)) {
			return connect.Value{}
		}
		return item(r, v)
	}
}

func failing(err error) protoPart {
	return func(r *protoValues, _ protoread.Opened) connect.Value {
		r.Fail(err)
		return connect.Value{}
	}
}

// integer returns the value of the integer field that has a number, or 0 if the message has no such field.
func (r *protoValues) integer(o *protoread.Opened, number protoreflect.FieldNumber) int64 {
	f := o.Field(number)
	switch {
	case f == nil:
		return 0
	case f.List, f.Message != nil, f.Kind == protoreflect.StringKind, f.Kind == protoreflect.FloatKind, f.Kind == protoreflect.DoubleKind:
		r.Fail(fmt.Errorf("the field %s is no integer", f.Descriptor.FullName()))
	}
	v, _ := r.Get(o, f)
	return v.Int()
}

// fromIntegers converts a message whose first few fields are integers.
func fromIntegers(count int, convert func(parts [4]int64) (connect.Value, error)) protoPart {
	return func(r *protoValues, o protoread.Opened) connect.Value {
		var parts [4]int64
		for i := range count {
			parts[i] = r.integer(&o, protoreflect.FieldNumber(i+1))
		}
		v, err := convert(parts)
		r.Fail(err)
		return v
	}
}

func dateValue(parts [4]int64) (connect.Value, error) {
	year, month, day := int(parts[0]), time.Month(parts[1]), int(parts[2])
	t := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if year < 1 || year > 9999 || t.Month() != month || t.Day() != day {
		return connect.Value{}, fmt.Errorf("%d-%d-%d is not a valid date", year, month, day)
	}
	return connect.Int32Value(int32(t.Unix() / 86400)), nil
}

func timeValue(parts [4]int64) (connect.Value, error) {
	h, min, sec, nanos := parts[0], parts[1], parts[2], parts[3]
	if h < 0 || h > 23 || min < 0 || min > 59 || sec < 0 || sec > 59 || nanos < 0 || nanos > 999_999_999 {
		return connect.Value{}, fmt.Errorf("%d:%d:%d and %d ns is no time of a day", h, min, sec, nanos)
	}
	return connect.Int32Value(int32(((h*60+min)*60+sec)*1000 + nanos/1e6)).WithSubMillis(time.Duration(nanos % 1e6)), nil
}

func timestampValue(parts [4]int64) (connect.Value, error) {
	seconds, nanos := parts[0], parts[1]
	if seconds < -62135596800 || seconds > 253402300799 || nanos < 0 || nanos > 999_999_999 {
		return connect.Value{}, fmt.Errorf("%d s and %d ns is no time between the years 1 and 9999", seconds, nanos)
	}
	return connect.Int64Value(seconds*1000 + nanos/1e6).WithSubMillis(time.Duration(nanos % 1e6)), nil
}

func decimalValue(scale int, m *protoread.Message) protoPart {
	return func(r *protoValues, o protoread.Opened) connect.Value {
		unscaled, _ := r.Get(&o, m.Field(1))
		has := int(r.integer(&o, 3))
		if !r.Take(max(0, min(scale-has, maxRescale))) {
			return connect.Value{}
		}
		v, err := rescale(connect.BytesValue(unscaled.Bytes), has, scale)
		r.Fail(err)
		return v
	}
}

// maxRescale is the maximum number of digits that rescale adds.
const maxRescale = 1000

// rescale returns a decimal with another number of digits after its point.
func rescale(v connect.Value, has, wants int) (connect.Value, error) {
	if has == wants {
		return v, nil
	}
	if has > wants || wants-has > maxRescale {
		return v, fmt.Errorf("a decimal has %d digits behind its point, and the schema has %d", has, wants)
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(wants-has)), nil)
	return connect.DecimalValue(factor.Mul(factor, v.Unscaled())), nil
}

// jsonText converts a google.protobuf.Struct or one of its parts.
func jsonText(r *protoValues, o protoread.Opened) connect.Value {
	const growth = 3 * len(`\u0000`) // the longest escape of a byte, in three copies
	if o.Size() == 0 && o.Descriptor.FullName() == protoAnyValue || !r.Take(growth*o.Size()) {
		return connect.Value{}
	}
	text, err := r.LibraryJSON(&o, protojson.MarshalOptions{})
	r.Fail(err)
	return connect.StringValue(string(text))
}

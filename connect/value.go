package connect

import (
	"fmt"
	"math"
	"math/big"
	"sync"
	"unsafe"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Type is the type of a value, and of a schema.
type Type uint8

// The types of Kafka Connect. A logical type is one of these with a schema that has a name (see [Decimal]).
const (
	TypeNull Type = iota
	TypeInt8
	TypeInt16
	TypeInt32
	TypeInt64
	TypeFloat32
	TypeFloat64
	TypeBoolean
	TypeString
	TypeBytes
	TypeArray
	TypeMap
	TypeStruct
)

// typeNames are the names in the JSON form of a schema.
var typeNames = [...]string{"null", "int8", "int16", "int32", "int64", "float", "double", "boolean", "string", "bytes", "array", "map", "struct"}

func (t Type) String() string {
	if int(t) < len(typeNames) {
		return typeNames[t]
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// Value is one immutable value: null, a number, a boolean, a string, bytes, an array, a map or a struct. The zero Value is null.
// Numbers, booleans, strings and bytes are held without an allocation. Values are compared with [Value.Equal].
type Value struct {
	_ [0]func() // a comparison with == would compare pointers

	// num holds a number or a boolean, or the length of a string, of bytes or of an array.
	num uint64
	// any is nil or a *nullData for null, a Type for numbers and booleans, a fineTime, a longNumber or an unsigned for a number with more
	// digits than its type has, and otherwise one of the pointers below.
	any any
}

type (
	stringData *byte
	bytesData  *byte
	arrayData  *Value
	mapData    struct{ entries []Entry }
	nullData   struct{ def Value } // see NullWithDefault
	structData struct {
		schema *Schema
		fields []Value
	}
	// encodedData is text that was checked, and is decoded when someone looks inside.
	encodedData struct {
		kind   Type
		text   []byte
		decode func([]byte) Value
		once   sync.Once
		value  Value
	}
)

// Entry is one entry of a map.
type Entry struct{ Key, Value Value }

// BoolValue returns a boolean.
func BoolValue(b bool) Value {
	if b {
		return Value{num: 1, any: TypeBoolean}
	}
	return Value{any: TypeBoolean}
}

// Int8Value returns an int8.
func Int8Value(n int8) Value { return Value{num: uint64(int64(n)), any: TypeInt8} }

// Int16Value returns an int16.
func Int16Value(n int16) Value { return Value{num: uint64(int64(n)), any: TypeInt16} }

// Int32Value returns an int32.
func Int32Value(n int32) Value { return Value{num: uint64(int64(n)), any: TypeInt32} }

// Int64Value returns an int64.
func Int64Value(n int64) Value { return Value{num: uint64(n), any: TypeInt64} }

// Float32Value returns a float32.
func Float32Value(f float32) Value {
	return Value{num: math.Float64bits(float64(f)), any: TypeFloat32}
}

// Float64Value returns a float64.
func Float64Value(f float64) Value { return Value{num: math.Float64bits(f), any: TypeFloat64} }

// StringValue returns a string.
func StringValue(s string) Value {
	return Value{num: uint64(len(s)), any: stringData(unsafe.StringData(s))}
}

// BytesValue returns bytes, which the caller must not change any more.
func BytesValue(b []byte) Value {
	if b == nil {
		b = []byte{}
	}
	return Value{num: uint64(len(b)), any: bytesData(unsafe.SliceData(b))}
}

// ArrayValue returns an array. The caller must not change the slice any more.
func ArrayValue(items ...Value) Value {
	if items == nil {
		items = []Value{}
	}
	return Value{num: uint64(len(items)), any: arrayData(unsafe.SliceData(items))}
}

// MapValue returns a map that keeps the order of its entries. Of several entries with one key the last holds, in the place of the
// first.
func MapValue(entries ...Entry) Value {
	return Value{any: &mapData{unique(entries)}}
}

// UniqueMapValue is [MapValue] for entries whose keys are known to differ, such as those of another map.
func UniqueMapValue(entries ...Entry) Value { return Value{any: &mapData{entries}} }

// unique drops the earlier of entries with equal keys.
func unique(entries []Entry) []Entry {
	if mayRepeat(entries) {
		return uniqueByText(entries)
	}
	return entries
}

// mayRepeat reports false only if all keys differ. Up to a few dozen, comparing each pair is cheaper than a hash table.
func mayRepeat(entries []Entry) bool {
	const few = 32
	if len(entries) > few {
		seen := make(map[string]struct{}, len(entries))
		for _, e := range entries {
			seen[e.Key.Str()] = struct{}{} // all keys that are no strings count as one
		}
		return len(seen) < len(entries)
	}
	for i := range entries {
		key := &entries[i].Key
		_, isString := key.any.(stringData)
		for j := range i {
			if other := &entries[j].Key; !isString && key.Equal(*other) || isString && key.num == other.num && key.Str() == other.Str() {
				return true
			}
		}
	}
	return false
}

func uniqueByText(entries []Entry) []Entry {
	indexes := make(map[string]int, len(entries))
	out := make([]Entry, 0, len(entries))
	for _, e := range entries {
		key := e.Key.identity()
		if at, found := indexes[key]; found {
			out[at].Value = e.Value
			continue
		}
		indexes[key] = len(out)
		out = append(out, e)
	}
	return out
}

// identity is a text that two keys share only if they are equal.
func (v Value) identity() string {
	if v.Type() == TypeString {
		return "s" + v.Str()
	}
	return fmt.Sprint(uint8(v.Type()), " ", v.String())
}

// StructValue returns a struct with the values of its fields in the order of the schema; fields left out at the end are null.
func StructValue(s *Schema, fields ...Value) Value {
	if s.Type() != TypeStruct || len(fields) > len(s.Fields()) {
		panic(fmt.Sprintf("connect: StructValue: %d fields for a schema of type %s with %d", len(fields), s.Type(), len(s.Fields())))
	}
	if missing := len(s.Fields()) - len(fields); missing > 0 {
		fields = append(fields[:len(fields):len(fields)], make([]Value, missing)...)
	}
	return Value{any: &structData{s, fields}}
}

// EncodedValue returns a value of this kind, such as a map, that stays text until someone looks inside. The text must have been checked: decode
// cannot fail. A sink that wants the same text takes it from [Value.Encoded].
func EncodedValue(kind Type, text []byte, decode func([]byte) Value) Value {
	return Value{any: &encodedData{kind: kind, text: text, decode: decode}}
}

// Encoded returns the JSON text that a value was made from, and false if there is none.
func (v Value) Encoded() ([]byte, bool) {
	if e, ok := v.any.(*encodedData); ok {
		return e.text, true
	}
	return nil, false
}

// plain returns the value that is behind text, and a number without the digits that are kept with it.
func (v Value) plain() Value {
	switch a := v.any.(type) {
	case *encodedData:
		return a.decoded().plain()
	case fineTime:
		return Value{num: v.num, any: a.kind}
	case longNumber:
		return Value{num: v.num, any: TypeFloat64}
	case unsigned:
		return Value{num: v.num, any: TypeInt64}
	}
	return v
}

func (e *encodedData) decoded() Value {
	e.once.Do(func() { e.value = e.decode(e.text) })
	return e.value
}

// Type returns the type of the value.
func (v Value) Type() Type {
	switch a := v.any.(type) {
	case nil, *nullData:
		return TypeNull
	case Type:
		return a
	case stringData:
		return TypeString
	case bytesData:
		return TypeBytes
	case arrayData:
		return TypeArray
	case *mapData:
		return TypeMap
	case *structData:
		return TypeStruct
	case *encodedData:
		return a.kind
	case fineTime:
		return a.kind
	case longNumber:
		return TypeFloat64
	case unsigned:
		return TypeInt64
	}
	panic("connect: a value of an unknown type")
}

// IsNull reports whether the value is null.
func (v Value) IsNull() bool {
	_, hasDefault := v.any.(*nullData)
	return v.any == nil || hasDefault
}

// Bool returns a boolean, and false for any other value.
func (v Value) Bool() bool { return v.any == any(TypeBoolean) && v.num == 1 }

// Int returns an integer of any size, a float truncated to an integer, and 0 for any other value.
func (v Value) Int() int64 {
	switch v = v.plain(); v.any {
	case any(TypeInt8), any(TypeInt16), any(TypeInt32), any(TypeInt64):
		return int64(v.num)
	case any(TypeFloat32), any(TypeFloat64):
		return int64(math.Float64frombits(v.num))
	}
	return 0
}

// Float returns any number as a float64, and 0 for any other value.
func (v Value) Float() float64 {
	if n, is := v.Unsigned(); is {
		return float64(n)
	}
	switch v = v.plain(); v.any {
	case any(TypeInt8), any(TypeInt16), any(TypeInt32), any(TypeInt64):
		return float64(int64(v.num))
	case any(TypeFloat32), any(TypeFloat64):
		return math.Float64frombits(v.num)
	}
	return 0
}

// Str returns a string, and "" for any other value. See [Value.Text] and [Value.String] for texts of all types.
func (v Value) Str() string {
	if p, ok := v.any.(stringData); ok {
		return unsafe.String((*byte)(p), v.num)
	}
	return ""
}

// Bytes returns bytes, which the caller must not change, and nil for any other value.
func (v Value) Bytes() []byte {
	if p, ok := v.any.(bytesData); ok {
		return unsafe.Slice((*byte)(p), v.num)
	}
	return nil
}

// Items returns the items of an array, which the caller must not change, and nil for any other value.
func (v Value) Items() []Value {
	v = v.plain()
	if p, ok := v.any.(arrayData); ok {
		return unsafe.Slice((*Value)(p), v.num)
	}
	return nil
}

// Entries returns the entries of a map in their order, which the caller must not change, and nil for any other value.
func (v Value) Entries() []Entry {
	if m, ok := v.plain().any.(*mapData); ok {
		return m.entries
	}
	return nil
}

// StructSchema returns the schema of a struct, and nil for any other value.
func (v Value) StructSchema() *Schema {
	if s, ok := v.any.(*structData); ok {
		return s.schema
	}
	return nil
}

// StructFields returns the values of a struct in the order of its schema, which the caller must not change, and nil for any other
// value.
func (v Value) StructFields() []Value {
	if s, ok := v.any.(*structData); ok {
		return s.fields
	}
	return nil
}

// Field returns the value of a field of a struct, or of a string key of a map, and whether there is one.
func (v Value) Field(name string) (Value, bool) {
	if s, ok := v.any.(*structData); ok {
		if at := s.schema.FieldIndex(name); at >= 0 {
			return s.fields[at], true
		}
		return Value{}, false
	}
	for _, e := range v.Entries() {
		if e.Key.Type() == TypeString && e.Key.Str() == name {
			return e.Value, true
		}
	}
	return Value{}, false
}

// Unscaled returns the integer behind a [Decimal]: bytes in two's complement, the highest first.
func (v Value) Unscaled() *big.Int { return logical.Unscaled(v.Bytes()) }

// DecimalValue returns the bytes of a [Decimal] with this unscaled integer, as Java's BigInteger.toByteArray gives them.
func DecimalValue(unscaled *big.Int) Value {
	bits := unscaled.BitLen()
	if unscaled.Sign() < 0 { // -128 needs 7 bits in addition to its sign, 128 needs 8
		bits = new(big.Int).Not(unscaled).BitLen()
	}
	out := make([]byte, bits/8+1)
	if unscaled.Sign() >= 0 {
		unscaled.FillBytes(out)
		return BytesValue(out)
	}
	new(big.Int).Add(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(len(out))*8)).FillBytes(out)
	return BytesValue(out)
}

// Equal reports whether both values have the same type and content. Maps are equal whatever the order of their entries.
func (v Value) Equal(w Value) bool {
	if v.SubMillis() != w.SubMillis() {
		return false
	}
	v, w = v.plain(), w.plain()
	t := v.Type()
	if t != w.Type() {
		return false
	}
	switch t {
	case TypeNull:
		return true
	case TypeString:
		return v.Str() == w.Str()
	case TypeBytes:
		return string(v.Bytes()) == string(w.Bytes())
	case TypeArray:
		return equalValues(v.Items(), w.Items())
	case TypeStruct:
		return v.StructSchema() == w.StructSchema() && equalValues(v.StructFields(), w.StructFields())
	case TypeMap:
		a, b := v.Entries(), w.Entries()
		if len(a) != len(b) {
			return false
		}
		byKey := make(map[string]Value, len(b))
		for _, e := range b {
			byKey[e.Key.identity()] = e.Value
		}
		for _, e := range a {
			if other, found := byKey[e.Key.identity()]; !found || !e.Value.Equal(other) {
				return false
			}
		}
		return true
	}
	return v.num == w.num
}

func equalValues(a, b []Value) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !a[i].Equal(b[i]) {
			return false
		}
	}
	return true
}

// ValueOf returns the value of a plain Go value: nil, numbers, bool, string, []byte, []any, map[string]any (its keys in order) and
// Value. It panics for any other type.
func ValueOf(x any) Value {
	switch x := x.(type) {
	case nil:
		return Value{}
	case Value:
		return x
	case bool:
		return BoolValue(x)
	case int:
		return Int64Value(int64(x))
	case int8:
		return Int8Value(x)
	case int16:
		return Int16Value(x)
	case int32:
		return Int32Value(x)
	case int64:
		return Int64Value(x)
	case uint8:
		return Int16Value(int16(x))
	case uint16:
		return Int32Value(int32(x))
	case uint32:
		return Int64Value(int64(x))
	case float32:
		return Float32Value(x)
	case float64:
		return Float64Value(x)
	case string:
		return StringValue(x)
	case []byte:
		return BytesValue(x)
	case []any:
		items := make([]Value, len(x))
		for i, item := range x {
			items[i] = ValueOf(item)
		}
		return ArrayValue(items...)
	case map[string]any:
		return Fields(x).value()
	case Fields:
		return x.value()
	}
	panic(fmt.Sprintf("connect: ValueOf(%T): no such type in Kafka Connect", x))
}

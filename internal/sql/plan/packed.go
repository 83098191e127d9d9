package plan

import (
	"encoding/binary"
	"math/big"
	"unsafe"
)

// A Value has 40 bytes, most of which are zero. The rows that joins and tables keep in memory are therefore packed. A value is a tag,
// which has its Kind in the lower four bits, and then the parts that the upper bits announce:
//
//	tag │ origin, untyped + 2 * payload │ n, scale │ length, s │ length, big
//	      hasMarks: two bytes             hasNumber  hasText     hasBig: its digits
//
// The numbers are varints. The state of a view has this form, so the numbers of kinds and origins must stay; see stored.go.
const (
	hasMarks = 0x10 << iota
	hasNumber
	hasText
	hasBig
)

// AppendPacked appends the values in some slots of a row.
func AppendPacked(b []byte, row []Value, slots []int) []byte {
	for _, slot := range slots {
		b = row[slot].appendPacked(b)
	}
	return b
}

// AppendValues is AppendPacked for all slots.
func AppendValues(b []byte, values ...Value) []byte {
	for i := range values {
		b = values[i].appendPacked(b)
	}
	return b
}

func (v *Value) appendPacked(b []byte) []byte {
	at := len(b)
	b = append(b, byte(v.Kind))
	if v.origin != 0 || v.untyped || v.payload {
		b[at] |= hasMarks
		b = append(b, byte(v.origin), byte(boolean(v.untyped).n+2*boolean(v.payload).n))
	}
	if v.n != 0 || v.scale != 0 {
		b[at] |= hasNumber
		b = binary.AppendVarint(binary.AppendVarint(b, v.n), int64(v.scale))
	}
	if v.s != "" {
		b[at] |= hasText
		b = appendSized(b, v.s)
	}
	if v.big != nil {
		b[at] |= hasBig
		b = appendSized(b, v.big.Text(big.MaxBase))
	}
	return b
}

func appendSized(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func cutSized(b []byte) (s string, rest []byte) {
	length, size := binary.Uvarint(b)
	return view(b[size : size+int(length)]), b[size+int(length):]
}

// BytesOf returns packed values that are kept as a string. The bytes must not be changed.
func BytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// StringOf is the inverse of BytesOf. The bytes must never change.
func StringOf(b []byte) string { return view(b) }

// Unpack is the inverse of AppendPacked. The values point into the bytes.
func Unpack(b []byte, row []Value, slots []int) {
	for _, slot := range slots {
		b = unpack(b, &row[slot])
	}
}

// UnpackString is UnpackAll for a string.
func UnpackString(dst []Value, packed string) []Value { return UnpackAll(dst, BytesOf(packed)) }

// UnpackAll is the inverse of AppendValues. It appends the values, which point into the bytes.
func UnpackAll(dst []Value, b []byte) []Value {
	for len(b) > 0 {
		dst = append(dst, Value{})
		b = unpack(b, &dst[len(dst)-1])
	}
	return dst
}

func unpack(b []byte, v *Value) (rest []byte) {
	tag := b[0]
	*v, b = Value{Kind: Kind(tag % hasMarks)}, b[1:]
	if tag&hasMarks != 0 {
		v.origin, v.untyped, v.payload, b = origin(b[0]), b[1]&1 != 0, b[1]&2 != 0, b[2:]
	}
	if tag&hasNumber != 0 {
		n, first := binary.Varint(b)
		scale, second := binary.Varint(b[first:])
		v.n, v.scale, b = n, int32(scale), b[first+second:]
	}
	if tag&hasText != 0 {
		v.s, b = cutSized(b)
	}
	if tag&hasBig != 0 {
		var digits string
		digits, b = cutSized(b)
		v.big, _ = new(big.Int).SetString(digits, big.MaxBase)
	}
	return b
}

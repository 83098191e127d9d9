// Package supplement writes and reads the header that states the logical types and the nulls for which a Protobuf record has no place.
//
// The registered schema and the bytes of the record stay those of Confluent's converter. The header is text with four parts:
//
//	5d1c07a2;1-2(3:Date,5:Bits/16);2(4,6-8),3(12);9e83486d
//	│        │                     │              └ the checksum of what stands in for the nulls; empty if that is nothing
//	│        │                     └ the nulls
//	│        └ the logical types
//	└ the fingerprint of the message type
//
// A number is that of a field, and parentheses hold the fields of its message. Among the nulls, the parentheses of a repeated field hold
// the positions of its items, from 1. The type of a repeated field is that of its items.
//
// Applications copy headers to the records that they write. So a reader ignores the header of another message type, and ignores the nulls
// if one of their fields has got a value. The checksum leaves out all other fields, because it would help to guess a value that an
// application or a mask has removed.
package supplement

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strconv"
	"sync/atomic"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The names of the header, for the key and for the value of a record.
const (
	KeyHeader   = "__millrace.key.fields"
	ValueHeader = "__millrace.value.fields"
)

// TypeParam is the parameter of a Connect schema whose logical type comes from the header. It has the name of that type.
const TypeParam = "io.millrace.logical.type"

// maxBytes is the size of the longest header. It bounds the memory of the marks.
const maxBytes = 64 << 10

// Writer makes the headers for one message type.
type Writer struct {
	message  protoreflect.MessageDescriptor
	prefix   []byte // the fingerprint and the types
	hasTypes bool
}

// NewWriter takes the logical types of the fields of a message.
func NewWriter(message protoreflect.MessageDescriptor, types *Mark) *Writer {
	prefix := types.appendParts(append(fingerprint(message), ';'))
	return &Writer{message: message, prefix: append(prefix, ';'), hasTypes: types.HasParts()}
}

// Header returns the header of a message with these nulls, or nil if it needs none. If that would be too long, it leaves out the nulls,
// and then the types, and reports false.
func (w *Writer) Header(nulls *Mark, payload []byte) (header []byte, complete bool) {
	if !w.hasTypes && !nulls.HasParts() {
		return nil, true
	}
	header = append(make([]byte, 0, len(w.prefix)+32), w.prefix...)
	header = append(nulls.appendParts(header), ';')
	header = appendSum(header, checksum(0, w.message, nulls, payload))
	if len(header) <= maxBytes {
		return header, true
	}
	if nulls.HasParts() {
		header, _ = w.Header(&Mark{}, payload)
		return header, false
	}
	return nil, false
}

// Reader reads the headers of one message type. It may be called from several goroutines.
type Reader struct {
	message     protoreflect.MessageDescriptor
	fingerprint []byte
	latest      atomic.Pointer[parsedTypes]
}

type parsedTypes struct {
	text  string
	marks *Mark
}

// NewReader returns a reader for a message type.
func NewReader(message protoreflect.MessageDescriptor) *Reader {
	return &Reader{message: message, fingerprint: fingerprint(message)}
}

// Message returns the message type.
func (r *Reader) Message() protoreflect.MessageDescriptor { return r.message }

// Read returns what a header says about the bytes of a message. Either result is nil if its part of the header is empty, malformed or stale. The
// result types is the same pointer for as long as the headers state the same types.
func (r *Reader) Read(header, payload []byte) (types, nulls *Mark) {
	separator := []byte{';'}
	of, rest, _ := bytes.Cut(header, separator)
	typeText, rest, _ := bytes.Cut(rest, separator)
	nullText, rest, complete := bytes.Cut(rest, separator)
	sum, _, _ := bytes.Cut(rest, separator) // a later release may add parts
	if !complete || len(header) > maxBytes || !bytes.Equal(of, r.fingerprint) {
		return nil, nil
	}
	latest := r.latest.Load()
	if latest == nil || latest.text != string(typeText) {
		latest = &parsedTypes{string(typeText), parse(typeText)}
		r.latest.Store(latest)
	}
	var buf [8]byte
	if nulls = parse(nullText); !bytes.Equal(sum, appendSum(buf[:0], checksum(0, r.message, nulls, payload))) {
		nulls = nil
	}
	return latest.marks, nulls
}

func appendSum(dst []byte, sum uint32) []byte {
	if sum == 0 {
		return dst
	}
	return strconv.AppendUint(dst, uint64(sum), 16)
}

func fingerprint(message protoreflect.MessageDescriptor) []byte {
	return fmt.Appendf(nil, "%08x", sumOfFields(message))
}

// sumOfFields covers a message and those declared in it. It does not depend on their order, which a registry may change.
func sumOfFields(message protoreflect.MessageDescriptor) (sum uint32) {
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		sum += crc32.ChecksumIEEE(fmt.Appendf(nil, "%s %d %d", f.FullName(), f.Number(), f.Kind()))
	}
	for i := range message.Messages().Len() {
		sum += sumOfFields(message.Messages().Get(i))
	}
	return sum
}

// checksum continues a CRC with the bytes of each null: a field's default, or the zero in place of an item. Most nulls have no bytes.
func checksum(sum uint32, message protoreflect.MessageDescriptor, nulls *Mark, payload []byte) uint32 {
	var previous protowire.Number
	position := 0
	for nulls.HasParts() && len(payload) > 0 {
		number, wire, size := protowire.ConsumeField(payload)
		if size < 0 {
			break // the decoder refuses the record
		}
		_, _, tag := protowire.ConsumeTag(payload)
		value := payload[tag:size]
		payload = payload[size:]
		if number != previous {
			previous, position = number, 0
		}
		mark := nulls.Of(int(number))
		if !mark.HasParts() {
			sum = checksumOfValue(sum, nil, mark, value)
			continue
		}
		switch f := message.Fields().ByNumber(number); {
		case f == nil || wire != protowire.BytesType:
			sum = crc32.Update(sum, crc32.IEEETable, value)
		case !f.IsList():
			sum = checksumOfValue(sum, f.Message(), mark, value)
		case WireType(f.Kind()) == protowire.BytesType:
			position++
			sum = checksumOfValue(sum, f.Message(), mark.Of(position), value)
		default:
			sum = checksumOfPacked(sum, f, mark, value)
		}
	}
	return sum
}

func checksumOfValue(sum uint32, message protoreflect.MessageDescriptor, mark *Mark, value []byte) uint32 {
	switch {
	case mark == nil:
		return sum
	case mark.IsNull() || message == nil:
		return crc32.Update(sum, crc32.IEEETable, value)
	}
	content, _ := protowire.ConsumeBytes(value)
	return checksum(sum, message, mark, content)
}

func checksumOfPacked(sum uint32, f protoreflect.FieldDescriptor, mark *Mark, value []byte) uint32 {
	items, _ := protowire.ConsumeBytes(value)
	number, wire := f.Number(), WireType(f.Kind())
	for position := 1; len(items) > 0; position++ {
		size := protowire.ConsumeFieldValue(number, wire, items)
		if size < 0 {
			break
		}
		sum, items = checksumOfValue(sum, nil, mark.Of(position), items[:size]), items[size:]
	}
	return sum
}

// WireType returns the wire type of one value of a kind, other than a group.
func WireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}

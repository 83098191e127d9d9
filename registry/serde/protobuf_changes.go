package serde

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/registry/format"
)

// The registry accepts each change of a Protobuf field that keeps its wire type, such as from int64 to int32, or from a repeated string to
// a single one. Protobuf's parsers then cut the number or drop the elements without an error. This file refuses those values.

// messageChanges has the fields of a message whose values the reader may not hold, and those that lead to such fields.
type messageChanges struct {
	fields map[protowire.Number]fieldChange
}

type fieldChange struct {
	from, to protoreflect.FieldDescriptor
	inner    *messageChanges // of a message; nil for other fields
}

// changesCache remembers the results of changesBetween for the few pairs of messages that a program reads with one schema. A linear search
// of them is much cheaper than a map with such keys.
type changesCache struct {
	known atomic.Pointer[[]knownChanges]
}

type knownChanges struct {
	writer  *protoread.Message
	reader  protoreflect.MessageDescriptor
	changes *messageChanges
}

// maxKnownChanges bounds a cache, which then forgets its oldest pair.
const maxKnownChanges = 256

// between returns the cached result of changesBetween, or an error if the two messages have different names.
func (c *changesCache) between(writer *protoread.Message, reader protoreflect.MessageDescriptor) (*messageChanges, error) {
	var known []knownChanges
	if last := c.known.Load(); last != nil {
		known = *last
	}
	for i := range known {
		if known[i].writer == writer && known[i].reader == reader {
			return known[i].changes, nil
		}
	}
	if got, want := writer.Descriptor.Name(), reader.Name(); got != want {
		return nil, fmt.Errorf("the record is a %s, not a %s", got, want)
	}
	changes := changesBetween(writer.Descriptor, reader)
	more := append(slices.Clone(known[max(0, len(known)+1-maxKnownChanges):]), knownChanges{writer, reader, changes})
	c.known.Store(&more) // a pair that another goroutine has added meanwhile is compared again
	return changes, nil
}

// changesBetween returns nil if the reader's message holds every value of the writer's.
func changesBetween(writer, reader protoreflect.MessageDescriptor) *messageChanges {
	seen, narrowed := make(map[[2]protoreflect.MessageDescriptor]*messageChanges), false
	var compare func(writer, reader protoreflect.MessageDescriptor) *messageChanges
	compare = func(writer, reader protoreflect.MessageDescriptor) *messageChanges {
		pair := [2]protoreflect.MessageDescriptor{writer, reader}
		if seen[pair] != nil {
			return seen[pair]
		}
		changes := &messageChanges{make(map[protowire.Number]fieldChange)}
		seen[pair] = changes
		for i := range writer.Fields().Len() {
			change := fieldChange{from: writer.Fields().Get(i)}
			if change.to = reader.Fields().ByNumber(change.from.Number()); change.to == nil {
				continue
			}
			if change.from.Message() != nil && change.to.Message() != nil {
				change.inner = compare(change.from.Message(), change.to.Message())
			}
			narrows := change.becomesSingle() || change.narrowsInteger()
			if narrowed = narrowed || narrows; narrows || change.inner != nil {
				changes.fields[change.from.Number()] = change
			}
		}
		return changes
	}
	if root := compare(writer, reader); narrowed {
		return root
	}
	return nil
}

func (c fieldChange) becomesSingle() bool {
	return c.from.Cardinality() == protoreflect.Repeated && c.to.Cardinality() != protoreflect.Repeated
}

// integerKind is how a kind of integers is encoded, and what it can hold.
type integerKind struct {
	wire     protowire.Type
	zigZag   bool
	least    int64
	greatest uint64
}

var integerKinds = map[protoreflect.Kind]integerKind{
	protoreflect.BoolKind:     {protowire.VarintType, false, 0, 1},
	protoreflect.EnumKind:     {protowire.VarintType, false, math.MinInt32, math.MaxInt32},
	protoreflect.Int32Kind:    {protowire.VarintType, false, math.MinInt32, math.MaxInt32},
	protoreflect.Int64Kind:    {protowire.VarintType, false, math.MinInt64, math.MaxInt64},
	protoreflect.Uint32Kind:   {protowire.VarintType, false, 0, math.MaxUint32},
	protoreflect.Uint64Kind:   {protowire.VarintType, false, 0, math.MaxUint64},
	protoreflect.Sint32Kind:   {protowire.VarintType, true, math.MinInt32, math.MaxInt32},
	protoreflect.Sint64Kind:   {protowire.VarintType, true, math.MinInt64, math.MaxInt64},
	protoreflect.Fixed32Kind:  {protowire.Fixed32Type, false, 0, math.MaxUint32},
	protoreflect.Sfixed32Kind: {protowire.Fixed32Type, false, math.MinInt32, math.MaxInt32},
	protoreflect.Fixed64Kind:  {protowire.Fixed64Type, false, 0, math.MaxUint64},
	protoreflect.Sfixed64Kind: {protowire.Fixed64Type, false, math.MinInt64, math.MaxInt64},
}

func (c fieldChange) narrowsInteger() bool {
	from, wasInteger := integerKinds[c.from.Kind()]
	to, isInteger := integerKinds[c.to.Kind()]
	return wasInteger && isInteger && from.wire == to.wire && (to.least > from.least || to.greatest < from.greatest)
}

// packedAs returns the wire type of the elements of a packed list. It reports false for a field that cannot be packed.
func packedAs(field protoreflect.FieldDescriptor) (protowire.Type, bool) {
	switch field.Kind() {
	case protoreflect.FloatKind:
		return protowire.Fixed32Type, field.IsList()
	case protoreflect.DoubleKind:
		return protowire.Fixed64Type, field.IsList()
	}
	kind, isInteger := integerKinds[field.Kind()]
	return kind.wire, isInteger && field.IsList()
}

// convert appends a message as the reader can parse it, or names the field whose value the reader would change.
func (m *messageChanges) convert(dst, message []byte, depth int) (_ []byte, err error) {
	if depth > format.MaxDepth {
		return nil, errors.New("the messages are nested too deep")
	}
	var filled map[protowire.Number]bool // the single fields that have an element of a list
	for len(message) > 0 {
		number, wire, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, protowire.ParseError(size)
		}
		field := message[:size]
		message = message[size:]
		change, changed := m.fields[number]
		if !changed {
			dst = append(dst, field...)
			continue
		}
		_, _, tag := protowire.ConsumeTag(field)
		values, element := field[tag:], wire
		if packed, can := packedAs(change.from); can && wire == protowire.BytesType { // a single field takes only unpacked elements
			values, _ = protowire.ConsumeBytes(values)
			element = packed
		}
		for len(values) > 0 {
			if size = protowire.ConsumeFieldValue(number, element, values); size < 0 {
				return nil, protowire.ParseError(size)
			}
			if change.becomesSingle() {
				if filled[number] {
					return nil, fmt.Errorf("the field %s has several values, and the reader's is not repeated", change.to.FullName())
				}
				if filled == nil {
					filled = make(map[protowire.Number]bool)
				}
				filled[number] = true
			}
			if dst, err = change.convert(protowire.AppendTag(dst, number, element), element, values[:size], depth); err != nil {
				return nil, err
			}
			values = values[size:]
		}
	}
	return dst, nil
}

// convert appends one value without its tag.
func (c fieldChange) convert(dst []byte, wire protowire.Type, value []byte, depth int) ([]byte, error) {
	switch {
	case c.inner != nil && wire == protowire.BytesType:
		message, _ := protowire.ConsumeBytes(value)
		converted, err := c.inner.convert(nil, message, depth+1)
		return protowire.AppendBytes(dst, converted), err
	case c.inner != nil && wire == protowire.StartGroupType:
		message, _ := protowire.ConsumeGroup(c.from.Number(), value)
		dst, err := c.inner.convert(dst, message, depth+1)
		return protowire.AppendTag(dst, c.from.Number(), protowire.EndGroupType), err
	case c.narrowsInteger() && wire == integerKinds[c.from.Kind()].wire:
		bits, negative := integerKinds[c.from.Kind()].read(value)
		switch to := integerKinds[c.to.Kind()]; {
		case negative && int64(bits) < to.least:
			return nil, fmt.Errorf("the field %s: the reader's %s cannot hold %d", c.to.FullName(), c.to.Kind(), int64(bits))
		case !negative && bits > to.greatest:
			return nil, fmt.Errorf("the field %s: the reader's %s cannot hold %d", c.to.FullName(), c.to.Kind(), bits)
		}
	}
	return append(dst, value...), nil
}

// read returns an integer of this kind in two's complement.
func (k integerKind) read(value []byte) (bits uint64, negative bool) {
	switch k.wire {
	case protowire.VarintType:
		bits, _ = protowire.ConsumeVarint(value)
	case protowire.Fixed32Type:
		short, _ := protowire.ConsumeFixed32(value)
		bits = uint64(short)
	default:
		bits, _ = protowire.ConsumeFixed64(value)
	}
	if k.zigZag {
		bits = uint64(protowire.DecodeZigZag(bits))
	} else if k.least == math.MinInt32 {
		bits = uint64(int32(bits))
	}
	return bits, k.least < 0 && int64(bits) < 0
}

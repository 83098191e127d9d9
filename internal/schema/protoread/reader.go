package protoread

import (
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/system/work"
)

// The fields of a message may come in any order, and more than once. So Open first lists the occurrences of each field, and the caller then
// asks for the fields that it needs, in its own order.

// Reader reads one record at a time. It keeps the first error of a record, and after that returns only default values.
type Reader struct {
	// Needs, unless nil, reports whether it is an error to pass over a declared field; see Skipped. Begin clears it.
	Needs func(f protoreflect.FieldDescriptor, outermost bool) bool

	account  *work.Account
	err      error
	maxDepth int
	depth    int
	skipped  protoreflect.FieldDescriptor
	// These two stacks have a section for each message that is open.
	lists       []occurrenceList
	occurrences []occurrence
}

// occurrence is one value of a field, or one packed list of them.
type occurrence struct {
	bits   uint64 // a number as it is on the wire, or else the start and the end of the content in its message, with 32 bits each
	next   int32  // the number of the field's next occurrence; see occurrenceList
	packed bool
}

// occurrenceList is the linked list of a field's occurrences. They are numbered from 1, and 0 means none. In the list of a oneof, first is
// instead the index of the field that is set, plus 1.
type occurrenceList struct{ first, last int32 }

const (
	occurrenceBytes = 32      // with the space of a slice that grows
	stepsPerField   = 4       // a message without bytes still costs time for each of its fields
	keptOccurrences = 1 << 12 // the stacks may keep so much space between records
)

// DefaultDepth is how deep Protobuf's library lets messages be nested.
const DefaultDepth = protowire.DefaultRecursionLimit

var (
	errWire   = errors.New("it is not in Protobuf's wire format")
	errDepth  = errors.New("its messages are nested too deep")
	errMapKey = errors.New("the record is invalid: an entry of a map has a second key of another wire type")
)

// Begin starts reading a record whose messages may be nested up to maxDepth.
func (r *Reader) Begin(account *work.Account, maxDepth int) {
	*r = Reader{account: account, maxDepth: maxDepth, lists: r.lists[:0], occurrences: r.occurrences[:0]}
}

// Finish ends a record, and returns its first error.
func (r *Reader) Finish() error {
	if cap(r.lists)+cap(r.occurrences) > keptOccurrences {
		r.lists, r.occurrences = nil, nil
	}
	return r.err
}

// Fail ends the reading, unless it has ended already or err is nil.
func (r *Reader) Fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// Failed reports whether the reading has ended with an error.
func (r *Reader) Failed() bool { return r.err != nil }

// Skipped returns a field that the schema declares, and whose value Open has passed over: an extension, or a field with another wire type.
// It returns nil if the record has none so far.
func (r *Reader) Skipped() protoreflect.FieldDescriptor { return r.skipped }

// skip takes a field whose value Open passes over, or nil if the schema does not declare it.
func (r *Reader) skip(f protoreflect.FieldDescriptor) {
	if f == nil {
		return
	}
	switch r.skipped = f; {
	case r.Needs == nil || !r.Needs(f, r.depth == 1):
	case f.IsExtension():
		r.Fail(fmt.Errorf("the extension %s cannot be read; name only the fields that do not hold it", f.FullName()))
	default:
		r.Fail(fmt.Errorf("the field %s has another wire type than the schema says", f.FullName()))
	}
}

// InField adds the name of a field to the reader's error. The reader must have failed.
func (r *Reader) InField(f *Field) { r.err = fmt.Errorf("%s: %w", f.Descriptor.Name(), r.err) }

// Take charges memory before it is allocated, and reports whether the reading may continue.
func (r *Reader) Take(bytes int) bool {
	if !r.account.Take(bytes) {
		r.Fail(r.account.Err())
	}
	return r.err == nil
}

// Opened is a message whose fields can be read.
type Opened struct {
	*Message
	value              Value
	lists, occurrences int32 // where its parts of the stacks begin
}

// Open finds the fields of a message. The caller must call Close, in the reverse order of its calls of Open.
func (r *Reader) Open(m *Message, v Value) Opened {
	o := Opened{m, v, int32(len(r.lists)), int32(len(r.occurrences))}
	r.account.Step(m.lists * stepsPerField) // if that fails, so does Take
	r.Take(m.lists * occurrenceBytes)
	r.lists = append(r.lists, make([]occurrenceList, m.lists)...)
	if r.depth++; r.depth > r.maxDepth {
		r.Fail(errDepth)
	} else if len(v.Bytes) > math.MaxInt32 {
		r.Fail(errWire)
	}
	wrongKey := false
	for at, b := 0, v.Bytes; at < len(b) && r.err == nil; {
		number, wire, size := protowire.Number(b[at]>>3), protowire.Type(b[at]&7), 1
		if b[at] >= 0x80 {
			number, wire, size = protowire.ConsumeTag(b[at:])
		}
		if size < 0 || number < protowire.MinValidNumber || number > protowire.MaxValidNumber {
			r.Fail(errWire)
			break
		}
		var bits uint64
		if bits, at = r.consume(b, at+size, number, wire); r.err != nil {
			break
		}
		f := m.Field(number)
		if f == nil {
			if m.extendable && (r.skipped == nil || r.Needs != nil) {
				r.skip(m.extension(number))
			}
			continue
		}
		packed := f.List && wire == protowire.BytesType && f.wire != wire && f.Message == nil
		if m.entry && number == 1 {
			wrongKey = wire != f.wire && r.Has(&o, f)
		}
		if wire != f.wire && !packed {
			r.skip(f.Descriptor)
		} else if r.Take(occurrenceBytes) {
			r.add(&o, f, occurrence{bits: bits, packed: packed})
		}
	}
	if wrongKey {
		r.Fail(errMapKey)
	}
	return o
}

// consume reads the value that follows a tag. It returns the bits of its occurrence, and its end.
func (r *Reader) consume(b []byte, at int, number protowire.Number, wire protowire.Type) (bits uint64, end int) {
	size := -1
	switch wire {
	case protowire.VarintType:
		bits, size = protowire.ConsumeVarint(b[at:])
	case protowire.Fixed32Type:
		short, length := protowire.ConsumeFixed32(b[at:])
		bits, size = uint64(short), length
	case protowire.Fixed64Type:
		bits, size = protowire.ConsumeFixed64(b[at:])
	case protowire.BytesType:
		content, length := protowire.ConsumeBytes(b[at:])
		bits, size = uint64(at+length-len(content))<<32|uint64(at+length), length
	case protowire.StartGroupType:
		content, length := protowire.ConsumeGroup(number, b[at:])
		bits, size = uint64(at)<<32|uint64(at+len(content)), length
		r.Take(len(content)) // each level of groups is searched for its end again
	}
	if size < 0 {
		r.Fail(errWire)
	}
	return bits, at + size
}

func (r *Reader) add(o *Opened, f *Field, found occurrence) {
	lists := int(o.lists)
	if f.oneof > 0 {
		if other := int(r.lists[lists+f.oneof].first) - 1; other >= 0 && other != f.index {
			r.checkAll(o, &o.Fields[other])
			r.lists[lists+other] = occurrenceList{}
		}
		r.lists[lists+f.oneof].first = int32(f.index + 1)
	}
	r.occurrences = append(r.occurrences, found)
	list, number := &r.lists[lists+f.index], int32(len(r.occurrences))
	if list.first == 0 {
		list.first = number
	} else {
		r.occurrences[list.last-1].next = number
	}
	list.last = number
}

// Close ends the reading of a message.
func (r *Reader) Close(o *Opened) {
	r.account.Give((len(r.lists) - int(o.lists) + len(r.occurrences) - int(o.occurrences)) * occurrenceBytes)
	r.lists, r.occurrences = r.lists[:o.lists], r.occurrences[:o.occurrences]
	r.depth--
}

// content returns the bytes of an occurrence that is no single number.
func (o *Opened) content(bits uint64) []byte {
	return o.value.Bytes[bits>>32 : uint32(bits) : uint32(bits)]
}

func (r *Reader) valueOf(o *Opened, f *Field, bits uint64) Value {
	if f.wire != protowire.BytesType && f.wire != protowire.StartGroupType {
		return Value{Bits: f.fromWire(bits)}
	}
	content := o.content(bits)
	if f.utf8 && !utf8.Valid(content) {
		r.Fail(InvalidUTF8(f))
	}
	return Value{Bytes: content}
}

// InvalidUTF8 returns the error of a string. The reader checks only the strings of proto3.
func InvalidUTF8(f *Field) error {
	return fmt.Errorf("the field %s contains invalid UTF-8", f.Descriptor.FullName())
}

// Size returns the length of a message in bytes.
func (o *Opened) Size() int { return len(o.value.Bytes) }

// Has reports whether a field occurs in a message.
func (r *Reader) Has(o *Opened, f *Field) bool { return r.lists[int(o.lists)+f.index].first != 0 }

// Get returns the value of a field that is not repeated. If the message lacks the field, it returns its default, or an empty message.
func (r *Reader) Get(o *Opened, f *Field) (v Value, present bool) {
	switch list := r.lists[int(o.lists)+f.index]; {
	case list.first == 0 || r.err != nil:
		if f.required && !o.value.absent {
			r.Fail(fmt.Errorf("the required field %s is not set", f.Descriptor.FullName()))
		}
		return f.unset, false
	case list.first != list.last && f.Message != nil:
		return r.merge(o, f), true
	case list.first != list.last:
		r.checkAll(o, f)
		fallthrough
	default:
		return r.valueOf(o, f, r.occurrences[list.last-1].bits), true
	}
}

// merge joins the occurrences of a message. Each must be complete by itself.
func (r *Reader) merge(o *Opened, f *Field) (merged Value) {
	for items := r.Items(o, f); r.Next(&items) && r.Take(2*len(items.Value.Bytes)); {
		part := r.Open(f.Message, items.Value)
		r.Close(&part)
		merged.Bytes = append(merged.Bytes, items.Value.Bytes...)
	}
	return merged
}

// checkAll reads all occurrences of a field, since one that a later occurrence replaces must be valid too.
func (r *Reader) checkAll(o *Opened, f *Field) {
	for items := r.Items(o, f); r.Next(&items); {
		if f.Message != nil {
			r.check(f.Message, items.Value)
		}
	}
}

func (r *Reader) check(m *Message, v Value) {
	o := r.Open(m, v)
	for i := range m.Fields {
		r.checkAll(&o, &m.Fields[i])
	}
	r.Close(&o)
}

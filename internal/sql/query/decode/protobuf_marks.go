package decode

import (
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

// supplementOf returns the header in which ProtobufConverter states the logical types and the nulls of a part, or nil.
func supplementOf(part Part, headers []record.RecordHeader) (value []byte) {
	name := [...]string{KeyPart: supplement.KeyHeader, ValuePart: supplement.ValueHeader}[part]
	for _, h := range headers {
		if string(h.Key) == name {
			value = h.Value
		}
	}
	return value
}

// supplements applies that header to the JSON of the messages of one schema.
type supplements struct {
	schema  *protobuf.Schema
	readers map[string]*supplement.Reader // by the name of the message
}

func newSupplements(schema *protobuf.Schema) *supplements {
	return &supplements{schema, map[string]*supplement.Reader{}}
}

// read returns what the header says about payload, which is a message with this name.
func (s *supplements) read(d *Decoder, name string, payload []byte) (m marks) {
	if d.supplement == nil {
		return m
	}
	if s.readers[name] == nil {
		found, _ := s.schema.Files().FindDescriptorByName(protoreflect.FullName(name))
		message, ok := found.(protoreflect.MessageDescriptor)
		if !ok {
			return m
		}
		s.readers[name] = supplement.NewReader(message)
	}
	m.types, m.nulls = s.readers[name].Read(d.supplement, payload)
	return m
}

// apply takes the JSON that the decoder has made of such a payload. It also returns the header's types.
func (s *supplements) apply(d *Decoder, name string, payload, json []byte) ([]byte, *supplement.Mark) {
	m := s.read(d, name, payload)
	if m == (marks{}) {
		return json, nil
	}
	d.written = 0
	w := markWriter{Decoder: d, text: json, out: make([]byte, 0, len(json)+len(json)/4)}
	w.value(s.readers[name].Message(), m.types, m.nulls)
	return w.out, m.types
}

// markWriter copies JSON without white space, and rewrites its marked values.
type markWriter struct {
	*Decoder
	text, out []byte // text is what is left
}

func (w *markWriter) take() (value []byte) {
	end := skipValue(w.text, 0)
	value, w.text = w.text[:end], w.text[end:]
	return value
}

func (w *markWriter) copyByte() {
	w.out, w.text = append(w.out, w.text[0]), w.text[1:]
}

// each copies the punctuation of an array or an object, and calls visit at each value. It stops when the account is exhausted.
func (w *markWriter) each(visit func(name []byte)) {
	isObject := w.text[0] == '{'
	for w.copyByte(); w.text[0] != '}' && w.text[0] != ']'; {
		if w.text[0] == ',' {
			w.copyByte()
		}
		var name []byte
		if isObject {
			quoted := w.take()
			w.out, name = append(w.out, quoted...), quoted[1:len(quoted)-1]
			w.copyByte()
		}
		visit(name)
		if !w.affords(w.out) {
			return
		}
	}
	w.copyByte()
}

// value writes a message, or else a scalar, whose descriptor is nil.
func (w *markWriter) value(message protoreflect.MessageDescriptor, types, nulls *supplement.Mark) {
	switch {
	case nulls.IsNull():
		w.take()
		w.out = append(w.out, "null"...)
	case message != nil && message.FullName().Parent() == "google.protobuf": // a wrapper is its one field
		w.scalar(types.Of(1))
	case message == nil || w.text[0] != '{' || !types.HasParts() && !nulls.HasParts():
		w.scalar(types)
	default:
		w.each(func(name []byte) {
			if f := message.Fields().ByName(protoreflect.Name(name)); f != nil {
				w.field(f, types.Of(int(f.Number())), nulls.Of(int(f.Number())))
			} else {
				w.scalar(nil)
			}
		})
	}
}

func (w *markWriter) field(f protoreflect.FieldDescriptor, types, nulls *supplement.Mark) {
	switch {
	case types == nil && nulls == nil:
		w.scalar(nil)
	case w.text[0] == '{' && f.IsMap() && !nulls.IsNull():
		w.each(func([]byte) { w.value(f.MapValue().Message(), types.Of(2), nil) })
	case w.text[0] == '[' && f.IsList() && !nulls.IsNull():
		position := 0
		w.each(func([]byte) {
			position++
			w.value(f.Message(), types, nulls.Of(position))
		})
	default:
		w.value(f.Message(), types, nulls)
	}
}

// scalar copies a value, unless it is an integer or a string with a logical type.
func (w *markWriter) scalar(mark *supplement.Mark) {
	stored := w.take()
	if mark != nil && mark.Type != nil {
		if mark.Type.Carrier == logical.String && stored[0] == '"' {
			w.out = appendText(w.out, mark.Type, unquote(stored))
			return
		}
		if n, err := strconv.ParseInt(string(stored), 10, 64); err == nil {
			w.out = appendCount(w.out, mark.Type, n, ForConditions)
			return
		}
	}
	w.out = append(w.out, stored...)
}

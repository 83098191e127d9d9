// Package protobufjson makes JSON of Protobuf records, in Protobuf's own mapping or in a form that the caller defines.
package protobufjson

import (
	"strconv"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Writer reads one record, and writes its JSON. Errors are reported to its reader.
type Writer struct {
	protoread.Reader
	jsonout.Text
}

// Value is a function that writes the JSON of a value.
type Value func(w *Writer, v protoread.Value)

// Special writes a message whose JSON is not an object with its fields. If it returns false, it has written nothing, and the message is
// written as such an object.
type Special func(w *Writer, o protoread.Opened) bool

// Unset is what the JSON has for a field that is not set. A field without presence is not set if it is zero or empty.
type Unset int

// The choices.
const (
	Omitted Unset = iota
	Null
	Default // the default value; for a list or a map, an empty one
)

// Form says what JSON a decoder writes.
type Form struct {
	Quote    jsonout.Quote
	MaxDepth int // of nested messages
	Name     func(f *protoread.Field) string
	Unset    func(f *protoread.Field) Unset
	// Scalar returns the writer of a field whose type is not a message.
	Scalar func(f *protoread.Field) Value
	// Special returns nil for a message that is always an object of its fields. It gets the writers of those fields.
	Special func(m *protoread.Message, fields []Member) Special
	// SortQuoted orders a map by its keys as they are written, instead of their values.
	SortQuoted bool
	// Lossless makes it an error if a declared value cannot be written: an extension, or a field with another wire type.
	Lossless bool
}

// Decoder makes JSON of the records of one schema. It is safe for concurrent use.
type Decoder struct {
	form     Form
	messages []message                                                 // by protoread.Message.Index
	needs    func(f protoreflect.FieldDescriptor, outermost bool) bool // see protoread.Reader.Needs
}

type message struct {
	*protoread.Message
	fields  []Member
	special Special
}

// Member writes a field.
type Member struct {
	field *protoread.Field
	label string
	unset Unset
	value Value // of the field, of an element of its list, or of a value of its map
	key   Value // of a map
	// sortQuoted is that of the form.
	sortQuoted bool
}

// NewDecoder does all the work that depends only on the schema.
func NewDecoder(schema *protoread.Schema, form Form) *Decoder {
	d := &Decoder{form: form, messages: make([]message, len(schema.Messages))}
	if form.Lossless {
		d.needs = func(protoreflect.FieldDescriptor, bool) bool { return true }
	}
	for i, of := range schema.Messages {
		m := message{Message: of, fields: make([]Member, len(of.Fields))}
		for k := range of.Fields {
			m.fields[k] = d.member(&of.Fields[k])
		}
		m.special = form.Special(of, m.fields)
		d.messages[i] = m
	}
	return d
}

func (d *Decoder) member(f *protoread.Field) Member {
	m := Member{field: f, label: d.form.Quote.Label(d.form.Name(f)), unset: d.form.Unset(f), sortQuoted: d.form.SortQuoted}
	if f.Map {
		key, value := f.KeyAndValue()
		m.key, f = d.key(key), value
	}
	if f.Message == nil {
		m.value = d.form.Scalar(f)
	} else {
		inner := &d.messages[f.Message.Index] // it may not be compiled yet
		m.value = func(w *Writer, v protoread.Value) { inner.write(w, v) }
	}
	return m
}

func (d *Decoder) key(f *protoread.Field) Value {
	if f.Kind == protoreflect.StringKind {
		return d.form.Scalar(f)
	}
	return InQuotes(Literal(f))
}

// Literal returns the writer of a boolean or an integer, as JSON's own true, false or number.
func Literal(f *protoread.Field) Value {
	switch f.Kind {
	case protoreflect.BoolKind:
		return func(w *Writer, v protoread.Value) { w.B = strconv.AppendBool(w.B, v.Bits != 0) }
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return func(w *Writer, v protoread.Value) { w.B = strconv.AppendUint(w.B, v.Bits, 10) }
	}
	return func(w *Writer, v protoread.Value) { w.B = strconv.AppendInt(w.B, v.Int(), 10) }
}

// InQuotes returns the writer of a string that has what another one writes, which must need no escape.
func InQuotes(literal Value) Value {
	return func(w *Writer, v protoread.Value) {
		w.Byte('"')
		literal(w, v)
		w.Byte('"')
	}
}

var writers = sync.Pool{New: func() any { return new(Writer) }}

// JSON returns the JSON of a record, which is a message of the decoder's schema, and charges the account for it.
func (d *Decoder) JSON(of *protoread.Message, record []byte, account *work.Account) ([]byte, error) {
	w, m := writers.Get().(*Writer), &d.messages[of.Index]
	defer writers.Put(w)
	return w.Write(account, func() error {
		w.Begin(account, d.form.MaxDepth)
		w.Needs = d.needs
		m.write(w, protoread.Value{Bytes: record})
		return w.Finish()
	})
}

// Members returns the writers of the fields of a message. It returns nil if the message has a Special.
func (d *Decoder) Members(of *protoread.Message) []Member {
	if m := &d.messages[of.Index]; m.special == nil {
		return m.fields
	}
	return nil
}

// JSON returns the JSON of one field of a message, and charges the account for it. It is not valid if the reader has failed.
func (w *Writer) JSON(m *Member, o *protoread.Opened, account *work.Account) []byte {
	json, err := w.Write(account, func() error {
		m.write(w, o, false)
		return nil
	})
	w.Fail(err)
	return json
}

// proceeds charges the JSON so far, and reports whether another value may be read.
func (w *Writer) proceeds() bool {
	if !w.Charge() {
		w.Fail(w.Account.Err())
	}
	return !w.Failed()
}

func (m *message) write(w *Writer, v protoread.Value) {
	o := w.Open(m.Message, v)
	if !w.Failed() && (m.special == nil || !m.special(w, o)) {
		w.Byte('{')
		for i := 0; i < len(m.fields) && w.proceeds(); i++ {
			m.fields[i].write(w, &o, true)
		}
		w.Byte('}')
	}
	w.Close(&o)
}

// Bare is the Special of a message that is written as the value of this field, also if that is not set.
func (m *Member) Bare(w *Writer, o protoread.Opened) bool {
	m.write(w, &o, false)
	return true
}

func (m *Member) write(w *Writer, o *protoread.Opened, labelled bool) {
	switch f := m.field; {
	case f.Map:
		if entries := w.Entries(o, f); m.begin(w, len(entries) > 0, labelled) {
			m.writeMap(w, entries)
		}
	case f.List:
		items := w.Items(o, f)
		if more := w.Next(&items); m.begin(w, more, labelled) {
			w.Byte('[')
			for ; more && w.proceeds(); more = w.Next(&items) {
				w.Comma()
				m.value(w, items.Value)
			}
			w.Byte(']')
		}
	default:
		if v, present := w.Get(o, f); m.begin(w, present && (f.Presence || !v.IsZero()), labelled) {
			m.value(w, v)
		}
	}
}

// begin writes the name of a field, and reports whether the caller must write its value.
func (m *Member) begin(w *Writer, set, labelled bool) bool {
	if labelled {
		if !set && m.unset == Omitted {
			return false
		}
		w.Comma()
		w.Raw(m.label)
	}
	if !set && (m.unset == Null || m.field.Message != nil && !m.field.List && !m.field.Map) {
		w.Raw("null")
		return false
	}
	return true
}

func (m *Member) writeMap(w *Writer, entries []protoread.Entry) {
	opened := w.OpenMap()
	for i := 0; i < len(entries) && w.proceeds(); i++ {
		w.Comma()
		start := len(w.B)
		m.key(w, entries[i].Key)
		if m.sortQuoted {
			w.Member(start, nil)
		} else {
			w.Byte(':')
		}
		m.value(w, entries[i].Value)
	}
	if w.proceeds() {
		w.CloseMap(opened)
	}
}

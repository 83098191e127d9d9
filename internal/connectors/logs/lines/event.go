package lines

import (
	"bytes"
	"slices"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/millrace-io/millrace/connect"
)

// Format is what the settings of a connector say about its events.
type Format struct {
	ECS     bool     // the fields have the names of the Elastic Common Schema
	Joining *Joining // nil: each line is an event

	topic, codec string
	asText       bool
	largest      int
	charset      charset
	kind         string
	tags         [][]byte
	joinTag      []byte
	added        *field
}

// NewFormat reads [EventKeys]. The events are in UTF-8, and no lines are joined.
func NewFormat(c connect.Config) (*Format, error) {
	f := &Format{ECS: ecs.Get(c) == "v8", topic: topic.Get(c), asText: asText(c), largest: maxEvent.Get(c), kind: kind.Get(c)}
	for _, tag := range tags.Get(c) {
		f.tags = append(f.tags, quoted(tag))
	}
	var err error
	f.added, err = addedFields(c)
	return f, err
}

// NewTextFormat reads [EventKeys] and [TextKeys].
func NewTextFormat(c connect.Config) (*Format, error) {
	f, err := NewFormat(c)
	if err != nil {
		return nil, err
	}
	f.codec, f.charset = Codec.Get(c), charsetOf(encoding.Get(c))
	if tag := joinTag.Get(c); tag != "" {
		f.joinTag = quoted(tag)
	}
	f.Joining, err = JoiningOf(c)
	return f, err
}

func quoted(text string) []byte { return connect.AppendJSONString(nil, text) }

// Field is a field that says where events come from. An event that already has the field keeps its own value.
type Field struct {
	ECS, Legacy string // its name, such as [host][name], with ecs=v8 and with ecs=disabled; "" for none
	Value       any    // a plain Go value; see connect.ValueOf
}

// Origin has the fields for the events of one file or sender.
type Origin struct{ root field }

// Origin returns the fields that all events have, with these. It panics if a name is not valid or comes twice.
func (f *Format) Origin(fields ...Field) *Origin {
	o := &Origin{}
	put := func(name string, leaf *field) {
		if err := o.root.insert(name, leaf); err != nil {
			panic("lines: " + name + ": " + err.Error())
		}
	}
	put("@timestamp", &field{kind: arrival})
	put("@version", &field{kind: constant, value: []byte(`"1"`)})
	put("message", &field{kind: message})
	if f.ECS {
		put("[event][original]", &field{kind: original})
	}
	for _, one := range fields {
		name := one.Legacy
		if f.ECS {
			name = one.ECS
		}
		if name != "" {
			put(name, &field{kind: constant, value: connect.ValueOf(one.Value).AppendJSON(nil)})
		}
	}
	if f.kind != "" {
		put("type", &field{kind: constant, value: quoted(f.kind)})
	}
	put("tags", &field{kind: tagged})
	return o
}

const (
	// fullBatch is the size at which a batch should be taken.
	fullBatch = 128 << 10

	// Copies is how many times a text is in memory in addition to its own buffer while it becomes an event.
	Copies = 3

	tooLarge = `"_event_too_large"`
	notJSON  = `"_jsonparsefailure"`
)

// Batch gathers events in one buffer.
type Batch struct {
	// Spill is called when the batch is full, and should take it. If it is nil, the batch grows.
	Spill func()

	format  *Format
	text    []byte
	ends    []int // of the events in text
	now     time.Time
	values  values
	escaped []byte // the text of the event
	first   []byte // the event before add.field.*
}

// NewBatch returns an empty batch.
func (f *Format) NewBatch() *Batch { return &Batch{format: f} }

// Len returns the number of events.
func (b *Batch) Len() int { return len(b.ends) }

// Full reports whether the batch should be taken.
func (b *Batch) Full() bool { return len(b.text) >= fullBatch }

// Memory returns the size of the buffers, and of the copy that Take will make. With trim, an empty batch first gives them up.
func (b *Batch) Memory(trim bool) int {
	if trim && len(b.ends) == 0 {
		b.text, b.ends, b.escaped, b.first = nil, nil, nil, nil
	}
	return cap(b.text) + len(b.text) + 8*cap(b.ends) + cap(b.escaped) + cap(b.first)
}

// Take empties the batch, and appends its records to dst. They share one allocation for their text.
func (b *Batch) Take(dst []connect.SourceRecord) []connect.SourceRecord {
	if len(b.ends) == 0 {
		return dst
	}
	text, start := bytes.Clone(b.text), 0
	dst = slices.Grow(dst, len(b.ends))
	for _, end := range b.ends {
		r := connect.Record{Topic: b.format.topic, Time: b.now}
		if event := text[start:end:end]; b.format.asText {
			r.Value = connect.String(view(event))
		} else {
			r.Value.Value = connect.JSONObject(event)
		}
		dst, start = append(dst, connect.SourceRecord{Record: r}), end
	}
	b.text, b.ends, b.escaped, b.first = emptied(b.text), b.ends[:0], emptied(b.escaped), emptied(b.first)
	return dst
}

// view returns bytes as a string. They must not change while the string is in use.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// Event adds a JSON object that has passed [connect.CheckJSON], as a Beat sends it: its message is its original text.
func (b *Batch) Event(o *Origin, object []byte) {
	object = bytes.Trim(object, spaces)
	var text []byte
	for m := (members{text: object}); b.format.ECS && text == nil && m.next(); {
		if m.is("message") && m.value[0] == '"' {
			text = m.value
		}
	}
	b.object(o, object, text)
}

// Unparsed adds a message with a text that should have been a JSON object. Its tag says whether it is a part of a large one, or malformed.
func (b *Batch) Unparsed(o *Origin, text []byte, part bool) {
	tag := notJSON
	if part {
		tag = tooLarge
	}
	b.message(o, text, []byte(tag))
}

// PartLength returns the length of the first part of a text in UTF-8: whole characters of at most limit bytes. limit is at least 4.
func PartLength(text []byte, limit int) int {
	if len(text) <= limit {
		return len(text)
	}
	return inUTF8.boundary(text, limit)
}

// message adds an event of a text in UTF-8. The tags are JSON; those that are nil are left out.
func (b *Batch) message(o *Origin, text []byte, tags ...[]byte) {
	const smallest = 64 // a text that is not worth halving
	if len(text) <= b.format.largest {
		b.escaped = connect.AppendJSONString(b.escaped[:0], view(text))
		if b.add(o, nil, b.escaped, b.escaped, tags, len(text) <= smallest) || b.format.ECS && b.add(o, nil, b.escaped, nil, tags, false) {
			return
		}
	}
	half := inUTF8.boundary(text, len(text)/2)
	tags = append(tags[:len(tags):len(tags)], []byte(tooLarge))
	b.message(o, text[:half], tags...)
	b.message(o, text[half:], tags...)
}

// object adds an event that came as JSON. One that is too large becomes messages with parts of its text.
func (b *Batch) object(o *Origin, object, original []byte) {
	if !b.add(o, object, nil, original, nil, false) && (original == nil || !b.add(o, object, nil, nil, nil, false)) {
		b.message(o, object, []byte(tooLarge))
	}
}

// json adds the events of an object or of an array of objects. For any other text it adds nothing, and returns false.
func (b *Batch) json(o *Origin, text []byte, keepOriginal bool) bool {
	whole := bytes.Trim(text, spaces)
	if len(whole) == 0 {
		return true
	}
	if whole[0] != '{' && whole[0] != '[' {
		return false
	}
	if !utf8.Valid(whole) {
		whole = bytes.ToValidUTF8(whole, []byte("\uFFFD"))
	}
	if connect.CheckJSON(whole) != nil {
		return false
	}
	if whole[0] == '{' {
		var original []byte
		if keepOriginal && b.format.ECS {
			b.escaped = connect.AppendJSONString(b.escaped[:0], view(text))
			original = b.escaped
		}
		b.object(o, whole, original)
		return true
	}
	for m := (members{text: whole}); m.next(); {
		if m.value[0] != '{' {
			return false
		}
	}
	for m := (members{text: whole}); m.next(); {
		b.object(o, m.value, nil)
	}
	return true
}

// add appends an event, unless it is too large and need not be added anyway.
func (b *Batch) add(o *Origin, object, message, original []byte, tags [][]byte, anyway bool) bool {
	v, start := &b.values, len(b.text)
	if len(b.ends) == 0 {
		b.now = time.Now()
		v.arrival = b.now.UTC().AppendFormat(v.arrival[:0], `"2006-01-02T15:04:05.000Z"`)
	}
	v.message, v.original, v.tags = message, original, v.tags[:0]
	for _, tag := range tags {
		if tag != nil {
			v.tags = append(v.tags, tag)
		}
	}
	v.tags = append(v.tags, b.format.tags...)
	if added := b.format.added; added != nil {
		b.first = o.root.merge(b.first[:0], object, v)
		b.text = added.merge(b.text, b.first, v)
	} else {
		b.text = o.root.merge(b.text, object, v)
	}
	if len(b.text)-start > b.format.largest && !anyway {
		b.text = b.text[:start]
		return false
	}
	if b.ends = append(b.ends, len(b.text)); b.Spill != nil && b.Full() {
		b.Spill()
	}
	return true
}

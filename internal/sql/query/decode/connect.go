package decode

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Connect's JsonConverter writes a record with its schema:
//
//	{"schema":{"type":"struct","fields":[{"field":"price","type":"bytes","name":"…Decimal","parameters":{"scale":"2"}}]},
//	 "payload":{"price":"fQ=="}}

// Envelopes says what a decoder makes of such a record.
type Envelopes int

const (
	// Unwrapped is the payload, with decimals as numbers and times in ISO 8601.
	Unwrapped Envelopes = iota
	// Wrapped is the text as it is stored.
	Wrapped
)

// connectType is a schema of Connect.
type connectType struct {
	Type, Name, Field   string
	Fields              []*connectType
	Items, Keys, Values *connectType
	Parameters          struct {
		Scale      json.Number
		SourceType string `json:"__debezium.source.column.type"`
		Collation  string `json:"io.millrace.collation"`
	}

	byName  map[string]*connectType // of Fields; nil before the first use
	plain   plan.TypeID             // of a JSON Schema, whose Type says only how its values are converted
	logical *logical.Type           // see meaning
}

var connectTypes = []string{"struct", "array", "map", "string", "bytes", "boolean", "int8", "int16", "int32", "int64", "float", "double"}

// index fills byName.
func (t *connectType) index() {
	if t.byName == nil {
		t.byName = make(map[string]*connectType, len(t.Fields))
		for _, f := range t.Fields {
			if f != nil {
				t.byName[f.Field] = f
			}
		}
	}
}

// field returns the type of a field, or nil.
func (t *connectType) field(quoted []byte) *connectType {
	t.index()
	if bytes.IndexByte(quoted, '\\') < 0 {
		return t.byName[string(quoted[1:len(quoted)-1])]
	}
	return t.byName[unquote(quoted)]
}

// unquote returns the text of a JSON string, and "" for another value.
func unquote(quoted []byte) (text string) {
	if quoted[0] == '"' && bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	_ = json.Unmarshal(quoted, &text)
	return text
}

// envelope has the positions of a record's two members.
type envelope struct{ schema, payload [2]int }

// splitEnvelope finds the members of an object that has a schema, a payload and nothing else. It does not check their syntax.
func splitEnvelope(b []byte) (e envelope, is bool) {
	at := 0
	for _, before := range []byte("{,") {
		if at = skipSpace(b, at); at == len(b) || b[at] != before {
			return e, false
		}
		at = skipSpace(b, at+1)
		var span *[2]int
		switch {
		case bytes.HasPrefix(b[at:], []byte(`"schema"`)):
			span = &e.schema
		case bytes.HasPrefix(b[at:], []byte(`"payload"`)):
			span = &e.payload
		default:
			return e, false
		}
		if at = skipSpace(b, skipValue(b, at)); at == len(b) || b[at] != ':' {
			return e, false
		}
		span[0] = skipSpace(b, at+1)
		span[1] = skipValue(b, span[0])
		at = span[1]
	}
	return e, e.schema[1] > 0 && e.payload[1] > 0 && string(bytes.TrimSpace(b[at:])) == "}"
}

// Payload returns the position of the payload in a text that may be Connect's JSON with a schema.
func Payload(text []byte) (from, to int, found bool) {
	e, found := splitEnvelope(text)
	return e.payload[0], e.payload[1], found
}

func skipSpace(b []byte, at int) int {
	for at < len(b) && (b[at] == ' ' || b[at] == '\t' || b[at] == '\n' || b[at] == '\r') {
		at++
	}
	return at
}

// skipValue returns the end of the JSON value that begins at a position. For invalid JSON it returns some position up to the end.
func skipValue(b []byte, at int) int {
	for depth := 0; at < len(b); at++ {
		switch b[at] {
		case '"':
			for at++; at < len(b) && b[at] != '"'; at++ {
				if b[at] == '\\' {
					at++
				}
			}
			if depth == 0 {
				return min(at+1, len(b))
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return at
			}
			depth--
			if depth == 0 {
				return at + 1
			}
		case ',', ' ', '\t', '\n', '\r':
			if depth == 0 {
				return at
			}
		}
	}
	return len(b)
}

// The schemas of Connect that a decoder remembers: those of keys and values, before and after a change.
const (
	recentSchemas     = 4
	recentSchemaBytes = 256 << 10
	// typeBytes is the memory of a connectType.
	typeBytes = 256
)

type recentSchema struct {
	text string
	root *connectType
}

// connectSchema reads the schema of a record. It returns nil if the text is no schema of Connect, or is too large for the account.
func (d *Decoder) connectSchema(text []byte) *connectType {
	for _, known := range d.recent {
		if known.text == string(text) {
			return known.root
		}
	}
	if !d.Account.Take(len(text) + typeBytes*(bytes.Count(text, []byte("{"))+bytes.Count(text, []byte("null")))) {
		return nil
	}
	root := new(connectType)
	if json.Unmarshal(text, root) != nil || !slices.Contains(connectTypes, root.Type) && string(text) != "null" {
		root = nil
	}
	if len(text) <= recentSchemaBytes {
		d.recent = append(d.recent[max(0, len(d.recent)+1-recentSchemas):], recentSchema{string(text), root})
	}
	return root
}

// unwrap decodes the payload of Connect's JSON. For another text it does nothing.
func (d *Decoder) unwrap(o *Opened, b []byte) error {
	e, is := splitEnvelope(b)
	if !is {
		return nil
	}
	defer d.Account.Reset()
	root, payload := d.connectSchema(b[e.schema[0]:e.schema[1]]), b[e.payload[0]:e.payload[1]]
	if root == nil || !json.Valid(payload) {
		return d.Account.Err()
	}
	d.written = 0
	w := payloadWriter{Decoder: d, in: payload}
	w.value(root)
	if !d.affords(w.out) {
		return d.Account.Err()
	}
	o.Bytes, o.Form, o.Language, o.Name = w.out, plan.Schema, Connect, root.Name
	if root.Type != "" {
		o.Declared = root
	}
	o.Payload = root.field([]byte(`"payload"`)) == nil
	return nil
}

// payloadWriter copies valid JSON, and replaces the values that have a logical type. A value that does not fit its type stays as it is.
type payloadWriter struct {
	*Decoder
	in, out []byte
	at      int // in[at:] is unread
}

func (w *payloadWriter) take() []byte {
	from := skipSpace(w.in, w.at)
	w.at = skipValue(w.in, from)
	return w.in[from:w.at]
}

// punctuation copies the next byte, and returns it.
func (w *payloadWriter) punctuation() byte {
	w.at = skipSpace(w.in, w.at) + 1
	w.out = append(w.out, w.in[w.at-1])
	return w.in[w.at-1]
}

func (w *payloadWriter) value(t *connectType) {
	w.at = skipSpace(w.in, w.at)
	switch first := w.in[w.at]; {
	case t == nil || !w.affords(w.out):
		w.out = append(w.out, w.take()...)
	case first == '{' && t.Type == "map" && w.Style == ForConditions:
		w.sortedMembers(t)
	case first == '{' && (t.meaning() != logical.VariableScaleDecimal || w.KeepParts):
		w.elements(func(int) { w.member(t) })
	case first == '[' && t.Type == "map": // its keys are no strings, so it is a list of pairs
		pair := &connectType{Fields: []*connectType{t.Keys, t.Values}}
		w.elements(func(int) { w.value(pair) })
	case first == '[':
		w.elements(func(i int) {
			if t.Type == "" && i < len(t.Fields) {
				w.value(t.Fields[i])
			} else {
				w.value(t.Items)
			}
		})
	default:
		w.out = appendStored(w.out, t, w.take(), w.Style)
	}
}

func (w *payloadWriter) sortedMembers(of *connectType) {
	var starts []int
	w.elements(func(int) {
		if w.Account.Take(jsonout.MemberBytes) {
			starts = append(starts, len(w.out))
		}
		w.member(of)
	})
	if w.affords(w.out) {
		w.out = append(sortMembers(w.out[:len(w.out)-len("}")], starts), '}')
	}
}

// elements copies an object or an array. each copies one member or element.
func (w *payloadWriter) elements(each func(i int)) {
	w.punctuation()
	if next := w.in[skipSpace(w.in, w.at)]; next == '}' || next == ']' {
		w.punctuation()
		return
	}
	for i, more := 0, true; more; i++ {
		each(i)
		more = w.punctuation() == ','
	}
}

func (w *payloadWriter) member(of *connectType) {
	name := w.take()
	w.out = append(w.out, name...)
	w.punctuation()
	if of.Type == "map" {
		w.value(of.Values)
	} else {
		w.value(of.field(name))
	}
}

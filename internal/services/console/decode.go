package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// datum is a key, a value or a header as text.
type datum struct {
	Text      string `json:"text"`
	Format    string `json:"format"`
	Schema    *int   `json:"schema"`            // the id that it was written with
	Message   string `json:"message,omitempty"` // the full name of its Protobuf message
	Bytes     int    `json:"bytes"`
	Truncated bool   `json:"truncated"`
	Problem   string `json:"problem,omitempty"` // why its schema has not decoded it

	// Positions in Text count UTF-16 code units, as in JavaScript.
	Hits    [][2]int `json:"hits,omitempty"`   // the matches of the search
	Broken  [][2]int `json:"broken,omitempty"` // bytes that are no UTF-8, each written as \xe4
	Excerpt *excerpt `json:"excerpt,omitempty"`
}

// The formats of bytes. Automatic finds out which one it is.
const (
	automatic = "auto"
	asText    = "text"
	asJSON    = "json"
	asHex     = "hex"
	asBase64  = "base64"
	asBroken  = "broken" // text with bytes that are no UTF-8
)

// numbers are the formats of Kafka's own serializers for numbers, and what they look like as text.
var numbers = map[string]struct {
	size int
	text func([]byte) string
}{
	"int16":   {2, func(b []byte) string { return strconv.Itoa(int(int16(binary.BigEndian.Uint16(b)))) }},
	"int32":   {4, func(b []byte) string { return strconv.Itoa(int(int32(binary.BigEndian.Uint32(b)))) }},
	"int64":   {8, func(b []byte) string { return strconv.FormatInt(int64(binary.BigEndian.Uint64(b)), 10) }},
	"float32": {4, func(b []byte) string { return decimal(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 32) }},
	"float64": {8, func(b []byte) string { return decimal(math.Float64frombits(binary.BigEndian.Uint64(b)), 64) }},
}

func decimal(f float64, bits int) string { return strconv.FormatFloat(f, 'g', -1, bits) }

// knownFormat reports whether bytes can be shown so.
func knownFormat(name string) bool {
	switch name {
	case automatic, asText, asJSON, asHex, asBase64:
		return true
	}
	return numbers[name].text != nil
}

// decoder turns the keys and values of one search into text.
type decoder struct {
	*decode.Decoder
	maxLength int // the longest text
}

// newDecoder returns a decoder. schemas is nil if the console has no schema registry.
func newDecoder(ctx context.Context, schemas *serde.Registry, topic string, maxLength int) *decoder {
	d := decoderOf(ctx, schemas, topic)
	d.Style = decode.ForPeople
	return &decoder{d, maxLength}
}

func decoderOf(ctx context.Context, schemas *serde.Registry, topic string) *decode.Decoder {
	if schemas == nil {
		return decode.New(ctx, nil)
	}
	d := decode.New(ctx, schemas.ParseID)
	d.ByGUID, d.Topic = schemas.ParseGUID, topic
	return d
}

// decoderFor is newDecoder with the subjects that the parameters keySchema and valueSchema name.
func (c *Console) decoderFor(ctx context.Context, r *call, maxLength int) (*decoder, error) {
	d := newDecoder(ctx, c.decoder(), r.PathValue("topic"), maxLength)
	for part, parameter := range []string{decode.KeyPart: "keySchema", decode.ValuePart: "valueSchema"} {
		name := r.URL.Query().Get(parameter)
		if name == "" {
			continue
		}
		err := d.Use(decode.Part(part), name, c.subjectFinder(r))
		if _, known := errors.AsType[*problem](err); known {
			return nil, err
		}
		if err != nil {
			return nil, errInvalid.with("%s: %v.", parameter, err)
		}
	}
	return d, nil
}

// subjectFinder finds SUBJECT[:VERSION] among the subjects that the user may see.
func (c *Console) subjectFinder(r *call) decode.Finder {
	return func(ctx context.Context, name string) (format.Parsed, error) {
		subject, _, _ := subjects.SplitVersion(name)
		if c.registry == nil {
			return nil, errNoRegistry
		}
		if err := r.require(viewSubject, subject); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		_, id, err := c.registry.schemas.Version(ctx, name)
		if err != nil {
			return nil, cmp.Or[error](c.registry.away(err), errNotFound.with("The schema %.200s: %v", name, subjects.Explain(err)))
		}
		return c.registry.schemas.ParseID(ctx, id)
	}
}

// content is a key or a value on its way to a browser: all of its text where it is text, else its bytes.
type content struct {
	raw     []byte
	text    []byte // nil where it is not text
	format  string
	schema  *int
	message string
	hits    [][2]int // in bytes of text
	err     error    // why its schema has not decoded it
}

// open finds out what bytes are. They are not copied.
func (d *decoder) open(part decode.Part, b []byte, headers []record.RecordHeader, as string) content {
	c := content{raw: b, format: as}
	if n := numbers[as]; n.text != nil {
		if c.format = asHex; len(b) == n.size {
			c.text, c.format = []byte(n.text(b)), as
		}
		return c
	}
	switch as {
	case asText:
		c.text = b
	case asJSON:
		if c.text = b; !json.Valid(b) {
			c.format = asText
		}
	case automatic:
		c.take(d.Read(part, b, headers))
	}
	return c
}

// take notes what the decoder has found out.
func (c *content) take(opened decode.Opened) {
	c.text, c.err = opened.Bytes, opened.Err
	switch opened.Form {
	case plan.Plain: // what kind of text is found out for those that are shown
	case plan.Schema:
		c.format = strings.ToLower(string(opened.Language))
		if opened.ID != 0 {
			c.schema = &opened.ID
		}
		if opened.Language == format.Protobuf {
			c.message = opened.Name
		}
	case plan.Guessed:
		c.format = "int" + strconv.Itoa(8*len(c.raw))
	case plan.Binary:
		c.text, c.format = nil, asHex
	}
}

func (c *content) textOrRaw() []byte {
	if c.text == nil {
		return c.raw
	}
	return c.text
}

// has reports whether the content has a text, whatever the case of its letters. The text is in lower case.
func (c *content) has(lower []byte) bool {
	return len(lower) == 0 || contains(c.text, lower) || c.text == nil && contains(c.raw, lower)
}

// is reports whether the content is shown as the text.
func (c *content) is(text []byte) bool {
	if c.text == nil && c.raw != nil && len(c.raw) <= len(text) {
		return c.show(2*len(c.raw)).Text == string(text)
	}
	var unquoted string // a string with a schema is shown as JSON
	return bytes.Equal(c.text, text) || c.schema != nil && json.Unmarshal(c.text, &unquoted) == nil && unquoted == string(text)
}

func contains(b, lower []byte) bool { return index(b, lower) >= 0 }

// index is bytes.Index that takes the letters of ASCII in either case.
func index(b, lower []byte) int {
	for i := 0; i+len(lower) <= len(b); i++ {
		if small(b[i]) == lower[0] && same(b[i:i+len(lower)], lower) {
			return i
		}
	}
	return -1
}

func same(b, lower []byte) bool {
	for i, c := range b {
		if small(c) != lower[i] {
			return false
		}
	}
	return true
}

func small(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// textFormat tells JSON from other text.
func textFormat(b []byte) string {
	if start := bytes.TrimLeft(b, " \t\r\n"); len(start) > 0 && (start[0] == '{' || start[0] == '[') && json.Valid(b) {
		return asJSON
	}
	return asText
}

// show copies as much of the content as there is space for. Null is nil.
func (c *content) show(maxLength int) *datum {
	if c.raw == nil {
		return nil
	}
	if c.format == automatic {
		c.format = textFormat(c.text)
	}
	d := &datum{Format: c.format, Schema: c.schema, Message: c.message, Bytes: len(c.raw)}
	if c.err != nil {
		d.Problem = fmt.Sprintf("It is not decoded: %.500v.", c.err)
	}
	if c.text != nil {
		text := truncate(c.text, maxLength)
		d.Truncated = len(text) < len(c.text)
		d.mark(text, c)
		return d
	}
	part := c.raw[:min(len(c.raw), maxLength/2)]
	d.Truncated = len(part) < len(c.raw)
	if c.format == asBase64 {
		d.Text = base64.StdEncoding.EncodeToString(part)
	} else {
		d.Text = hex.EncodeToString(part)
	}
	return d
}

// truncate shortens text, and leaves no half of a character.
func truncate(text []byte, maxLength int) []byte {
	if len(text) <= maxLength {
		return text
	}
	text = text[:maxLength]
	for i := 1; i <= min(utf8.UTFMax, len(text)); i++ {
		if c := text[len(text)-i]; utf8.RuneStart(c) {
			if !utf8.FullRune(text[len(text)-i:]) {
				return text[:len(text)-i]
			}
			break
		}
	}
	return text
}

// Package unavailable recognizes the placeholder that a CDC source sends for a TOAST value that an update did not change.
// PostgreSQL's WAL omits such a value, unless its table has REPLICA IDENTITY FULL.
package unavailable

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// Default is the placeholder unless a setting has another.
const Default = "__debezium_unavailable_value"

// Advice says how to get the value.
const Advice = "give the source's table REPLICA IDENTITY FULL, and update the row there"

// Key returns the setting of a sink. effect is a sentence about what the sink does with the placeholder.
func Key(effect string) *connect.Key[string] {
	return connect.Optional("unavailable.value.placeholder", Default,
		"The placeholder that a CDC connector sends for a TOAST value that did not change. "+effect+" Empty: none.")
}

// LostMode is a setting of every sink, which the worker applies.
var LostMode = connect.Optional("lost.values.handling.mode", "fail",
	"For a change event with a substitute for a value that the CDC source could not convert or fetch: fail stops the task, whatever "+
		"errors.tolerance says; skip leaves the record out; write stores the substitute. The last two raise a finding. "+
		"Unless it is set, a sink that writes whole change events writes the placeholder of an unchanged TOAST value.",
	connect.Importance("LOW"), connect.InGroup("Error Handling", 10, "SHORT", "Lost values"), connect.OneOf("fail", "skip", "write"))

// Placeholder has the forms that the placeholder takes in columns of different types. The zero value matches nothing.
type Placeholder struct {
	raw   string
	texts []string
}

// New takes the value of the setting.
func New(text string) Placeholder {
	if digits, ok := strings.CutPrefix(text, "hex:"); ok {
		if b, err := hex.DecodeString(digits); err == nil {
			text = string(b)
		}
	}
	id := md5.Sum([]byte(text)) // an array of UUIDs has the UUID of version 3
	id[6], id[8] = id[6]&0x0f|0x30, id[8]&0x3f|0x80
	return Placeholder{text, []string{
		text, base64.StdEncoding.EncodeToString([]byte(text)), base64.URLEncoding.EncodeToString([]byte(text)),
		hex.EncodeToString([]byte(text)), string(connect.ValueOf(map[string]any{text: text}).AppendJSON(nil)),
		fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]),
	}}
}

// Is reports whether the value of a column is the placeholder.
func (p *Placeholder) Is(v connect.Value) bool {
	if p.raw == "" {
		return false
	}
	switch v.Type() {
	case connect.TypeString:
		return slices.Contains(p.texts, v.Str())
	case connect.TypeBytes:
		return string(v.Bytes()) == p.raw
	case connect.TypeMap:
		return len(v.Entries()) == 1 && p.Is(v.Entries()[0].Key)
	case connect.TypeArray: // an array of numbers has the placeholder's bytes as its items
		return len(v.Items()) == 1 && p.Is(v.Items()[0]) || slices.EqualFunc(v.Items(), []byte(p.raw), func(n connect.Value, b byte) bool {
			return n.Int() == int64(int8(b)) || n.Float() == float64(int8(b))
		})
	}
	return false
}

// MayBeIn reports whether a value has the placeholder at any depth, also as a part of a text, such as JSON that no converter has parsed.
// An empty placeholder may be anywhere.
func (p *Placeholder) MayBeIn(v connect.Value) bool {
	if p.raw == "" || p.Is(v) {
		return true
	}
	var text string
	switch v.Type() {
	case connect.TypeString:
		text = v.Str()
	case connect.TypeBytes:
		text = string(v.Bytes())
	case connect.TypeStruct:
		return slices.ContainsFunc(v.StructFields(), p.MayBeIn)
	case connect.TypeArray:
		return slices.ContainsFunc(v.Items(), p.MayBeIn)
	case connect.TypeMap:
		return slices.ContainsFunc(v.Entries(), func(e connect.Entry) bool { return p.MayBeIn(e.Value) })
	}
	return slices.ContainsFunc(p.texts, func(form string) bool { return strings.Contains(text, form) }) ||
		strings.Contains(text, "[") && strings.Contains(text, string(p.numbersJSON()))
}

// numbersJSON returns the placeholder of an array of numbers.
func (p *Placeholder) numbersJSON() []byte {
	var numbers []connect.Value
	for _, b := range []byte(p.raw) {
		numbers = append(numbers, connect.Int8Value(int8(b)))
	}
	return connect.ArrayValue(numbers...).AppendJSON(nil)
}

// Package unavailable recognizes the placeholder that change capture sends for a large value that an update did not change.
// PostgreSQL's log leaves such a value out, unless its table has REPLICA IDENTITY FULL.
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

// Advice says how to get the value.
const Advice = "give the source's table REPLICA IDENTITY FULL, and update the row there"

// Key returns the setting of a sink. effect is a sentence about what the sink does with the placeholder.
func Key(effect string) *connect.Key[string] {
	return connect.Optional("unavailable.value.placeholder", "__debezium_unavailable_value",
		"The placeholder that a CDC connector sends for a TOAST value that did not change. "+effect+" Empty: none.")
}

// LostMode is a setting of every sink, which the worker applies.
var LostMode = connect.Optional("lost.values.handling.mode", "fail",
	"For a change event with a substitute for a value that the CDC source could not convert or fetch: fail stops the task, whatever "+
		"errors.tolerance says; skip leaves the record out; write stores the substitute. The last two raise a finding.",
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
	case connect.TypeArray: // one of numbers has the bytes
		return len(v.Items()) == 1 && p.Is(v.Items()[0]) || slices.EqualFunc(v.Items(), []byte(p.raw), func(n connect.Value, b byte) bool {
			return n.Int() == int64(int8(b)) || n.Float() == float64(int8(b))
		})
	}
	return false
}

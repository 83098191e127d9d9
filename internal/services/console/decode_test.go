package console

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

func TestFormats(t *testing.T) {
	d := newDecoder(t.Context(), nil, "", 100)
	for _, c := range []struct{ bytes, as, text, format string }{
		{"tea", automatic, "tea", "text"},
		{"", automatic, "", "text"},
		{"Käse\n", automatic, "Käse\n", "text"},
		{`{"a":1}`, automatic, `{"a":1}`, "json"},
		{` [1]`, automatic, ` [1]`, "json"},
		{`{"a":`, automatic, `{"a":`, "text"},
		{"17", automatic, "17", "text"},
		{"\x00\x00\x00\x05", automatic, "5", "int32"},
		{"\xff\xff\xff\xff\xff\xff\xff\xfe", automatic, "-2", "int64"},
		{"\x00\x00\x00\x00\x07ab", automatic, "00000000076162", "hex"},
		{"\xff\xfe\xfd", automatic, "fffefd", "hex"},
		{"tea", "hex", "746561", "hex"},
		{"tea", "base64", "dGVh", "base64"},
		{"tea", "json", "tea", "text"},
		{"tea", "int64", "746561", "hex"},
		{"\x40\x09\x21\xfb\x54\x44\x2d\x18", "float64", "3.141592653589793", "float64"},
		{"\x3f\xc0\x00\x00", "float32", "1.5", "float32"},
		{"\xff\xff", "int16", "-1", "int16"},
	} {
		content := d.open(decode.ValuePart, []byte(c.bytes), nil, c.as)
		got := content.show(100)
		if got.Text != c.text || got.Format != c.format || got.Bytes != len(c.bytes) || got.Truncated {
			t.Errorf("%q as %s: %+v, want %q in %s", c.bytes, c.as, got, c.text, c.format)
		}
		back, err := bytesOf(got.Text, got.Format)
		if err != nil || string(back) != c.bytes {
			t.Errorf("%q in %s is written as %q, %v", got.Text, got.Format, back, err)
		}
	}
	if null := d.open(decode.ValuePart, nil, nil, automatic); null.show(100) != nil {
		t.Error("null is shown as something")
	}
	for _, as := range []string{"json", "hex", "base64", "int16", "float64", "xml"} {
		if _, err := bytesOf("{tea", as); err == nil {
			t.Errorf("{tea is taken for %s", as)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("K\xc3\xa4se"), "\xc3", 2)
	f.Add([]byte("\x00\x00\x00\x00\x01{}"), "A", 0)
	f.Fuzz(func(t *testing.T, b []byte, text string, room int) {
		if room < 0 || b == nil {
			return
		}
		d := newDecoder(t.Context(), nil, "", room)
		for _, as := range []string{automatic, asText, asJSON, asHex, asBase64, "int64"} {
			c := d.open(decode.ValuePart, b, nil, as)
			shown := c.show(room)
			if shown.Truncated && room > 4*len(b)+32 {
				t.Errorf("%q as %s is cut in a room of %d: %+v", b, as, room, shown)
			}
			if utf8.Valid(b) && !utf8.ValidString(shown.Text) {
				t.Errorf("%q as %s is cut within a character: %q", b, as, shown.Text)
			}
			if _, err := json.Marshal(shown); err != nil {
				t.Error(err)
			}
		}
		needle := lower(text)
		twin := bytes.Contains(lower(string(b)), needle)
		if got := len(needle) == 0 || contains(b, needle); got != twin {
			t.Errorf("%q has %q: %v", b, text, got)
		}
	})
}

func TestContains(t *testing.T) {
	b := []byte("Honey and TEA")
	for text, want := range map[string]bool{"tea": true, "HONEY": true, "honey ": true, "teas": false, "": true, strings.Repeat("x", 50): false} {
		c := content{raw: b, text: b}
		if got := c.has(lower(text)); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

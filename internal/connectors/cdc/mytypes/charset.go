package mytypes

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
)

// charset is a character set of the server.
type charset struct {
	name       string
	width      int       // the maximum bytes of a character
	convert    converter // nil: the connector cannot read it
	collations string    // their numbers, and ranges of them
}

// converter returns a text in UTF-8, and whether all of its characters exist there. The others become U+FFFD.
type converter func(text []byte) (string, bool)

// UTF8 converts a text of a collation. It treats an unknown character set as UTF-8.
func UTF8(collation uint16, text []byte) string { return charsetOf(collation).lenient(text) }

// Text converts the canonical text of a value to UTF-8.
func (a Attribute) Text(text []byte) string { return charsetNamed(a.Charset).lenient(text) }

func (c *charset) lenient(text []byte) string {
	if c.convert == nil {
		c = unicode
	}
	s, _ := c.convert(text)
	return s
}

func (c *charset) codec(s *connect.Schema) codec {
	decode := func(text []byte) (connect.Value, error) {
		converted, whole := c.convert(text)
		if !whole {
			return connect.StringValue(converted), fmt.Errorf("some bytes are no character of %s, and become U+FFFD", c.name)
		}
		return connect.StringValue(converted), nil
	}
	return codec{logical.Form{Schema: s, Decode: decode}, connect.StringValue("")}
}

// charsetNamed returns UTF-8 for a column that has no character set.
func charsetNamed(name string) *charset {
	if at := slices.IndexFunc(charsets, func(c *charset) bool { return c.name == cmp.Or(name, unicode.name) }); at >= 0 {
		return charsets[at]
	}
	return &charset{name: name, width: 1}
}

var byCollation = sync.OnceValue(func() map[int]*charset {
	all := map[int]*charset{}
	for _, c := range charsets {
		for numbers := range strings.FieldsSeq(c.collations) {
			first, last, _ := strings.Cut(numbers, "-")
			for id := declared(first); id <= declared(cmp.Or(last, first)); id++ {
				all[id] = c
			}
		}
	}
	return all
})

func charsetOf(collation uint16) *charset {
	const noPad = 1024 // MariaDB adds it to the number of a collation for its variant NO PAD
	if collation/noPad == 1 {
		collation -= noPad
	}
	if c := byCollation()[int(collation)]; c != nil {
		return c
	}
	return &charset{name: fmt.Sprint("of collation ", collation), width: 1}
}

func fromUTF8(text []byte) (string, bool) {
	if utf8.Valid(text) {
		return string(text), true
	}
	return string(bytes.Runes(text)), false
}

// wideUnits converts UTF-16 or UTF-32, whose units have size bytes.
func wideUnits(size int, order binary.ByteOrder) converter {
	return func(text []byte) (string, bool) {
		var out strings.Builder
		out.Grow(len(text))
		whole := len(text)%size == 0
		for ; len(text) >= size; text = text[size:] {
			r := rune(order.Uint16(text))
			if size == 4 {
				r = rune(order.Uint32(text))
			} else if len(text) >= 4 {
				if pair := utf16.DecodeRune(r, rune(order.Uint16(text[2:]))); pair != utf8.RuneError {
					r, text = pair, text[2:]
				}
			}
			out.WriteRune(r)
			whole = whole && utf8.ValidRune(r)
		}
		return out.String(), whole
	}
}

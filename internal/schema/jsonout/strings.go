package jsonout

import (
	"strings"
	"unicode/utf8"
)

// Quote appends a JSON string. The forms of JSON differ in what they escape, but none escapes printable ASCII other than " and \.
type Quote func(b []byte, text string) []byte

// unescaped has the bytes that every Quote copies.
var unescaped = func() (all [256]bool) {
	for c := ' '; c <= '~'; c++ {
		all[c] = c != '"' && c != '\\'
	}
	return all
}()

// Quoted appends a string. It calls quote only for the few texts that may need an escape.
func (t *Text) Quoted(text []byte, quote Quote) {
	for _, c := range text {
		if !unescaped[c] {
			t.B = quote(t.B, string(text))
			return
		}
	}
	t.B = append(append(append(t.B, '"'), text...), '"')
}

// Label returns the name of a member in quotes, and a colon.
func (q Quote) Label(name string) string { return string(q(nil, name)) + ":" }

// AppendString is the Quote that escapes only what JSON demands. It replaces invalid UTF-8 with U+FFFD.
func AppendString(b []byte, text string) []byte {
	b = append(b, '"')
	for _, c := range text {
		b = AppendRune(b, c)
	}
	return append(b, '"')
}

// AppendRune appends a character of a string, with the shortest escape if it needs one.
func AppendRune(b []byte, c rune) []byte {
	if c >= ' ' && c != '"' && c != '\\' {
		return utf8.AppendRune(b, c)
	}
	if short := strings.IndexByte("\"\\\b\f\n\r\t", byte(c)); short >= 0 {
		return append(b, '\\', `"\bfnrt`[short])
	}
	return AppendEscape(b, c)
}

// AppendEscape appends a character below U+10000 as \u and four digits.
func AppendEscape(b []byte, c rune) []byte {
	const digits = "0123456789abcdef"
	return append(b, '\\', 'u', digits[c>>12&15], digits[c>>8&15], digits[c>>4&15], digits[c&15])
}

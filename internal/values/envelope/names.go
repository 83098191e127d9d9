package envelope

import (
	"fmt"
	"strings"
	"unicode/utf16"
)

func isLetter(c uint16) bool { return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' }
func isDigit(c uint16) bool  { return '0' <= c && c <= '9' }

// javaChars returns the UTF-16 units of a text. Debezium replaces and counts these.
func javaChars(text string) []uint16 { return utf16.Encode([]rune(text)) }

// topicName replaces each character that Kafka forbids with an underscore.
func topicName(name string) string {
	var out []byte
	for _, c := range javaChars(name) {
		if !isLetter(c) && !isDigit(c) && c != '.' && c != '-' {
			c = '_'
		}
		out = append(out, byte(c))
	}
	return string(out)
}

// adjustment is a value of schema.name.adjustment.mode or field.name.adjustment.mode.
type adjustment string

// schema adjusts a name whose parts are joined by dots.
func (a adjustment) schema(name string) string { return AdjustName(string(a), name, true) }

func (a adjustment) field(name string) string { return AdjustName(string(a), name, false) }

// AdjustName replaces the characters that Avro forbids. mode is none, avro or avro_unicode. With dots, the name may have several parts.
func AdjustName(mode, name string, dots bool) string {
	if mode == "none" {
		return name
	}
	var out strings.Builder
	for i, c := range javaChars(name) {
		switch {
		case isLetter(c), i > 0 && (isDigit(c) || dots && c == '.'):
			out.WriteByte(byte(c))
		case mode == "avro_unicode":
			fmt.Fprintf(&out, "_u%04x", c)
		case isDigit(c):
			fmt.Fprintf(&out, "_%c", c)
		default:
			out.WriteByte('_')
		}
	}
	return out.String()
}

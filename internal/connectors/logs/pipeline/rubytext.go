package pipeline

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// rubyText is Ruby's to_s.
func (e *event) rubyText(v value) string {
	if v.kind == kindText {
		return v.text
	}
	e.requireTextMemory(e.bytes, v, "")
	return e.keep(appendRubyText(e.bytes, v))
}

func appendRubyText(dst []byte, v value) []byte {
	switch v.kind {
	case kindMissing, kindNull:
		return dst
	case kindFloat:
		return appendRubyFloat(dst, v.float())
	case kindDecimal:
		d, _ := readDecimal(v.text)
		return append(dst, d.rubyText()...)
	case kindArray:
		return appendMembers(dst, v, "[]", func(dst []byte, m member) []byte { return appendInspected(dst, m.value) })
	case kindObject:
		return appendMembers(dst, v, "{}", func(dst []byte, m member) []byte {
			return appendInspected(append(appendInspected(dst, textValue(m.name)), " => "...), m.value)
		})
	}
	return appendJavaText(dst, v)
}

func appendRubyFloat(dst []byte, f float64) []byte {
	if !isFinite(f) {
		return appendJavaText(dst, floatValue(f))
	}
	start, format := len(dst), byte('f')
	if size := math.Abs(f); size >= 1e16 || size < 1e-4 && size != 0 {
		format = 'e'
	}
	if dst = strconv.AppendFloat(dst, f, format, -1, 64); slices.Contains(dst[start:], '.') {
		return dst
	}
	if e := slices.Index(dst[start:], 'e'); e >= 0 {
		return slices.Insert(dst, start+e, '.', '0')
	}
	return append(dst, ".0"...)
}

// appendInspected is Ruby's inspect.
func appendInspected(dst []byte, v value) []byte {
	switch {
	case v.isNil():
		return append(dst, "nil"...)
	case v.kind == kindText:
		return append(appendEscaped(append(dst, '"'), v.text), '"')
	}
	return appendRubyText(dst, v)
}

func appendEscaped(dst []byte, s string) []byte {
	const special, letters = "\"\\\n\r\t\f\v\b\a\x1b", `"\nrtfvbae`
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		switch i := strings.IndexByte(special, s[0]); {
		case i >= 0:
			dst = append(dst, '\\', letters[i])
		case r == '#' && len(s) > 1 && strings.IndexByte("{$@", s[1]) >= 0:
			dst = append(dst, `\#`...)
		case r == utf8.RuneError && size == 1, r == 0x7f:
			dst = fmt.Appendf(dst, `\x%02X`, s[0])
		case unicode.IsControl(r), r == '\u2028', r == '\u2029':
			dst = fmt.Appendf(dst, `\u%04X`, r)
		default:
			dst = append(dst, s[:size]...)
		}
		s = s[size:]
	}
	return dst
}

const rubyBlanks = " \t\n\v\f\r"

func strip(s string) string { return strings.Trim(s, rubyBlanks+"\x00") }

// recase is Ruby's upcase, downcase or capitalize, by the names that Logstash's options give them.
func (e *event) recase(s, how string) string {
	if how == "capitalize" {
		_, size := utf8.DecodeRuneInString(s)
		if size > 1 {
			return e.concat(cases.Title(language.Und).String(s[:size]), e.recase(s[size:], "lowercase"))
		}
		return e.concat(e.recase(s[:size], "uppercase"), e.recase(s[size:], "lowercase"))
	}
	upper, b := how == "uppercase", e.bytes
	for _, c := range []byte(s) {
		switch {
		case c >= utf8.RuneSelf && upper:
			e.take(len(s))
			return cases.Upper(language.Und).String(s)
		case c >= utf8.RuneSelf:
			e.take(len(s))
			return cases.Lower(language.Und, cases.HandleFinalSigma(false)).String(s)
		case isLetter(c) && upper:
			c &^= 0x20
		case isLetter(c):
			c |= 0x20
		}
		b = append(b, c)
	}
	return e.keep(b)
}

// split is Ruby's: one blank means any run of white space, and empty texts at the end are left out.
func (e *event) split(s, separator string) value {
	parts := e.array()
	if separator == " " {
		for part := range strings.FieldsFuncSeq(s, func(r rune) bool { return strings.ContainsRune(rubyBlanks, r) }) {
			parts.node.add(textValue(part))
		}
		return parts
	}
	kept := 0
	for part := range strings.SplitSeq(s, separator) {
		if parts.node.add(textValue(part)); part != "" {
			kept = len(parts.node.members)
		}
	}
	parts.node.members = parts.node.members[:kept]
	return parts
}

package plan

import (
	"math/bits"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// This file reads JSON in place. One pass checks the whole text and finds the members that are wanted; only those are converted.
// The functions skip… take the index at which something begins, and return the index behind it, or -1 if the text is no JSON.

// maxNesting is the depth of the deepest JSON that is read.
const maxNesting = 1000

func skipSpace(s string, i int) int {
	for i < len(s) && s[i] <= ' ' && (s[i] == ' ' || s[i] == '\n' || s[i] == '\t' || s[i] == '\r') {
		i++
	}
	return i
}

func skipValue(s string, i, depth int) int {
	if i >= len(s) {
		return -1
	}
	switch s[i] {
	case '"':
		end, _ := skipString(s, i)
		return end
	case '{':
		return skipObject(s, i, depth, nil)
	case '[':
		return skipArray(s, i, depth, nil)
	case 't':
		return skipWord(s, i, "true")
	case 'f':
		return skipWord(s, i, "false")
	case 'n':
		return skipWord(s, i, "null")
	}
	return skipNumber(s, i)
}

func skipWord(s string, i int, word string) int {
	if !strings.HasPrefix(s[i:], word) {
		return -1
	}
	return i + len(word)
}

// skipString also reports whether the string has escapes.
func skipString(s string, i int) (end int, escaped bool) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for i++; i < len(s); {
		if i+8 <= len(s) { // eight bytes at a time, up to the first quote, backslash or control character
			t := s[i : i+8]
			w := uint64(t[0]) | uint64(t[1])<<8 | uint64(t[2])<<16 | uint64(t[3])<<24 | uint64(t[4])<<32 | uint64(t[5])<<40 | uint64(t[6])<<48 | uint64(t[7])<<56
			stops := (((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones) | (w - ' '*ones)) &^ w & highs
			if stops == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(stops) / 8
		}
		switch c := s[i]; {
		case c == '"':
			return i + 1, escaped
		case c < ' ':
			return -1, false
		case c != '\\':
			i++
		case i+1 < len(s) && strings.IndexByte(`"\/bfnrt`, s[i+1]) >= 0:
			i, escaped = i+2, true
		case codeUnit(s[i:]) >= 0:
			i, escaped = i+6, true
		default:
			return -1, false
		}
	}
	return -1, false
}

// codeUnit reads \uXXXX at the beginning of s; -1 if that is not there.
func codeUnit(s string) rune {
	if len(s) < 6 || s[:2] != `\u` {
		return -1
	}
	n, err := strconv.ParseUint(s[2:6], 16, 16)
	if err != nil {
		return -1
	}
	return rune(n)
}

func skipDigits(s string, i int) int {
	from := i
	for i < len(s) && s[i]-'0' <= 9 {
		i++
	}
	if i == from {
		return -1
	}
	return i
}

func skipNumber(s string, i int) int {
	if s[i] == '-' {
		i++
	}
	if i < len(s) && s[i] == '0' {
		i++
	} else if i = skipDigits(s, i); i < 0 {
		return -1
	}
	if i < len(s) && s[i] == '.' {
		if i = skipDigits(s, i+1); i < 0 {
			return -1
		}
	}
	if i < len(s) && s[i]|0x20 == 'e' {
		if i++; i < len(s) && (s[i] == '+' || s[i] == '-') {
			i++
		}
		return skipDigits(s, i)
	}
	return i
}

// skipObject calls visit, unless it is nil, with the name of each member and the position of its value.
func skipObject(s string, i, depth int, visit func(name string, from, to int)) int {
	if i = skipSpace(s, i+1); depth >= maxNesting {
		return -1
	}
	if i < len(s) && s[i] == '}' {
		return i + 1
	}
	for i < len(s) && s[i] == '"' {
		end, escaped := skipString(s, i)
		if end < 0 {
			break
		}
		name := s[i+1 : end-1]
		if i = skipSpace(s, end); i >= len(s) || s[i] != ':' {
			break
		}
		from := skipSpace(s, i+1)
		if end = skipValue(s, from, depth+1); end < 0 {
			break
		}
		if visit != nil {
			if escaped {
				name = unescape(name)
			}
			visit(name, from, end)
		}
		if i = skipSpace(s, end); i < len(s) && s[i] == '}' {
			return i + 1
		} else if i >= len(s) || s[i] != ',' {
			break
		}
		i = skipSpace(s, i+1)
	}
	return -1
}

// skipArray calls visit, unless it is nil, with each element.
func skipArray(s string, i, depth int, visit func(element string)) int {
	if i = skipSpace(s, i+1); depth >= maxNesting {
		return -1
	}
	if i < len(s) && s[i] == ']' {
		return i + 1
	}
	for {
		end := skipValue(s, i, depth+1)
		if end < 0 {
			return -1
		}
		if visit != nil {
			visit(s[i:end])
		}
		if i = skipSpace(s, end); i < len(s) && s[i] == ']' {
			return i + 1
		} else if i >= len(s) || s[i] != ',' {
			return -1
		}
		i = skipSpace(s, i+1)
	}
}

// begin returns the index behind a byte-order mark and white space.
func begin(s string) int { return skipSpace(s, len(s)-len(smallfile.TrimMark(s))) }

// document returns the JSON value that a text is, without the space around it.
func document(s string) (string, bool) {
	from := begin(s)
	to := skipValue(s, from, 0)
	if to < 0 || skipSpace(s, to) < len(s) {
		return "", false
	}
	return s[from:to], true
}

// unescape reads the inside of a valid string. Half a surrogate pair stays an escape, so that different strings stay different.
func unescape(s string) string {
	b := make([]byte, 0, len(s))
	for {
		plain, rest, found := strings.Cut(s, `\`)
		if b = append(b, plain...); !found {
			return view(b)
		}
		if rest[0] != 'u' {
			b, s = append(b, "\"\\/\b\f\n\r\t"[strings.IndexByte(`"\/bfnrt`, rest[0])]), rest[1:]
			continue
		}
		c := codeUnit(s[len(plain):])
		s = rest[5:]
		if pair := utf16.DecodeRune(c, codeUnit(s)); pair != utf8.RuneError {
			c, s = pair, s[6:]
		} else if utf16.IsSurrogate(c) {
			b = strconv.AppendInt(append(b, `\u`...), int64(c), 16)
			continue
		}
		b = utf8.AppendRune(b, c)
	}
}

// fromJSON converts a valid JSON value; "" is null.
func fromJSON(s string) Value {
	if s == "" {
		return Value{}
	}
	switch s[0] {
	case 'n':
		return Value{origin: fromJSONNull}
	case 't', 'f':
		return boolean(s[0] == 't')
	case '{', '[':
		return Value{Kind: JSON, s: s}
	case '"':
		if strings.IndexByte(s, '\\') < 0 {
			return TextOf(s[1 : len(s)-1])
		}
		if f, is := nonFiniteJSON(s); is {
			return f
		}
		return TextOf(unescape(s[1 : len(s)-1]))
	}
	n, _ := numberOf(s)
	if s[0] == '-' && n.Kind == Decimal && n.n == 0 && n.big == nil {
		n.origin = fromNegativeZero
	}
	return n
}

// name is what a statement calls a field.
type name struct {
	text   string
	quoted bool // the case of its letters counts
}

// How well a name fits.
const (
	fitsNot = iota
	fitsFolded
	fitsExactly
)

func (n name) fits(s string) int {
	switch {
	case len(s) != len(n.text):
	case s == n.text:
		return fitsExactly
	case !n.quoted && (s[0]^n.text[0])&0xdf == 0 && strings.EqualFold(s, n.text):
		return fitsFolded
	}
	return fitsNot
}

func (n name) isPayload() bool { return n.fits("payload") != fitsNot }

// find returns the position of a member in the object that begins at i; from is 0 if there is none. The last one of a name counts, and one with
// the same case goes before others.
func (n name) find(s string, i int) (from, to int) {
	best := fitsFolded
	if i < len(s) && s[i] == '{' {
		skipObject(s, i, 0, func(member string, at, end int) {
			if fit := n.fits(member); fit >= best {
				best, from, to = fit, at, end
			}
		})
	}
	return from, to
}

// member returns a member of an object as JSON, "" if there is none.
func (v Value) member(n name) string {
	if v.Kind == JSON {
		if from, to := n.find(v.s, 0); to > 0 {
			return v.s[from:to]
		}
	}
	if v.payload && n.isPayload() {
		return view(v.appendElement(nil))
	}
	return ""
}

// elements calls visit for each element, and returns their number; -1 if the value is no array.
func (v Value) elements(visit func(i int64, element string)) int64 {
	if v.Kind != JSON || v.s[0] != '[' {
		return -1
	}
	n := int64(0)
	skipArray(v.s, 0, 0, func(element string) {
		if visit != nil {
			visit(n, element)
		}
		n++
	})
	return n
}

// subscript returns a member by a text, or an element by a number, as JSON. Elements count from 0, and from -1 at the end.
func (v Value) subscript(index Value) (found string, err error) {
	if index.Kind == Text {
		return v.member(name{index.s, true}), nil
	}
	if index, err = asInt(index); err != nil {
		return "", err
	}
	if index.n < 0 {
		index.n += v.elements(nil)
	}
	v.elements(func(i int64, element string) {
		if i == index.n {
			found = element
		}
	})
	return found, nil
}

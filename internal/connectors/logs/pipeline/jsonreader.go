package pipeline

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// maxJSONDepth limits the nesting of parsed JSON. It leaves a margin below the 1000 levels that readers of the resulting document accept.
const maxJSONDepth = 800

// jsonReader reads JSON into the memory of an event. connect.ParseJSON is of no use here: its values are allocated and cannot change.
type jsonReader struct {
	e     *event
	rest  string
	exact bool // fractions keep their digits
	depth int
}

// readJSON reads one value that is all of the text.
func (e *event) readJSON(text string) (value, bool) {
	r := jsonReader{e: e, rest: text}
	v, ok := r.value()
	return v, ok && !r.more()
}

// readLastJSON parses as Logstash's json filter does: fractions keep their digits, the last of several values is returned, and a text without any
// value gives null.
func (e *event) readLastJSON(text string) (v value, ok bool) {
	r := jsonReader{e: e, rest: smallfile.TrimMark(text), exact: true}
	for v, ok = null, true; ok && r.more(); {
		if v, ok = r.value(); v.node == nil && v.kind != kindText && r.rest != "" && r.rest[0] > ' ' {
			return v, false
		}
	}
	return v, ok
}

func (r *jsonReader) more() bool {
	for ; r.rest != ""; r.rest = r.rest[1:] {
		if c := r.rest[0]; c != ' ' && c != '\t' && c != '\r' && c != '\n' {
			return true
		}
	}
	return false
}

func (r *jsonReader) takes(c byte) bool {
	if !r.more() || r.rest[0] != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *jsonReader) word(word string) (ok bool) {
	r.rest, ok = strings.CutPrefix(r.rest, word)
	return ok
}

func (r *jsonReader) value() (value, bool) {
	if !r.more() {
		return value{}, false
	}
	switch r.rest[0] {
	case '"':
		text, ok := r.text()
		return textValue(text), ok
	case '{':
		return r.members(r.e.object(), '}')
	case '[':
		return r.members(r.e.array(), ']')
	case 't':
		return boolValue(true), r.word("true")
	case 'f':
		return boolValue(false), r.word("false")
	case 'n':
		return null, r.word("null")
	}
	return r.number()
}

func (r *jsonReader) members(into value, end byte) (value, bool) {
	if r.rest = r.rest[1:]; r.takes(end) {
		return into, true
	}
	if r.depth++; r.depth > maxJSONDepth {
		return into, false
	}
	for more := true; more; more = r.takes(',') {
		if !r.member(into) {
			return into, false
		}
	}
	r.depth--
	return into, r.takes(end)
}

func (r *jsonReader) member(into value) bool {
	if into.kind == kindArray {
		item, ok := r.value()
		into.node.add(item)
		return ok
	}
	name, ok := r.text()
	if !ok || !r.takes(':') {
		return false
	}
	v, ok := r.value()
	into.node.put(name, v)
	return ok
}

func (r *jsonReader) number() (value, bool) {
	length := 0
	for length < len(r.rest) && (isDigit(r.rest[length]) || strings.IndexByte("+-.eE", r.rest[length]) >= 0) {
		length++
	}
	text := r.rest[:length]
	r.rest = r.rest[length:]
	d, ok := readDecimal(text)
	pointed := strings.IndexByte(text, '.') >= 0
	switch {
	case !ok, text[0] == '+', d.whole == "", len(d.whole) > 1 && d.whole[0] == '0', pointed && d.fraction == "":
		return value{}, false
	case len(d.whole) == len(strings.TrimPrefix(text, "-")):
		return d.integer()
	}
	v := value{kind: kindDecimal, text: text}
	if !r.exact {
		v = floatValue(v.float())
	}
	return v, true
}

func (r *jsonReader) text() (string, bool) {
	if !r.takes('"') {
		return "", false
	}
	plain := r.plain()
	if r.word(`"`) {
		return plain, true
	}
	b := append(r.e.bytes, plain...)
	for len(r.rest) >= 2 && r.rest[0] == '\\' {
		if i := strings.IndexByte(`"\/bfnrt`, r.rest[1]); i >= 0 {
			b, r.rest = append(b, "\"\\/\b\f\n\r\t"[i]), r.rest[2:]
		} else if c, ok := r.unit(); ok {
			b = r.appendUnit(b, c)
		} else {
			return "", false
		}
		b = append(b, r.plain()...)
	}
	return r.e.keep(b), r.word(`"`)
}

// plain takes the characters of a text up to a quote, a backslash or a control character.
func (r *jsonReader) plain() (plain string) {
	s, n := r.rest, 0
	for n < len(s) && s[n] >= ' ' && s[n] != '"' && s[n] != '\\' {
		n++
	}
	r.rest = s[n:]
	return s[:n]
}

// unit takes \uXXXX, or nothing.
func (r *jsonReader) unit() (rune, bool) {
	if len(r.rest) < 6 || r.rest[:2] != `\u` {
		return 0, false
	}
	n, err := strconv.ParseUint(r.rest[2:6], 16, 16)
	if err != nil {
		return 0, false
	}
	r.rest = r.rest[6:]
	return rune(n), true
}

// appendUnit completes a surrogate pair. Java writes ? for half a pair, and nothing for a first half that ends the text.
func (r *jsonReader) appendUnit(b []byte, c rune) []byte {
	if !utf16.IsSurrogate(c) {
		return utf8.AppendRune(b, c)
	}
	before := r.rest
	if low, ok := r.unit(); ok && utf16.DecodeRune(c, low) != utf8.RuneError {
		return utf8.AppendRune(b, utf16.DecodeRune(c, low))
	}
	if r.rest = before; c < 0xdc00 && strings.HasPrefix(r.rest, `"`) {
		return b
	}
	return append(b, '?')
}

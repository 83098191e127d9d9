package plan

import (
	"strings"

	"github.com/millrace-io/millrace/internal/schema/jsonout"
)

// canonicalJSON returns a text that is the same for values which PostgreSQL's jsonb finds equal. The order of an object's members, white
// space, escapes and zeros at the end of a fraction do not count.
func (v Value) canonicalJSON() string {
	valid, is := v.s, true
	if v.untyped { // fit has taken a text as it is
		if valid, is = document(v.s); !is {
			return v.s
		}
	}
	w := canonicalWriter{text: valid, out: make([]byte, 0, len(valid))}
	w.value(0)
	return view(w.out)
}

type canonicalWriter struct {
	text string // valid JSON
	out  []byte
}

// value writes the value that begins at an index, and returns the index behind it.
func (w *canonicalWriter) value(i int) int {
	if w.text[i] == '{' || w.text[i] == '[' {
		return w.structure(i)
	}
	end := skipValue(w.text, i, 0)
	switch scalar := w.text[i:end]; {
	case scalar[0] == '"' && strings.IndexByte(scalar, '\\') >= 0:
		w.out = AppendQuoted(w.out, unescape(scalar[1:len(scalar)-1]))
	case scalar[0] == '-' || scalar[0]-'0' <= 9:
		w.out = append(w.out, canonicalNumber(scalar)...)
	default:
		w.out = append(w.out, scalar...)
	}
	return end
}

func (w *canonicalWriter) structure(i int) int {
	var few [8]jsonout.Member
	members, isObject := few[:0], w.text[i] == '{'
	w.out = append(w.out, w.text[i])
	for i = skipSpace(w.text, i+1); w.text[i] != '}' && w.text[i] != ']'; i = skipSpace(w.text, w.value(i)) {
		if w.text[i] == ',' {
			w.out, i = append(w.out, ','), skipSpace(w.text, i+1)
		}
		if isObject {
			start := len(w.out)
			colon := skipSpace(w.text, w.value(i))
			members = append(members, jsonout.Member{Start: start, Key: w.out[start+1 : len(w.out)-1]})
			w.out, i = append(w.out, ':'), skipSpace(w.text, colon+1)
		}
	}
	w.out, _ = jsonout.SortMembers(w.out, members)
	w.out = append(w.out, w.text[i])
	return i + 1
}

// canonicalNumber takes a number of JSON. One with an exponent is a double precision, as elsewhere in a record.
func canonicalNumber(number string) string {
	switch {
	case strings.ContainsAny(number, "eE"):
		if n, _ := numberOf(number); n.Kind == Float && !n.nonFinite() {
			number = n.floatText()
		}
	case strings.Contains(number, "."):
		number = strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
	}
	if number == "-0" {
		return "0"
	}
	return number
}

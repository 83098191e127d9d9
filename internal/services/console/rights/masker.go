package rights

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

// Hidden replaces what is masked.
const Hidden = "[hidden]"

// anyDepth is the step of a path that stands for any number of steps.
const anyDepth Pattern = "**"

// field is a location in a record.
type field struct {
	part string // key, value or headers
	path path
	*finding
}

// path selects fields in JSON, with one lowercase pattern per level. Arrays do not count as a level. The empty path selects the whole text, and a
// header's path is its name.
type path []Pattern

func newField(text string) (field, error) {
	part, rest, dotted := strings.Cut(strings.ToLower(text), ".")
	f := field{part: part, finding: &finding{text: text}}
	switch {
	case part != "key" && part != "value" && part != "headers":
		return f, fmt.Errorf("%q is none of key, value, headers, key.PATH, value.PATH and headers.NAME", text)
	case part == "headers" && !dotted:
		f.path = path{all}
	case part == "headers" && rest != "":
		f.path = path{Pattern(rest)}
	case strings.ContainsAny(rest, `[]"`):
		return f, fmt.Errorf("%q has brackets or quotes; a path is names with dots between, and applies to every element of an array", text)
	case strings.Contains(rest, " key") || strings.Contains(rest, " value.") || strings.Contains(rest, " headers"):
		return f, fmt.Errorf("%q lacks a comma", text)
	case dotted:
		for step := range strings.SplitSeq(rest, ".") {
			if step == "" {
				return f, fmt.Errorf("%q has an empty name", text)
			}
			if Pattern(step) != anyDepth || len(f.path) == 0 || f.path[len(f.path)-1] != anyDepth {
				f.path = append(f.path, Pattern(step))
			}
		}
	}
	return f, nil
}

// Masker hides fields of records. It is not safe for concurrent use, and never modifies the bytes that it is given.
type Masker struct {
	key, value walker
	headers    []Pattern
	trials     []trial // of the fields that have never matched
}

func newMasker(fields []field) *Masker {
	m := &Masker{}
	for _, f := range fields {
		if !f.settled() && len(f.path) > 0 && (f.part != "headers" || f.path[0] != all) {
			m.trials = append(m.trials, trial{field: f, walker: walker{paths: []path{f.path}}})
		}
		switch f.part {
		case "key":
			m.key.paths = append(m.key.paths, f.path)
		case "value":
			m.value.paths = append(m.value.paths, f.path)
		default:
			m.headers = append(m.headers, f.path[0])
		}
	}
	return m
}

// InKey reports whether a mask applies to keys.
func (m *Masker) InKey() bool { return m.key.paths != nil }

// InValue reports whether a mask applies to values.
func (m *Masker) InValue() bool { return m.value.paths != nil }

// EndsIn reports whether a mask can name a field of a key or a value that has one of these names.
func (m *Masker) EndsIn(names []string) bool {
	return slices.ContainsFunc(slices.Concat(m.key.paths, m.value.paths), func(p path) bool {
		return len(p) > 0 && slices.ContainsFunc(names, p[len(p)-1].Matches)
	})
}

// Key is Value for a key.
func (m *Masker) Key(text []byte) []byte { return m.hide("key", &m.key, text) }

// Value returns a value, as JSON text, with Hidden in its masked fields. Where a field is masked and the text is no JSON object or array,
// it returns Hidden alone. Null stays null. The result is valid until the next call.
func (m *Masker) Value(text []byte) []byte { return m.hide("value", &m.value, text) }

// hide masks a key or a value. A row of Connect is shown without its envelope, so both value.after.card and value.payload.after.card hide
// its field.
func (m *Masker) hide(part string, w *walker, text []byte) []byte {
	from, to, enveloped := decode.Payload(text)
	row := text[from:to]
	if !enveloped || string(row) == "null" {
		m.tryText(part, text)
		return w.hide(text)
	}
	m.tryText(part, text, row)
	return w.hide(slices.Concat(text[:from], w.hide(row), text[to:]))
}

// Header reports whether the value of a header is masked.
func (m *Masker) Header(name []byte) bool {
	if m.headers == nil {
		return false
	}
	lower := strings.ToLower(string(name))
	m.tryHeader(lower)
	return slices.ContainsFunc(m.headers, func(p Pattern) bool { return p.Matches(lower) })
}

// walker copies valid JSON, and replaces the values that its paths lead to.
type walker struct {
	paths []path
	in    []byte
	at    int // in[at:] is unread
	kept  int // in[:kept] is in out
	out   []byte
	live  []path // a stack: for each open member, the rests of the paths that lead to it
	name  []byte
}

func (w *walker) hide(text []byte) []byte {
	if w.paths == nil || text == nil {
		return text
	}
	w.in, w.at, w.kept, w.out, w.live = text, 0, 0, w.out[:0], append(w.live[:0], w.paths...)
	if !nested(text) || !json.Valid(text) || w.arrived(0) {
		w.out = append(w.out, Hidden...)
		return w.out
	}
	if w.value(0); w.kept == 0 {
		return text
	}
	w.out = append(w.out, text[w.kept:]...)
	return w.out
}

// nested reports whether a text begins as an object or an array.
func nested(text []byte) bool {
	text = bytes.TrimLeft(text, " \t\r\n")
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}

// quotesJSON reports whether the content of a string is an object or an array, which may have been made a string several times.
func quotesJSON(content []byte) bool {
	for !nested(content) {
		var inner string
		if trimmed := bytes.TrimSpace(content); len(trimmed) == 0 || trimmed[0] != '"' || json.Unmarshal(trimmed, &inner) != nil {
			return false
		}
		content = []byte(inner)
	}
	return true
}

// arrived reports whether one of the paths live[from:] ends here.
func (w *walker) arrived(from int) bool {
	return slices.ContainsFunc(w.live[from:], func(p path) bool { return len(p) == 0 || len(p) == 1 && p[0] == anyDepth })
}

// value reads one value, into which the paths live[from:] lead.
func (w *walker) value(from int) {
	first := w.next()
	start := w.at
	switch {
	case w.arrived(from):
		w.skip()
		w.replace(start)
	case from == len(w.live):
		w.skip()
	case first == '{':
		for w.at++; w.next() != '}'; {
			w.member(from)
		}
		w.at++
	case first == '[':
		for w.at++; w.next() != ']'; {
			w.value(from)
		}
		w.at++
	case first == '"':
		if quotesJSON(w.text()) { // which may have the field
			w.replace(start)
		}
	default:
		w.skip()
	}
}

// member reads a name and its value. A name with dots takes several steps: {"card.number": 1} is the flat form of {"card": {"number": 1}}.
// It is also one step, since it may be a key of a map, such as an address.
func (w *walker) member(from int) {
	outer, top := from, len(w.live)
	w.name = appendLower(w.name[:0], w.text())
	for rest, more := w.name, true; more; {
		var step []byte
		step, rest, more = bytes.Cut(rest, []byte("."))
		next := len(w.live)
		for _, p := range w.live[from:next] {
			w.follow(p, string(step), next)
		}
		w.live, from = append(w.live[:top], w.live[next:]...), top
	}
	if bytes.IndexByte(w.name, '.') >= 0 {
		for _, p := range w.live[outer:top] {
			w.follow(p, string(w.name), top)
		}
	}
	w.value(top)
	w.live = w.live[:top]
}

// follow pushes what is left of a path after a step, unless live[level:] has it already.
func (w *walker) follow(p path, step string, level int) {
	switch {
	case len(p) == 0: // a flat name continues below a masked field
	case p[0] == anyDepth:
		w.follow(p[1:], step, level)
	case p[0].Matches(step):
		p = p[1:]
	default:
		return
	}
	if !slices.ContainsFunc(w.live[level:], func(other path) bool { return slices.Equal(other, p) }) {
		w.live = append(w.live, p)
	}
}

func appendLower(to, name []byte) []byte {
	for _, c := range name {
		if c >= 0x80 {
			return append(to[:0], bytes.ToLower(name)...)
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		to = append(to, c)
	}
	return to
}

func (w *walker) replace(start int) {
	w.out = append(append(w.out, w.in[w.kept:start]...), `"`+Hidden+`"`...)
	w.kept = w.at
}

// next passes blanks and separators, and returns the byte after them.
func (w *walker) next() byte {
	for w.in[w.at] <= ' ' || w.in[w.at] == ',' || w.in[w.at] == ':' {
		w.at++
	}
	return w.in[w.at]
}

// text reads a string, and returns its content.
func (w *walker) text() []byte {
	start := w.at
	if !w.skipString() {
		return w.in[start+1 : w.at-1]
	}
	var plain string
	_ = json.Unmarshal(w.in[start:w.at], &plain) // it is valid
	return []byte(plain)
}

func (w *walker) skipString() (escaped bool) {
	for w.at++; w.in[w.at] != '"'; w.at++ {
		if w.in[w.at] == '\\' {
			w.at, escaped = w.at+1, true
		}
	}
	w.at++
	return escaped
}

// skip passes one value within an object or an array.
func (w *walker) skip() {
	for depth := 0; ; {
		switch w.next() {
		case '"':
			w.skipString()
		case '{', '[':
			w.at, depth = w.at+1, depth+1
		case '}', ']':
			w.at, depth = w.at+1, depth-1
		default:
			w.at += bytes.IndexAny(w.in[w.at:], ",]} \t\r\n")
		}
		if depth == 0 {
			return
		}
	}
}

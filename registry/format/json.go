package format

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Kind is what a JSON value is.
type Kind byte

// The kinds of JSON values.
const (
	Null   Kind = 'n'
	Bool   Kind = 'b'
	Number Kind = '0'
	String Kind = '"'
	Array  Kind = '['
	Object Kind = '{'
)

// Node is a JSON value that remembers the order of its keys and the line it stood on.
type Node struct {
	Kind  Kind
	Text  string   // of a string, unescaped; of a number, as it was written; "true" or "false"
	Keys  []string // of an object; a key that stood there twice has its last value
	Items []*Node  // of an array, or the values of Keys
	Line  int
}

// Get returns the value of a key, nil when there is none.
func (n *Node) Get(key string) *Node {
	if n == nil || n.Kind != Object {
		return nil
	}
	for i, k := range n.Keys {
		if k == key {
			return n.Items[i]
		}
	}
	return nil
}

// Errorf returns an error that names the line of the value.
func (n *Node) Errorf(format string, args ...any) error {
	return &LineError{n.Line, fmt.Errorf(format, args...)}
}

// LineError is what is wrong with a line of a schema.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }
func (e *LineError) Unwrap() error { return e.Err }

// ParseJSON parses JSON, and skips a byte order mark and comments.
func ParseJSON(text string) (*Node, error) {
	p := &jsonParser{text: smallfile.TrimMark(text), line: 1}
	n, err := p.value(0)
	if err == nil {
		if err = p.space(); err == nil && p.at < len(p.text) {
			err = p.errorf("there is %s after the end of the JSON value", p.seen())
		}
	}
	return n, err
}

type jsonParser struct {
	text string
	at   int
	line int
}

func (p *jsonParser) errorf(format string, args ...any) error {
	return &LineError{p.line, fmt.Errorf(format, args...)}
}

// seen names what comes next, for an error.
func (p *jsonParser) seen() string {
	if p.at >= len(p.text) {
		return "the end of the text"
	}
	r, _ := utf8.DecodeRuneInString(p.text[p.at:])
	return strconv.QuoteRune(r)
}

// space passes over white space and comments.
func (p *jsonParser) space() error {
	for p.at < len(p.text) {
		switch c := p.text[p.at]; {
		case c == '\n':
			p.line++
			p.at++
		case c == ' ' || c == '\t' || c == '\r':
			p.at++
		case strings.HasPrefix(p.text[p.at:], "//"):
			end := strings.IndexByte(p.text[p.at:], '\n')
			if end < 0 {
				p.at = len(p.text)
				return nil
			}
			p.at += end
		case strings.HasPrefix(p.text[p.at:], "/*"):
			end := strings.Index(p.text[p.at+2:], "*/")
			if end < 0 {
				return p.errorf("a comment is not closed")
			}
			comment := p.text[p.at : p.at+2+end+2]
			p.line += strings.Count(comment, "\n")
			p.at += len(comment)
		default:
			return nil
		}
	}
	return nil
}

func (p *jsonParser) value(depth int) (*Node, error) {
	if err := p.space(); err != nil {
		return nil, err
	}
	if depth > MaxDepth {
		return nil, p.errorf("the JSON is nested more than %d levels deep", MaxDepth)
	}
	if p.at >= len(p.text) {
		return nil, p.errorf("the JSON ends before it is complete")
	}
	n := &Node{Line: p.line}
	switch c := p.text[p.at]; {
	case c == '{' || c == '[':
		n.Kind = Kind(c)
		return n, p.list(n, depth)
	case c == '"':
		text, err := p.str()
		n.Kind, n.Text = String, text
		return n, err
	case c == '-' || c >= '0' && c <= '9':
		n.Kind = Number
		return n, p.number(n)
	}
	for word, kind := range map[string]Kind{"true": Bool, "false": Bool, "null": Null} {
		if strings.HasPrefix(p.text[p.at:], word) {
			n.Kind, n.Text = kind, word
			p.at += len(word)
			return n, nil
		}
	}
	return nil, p.errorf("a JSON value does not begin with %s", p.seen())
}

// list reads the rest of an object or an array.
func (p *jsonParser) list(n *Node, depth int) error {
	end := byte(']')
	var places map[string]int
	if n.Kind == Object {
		end, places = '}', make(map[string]int)
	}
	p.at++
	for first := true; ; first = false {
		if err := p.space(); err != nil {
			return err
		}
		if p.at < len(p.text) && p.text[p.at] == end && first {
			p.at++
			return nil
		}
		key := ""
		if n.Kind == Object {
			if p.at >= len(p.text) || p.text[p.at] != '"' {
				return p.errorf("a key in double quotes is missing before %s", p.seen())
			}
			var err error
			if key, err = p.str(); err != nil {
				return err
			}
			if err := p.space(); err != nil {
				return err
			}
			if p.at >= len(p.text) || p.text[p.at] != ':' {
				return p.errorf("a colon is missing after %q, before %s", key, p.seen())
			}
			p.at++
		}
		item, err := p.value(depth + 1)
		if err != nil {
			return err
		}
		if place, twice := places[key]; twice {
			n.Items[place] = item
		} else {
			if places != nil {
				places[key] = len(n.Items)
				n.Keys = append(n.Keys, key)
			}
			n.Items = append(n.Items, item)
		}
		if err := p.space(); err != nil {
			return err
		}
		switch {
		case p.at < len(p.text) && p.text[p.at] == ',':
			p.at++
		case p.at < len(p.text) && p.text[p.at] == end:
			p.at++
			return nil
		default:
			return p.errorf("a comma or %q is missing before %s", end, p.seen())
		}
	}
}

func (p *jsonParser) number(n *Node) error {
	start := p.at
	digits := func() bool {
		from := p.at
		for p.at < len(p.text) && p.text[p.at] >= '0' && p.text[p.at] <= '9' {
			p.at++
		}
		return p.at > from
	}
	next := func(set string) bool {
		if p.at < len(p.text) && strings.IndexByte(set, p.text[p.at]) >= 0 {
			p.at++
			return true
		}
		return false
	}
	next("-")
	first := p.at
	ok := digits()
	if p.at-first > 1 && p.text[first] == '0' {
		ok = false
	}
	if ok && next(".") {
		ok = digits()
	}
	if ok && next("eE") {
		next("+-")
		ok = digits()
	}
	n.Text = p.text[start:p.at]
	if !ok {
		return p.errorf("%q is no number in JSON", n.Text)
	}
	return nil
}

// str reads a string from its opening quote on.
func (p *jsonParser) str() (string, error) {
	p.at++
	rest := p.text[p.at:]
	if end := strings.IndexAny(rest, "\"\\\n"); end >= 0 && rest[end] == '"' && utf8.ValidString(rest[:end]) {
		p.at += end + 1
		return rest[:end], nil
	}
	var b strings.Builder
	for p.at < len(p.text) {
		c := p.text[p.at]
		switch {
		case c == '"':
			p.at++
			return b.String(), nil
		case c == '\n':
			return "", p.errorf("a string is not closed at the end of the line")
		case c != '\\':
			r, size := utf8.DecodeRuneInString(p.text[p.at:])
			if r == utf8.RuneError && size == 1 {
				return "", p.errorf("a string has bytes that are not UTF-8")
			}
			b.WriteRune(r)
			p.at += size
			continue
		}
		if p.at+1 >= len(p.text) {
			break
		}
		p.at += 2
		switch c = p.text[p.at-1]; c {
		case '"', '\\', '/':
			b.WriteByte(c)
		case 'b', 'f', 'n', 'r', 't':
			b.WriteByte("\b\f\n\r\t"[strings.IndexByte("bfnrt", c)])
		case 'u':
			r, ok := p.hex()
			if utf16.IsSurrogate(r) && strings.HasPrefix(p.text[p.at:], `\u`) {
				p.at += 2
				var low rune
				if low, ok = p.hex(); ok {
					r = utf16.DecodeRune(r, low)
				}
			}
			if !ok {
				return "", p.errorf(`\u is followed by four hexadecimal digits`)
			}
			b.WriteRune(r)
		default:
			return "", p.errorf(`\%c is no escape in JSON`, c)
		}
	}
	return "", p.errorf("a string is not closed")
}

func (p *jsonParser) hex() (rune, bool) {
	if p.at+4 > len(p.text) {
		return 0, false
	}
	v, err := strconv.ParseUint(p.text[p.at:p.at+4], 16, 32)
	p.at += 4
	return rune(v), err == nil
}

// Append writes the value without white space, as Java's Jackson does.
func (n *Node) Append(b []byte) []byte {
	switch n.Kind {
	case String:
		return AppendString(b, n.Text)
	case Array, Object:
		b = append(b, byte(n.Kind))
		for i, item := range n.Items {
			if i > 0 {
				b = append(b, ',')
			}
			if n.Kind == Object {
				b = append(AppendString(b, n.Keys[i]), ':')
			}
			b = item.Append(b)
		}
		return append(b, "]}"[int(n.Kind-Array)/int(Object-Array)])
	case Null:
		return append(b, "null"...)
	}
	return append(b, n.Text...)
}

func (n *Node) String() string { return string(n.Append(nil)) }

// AppendString writes a JSON string with the escapes of Java's Jackson: quotes, backslashes and control
// characters, and nothing else.
func AppendString(b []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c >= ' ':
			b = append(b, c)
		default:
			if short := strings.IndexByte("\b\f\n\r\t", c); short >= 0 {
				b = append(b, '\\', "bfnrt"[short])
			} else {
				b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
			}
		}
	}
	return append(b, '"')
}

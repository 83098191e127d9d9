package connect

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendJSON appends the value as Kafka's JsonConverter writes a payload: bytes in base64, a map whose keys are not strings as an
// array of pairs, numbers as Java prints them. A number that Java would round keeps its digits; see [Value.ExactNumber].
func (v Value) AppendJSON(dst []byte) []byte {
	if text, ok := v.ExactNumber(); ok {
		return append(dst, text...)
	}
	if n, is := v.Unsigned(); is {
		return strconv.AppendUint(dst, n, 10)
	}
	v = v.plain()
	switch v.Type() {
	case TypeNull:
		return append(dst, "null"...)
	case TypeBoolean:
		return strconv.AppendBool(dst, v.num == 1)
	case TypeFloat32, TypeFloat64:
		f := v.Float()
		if math.IsNaN(f) || math.IsInf(f, 0) { // Jackson puts them in quotes
			return append(AppendFloat(append(dst, '"'), f), '"')
		}
		if v.Type() == TypeFloat32 {
			return AppendFloat32(dst, float32(f))
		}
		return AppendFloat(dst, f)
	case TypeString:
		return AppendJSONString(dst, v.Str())
	case TypeBytes:
		dst = append(dst, '"')
		dst = base64.StdEncoding.AppendEncode(dst, v.Bytes())
		return append(dst, '"')
	case TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = item.AppendJSON(dst)
		}
		return append(dst, ']')
	case TypeMap:
		return appendMap(dst, v.Entries())
	case TypeStruct:
		dst = append(dst, '{')
		for i, f := range v.StructSchema().Fields() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendJSONString(dst, f.Name)
			dst = append(dst, ':')
			dst = v.StructFields()[i].AppendJSON(dst)
		}
		return append(dst, '}')
	}
	return strconv.AppendInt(dst, v.Int(), 10)
}

func appendMap(dst []byte, entries []Entry) []byte {
	text := true
	for _, e := range entries {
		text = text && e.Key.Type() == TypeString
	}
	if !text {
		dst = append(dst, '[')
		for i, e := range HashOrder(entries) {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = e.Key.AppendJSON(append(dst, '['))
			dst = e.Value.AppendJSON(append(dst, ','))
			dst = append(dst, ']')
		}
		return append(dst, ']')
	}
	dst = append(dst, '{')
	for i, e := range HashOrder(entries) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendJSONString(dst, e.Key.Str())
		dst = append(dst, ':')
		dst = e.Value.AppendJSON(dst)
	}
	return append(dst, '}')
}

// plainInJSON is true for the ASCII characters that need no escape.
var plainInJSON = func() (plain [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		plain[c] = c != '"' && c != '\\'
	}
	return plain
}()

// AppendJSONString appends a string in quotes, escaped as Jackson does: only what JSON requires.
func AppendJSONString(dst []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	dst = append(dst, '"')
	start := 0
	for i := 0; i < len(s); {
		c := s[i]
		if plainInJSON[c] {
			i++
			continue
		}
		if c >= utf8.RuneSelf {
			r, size := utf8.DecodeRuneInString(s[i:])
			if r == utf8.RuneError && size == 1 { // not UTF-8: Java would have read it as this character
				dst = append(append(dst, s[start:i]...), "\uFFFD"...)
				start = i + 1
			}
			i += size
			continue
		}
		dst = append(dst, s[start:i]...)
		switch c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, '\\', 'n')
		case '\r':
			dst = append(dst, '\\', 'r')
		case '\t':
			dst = append(dst, '\\', 't')
		case '\b':
			dst = append(dst, '\\', 'b')
		case '\f':
			dst = append(dst, '\\', 'f')
		default:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
		i++
		start = i
	}
	dst = append(dst, s[start:]...)
	return append(dst, '"')
}

// maxDepth is how deep JSON may be nested, as in Jackson.
const maxDepth = 1000

// ParseJSON returns the schema-free value of a JSON text. An object or an array is checked, and decoded when someone looks inside;
// the text must not change any more. Integers are int64: larger ones are an error, where Java keeps their lowest 64 bits.
func ParseJSON(text []byte) (Value, error) {
	p := jsonParser{text: text, checking: true}
	v, err := p.document()
	if err != nil {
		return Value{}, err
	}
	if t := v.Type(); t == TypeArray || t == TypeMap {
		return EncodedValue(t, text, decodeJSON), nil
	}
	return v, nil
}

func decodeJSON(text []byte) Value {
	p := jsonParser{text: text}
	v, err := p.document()
	if err != nil {
		panic("connect: checked JSON changed: " + err.Error())
	}
	return v
}

// ParseJSONExact is ParseJSON for a reader that knows the types: the whole text is decoded, and a number that is not an int64 keeps its
// text, which [Value.Encoded] returns.
func ParseJSONExact(text []byte) (Value, error) {
	p := jsonParser{text: text, exact: true}
	return p.document()
}

// CheckJSON returns the error that [ParseJSONExact] would return, and decodes nothing.
func CheckJSON(text []byte) error {
	p := jsonParser{text: text, checking: true, exact: true}
	_, err := p.document()
	return err
}

// JSONObject returns a JSON object that stays text until someone looks inside. The caller has written the text, or checked it with
// [CheckJSON], and must not change it any more.
func JSONObject(text []byte) Value { return EncodedValue(TypeMap, text, decodeExact) }

func decodeExact(text []byte) Value {
	v, err := ParseJSONExact(text)
	if err != nil {
		panic("connect: checked JSON changed: " + err.Error())
	}
	return v
}

// Member is one member of a JSON object, its value as text.
type Member struct {
	Name  string
	Value []byte
}

// SplitJSON checks a JSON object and returns its members, without decoding them.
func SplitJSON(text []byte) ([]Member, error) {
	p := jsonParser{text: text, checking: true, split: true}
	p.space()
	if p.at < len(text) && text[p.at] != '{' {
		return nil, p.wrong("an object")
	}
	if _, err := p.document(); err != nil {
		return nil, err
	}
	return p.members, nil
}

type jsonParser struct {
	text     []byte
	at       int
	depth    int
	checking bool // values inside objects and arrays are not kept
	exact    bool // numbers that are not an int64 keep their text
	split    bool // members holds those of the outermost object
	members  []Member
}

func (p *jsonParser) document() (Value, error) {
	p.space()
	v, err := p.value()
	if err != nil {
		return Value{}, err
	}
	if p.space(); p.at < len(p.text) {
		return Value{}, p.wrong("the end")
	}
	return v, nil
}

func (p *jsonParser) space() {
	for p.at < len(p.text) {
		switch p.text[p.at] {
		case ' ', '\t', '\r', '\n':
			p.at++
		default:
			return
		}
	}
}

func (p *jsonParser) wrong(want string) error {
	if p.at >= len(p.text) {
		return fmt.Errorf("JSON ends where %s should be, after %d bytes", want, len(p.text))
	}
	return fmt.Errorf("JSON has %q where %s should be, at byte %d", p.text[p.at], want, p.at)
}

func (p *jsonParser) value() (Value, error) {
	if p.at >= len(p.text) {
		return Value{}, p.wrong("a value")
	}
	switch c := p.text[p.at]; {
	case c == '{':
		return p.object()
	case c == '[':
		return p.array()
	case c == '"':
		s, err := p.str()
		return StringValue(s), err
	case c == 't':
		return BoolValue(true), p.word("true")
	case c == 'f':
		return BoolValue(false), p.word("false")
	case c == 'n':
		return Value{}, p.word("null")
	case c == '-' || c >= '0' && c <= '9':
		return p.number()
	}
	return Value{}, p.wrong("a value")
}

func (p *jsonParser) word(w string) error {
	if len(p.text)-p.at < len(w) || string(p.text[p.at:p.at+len(w)]) != w {
		return p.wrong(w)
	}
	p.at += len(w)
	return nil
}

func (p *jsonParser) enter() error {
	p.at++
	if p.depth++; p.depth > maxDepth {
		return fmt.Errorf("JSON is nested deeper than %d", maxDepth)
	}
	p.space()
	return nil
}

// more handles what follows an item: a comma, or the end.
func (p *jsonParser) more(end byte) (bool, error) {
	p.space()
	if p.at >= len(p.text) || p.text[p.at] != ',' && p.text[p.at] != end {
		return false, p.wrong("a comma or " + string(end))
	}
	p.at++
	if p.text[p.at-1] == end {
		p.depth--
		return false, nil
	}
	p.space()
	return true, nil
}

func (p *jsonParser) object() (Value, error) {
	if err := p.enter(); err != nil {
		return Value{}, err
	}
	var few [16]Entry // most objects fit, and are then allocated once
	entries := few[:0]
	for more := p.at >= len(p.text) || p.text[p.at] != '}'; ; {
		if !more {
			break
		}
		if p.at >= len(p.text) || p.text[p.at] != '"' {
			return Value{}, p.wrong("a name in quotes")
		}
		key, err := p.str()
		if err != nil {
			return Value{}, err
		}
		if p.space(); p.at >= len(p.text) || p.text[p.at] != ':' {
			return Value{}, p.wrong("a colon")
		}
		p.at++
		p.space()
		start := p.at
		v, err := p.value()
		if err != nil {
			return Value{}, err
		}
		if p.split && p.depth == 1 {
			p.members = append(p.members, Member{key, p.text[start:p.at]})
		}
		if !p.checking {
			entries = append(entries, Entry{StringValue(key), v})
		}
		if more, err = p.more('}'); err != nil {
			return Value{}, err
		}
		if !more {
			return p.mapOf(entries), nil
		}
	}
	p.at++
	p.depth--
	return p.mapOf(nil), nil
}

// checkedMap stands for each object that is only checked.
var checkedMap = MapValue()

func (p *jsonParser) mapOf(entries []Entry) Value {
	if p.checking {
		return checkedMap
	}
	own := make([]Entry, len(entries))
	copy(own, entries)
	return MapValue(own...)
}

func (p *jsonParser) array() (Value, error) {
	if err := p.enter(); err != nil {
		return Value{}, err
	}
	if p.at < len(p.text) && p.text[p.at] == ']' {
		p.at++
		p.depth--
		return ArrayValue(), nil
	}
	var items []Value
	for {
		v, err := p.value()
		if err != nil {
			return Value{}, err
		}
		if !p.checking {
			items = append(items, v)
		}
		more, err := p.more(']')
		if err != nil {
			return Value{}, err
		}
		if !more {
			return ArrayValue(items...), nil
		}
	}
}

func (p *jsonParser) number() (Value, error) {
	start := p.at
	if p.text[p.at] == '-' {
		p.at++
	}
	digits := func() bool {
		from := p.at
		for p.at < len(p.text) && p.text[p.at] >= '0' && p.text[p.at] <= '9' {
			p.at++
		}
		return p.at > from
	}
	zero := p.at < len(p.text) && p.text[p.at] == '0'
	from := p.at
	if !digits() {
		return Value{}, p.wrong("a digit")
	}
	if zero && p.at > from+1 {
		p.at = from + 1
		return Value{}, p.wrong("no digit after a leading 0")
	}
	whole := true
	if p.at < len(p.text) && p.text[p.at] == '.' {
		whole = false
		if p.at++; !digits() {
			return Value{}, p.wrong("a digit")
		}
	}
	if p.at < len(p.text) && (p.text[p.at] == 'e' || p.text[p.at] == 'E') {
		whole = false
		if p.at++; p.at < len(p.text) && (p.text[p.at] == '+' || p.text[p.at] == '-') {
			p.at++
		}
		if !digits() {
			return Value{}, p.wrong("a digit")
		}
	}
	text := p.text[start:p.at]
	if whole {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err == nil {
			return Int64Value(n), nil
		}
		if !p.exact {
			return Value{}, fmt.Errorf("the integer %.40s does not fit into 64 bits", text)
		}
	}
	if p.checking && (p.exact || p.depth > 0) { // the caller drops it
		return Value{}, nil
	}
	if p.exact {
		return EncodedValue(TypeFloat64, text, NumberValue), nil
	}
	return NumberValue(text), nil
}

// str reads a string in quotes.
func (p *jsonParser) str() (string, error) {
	p.at++
	start := p.at
	end := start
	for end < len(p.text) && plainInJSON[p.text[end]] {
		end++
	}
	p.at = end
	ascii := true
	for ; p.at < len(p.text); p.at++ {
		switch c := p.text[p.at]; {
		case c == '"':
			raw := p.text[start:p.at]
			if !ascii && !utf8.Valid(raw) {
				return "", fmt.Errorf("a string in JSON is not UTF-8, at byte %d", start)
			}
			if p.at++; p.checking && p.depth > 0 && !(p.split && p.depth == 1) { // the caller drops it
				return "", nil
			}
			return string(raw), nil
		case c == '\\':
			return p.escaped(start)
		case c < 0x20:
			return "", fmt.Errorf("JSON has the control character %q in a string, at byte %d", c, p.at)
		case c >= utf8.RuneSelf:
			ascii = false
		}
	}
	return "", p.wrong("the end of a string")
}

// escaped reads the rest of a string that has an escape.
func (p *jsonParser) escaped(start int) (string, error) {
	out := append(make([]byte, 0, 2*(p.at-start)+16), p.text[start:p.at]...)
	for p.at < len(p.text) {
		c := p.text[p.at]
		switch {
		case c == '"':
			p.at++
			if !utf8.Valid(out) {
				return "", fmt.Errorf("a string in JSON is not UTF-8, at byte %d", start)
			}
			return string(out), nil
		case c < 0x20:
			return "", fmt.Errorf("JSON has the control character %q in a string, at byte %d", c, p.at)
		case c != '\\':
			out = append(out, c)
			p.at++
			continue
		}
		p.at++
		if p.at >= len(p.text) {
			break
		}
		c = p.text[p.at]
		p.at++
		switch c {
		case '"', '\\', '/':
			out = append(out, c)
		case 'n':
			out = append(out, '\n')
		case 'r':
			out = append(out, '\r')
		case 't':
			out = append(out, '\t')
		case 'b':
			out = append(out, '\b')
		case 'f':
			out = append(out, '\f')
		case 'u':
			r, err := p.hex()
			if err != nil {
				return "", err
			}
			if utf16.IsSurrogate(r) {
				low := rune(-1)
				if p.at+1 < len(p.text) && p.text[p.at] == '\\' && p.text[p.at+1] == 'u' {
					saved := p.at
					p.at += 2
					if low, err = p.hex(); err != nil {
						return "", err
					}
					if utf16.DecodeRune(r, low) == utf8.RuneError {
						p.at = saved
						low = -1
					}
				}
				r = utf16.DecodeRune(r, low)
			}
			out = utf8.AppendRune(out, r)
		default:
			p.at--
			return "", p.wrong("an escape")
		}
	}
	return "", p.wrong("the end of a string")
}

func (p *jsonParser) hex() (rune, error) {
	if len(p.text)-p.at < 4 {
		p.at = len(p.text)
		return 0, p.wrong("four hex digits")
	}
	n, err := strconv.ParseUint(string(p.text[p.at:p.at+4]), 16, 16)
	if err != nil {
		return 0, p.wrong("four hex digits")
	}
	p.at += 4
	return rune(n), nil
}

// Text returns the value as text for people and for other systems: strings and bytes as they are, null as nothing, all else as JSON.
func (v Value) Text() string {
	switch v.Type() {
	case TypeNull:
		return ""
	case TypeString:
		return v.Str()
	case TypeBytes:
		return string(v.Bytes())
	}
	if text, ok := v.Encoded(); ok {
		return string(text)
	}
	return string(v.AppendJSON(nil))
}

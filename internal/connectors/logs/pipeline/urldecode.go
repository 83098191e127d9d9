package pipeline

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

var urldecodeFilter = filter{"urldecode", "Decodes `%XX`, also in arrays and objects. A `+` stays.", []option{
	{"field", aText, `"message"`, "The field to decode. If it is missing, it becomes null."},
	{"all_fields", aBoolean, "false", "Whether all fields are decoded instead."},
	{"charset", aText, `"UTF-8"`, "UTF-8, ASCII, or one with a byte for each character, such as ISO-8859-1 or Windows-1252. " +
		"A text that is no valid UTF-8 is escaped: `\\xE9`."},
	{"tag_on_failure", anArray, `["_urldecodefailure"]`, "The tags for a field that cannot be set."},
}, newURLDecode}

// charset decodes a byte above 127. nil is UTF-8.
type charset func(b byte) rune

func newURLDecode(a *arguments) run {
	f, all, tags, set := a.field("field"), a.flag("all_fields"), a.texts("tag_on_failure"), newCharset(a)
	return func(e *event) bool {
		if all {
			set.decodeAll(e, value{kind: kindObject, node: e.data})
		} else {
			e.set(f, set.decodeAll(e, e.get(f)))
		}
		if e.fault != nil {
			e.fail("failed: "+e.fault.Error(), tags)
			e.fault = nil
		}
		return true
	}
}

func newCharset(a *arguments) charset {
	plain := strings.NewReplacer("-", "", " ", "", "code page", "", "windows", "cp", "ibm", "cp")
	name := plain.Replace(strings.ToLower(a.text("charset")))
	switch name {
	case "utf8":
		return nil
	case "ascii", "usascii", "ascii8bit", "binary":
		return func(byte) rune { return utf8.RuneError }
	}
	for _, encoding := range charmap.All {
		if table, ok := encoding.(*charmap.Charmap); ok && plain.Replace(strings.ToLower(table.String())) == name && table.DecodeByte('A') == 'A' {
			return table.DecodeByte
		}
	}
	a.reject(a.at("charset"), "The charset %s is not built in. Use UTF-8, or one with a byte for each character.", a.text("charset"))
	return nil
}

// decodeAll changes arrays and objects in place.
func (set charset) decodeAll(e *event, v value) value {
	if v.kind == kindText {
		return textValue(set.decode(e, unescapeURL(e, v.text)))
	}
	for i := 0; v.node != nil && i < len(v.node.members); i++ {
		v.node.members[i].value = set.decodeAll(e, v.node.members[i].value)
	}
	return v
}

func unescapeURL(e *event, s string) string {
	if strings.IndexByte(s, '%') < 0 {
		return s
	}
	b := e.bytes
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '%' && i+2 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				c, i = byte(n), i+2
			}
		}
		b = append(b, c)
	}
	return e.keep(b)
}

func (set charset) decode(e *event, s string) string {
	if set == nil && utf8.ValidString(s) {
		return s
	}
	if set == nil {
		return e.keep(appendEscaped(e.bytes, s))
	}
	b := e.bytes
	for _, c := range []byte(s) {
		if c < utf8.RuneSelf {
			b = append(b, c)
		} else {
			b = utf8.AppendRune(b, set(c))
		}
	}
	return e.keep(b)
}

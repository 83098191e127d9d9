package pipeline

import (
	"math"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javadate"
)

// appendTemplateText writes the value of %{field}: an object as JSON, an array joined by commas.
func appendTemplateText(dst []byte, v value) []byte {
	if v.kind == kindObject {
		return appendJSON(dst, &v)
	}
	return appendJoined(dst, v, ",", appendJavaText)
}

// appendJoined flattens arrays, and writes nothing for null.
func appendJoined(dst []byte, v value, separator string, appendItem func([]byte, value) []byte) []byte {
	switch {
	case v.isNil():
		return dst
	case v.kind != kindArray:
		return appendItem(dst, v)
	}
	for i, item := range v.node.members {
		if i > 0 {
			dst = append(dst, separator...)
		}
		dst = appendJoined(dst, item.value, separator, appendItem)
	}
	return dst
}

// appendJavaText is Java's String.valueOf.
func appendJavaText(dst []byte, v value) []byte {
	switch v.kind {
	case kindText, kindBig:
		return append(dst, v.text...)
	case kindBool:
		return strconv.AppendBool(dst, v.num != 0)
	case kindInt:
		return strconv.AppendInt(dst, v.num, 10)
	case kindFloat:
		return connect.AppendFloat(dst, v.float())
	case kindDecimal:
		d, _ := readDecimal(v.text)
		return append(dst, d.javaText()...)
	case kindTime:
		return javadate.AppendInstant(dst, v.time())
	case kindArray:
		return appendMembers(dst, v, "[]", func(dst []byte, m member) []byte { return appendJavaText(dst, m.value) })
	case kindObject:
		return appendMembers(dst, v, "{}", func(dst []byte, m member) []byte { return appendJavaText(append(append(dst, m.name...), '='), m.value) })
	}
	return append(dst, "null"...)
}

func appendMembers(dst []byte, v value, brackets string, appendMember func([]byte, member) []byte) []byte {
	dst = append(dst, brackets[0])
	for i, m := range v.node.members {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = appendMember(dst, m)
	}
	return append(dst, brackets[1])
}

func (e *event) javaText(v value) string {
	if v.kind == kindText {
		return v.text
	}
	e.requireTextMemory(e.bytes, v, "")
	return e.keep(appendJavaText(e.bytes, v))
}

func appendJSON(dst []byte, v *value) []byte {
	switch v.kind {
	case kindText:
		return connect.AppendJSONString(dst, v.text)
	case kindDecimal:
		return append(dst, v.text...)
	case kindObject:
		return append(appendJSONMembers(append(dst, '{'), v.node), '}')
	case kindArray:
		dst = append(dst, '[')
		for i := range v.node.members {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSON(dst, &v.node.members[i].value)
		}
		return append(dst, ']')
	}
	if v.kind == kindTime || v.kind == kindFloat && !isFinite(v.float()) {
		return append(appendJavaText(append(dst, '"'), *v), '"')
	}
	return appendJavaText(dst, *v)
}

func appendJSONMembers(dst []byte, n *node) []byte {
	for i := range n.members {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendJSON(append(connect.AppendJSONString(dst, n.members[i].name), ':'), &n.members[i].value)
	}
	return dst
}

func isFinite(f float64) bool { return !math.IsInf(f, 0) && !math.IsNaN(f) }

package example

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/registry/format"
)

func (m *maker) jsonSchema(root, n *format.Node) *format.Node {
	if n == nil || !m.affords(0) {
		return nil
	}
	if value := cmp.Or(n.Get("const"), firstOf(n, "examples"), n.Get("default"), firstOf(n, "enum"), n.Get("minimum")); value != nil {
		return m.given(value)
	}
	if pointer, local := strings.CutPrefix(textOf(n, "$ref"), "#"); local {
		return m.within(pointer, func() *format.Node { return m.jsonSchema(root, follow(root, pointer)) })
	}
	if branch := cmp.Or(firstOf(n, "oneOf"), firstOf(n, "anyOf")); branch != nil && n.Get("properties") == nil {
		return m.jsonSchema(root, branch)
	}
	kind := textOf(n, "type")
	if first := firstOf(n, "type"); first != nil {
		kind = first.Text
	}
	switch kind {
	case "null":
		return null()
	case "boolean":
		return no()
	case "integer", "number":
		return zero()
	case "string":
		formats := map[string]*format.Node{"date-time": m.time(time.RFC3339), "date": m.time(time.DateOnly), "uuid": text(zeroUUID)}
		return cmp.Or(formats[textOf(n, "format")], text(""))
	case "array":
		return array(m.jsonSchema(root, n.Get("items")))
	}
	return m.jsonObject(root, n)
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// follow returns what a JSON pointer in the fragment of a URL leads to, or nil.
func follow(n *format.Node, pointer string) *format.Node {
	plain, _ := url.PathUnescape(pointer)
	for _, name := range strings.Split(cmp.Or(plain, pointer), "/")[1:] {
		if i, err := strconv.Atoi(name); err == nil && n.Kind == format.Array && 0 <= i && i < len(n.Items) {
			n = n.Items[i]
		} else if n = n.Get(pointerEscapes.Replace(name)); n == nil {
			break
		}
	}
	return n
}

func (m *maker) jsonObject(root, n *format.Node) *format.Node {
	value := object()
	for i, property := range itemsOf(n, "properties") {
		if names := n.Get("properties").Keys; i < len(names) {
			m.set(value, names[i], m.jsonSchema(root, property))
		}
	}
	for _, branch := range itemsOf(n, "allOf") {
		part := m.jsonSchema(root, branch)
		if part == nil || part.Kind != format.Object {
			return part
		}
		for i, name := range part.Keys {
			if !slices.Contains(value.Keys, name) {
				m.set(value, name, part.Items[i])
			}
		}
	}
	return value
}

// firstOf returns the first element of a member that is neither null nor the type null, or nil.
func firstOf(n *format.Node, name string) *format.Node {
	for _, item := range itemsOf(n, name) {
		if item.Text != "null" && textOf(item, "type") != "null" {
			return item
		}
	}
	return nil
}

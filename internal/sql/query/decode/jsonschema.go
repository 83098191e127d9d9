package decode

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

// Connect's JsonSchemaConverter writes values as JsonConverter does, and keeps their types in the schema:
//
//	{"type":"string","title":"org.apache.kafka.connect.data.Decimal","connect.type":"bytes","connect.parameters":{"scale":"2"}}

// connectTypeOf returns nil for a schema whose values all stay as they are.
func connectTypeOf(schema format.Parsed) (root *connectType) {
	if tree, err := format.ParseJSON(schema.Canonical()); err == nil {
		types := jsonTypes{root: tree, known: make(map[*format.Node]*connectType)}
		if root = types.of(tree); !types.converts {
			root = nil
		}
	}
	return root
}

func (d *Decoder) jsonCodec(root *connectType) codec {
	return func(_ []int, payload []byte) ([]byte, error) {
		if root == nil || !json.Valid(payload) {
			return append([]byte{}, payload...), nil
		}
		w := payloadWriter{Decoder: d, in: payload, out: make([]byte, 0, 2*len(payload))}
		w.value(root)
		d.affords(w.out)
		return w.out, nil
	}
}

// jsonTypes finds the types of Connect in a JSON Schema.
type jsonTypes struct {
	root     *format.Node
	known    map[*format.Node]*connectType // a schema may refer to itself
	converts bool                          // the values of some type do not stay as they are
}

var jsonConnectTypes = map[string]string{"bytes": "bytes", "float32": "float", "float64": "double", "map": "map"}

// of returns nil for a schema whose values can have several types.
func (j *jsonTypes) of(n *format.Node) *connectType {
	if t, known := j.known[n]; known || n == nil {
		return t
	}
	j.known[n] = nil
	if inner := j.inner(n); inner != n {
		j.known[n] = j.of(inner)
		return j.known[n]
	}
	t := &connectType{Type: jsonConnectTypes[textOf(n.Get("connect.type"))], Name: textOf(n.Get("title"))}
	t.Parameters.Scale = json.Number(textOf(n.Get("connect.parameters").Get("scale")))
	t.Parameters.SourceType = textOf(n.Get("connect.parameters").Get(sourceTypeParam))
	t.Parameters.Collation = textOf(n.Get("connect.parameters").Get(collationParam))
	t.plain = plainTypes[textOf(n.Get("connect.type"))]
	j.known[n], j.converts = t, j.converts || t.Type != "" || t.plain != plan.TypeDynamic || t.meaning() != logical.Plain
	if items := n.Get("items"); items != nil {
		t.Type, t.Items = "array", j.of(items)
	} else if t.Type == "map" {
		t.Values = j.of(n.Get("additionalProperties"))
	}
	if properties := n.Get("properties"); properties != nil && properties.Kind == format.Object {
		t.plain, t.byName = plan.TypeRecord, make(map[string]*connectType, len(properties.Keys))
		for i, name := range properties.Keys {
			property := properties.Items[i]
			field := j.of(property)
			// A converter gives a string or a boolean no connect.type, but it numbers all properties.
			if t.byName[name] = field; field != nil && field.plain == plan.TypeDynamic && property.Get("connect.index") != nil {
				field.plain, j.converts = plainTypes[textOf(j.inner(property).Get("type"))], true
			}
		}
	}
	return t
}

// inner returns the target of a reference within the document, or the only branch besides null. Other schemas stand for themselves.
func (j *jsonTypes) inner(n *format.Node) *format.Node {
	if path, local := strings.CutPrefix(textOf(n.Get("$ref")), "#"); local {
		target := j.root
		for _, step := range strings.Split(path, "/")[1:] {
			target = target.Get(strings.NewReplacer("~1", "/", "~0", "~").Replace(step))
		}
		return target
	}
	for _, keyword := range []string{"oneOf", "anyOf"} {
		if union := n.Get(keyword); union != nil {
			others := slices.DeleteFunc(slices.Clone(union.Items), func(b *format.Node) bool { return textOf(b.Get("type")) == "null" })
			if len(others) == 1 {
				return others[0]
			}
		}
	}
	return n
}

func textOf(n *format.Node) string {
	if n == nil {
		return ""
	}
	return n.Text
}

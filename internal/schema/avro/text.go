package avro

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/registry/format"
)

// Canonical writes the schema as Schema.toString() of Avro's Java library does: that is what Confluent's registry
// stores, and what schemas are looked up by.
func (s *Schema) Canonical() string { return s.write(false, s.known) }

// Normal is like Canonical, but sorts everything whose order has no meaning.
func (s *Schema) Normal() string { return s.write(true, s.known) }

// Resolved is Normal with the types of references written out.
func (s *Schema) Resolved() string { return s.write(true, nil) }

// Format prints the schema in a named format. "resolved" inlines the referenced types, and any other name gives Canonical.
func (s *Schema) Format(name string) string {
	if name == "resolved" {
		return s.write(false, nil)
	}
	return s.Canonical()
}

// Readable is the format "resolved" for a library that refuses an invalid decimal, although records with that schema exist. Such a
// decimal gets a precision with which its scale is valid, or else becomes its plain type.
func (s *Schema) Readable() string {
	w := &writer{readable: true, written: make(map[name]bool)}
	w.schema(s.root, "")
	return string(w.b)
}

func (s *Schema) write(normal bool, known map[string]*node) string {
	w := &writer{normal: normal, written: make(map[name]bool, len(known))}
	for _, n := range known {
		w.written[n.name] = true
	}
	w.schema(s.root, "")
	return string(w.b)
}

type writer struct {
	b        []byte
	normal   bool
	readable bool
	written  map[name]bool // named types, which are written once
}

func (w *writer) key(key string) {
	if last := w.b[len(w.b)-1]; last != '{' {
		w.b = append(w.b, ',')
	}
	w.b = append(format.AppendString(w.b, key), ':')
}

func (w *writer) text(key, text string) {
	w.key(key)
	w.b = format.AppendString(w.b, text)
}

func (w *writer) texts(key string, texts []string) {
	w.key(key)
	w.b = append(w.b, '[')
	for i, text := range texts {
		if i > 0 {
			w.b = append(w.b, ',')
		}
		w.b = format.AppendString(w.b, text)
	}
	w.b = append(w.b, ']')
}

// reference returns the name of a written type for use in a namespace. It keeps the dot where the short name would
// mean another type: a primitive for a.int, or the namespace's own F for .F.
func (w *writer) reference(n name, space string) string {
	hidden := n.space != space && w.written[name{n.local, space}]
	if hidden || slices.Contains(primitives, n.local) {
		return n.space + "." + n.local
	}
	return n.within(space)
}

// schema writes a type where names without a dot belong to a namespace.
func (w *writer) schema(n *node, space string) {
	if n.isNamed() && w.written[n.name] {
		w.b = format.AppendString(w.b, w.reference(n.name, space))
		return
	}
	if n.kind == "union" {
		w.b = append(w.b, '[')
		for i, branch := range n.branches {
			if i > 0 {
				w.b = append(w.b, ',')
			}
			w.schema(branch, space)
		}
		w.b = append(w.b, ']')
		return
	}
	if !n.isNamed() && n.items == nil && len(n.props.keys) == 0 {
		w.b = format.AppendString(w.b, n.kind)
		return
	}
	w.b = append(w.b, '{')
	w.text("type", n.kind)
	if n.isNamed() {
		w.written[n.name] = true
		w.text("name", n.name.local)
		if n.name.space != space {
			w.text("namespace", n.name.space)
		}
		if n.doc != nil && (!w.normal || *n.doc != "") {
			w.text("doc", *n.doc)
		}
	}
	switch n.kind {
	case "array":
		w.key("items")
		w.schema(n.items, space)
	case "map":
		w.key("values")
		w.schema(n.items, space)
	case "fixed":
		w.key("size")
		w.b = strconv.AppendInt(w.b, int64(n.size), 10)
	case "enum":
		w.texts("symbols", n.symbols)
		if n.enumElse != nil {
			w.text("default", *n.enumElse)
		}
	case "record", "error":
		w.key("fields")
		w.b = append(w.b, '[')
		for i, f := range n.fields {
			if i > 0 {
				w.b = append(w.b, ',')
			}
			w.field(f, n.name.space)
		}
		w.b = append(w.b, ']')
	}
	if w.readable {
		w.props(n.readableProps())
	} else {
		w.props(n.props)
	}
	if len(n.aliases) > 0 {
		aliases := make([]string, len(n.aliases))
		for i, alias := range n.aliases {
			aliases[i] = alias.within(n.name.space)
		}
		w.texts("aliases", w.set(aliases))
	}
	w.b = append(w.b, '}')
}

// set puts words into one order where the text is to be normal.
func (w *writer) set(words []string) []string {
	if w.normal {
		words = slices.Compact(slices.Sorted(slices.Values(words)))
	}
	return words
}

func (w *writer) field(f *field, space string) {
	w.b = append(w.b, '{')
	w.text("name", f.name)
	w.key("type")
	w.schema(f.schema, space)
	if f.doc != nil {
		w.text("doc", *f.doc)
	}
	if f.value != nil {
		w.key("default")
		w.value(f.value)
	}
	if f.order != "" && f.order != "ascending" {
		w.text("order", f.order)
	}
	if len(f.aliases) > 0 {
		w.texts("aliases", w.set(f.aliases))
	}
	w.props(f.props)
	w.b = append(w.b, '}')
}

// logicalFirst are the attributes of logical types, in the order of the normal text.
var logicalFirst = []string{"scale", "precision", "logicalType"}

func (w *writer) props(a attributes) {
	order := make([]int, len(a.keys))
	for i := range order {
		order[i] = i
	}
	if w.normal {
		slices.SortFunc(order, func(x, y int) int {
			return cmp.Or(slices.Index(logicalFirst, a.keys[y])-slices.Index(logicalFirst, a.keys[x]), strings.Compare(a.keys[x], a.keys[y]))
		})
	}
	for _, i := range order {
		if w.normal && a.keys[i] == "scale" && a.values[i].Text == "0" {
			continue
		}
		w.key(a.keys[i])
		w.value(a.values[i])
	}
}

// value writes a JSON value with the numbers of Java.
func (w *writer) value(v *format.Node) {
	switch v.Kind {
	case format.Number:
		if strings.ContainsAny(v.Text, ".eE") {
			if f, err := strconv.ParseFloat(v.Text, 64); err == nil {
				w.b = appendDouble(w.b, f)
				return
			}
		}
		w.b = append(w.b, v.Text...)
	case format.Array:
		w.b = append(w.b, '[')
		for i, item := range v.Items {
			if i > 0 {
				w.b = append(w.b, ',')
			}
			w.value(item)
		}
		w.b = append(w.b, ']')
	case format.Object:
		w.b = append(w.b, '{')
		order := make([]int, len(v.Keys))
		for i := range order {
			order[i] = i
		}
		if w.normal {
			slices.SortFunc(order, func(x, y int) int { return strings.Compare(v.Keys[x], v.Keys[y]) })
		}
		for _, i := range order {
			w.key(v.Keys[i])
			w.value(v.Items[i])
		}
		w.b = append(w.b, '}')
	default:
		w.b = v.Append(w.b)
	}
}

// appendDouble writes a number as Java's Double.toString: 1.0, 0.001, 1.0E7, 1.5E-4.
func appendDouble(b []byte, f float64) []byte {
	if size := math.Abs(f); size != 0 && (size < 1e-3 || size >= 1e7) {
		digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
		if !strings.Contains(digits, ".") {
			digits += ".0"
		}
		power, _ := strconv.Atoi(exponent)
		return strconv.AppendInt(append(append(b, digits...), 'E'), int64(power), 10)
	}
	text := strconv.FormatFloat(f, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return append(b, text...)
}

// Name is the full name of the schema, or that of its type when it has none.
func (s *Schema) Name() string { return s.root.label() }

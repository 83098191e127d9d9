// Package avro parses Avro schemas, prints them in the canonical order of the Java library, and checks whether one schema can read data
// written with another.
package avro

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a parsed Avro schema.
type Schema struct {
	root *node
	// known are the types that references define: the text names them, and doesn't repeat them.
	known map[string]*node
	types map[string]*node // all that have a name

	expansion int64
}

// Expansion returns the bytes that count toward [format.MaxExpansion].
func (s *Schema) Expansion() int64 { return s.expansion }

// node is a type. Named types are shared by all places that name them, so that schemas may be recursive.
type node struct {
	kind     string // record, error, enum, fixed, array, map, union, or the name of a primitive type
	name     name
	doc      *string
	aliases  []name
	fields   []*field
	complete bool // the record has all its fields
	symbols  []string
	enumElse *string // the default of an enum
	size     int
	items    *node // of an array, or the values of a map
	branches []*node
	props    attributes
}

type field struct {
	name    string
	schema  *node
	doc     *string
	value   *format.Node // the default, nil for none
	order   string
	aliases []string
	props   attributes

	added   bool   // see Field.Added
	encoded []byte // the default of an added field; nil if it has the value of the next field
}

// attributes are the custom properties of a type or a field, in the order in which they were written.
type attributes struct {
	keys   []string
	values []*format.Node
}

// name is the name of a type. space is its namespace, or "" for none.
type name struct{ local, space string }

func (n name) full() string {
	if n.space == "" {
		return n.local
	}
	return n.space + "." + n.local
}

// within returns the name as it is written inside a namespace, where a name without a dot belongs to that namespace.
func (n name) within(space string) string {
	if n.space == space || n.space == "" {
		return n.local
	}
	return n.full()
}

func nameOf(text, space string) name {
	if dot := strings.LastIndexByte(text, '.'); dot >= 0 {
		return name{text[dot+1:], text[:dot]}
	}
	return name{text, space}
}

var primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// Options change what is accepted.
type Options struct {
	Strict bool // names are of letters, digits and _, and defaults fit their type
}

// Parse reads a schema. References are the texts of the schemas whose types it names, each after those that it
// needs itself.
func Parse(text string, references []format.Source, o Options) (*Schema, error) {
	p := &parser{types: make(map[string]*node), o: o, expansion: work.SchemaAccount(format.MaxExpansion)}
	defer p.expansion.Reset()
	for _, r := range references {
		tree, err := format.ParseJSON(r.Text)
		if err == nil {
			_, err = p.schema(tree, "")
		}
		if err != nil {
			return nil, fmt.Errorf("the reference %s: %w", r.Name, err)
		}
	}
	s := &Schema{known: p.types}
	p.types = make(map[string]*node, len(s.known))
	for full, n := range s.known {
		p.types[full] = n
	}
	tree, err := format.ParseJSON(text)
	if err != nil {
		if word := strings.TrimSpace(text); slices.Contains(primitives, word) { // Java's parser takes "string" without its quotes
			tree, err = &format.Node{Kind: format.String, Text: word, Line: 1}, nil
		}
	}
	if err == nil {
		s.root, err = p.schema(tree, "")
	}
	s.types, s.expansion = p.types, p.expansion.Used()
	return s, err
}

type parser struct {
	types     map[string]*node
	o         Options
	validated map[valueOf]bool // whether values fit complete types

	expansion work.Account
}

func (p *parser) schema(n *format.Node, space string) (*node, error) {
	if !p.expansion.Take(int(format.NameExpansion(len(space)))) {
		return nil, format.ErrExpansion
	}
	switch n.Kind {
	case format.String:
		return p.named(n, space)
	case format.Array:
		return p.union(n, space)
	case format.Object:
		return p.object(n, space)
	}
	return nil, n.Errorf("a type is a name, an object or an array of types, not %s", n)
}

// named finds the type that a text names.
func (p *parser) named(n *format.Node, space string) (*node, error) {
	if slices.Contains(primitives, n.Text) {
		return &node{kind: n.Text}, nil
	}
	for _, full := range []string{nameOf(n.Text, space).full(), n.Text} {
		if t := p.types[full]; t != nil {
			return t, nil
		}
	}
	near := ""
	if lower := strings.ToLower(n.Text); slices.Contains(primitives, lower) {
		near = lower
	}
	for full := range p.types {
		if strings.EqualFold(full, n.Text) || strings.EqualFold(full, nameOf(n.Text, space).full()) {
			near = full
		}
	}
	if near != "" {
		return nil, n.Errorf("there is no type %q; did you mean %q?", n.Text, near)
	}
	return nil, n.Errorf("there is no type %q; it is defined neither before this line nor in a reference", n.Text)
}

func (p *parser) union(n *format.Node, space string) (*node, error) {
	u := &node{kind: "union"}
	seen := make(map[string]bool)
	for _, item := range n.Items {
		branch, err := p.schema(item, space)
		if err != nil {
			return nil, err
		}
		if branch.kind == "union" {
			return nil, item.Errorf("a union has no union in it")
		}
		label := branch.label()
		if seen[label] {
			return nil, item.Errorf("the union has %s twice", label)
		}
		seen[label] = true
		u.branches = append(u.branches, branch)
	}
	return u, nil
}

// label is what makes the branches of a union differ.
func (n *node) label() string {
	if n.isNamed() {
		return n.name.full()
	}
	return n.kind
}

func (n *node) isNamed() bool { return n.name.local != "" }

func (p *parser) object(n *format.Node, space string) (*node, error) {
	kind := n.Get("type")
	if kind == nil {
		return nil, n.Errorf("the type of the schema is missing")
	}
	if kind.Kind != format.String { // {"type": {"type": "string"}}
		return p.schema(kind, space)
	}
	t := &node{kind: kind.Text}
	switch kind.Text {
	case "record", "error", "enum", "fixed":
		return t, p.definition(t, n, space)
	case "array", "map":
		key := map[string]string{"array": "items", "map": "values"}[kind.Text]
		items := n.Get(key)
		if items == nil {
			return nil, n.Errorf("the %s has no %q", kind.Text, key)
		}
		var err error
		t.items, err = p.schema(items, space)
		t.props = otherThan(n, "type", key, "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values")
		return t, err
	}
	if !slices.Contains(primitives, kind.Text) {
		return p.named(kind, space) // {"type": "ns.Defined"}
	}
	t.props = otherThan(n, "type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values")
	return t, nil
}

func otherThan(n *format.Node, words ...string) attributes {
	var a attributes
	for i, key := range n.Keys {
		if !slices.Contains(words, key) {
			a.keys, a.values = append(a.keys, key), append(a.values, n.Items[i])
		}
	}
	return a
}

// definition reads a type with a name.
func (p *parser) definition(t *node, n *format.Node, space string) error {
	given, err := text(n, "name")
	if err != nil {
		return err
	}
	if given == nil || *given == "" {
		return n.Errorf("the %s has no name", t.kind)
	}
	if own, err := text(n, "namespace"); err != nil {
		return err
	} else if own != nil {
		space = *own
	}
	t.name = nameOf(*given, space)
	if t.name.local == "" {
		return n.Errorf("the name %q of the %s ends with a dot", *given, t.kind)
	}
	if err := p.checkName(n, t.name.local); err != nil {
		return err
	}
	if t.doc, err = text(n, "doc"); err != nil {
		return err
	}
	aliases, err := texts(n, "aliases")
	if err != nil {
		return err
	}
	for _, alias := range aliases {
		t.aliases = append(t.aliases, nameOf(alias, t.name.space))
	}
	if slices.Contains(primitives, t.name.full()) {
		return n.Errorf("%q is the name of a primitive type", t.name.full())
	}
	if p.types[t.name.full()] != nil {
		return n.Errorf("the type %q is defined twice", t.name.full())
	}
	p.types[t.name.full()] = t
	words := []string{"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values"}
	switch t.kind {
	case "enum":
		words = append(words, "default")
		err = p.enum(t, n)
	case "fixed":
		err = p.fixed(t, n)
	default:
		err = p.record(t, n)
	}
	t.props = otherThan(n, words...)
	return err
}

func (p *parser) enum(t *node, n *format.Node) error {
	if n.Get("symbols") == nil {
		return n.Errorf("the enum %s has no symbols", t.name.full())
	}
	var err error
	if t.symbols, err = texts(n, "symbols"); err != nil {
		return err
	}
	seen := make(map[string]bool)
	for _, symbol := range t.symbols {
		if seen[symbol] {
			return n.Get("symbols").Errorf("the enum %s has the symbol %q twice", t.name.full(), symbol)
		}
		if err := p.checkName(n.Get("symbols"), symbol); err != nil {
			return err
		}
		seen[symbol] = true
	}
	if t.enumElse, err = text(n, "default"); err == nil && t.enumElse != nil && !seen[*t.enumElse] {
		err = n.Get("default").Errorf("the default %q is no symbol of the enum %s", *t.enumElse, t.name.full())
	}
	return err
}

func (p *parser) fixed(t *node, n *format.Node) error {
	size := n.Get("size")
	if size == nil || size.Kind != format.Number && size.Kind != format.String {
		return n.Errorf("the fixed type %s has no size", t.name.full())
	}
	bytes, err := strconv.ParseInt(size.Text, 10, 32) // also "16", as some tools write it
	if err != nil || bytes < 0 {
		return size.Errorf("the size of %s is %s; it is a number of bytes", t.name.full(), size)
	}
	t.size = int(bytes)
	return nil
}

func (p *parser) record(t *node, n *format.Node) error {
	fields := n.Get("fields")
	if fields == nil || fields.Kind != format.Array {
		return n.Errorf("the record %s has no array of fields", t.name.full())
	}
	seen := make(map[string]bool, len(fields.Items))
	for _, item := range fields.Items {
		f, err := p.field(t, item)
		if err != nil {
			return err
		}
		if seen[f.name] {
			return item.Errorf("the record %s has the field %q twice", t.name.full(), f.name)
		}
		seen[f.name] = true
		t.fields = append(t.fields, f)
	}
	t.complete = true
	return nil
}

func (p *parser) field(t *node, n *format.Node) (*field, error) {
	given, err := text(n, "name")
	if err != nil {
		return nil, err
	}
	if given == nil || n.Get("type") == nil {
		return nil, n.Errorf("a field of %s has no name or no type", t.name.full())
	}
	f := &field{name: *given, value: n.Get("default"), props: otherThan(n, "name", "type", "doc", "default", "order", "aliases")}
	if err := p.checkName(n, f.name); err != nil {
		return nil, err
	}
	if f.schema, err = p.schema(n.Get("type"), t.name.space); err != nil {
		return nil, err
	}
	if f.doc, err = text(n, "doc"); err != nil {
		return nil, err
	}
	if f.aliases, err = texts(n, "aliases"); err != nil {
		return nil, err
	}
	order, err := text(n, "order")
	if err == nil && order != nil {
		f.order = strings.ToLower(*order)
		if !slices.Contains([]string{"ascending", "descending", "ignore"}, f.order) {
			err = n.Get("order").Errorf("the order of a field is ascending, descending or ignore, not %q", *order)
		}
	}
	if err == nil && f.value != nil && p.o.Strict && !p.fits(f.schema, f.value) {
		err = f.value.Errorf("the default %s of the field %s is no %s", f.value, f.name, f.schema.label())
	}
	return f, err
}

func (p *parser) checkName(n *format.Node, text string) error {
	if !p.o.Strict {
		return nil
	}
	for i, c := range text {
		if c != '_' && !unicode.IsLetter(c) && (i == 0 || !unicode.IsDigit(c)) {
			return n.Errorf("the name %q has the character %q", text, c)
		}
	}
	return nil
}

// valueOf is a value that stands for one of a type.
type valueOf struct {
	t *node
	v *format.Node
}

// fits reports whether a default is a value of its type.
func (p *parser) fits(t *node, v *format.Node) bool {
	j := &defaultValidator{p: p, validated: make(map[valueOf]bool)}
	ok := j.fits(t, v)
	if !j.open {
		if p.validated == nil {
			p.validated = make(map[valueOf]bool)
		}
		maps.Copy(p.validated, j.validated)
	}
	return ok
}

// defaultValidator looks at one default. A record takes the defaults of its fields for what the value lacks, and the same default may be
// met very often: each is evaluated once. One that is met within itself would have no end, and is no value.
type defaultValidator struct {
	p         *parser
	validated map[valueOf]bool
	open      bool // a record was met that has not all its fields yet
}

func (j *defaultValidator) fits(t *node, v *format.Node) bool {
	switch t.kind {
	case "null":
		return v.Kind == format.Null
	case "boolean":
		return v.Kind == format.Bool
	case "int", "long":
		bits := map[string]int{"int": 32, "long": 64}[t.kind]
		_, err := strconv.ParseInt(v.Text, 10, bits)
		return v.Kind == format.Number && err == nil
	case "float", "double":
		return v.Kind == format.Number
	case "string", "bytes", "fixed":
		return v.Kind == format.String
	case "enum":
		return v.Kind == format.String && slices.Contains(t.symbols, v.Text)
	case "union":
		return slices.ContainsFunc(t.branches, func(branch *node) bool { return j.fits(branch, v) })
	case "array", "map":
		kind := map[string]format.Kind{"array": format.Array, "map": format.Object}[t.kind]
		return v.Kind == kind && !slices.ContainsFunc(v.Items, func(item *format.Node) bool { return !j.fits(t.items, item) })
	}
	if v.Kind != format.Object {
		return false
	}
	pair := valueOf{t, v}
	for _, validated := range []map[valueOf]bool{j.p.validated, j.validated} {
		if ok, known := validated[pair]; known {
			return ok
		}
	}
	j.validated[pair] = false
	j.open = j.open || !t.complete
	given := make(map[string]*format.Node, len(v.Keys))
	for i, key := range v.Keys {
		given[key] = v.Items[i]
	}
	for _, f := range t.fields {
		value := given[f.name]
		if value == nil {
			value = f.value
		}
		if value == nil || !j.fits(f.schema, value) {
			return false
		}
	}
	j.validated[pair] = true
	return true
}

// text reads an attribute that is a string, nil when it is missing.
func text(n *format.Node, key string) (*string, error) {
	v := n.Get(key)
	if v == nil || v.Kind == format.Null {
		return nil, nil
	}
	if v.Kind != format.String {
		return nil, v.Errorf("%q is %s; it is a string", key, v)
	}
	return &v.Text, nil
}

// texts reads an attribute that is an array of strings.
func texts(n *format.Node, key string) ([]string, error) {
	v := n.Get(key)
	if v == nil {
		return nil, nil
	}
	if v.Kind != format.Array {
		return nil, v.Errorf("%q is %s; it is an array of strings", key, v)
	}
	words := make([]string, len(v.Items))
	for i, item := range v.Items {
		if item.Kind != format.String {
			return nil, item.Errorf("%q has %s in it; it is an array of strings", key, item)
		}
		words[i] = item.Text
	}
	return words, nil
}

// Package jsonschema parses and prints JSON Schema, drafts 4 to 2020-12, and checks whether the values that are valid for one schema are
// valid for another.
package jsonschema

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a parsed JSON Schema.
type Schema struct {
	tree      *format.Node
	compiled  *library.Schema
	meter     *meter
	expansion int64
	branches  int        // an estimate of the most branches that are tried on one value
	brief     *briefCopy // a pointer, because programs compare schemas

	instructions int64 // of its patterns, for each location that has one
}

// briefCopy parses the copy of a schema for large values at its first use; see parseBrief.
type briefCopy struct {
	get        func() (*Schema, error)
	references []format.Source
}

// home is the base URI of a schema without an $id. Nothing is fetched from anywhere.
const home = "schema:///schema.json"

// Parse reads a schema. References are the texts behind its $refs to other documents.
func Parse(text string, references []format.Source) (*Schema, error) {
	s, err := compile(text, references)
	if err != nil {
		return nil, err
	}
	s.branches = fanOut(s.compiled, map[*library.Schema]int{})
	if parts, shared := allParts(s.compiled); shared { // otherwise the work is not exponential
		s.meter = newMeter(parts)
		s.branches += stepsEach / 4 // those of a recursion, as far as the meter allows
	}
	references = slices.Clone(references)
	s.brief = &briefCopy{sync.OnceValues(func() (*Schema, error) { return parseBrief(text, references) }), references}
	return s, nil
}

// Compile is Parse for a caller that evaluates the keywords itself, within limits of its own. It also returns the schema's Expansion.
func Compile(text string, references []format.Source) (_ *library.Schema, expansion int64, _ error) {
	s, err := compile(text, references)
	if err != nil {
		return nil, 0, err
	}
	return s.compiled, s.expansion, nil
}

func compile(text string, references []format.Source) (*Schema, error) {
	tree, err := format.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	if tree.Kind != format.Object && tree.Kind != format.Bool {
		return nil, tree.Errorf("a JSON Schema is an object, true or false, not %s", tree)
	}
	c := library.NewCompiler()
	c.DefaultDraft(library.Draft7) // what Confluent's serializers write
	documents := make(documents)
	base := home
	if id := tree.Get("$id"); id != nil && id.Kind == format.String {
		base = resolve(home, id.Text)
	}
	all := []*format.Node{tree}
	for _, r := range references {
		document, err := format.ParseJSON(r.Text)
		if err != nil {
			return nil, fmt.Errorf("the reference %s: %w", r.Name, err)
		}
		all = append(all, document)
		for _, address := range []string{r.Name, resolve(home, r.Name), resolve(base, r.Name)} {
			address, _, _ = strings.Cut(address, "#")
			documents[address] = value(document)
		}
	}
	if err := checkSize(all); err != nil {
		return nil, err
	}
	s := &Schema{tree: tree}
	e := &expansion{work.SchemaAccount(format.MaxExpansion), map[string]*pattern{}, s}
	defer e.account.Reset()
	for _, document := range all {
		if e.paths(document, 0); e.account.Err() != nil {
			return nil, format.ErrExpansion
		}
	}
	c.UseRegexpEngine(e.pattern)
	c.UseLoader(documents)
	if err := c.AddResource(home, value(tree)); err != nil {
		return nil, err
	}
	compiled, err := c.Compile(home)
	if e.patterns = nil; e.account.Err() != nil {
		return nil, format.ErrExpansion
	}
	if err != nil {
		return nil, explain(tree, err)
	}
	s.compiled, s.expansion = compiled, e.account.Used()
	return s, nil
}

func resolve(base, reference string) string {
	b, err := url.Parse(base)
	if err != nil {
		return reference
	}
	r, err := b.Parse(reference)
	if err != nil {
		return reference
	}
	return r.String()
}

// documents are what a schema may refer to, by their addresses.
type documents map[string]any

// Load is called by the compiler for an address that it does not know.
func (d documents) Load(address string) (any, error) {
	if document, found := d[address]; found {
		return document, nil
	}
	return nil, fmt.Errorf("%s is none of the schema's references", strings.TrimPrefix(address, "schema:///"))
}

// explain turns an error of the compiler into a sentence, with the line where it says the location.
func explain(tree *format.Node, err error) error {
	if invalid, ok := err.(*library.SchemaValidationError); ok {
		if v, ok := invalid.Err.(*library.ValidationError); ok {
			for len(v.Causes) > 0 {
				v = v.Causes[0]
			}
			at := tree
			for _, word := range v.InstanceLocation {
				next := at.Get(word)
				if at.Kind == format.Array {
					for i, item := range at.Items {
						if fmt.Sprint(i) == word {
							next = item
						}
					}
				}
				if next == nil {
					break
				}
				at = next
			}
			text := strings.Join(strings.Fields(v.Error()), " ")
			if _, rest, found := strings.Cut(text, ": "); found && strings.HasPrefix(text, "jsonschema") {
				text = rest
			}
			return at.Errorf("%s", text)
		}
	}
	return fmt.Errorf("%s", strings.Join(strings.Fields(err.Error()), " "))
}

// value is a tree as the compiler takes it. A $schema that names no draft says nothing, and is left out.
func value(n *format.Node) any {
	switch n.Kind {
	case format.Null:
		return nil
	case format.Bool:
		return n.Text == "true"
	case format.Number:
		return json.Number(n.Text)
	case format.String:
		return n.Text
	case format.Array:
		items := make([]any, len(n.Items))
		for i, item := range n.Items {
			items[i] = value(item)
		}
		return items
	}
	object := make(map[string]any, len(n.Keys))
	for i, key := range n.Keys {
		if key == "$schema" && !isDraft(n.Items[i].Text) {
			continue
		}
		object[key] = value(n.Items[i])
	}
	return object
}

func isDraft(address string) bool {
	address = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "#")
	return slices.Contains([]string{
		"json-schema.org/draft-04/schema", "json-schema.org/draft-06/schema", "json-schema.org/draft-07/schema",
		"json-schema.org/draft/2019-09/schema", "json-schema.org/draft/2020-12/schema",
	}, address)
}

// References returns the documents that Parse was given.
func (s *Schema) References() []format.Source { return slices.Clone(s.brief.references) }

// Canonical is the text without white space, its keys in the order given.
func (s *Schema) Canonical() string { return s.tree.String() }

// Normal is the text with its keys in their order.
func (s *Schema) Normal() string { return sorted(s.tree).String() }

func sorted(n *format.Node) *format.Node {
	if n.Kind != format.Object && n.Kind != format.Array {
		return n
	}
	out := &format.Node{Kind: n.Kind, Items: make([]*format.Node, len(n.Items))}
	if n.Kind == format.Array {
		for i, item := range n.Items {
			out.Items[i] = sorted(item)
		}
		return out
	}
	order := make([]int, len(n.Keys))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(n.Keys[a], n.Keys[b]) })
	out.Keys = make([]string, len(order))
	for i, from := range order {
		out.Keys[i], out.Items[i] = n.Keys[from], sorted(n.Items[from])
	}
	return out
}

// Title is what the schema is called, "" for nothing.
func (s *Schema) Title() string { return s.compiled.Title }

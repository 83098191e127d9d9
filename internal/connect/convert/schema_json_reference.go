package convert

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/registry/format"
)

// document is a JSON Schema of another subject, under the name of its reference.
type document struct {
	name string
	root *format.Node
}

func (p *jsonSchemaParser) readReferences(parsed format.Parsed) error {
	schema, is := parsed.(*jsonschema.Schema)
	if !is {
		return nil
	}
	p.documentRoots = map[*format.Node]*format.Node{}
	for _, source := range schema.References() {
		root, err := format.ParseJSON(source.Text)
		if err != nil {
			return fmt.Errorf("the reference %s: %w", source.Name, err)
		}
		name, _, _ := strings.Cut(source.Name, "#")
		p.documents = append(p.documents, document{name, root})
		p.noteDocumentRoots(root, root)
	}
	return nil
}

func (p *jsonSchemaParser) noteDocumentRoots(n, root *format.Node) {
	if ref := n.Get("$ref"); ref != nil {
		p.documentRoots[ref] = root
	}
	for _, item := range n.Items {
		p.noteDocumentRoots(item, root)
	}
}

// documentAt returns the root of the document with an address, or nil. Either the address or the name may be relative to an $id, so the
// last segment decides if no name is equal, and only one has that segment.
func (p *jsonSchemaParser) documentAt(address string) *format.Node {
	var similar []*format.Node
	for _, d := range p.documents {
		if d.name == address {
			return d.root
		}
		if path.Base(d.name) == path.Base(address) {
			similar = append(similar, d.root)
		}
	}
	if len(similar) != 1 {
		return nil
	}
	return similar[0]
}

// target returns the schema that a reference names.
func (p *jsonSchemaParser) target(ref *format.Node) (*format.Node, error) {
	address, pointer, _ := strings.Cut(ref.Text, "#")
	target := cmp.Or(p.documentRoots[ref], p.root)
	if address != "" {
		target = p.documentAt(address)
	}
	for step := range strings.SplitSeq(pointer, "/") {
		if step != "" {
			target = target.Get(strings.NewReplacer("~1", "/", "~0", "~").Replace(step))
		}
	}
	if target == nil {
		return nil, ref.Errorf("the reference %s leads out of the schema and of the subjects that it references", ref.Text)
	}
	return target, nil
}

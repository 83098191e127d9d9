package avro

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/registry/format"
)

// Differences follows the schema resolution of Avro's specification. Like the Java library, and unlike the words of
// the specification, it compares names of types without their namespace.
func (s *Schema) Differences(writer format.Parsed, lenient bool) []format.Difference {
	found, _ := s.Compare(context.Background(), writer, lenient)
	return found
}

// maxSteps bounds a comparison to about a second.
const maxSteps = 1_000_000

// Compare is Differences, and stops when a context ends.
func (s *Schema) Compare(ctx context.Context, writer format.Parsed, _ bool) ([]format.Difference, error) {
	c := newComparison(ctx)
	return c.steps.Result(c.compare(s.root, writer.(*Schema).root, ""))
}

func newComparison(ctx context.Context) *comparison {
	return &comparison{steps: format.NewSteps(ctx, maxSteps), seen: make(map[[2]*node]*format.Difference), indexes: make(map[*node]*index)}
}

type comparison struct {
	steps *format.Steps
	// seen has the first difference of each pair of types, or nil for none. The entry is nil while the pair is being compared, which ends
	// recursion. Pairs of unnamed types are not stored, because each occurs only once for each pair that contains it.
	seen    map[[2]*node]*format.Difference
	indexes map[*node]*index // of the unions of the reader
}

func (c *comparison) compare(r, w *node, path string) []format.Difference {
	if !c.steps.Take(1 + len(path)/64 + len(r.aliases)/64) {
		return nil
	}
	if !r.isNamed() && !w.isNamed() {
		return c.differences(r, w, path)
	}
	pair := [2]*node{r, w}
	if first, known := c.seen[pair]; known {
		if first == nil {
			return nil
		}
		return []format.Difference{*first} // all of them were reported where they were found
	}
	c.seen[pair] = nil
	found := c.differences(r, w, path)
	if len(found) > 0 {
		c.seen[pair] = &found[0]
	}
	return found
}

// promotions lists, for each reader type, the other writer types that it can read.
var promotions = map[string][]string{
	"long": {"int"}, "float": {"int", "long"}, "double": {"int", "long", "float"}, "string": {"bytes"}, "bytes": {"string"},
}

func (c *comparison) differences(r, w *node, path string) []format.Difference {
	switch {
	case w.kind == "union":
		return c.writerUnion(r, w, path)
	case r.kind == "union":
		for _, branch := range c.candidates(r, w) {
			if len(c.compare(branch, w, path)) == 0 {
				return nil
			}
		}
		return []format.Difference{{Kind: "MISSING_UNION_BRANCH", Path: at(path), Text: fmt.Sprintf("The {reader} schema is missing a type inside a union field at path '%s' in the {writer} schema", at(path)), More: "reader union lacking writer type: " + strings.ToUpper(w.kind)}}
	case r.kind != w.kind && !(r.isRecord() && w.isRecord()):
		if slices.Contains(promotions[r.kind], w.kind) {
			return nil
		}
		return []format.Difference{{Kind: "TYPE_MISMATCH", Path: at(path), Text: fmt.Sprintf("The type (path '%s') of a field in the {reader} schema does not match with the {writer} schema", at(path)), More: fmt.Sprintf("reader type: %s not compatible with writer type: %s", strings.ToUpper(r.kind), strings.ToUpper(w.kind))}}
	case r.kind == "array":
		return c.compare(r.items, w.items, path+"/items")
	case r.kind == "map":
		return c.compare(r.items, w.items, path+"/values")
	case !r.isNamed():
		return nil
	}
	var found []format.Difference
	if r.name.local != w.name.local && !slices.Contains(r.aliases, w.name) {
		found = append(found, format.Difference{Kind: "NAME_MISMATCH", Path: path + "/name", Text: fmt.Sprintf("The name of the schema has changed (path '%s/name')", path), More: "expected: " + w.name.full()})
	}
	switch r.kind {
	case "fixed":
		if r.size != w.size {
			found = append(found, format.Difference{Kind: "FIXED_SIZE_MISMATCH", Path: path + "/size", Text: fmt.Sprintf("The size of FIXED type field at path '%s/size' in the {reader} schema does not match with the {writer} schema", path), More: fmt.Sprintf("expected: %d, found: %d", w.size, r.size)})
		}
	case "enum":
		found = append(found, c.missingSymbols(r, w, path+"/symbols")...)
	default:
		found = append(found, c.fields(r, w, path+"/fields")...)
	}
	return found
}

func (n *node) isRecord() bool { return n.kind == "record" || n.kind == "error" }

// index finds the branches of a union that have a name.
type index struct {
	locals  map[string][]int // by their names without the namespace
	aliases map[name][]int
}

// indexedFrom is the size from which on a union has an index. Smaller ones are searched faster without.
const indexedFrom = 32

// candidates returns the branches of a reader's union that may take a type of the writer. A type with a name is taken only by
// one of the same name or alias.
func (c *comparison) candidates(union, w *node) []*node {
	if len(union.branches) < indexedFrom || !w.isNamed() {
		return union.branches
	}
	x := c.indexes[union]
	if x == nil {
		x = &index{make(map[string][]int), make(map[name][]int)}
		for i, branch := range union.branches {
			if branch.isNamed() {
				x.locals[branch.name.local] = append(x.locals[branch.name.local], i)
			}
			for _, alias := range branch.aliases {
				x.aliases[alias] = append(x.aliases[alias], i)
			}
		}
		c.indexes[union] = x
	}
	indexes := slices.Concat(x.locals[w.name.local], x.aliases[w.name])
	slices.Sort(indexes)
	indexes = slices.Compact(indexes)
	found := make([]*node, len(indexes))
	for i, index := range indexes {
		found[i] = union.branches[index]
	}
	return found
}

// writerUnion wants every branch that data may be written with to be readable.
func (c *comparison) writerUnion(r, w *node, path string) []format.Difference {
	var found []format.Difference
	for i, branch := range w.branches {
		differences := c.compare(r, branch, path)
		if len(differences) > 0 && r.kind == "union" {
			fieldPath := path + "/" + strconv.Itoa(i)
			differences = []format.Difference{{Kind: "MISSING_UNION_BRANCH", Path: fieldPath, Text: fmt.Sprintf("The {reader} schema is missing a type inside a union field at path '%s' in the {writer} schema", fieldPath), More: "reader union lacking writer type: " + strings.ToUpper(branch.kind)}}
		}
		found = append(found, differences...)
	}
	return found
}

func (c *comparison) missingSymbols(r, w *node, path string) []format.Difference {
	if !c.steps.Take((len(r.symbols) + len(w.symbols)) / 8) {
		return nil
	}
	has := make(map[string]bool, len(r.symbols))
	for _, symbol := range r.symbols {
		has[symbol] = true
	}
	var missing []string
	for _, symbol := range w.symbols {
		if !has[symbol] {
			missing = append(missing, symbol)
		}
	}
	if len(missing) == 0 || r.enumElse != nil {
		return nil
	}
	slices.Sort(missing)
	list := "[" + strings.Join(missing, ", ") + "]"
	return []format.Difference{{Kind: "MISSING_ENUM_SYMBOLS", Path: path, Text: fmt.Sprintf("The {reader} schema is missing enum symbols '%s' at path '%s' in the {writer} schema", list, path), More: list}}
}

func (c *comparison) fields(r, w *node, path string) []format.Difference {
	if !c.steps.Take((len(r.fields) + len(w.fields)) / 8) {
		return nil
	}
	written := make(map[string]*field, len(w.fields))
	for _, f := range w.fields {
		written[f.name] = f
	}
	var found []format.Difference
	for i, f := range r.fields {
		if !c.steps.Take(len(f.aliases) / 8) {
			return nil
		}
		from := written[f.name]
		for _, alias := range f.aliases {
			if from == nil {
				from = written[alias]
			}
		}
		fieldPath := path + "/" + strconv.Itoa(i)
		switch {
		case from != nil:
			found = append(found, c.compare(f.schema, from.schema, fieldPath+"/type")...)
		case f.value == nil:
			found = append(found, format.Difference{Kind: "READER_FIELD_MISSING_DEFAULT_VALUE", Path: fieldPath, Text: fmt.Sprintf("The field '%s' at path '%s' in the {reader} schema has no default value and is missing in the {writer} schema", f.name, fieldPath), More: f.name})
		}
	}
	return found
}

func at(path string) string {
	if path == "" {
		return "/"
	}
	return path
}

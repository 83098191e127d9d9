package avro

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

// twin compares schemas without an index and without a bound.
type twin struct {
	seen map[[2]*node][]format.Difference
}

func (c *twin) compare(r, w *node, path string) []format.Difference {
	pair := [2]*node{r, w}
	if found, known := c.seen[pair]; known {
		return found[:min(len(found), 1)] // all of them were reported where they were found
	}
	c.seen[pair] = nil
	found := c.differences(r, w, path)
	c.seen[pair] = found
	return found
}

func (c *twin) differences(r, w *node, path string) []format.Difference {
	switch {
	case w.kind == "union":
		return c.writerUnion(r, w, path)
	case r.kind == "union":
		for _, branch := range r.branches {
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
		found = append(found, twinSymbols(r, w, path+"/symbols")...)
	default:
		found = append(found, c.fields(r, w, path+"/fields")...)
	}
	return found
}

// writerUnion wants every branch that data may be written with to be readable.
func (c *twin) writerUnion(r, w *node, path string) []format.Difference {
	var found []format.Difference
	for i, branch := range w.branches {
		differences := c.compare(r, branch, path)
		if len(differences) > 0 && r.kind == "union" {
			place := path + "/" + strconv.Itoa(i)
			differences = []format.Difference{{Kind: "MISSING_UNION_BRANCH", Path: place, Text: fmt.Sprintf("The {reader} schema is missing a type inside a union field at path '%s' in the {writer} schema", place), More: "reader union lacking writer type: " + strings.ToUpper(branch.kind)}}
		}
		found = append(found, differences...)
	}
	return found
}

func twinSymbols(r, w *node, path string) []format.Difference {
	var missing []string
	for _, symbol := range w.symbols {
		if !slices.Contains(r.symbols, symbol) {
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

func (c *twin) fields(r, w *node, path string) []format.Difference {
	written := make(map[string]*field, len(w.fields))
	for _, f := range w.fields {
		written[f.name] = f
	}
	var found []format.Difference
	for i, f := range r.fields {
		from := written[f.name]
		for _, alias := range f.aliases {
			if from == nil {
				from = written[alias]
			}
		}
		place := path + "/" + strconv.Itoa(i)
		switch {
		case from != nil:
			found = append(found, c.compare(f.schema, from.schema, place+"/type")...)
		case f.value == nil:
			found = append(found, format.Difference{Kind: "READER_FIELD_MISSING_DEFAULT_VALUE", Path: place, Text: fmt.Sprintf("The field '%s' at path '%s' in the {reader} schema has no default value and is missing in the {writer} schema", f.name, place), More: f.name})
		}
	}
	return found
}

// named writes a random schema of few records, enums and fixed types that name each other, also in unions of up to maxMembers types.
func named(r *rand.Rand, maxMembers int) string {
	defined := 0
	var schema func(depth int) string
	schema = func(depth int) string {
		switch n := r.IntN(10); {
		case n < 2 && defined > 0:
			return fmt.Sprintf(`"T%d"`, r.IntN(defined))
		case n < 4 || depth == 0:
			return []string{`"int"`, `"long"`, `"string"`, `{"type":"array","items":"int"}`}[r.IntN(4)]
		case n < 6:
			seen, branches := make(map[string]bool), []string{`"null"`}
			for range r.IntN(maxMembers) {
				branch := schema(depth - 1)
				if branch[0] != '[' && !strings.HasPrefix(branch, `{"type":"array"`) && !seen[branch] {
					seen[branch] = true
					branches = append(branches, branch)
				}
			}
			return "[" + strings.Join(branches, ",") + "]"
		case n < 7:
			defined++
			return fmt.Sprintf(`{"type":"enum","name":"T%d","symbols":["A","B%d"]}`, defined-1, r.IntN(3))
		}
		name := defined
		defined++
		b := fmt.Sprintf(`{"type":"record","name":"T%d","aliases":["T%d"],"fields":[`, name, r.IntN(8))
		for i := range 1 + r.IntN(3) {
			if i > 0 {
				b += ","
			}
			b += fmt.Sprintf(`{"name":"f%d","type":%s}`, i, schema(depth-1))
		}
		return b + `]}`
	}
	return schema(4)
}

// Comparisons with a bound and an index give what the plain ones give.
func TestDifferencesLikeTwin(t *testing.T) {
	testrun.NeedsWhole(t)
	r := rand.New(rand.NewPCG(17, 3))
	compared, compatible := 0, 0
	for range 20000 {
		reader, err := Parse(named(r, 6), nil, Options{})
		if err != nil {
			continue
		}
		writer, err := Parse(named(r, 6), nil, Options{})
		if err != nil {
			continue
		}
		if r.IntN(4) == 0 {
			writer = reader
		}
		c := &twin{seen: make(map[[2]*node][]format.Difference)}
		want := c.compare(reader.root, writer.root, "")
		if got := reader.Differences(writer, false); !slices.Equal(got, want) {
			t.Fatalf("reader %s\nwriter %s\ngot  %v\nwant %v", reader.Canonical(), writer.Canonical(), got, want)
		}
		compared++
		if len(want) == 0 {
			compatible++
		}
	}
	if compared < 5000 || compatible < 500 {
		t.Errorf("%d pairs, %d of them compatible, show little", compared, compatible)
	}
}

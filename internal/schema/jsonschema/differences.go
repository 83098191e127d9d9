package jsonschema

import (
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/registry/format"
)

// Differences follows the rules of Confluent's registry: every value that is valid for the writer's schema should be valid for the
// reader's. A lenient comparison assumes that writers send no property that their schema does not name.
func (s *Schema) Differences(writer format.Parsed, lenient bool) []format.Difference {
	found, _ := s.Compare(context.Background(), writer, lenient)
	return found
}

// Compare is Differences, and stops when a context ends.
func (s *Schema) Compare(ctx context.Context, writer format.Parsed, lenient bool) ([]format.Difference, error) {
	steps := format.NewSteps(ctx, maxSteps)
	// A pair that recurs while it is being compared is assumed to be compatible, which ends recursion. If that assumption turns out to be
	// wrong, the comparison is repeated without it.
	all, doomed := make(shapes), make(map[pair]bool)
	for {
		c := &comparison{steps: steps, shapes: all, lenient: lenient, doomed: doomed, seen: make(map[pair][]format.Difference), under: make(map[pair]bool), hoped: make(map[pair]bool), left: maxComparisons}
		found := c.compare(all.of(writer.(*Schema).compiled), all.of(s.compiled), "#/")
		if c.left < 0 {
			return steps.Result([]format.Difference{{Kind: "TOO_COMPLEX", Path: "#/", Text: fmt.Sprintf("The {reader} and the {writer} schema need more than %d comparisons", maxComparisons)}})
		}
		known := len(doomed)
		for p := range c.hoped {
			if len(c.seen[p]) > 0 {
				doomed[p] = true
			}
		}
		if len(doomed) == known || !steps.Take(0) {
			return steps.Result(found)
		}
	}
}

const (
	maxComparisons = 100_000   // pairs of schemas that are compared in one pass
	maxSteps       = 2_000_000 // of all passes together, with the names, values and patterns that are searched
)

// pair are the shapes of a writer and a reader.
type pair [2]*shape

type comparison struct {
	steps   *format.Steps
	shapes  shapes
	lenient bool
	doomed  map[pair]bool // assumed to be compatible in an earlier pass, but found not to be
	seen    map[pair][]format.Difference
	under   map[pair]bool // being compared
	hoped   map[pair]bool // assumed to be compatible, because they recurred while being compared
	left    int
}

// forgiven are the differences that a lenient comparison ignores.
var forgiven = map[string]bool{
	"ADDITIONAL_PROPERTIES_NARROWED": true, "ADDITIONAL_PROPERTIES_REMOVED": true,
	"UNEVALUATED_PROPERTIES_NARROWED": true, "UNEVALUATED_PROPERTIES_REMOVED": true,
	"REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL": true, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL": true,
	"PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL":                 true,
	"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL": true, "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL": true,
}

// list collects differences at a path.
type list struct {
	c     *comparison
	found []format.Difference
}

func (l *list) add(kind, path, text string, args ...any) {
	if (!l.c.lenient || !forgiven[kind]) && l.c.steps.Take(1+len(path)/64) {
		l.found = append(l.found, format.Difference{Kind: kind, Path: path, Text: fmt.Sprintf(text, args...) + fmt.Sprintf(" (path '%s')", path)})
	}
}

func (l *list) addAll(found []format.Difference) { l.found = append(l.found, found...) }

func (c *comparison) compareSchemas(from, to *library.Schema, path string) []format.Difference {
	return c.compare(c.shapes.of(from), c.shapes.of(to), path)
}

// compare returns what keeps instances of one shape from being instances of another.
func (c *comparison) compare(from, to *shape, path string) []format.Difference {
	p := pair{from, to}
	if c.left--; c.left < 0 || !c.steps.Take(1+len(path)/64) {
		return nil
	}
	if c.under[p] {
		c.hoped[p] = true
		if c.doomed[p] {
			return []format.Difference{{Kind: "TYPE_CHANGED", Path: path, Text: "A recursive type of the {reader} schema does not match with the {writer} schema"}}
		}
		return nil
	}
	if found, known := c.seen[p]; known {
		return found[:min(len(found), 1)] // all of them were reported where they were found
	}
	c.under[p] = true
	found := c.differences(from, to, path)
	delete(c.under, p)
	c.seen[p] = found
	return found
}

func (c *comparison) differences(from, to *shape, path string) []format.Difference {
	if !c.steps.Take((len(from.subs) + len(to.subs)) / 8) {
		return nil
	}
	if from.kind != combined && to.kind == combined {
		members := c.shapes.members(to)
		if len(members) == 1 || to.how != allOf {
			for _, member := range members {
				if len(c.compare(from, member, path)) == 0 {
					return nil
				}
			}
		}
	}
	if from.kind == combined && to.kind != combined {
		members := c.shapes.members(from)
		if len(members) == 1 || from.how == allOf {
			for _, member := range members {
				if len(c.compare(member, to, path)) == 0 {
					return nil
				}
			}
		}
	}
	l := &list{c: c}
	switch {
	case from.kind == nothing || to.kind == anything:
	case from.kind != to.kind:
		l.add("TYPE_CHANGED", path, "The type of a field in the {reader} schema does not match with the {writer} schema")
	case to.kind == text:
		c.texts(l, from.s, to.s, path)
	case to.kind == number:
		c.numbers(l, from.s, to.s, path)
	case to.kind == constant:
		if c.identity(*from.s.Const) != c.identity(*to.s.Const) {
			l.add("ENUM_ARRAY_CHANGED", below(path, "const"), "The constant of the {reader} schema is another one than that of the {writer} schema")
		}
	case to.kind == enum:
		values := make(map[string]bool, len(to.s.Enum.Values))
		for _, v := range to.s.Enum.Values {
			values[c.identity(v)] = true
		}
		for _, v := range from.s.Enum.Values {
			if !values[c.identity(v)] {
				l.add("ENUM_ARRAY_NARROWED", below(path, "enum"), "The {reader} schema lacks the value %v, which the {writer} schema allows", v)
				break
			}
		}
	case to.kind == not:
		if len(c.compareSchemas(to.s.Not, from.s.Not, below(path, "not"))) > 0 {
			l.add("NOT_TYPE_EXTENDED", below(path, "not"), "The {reader} schema rules out more than the {writer} schema")
		}
	case to.kind == combined:
		c.combinations(l, from, to, path)
	case to.kind == object:
		c.objects(l, from.s, to.s, path)
	case to.kind == array:
		c.arrays(l, from.s, to.s, path)
	}
	return l.found
}

func below(path, word string) string { return strings.TrimSuffix(path, "/") + "/" + word }

// identity is the same text for equal values.
func (c *comparison) identity(v any) string {
	if !c.steps.Take(1) {
		return ""
	}
	text, err := json.Marshal(plain(v))
	if err != nil {
		text = fmt.Append(nil, v) // the compiler takes no such value
	}
	c.steps.Take(len(text) / 64)
	return string(text)
}

// plain makes values comparable: 1.0 is 1.
func plain(v any) any {
	switch v := v.(type) {
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = plain(v[i])
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for key := range v {
			out[key] = plain(v[key])
		}
		return out
	case nil, bool, string:
		return v
	}
	if r, ok := new(big.Rat).SetString(fmt.Sprint(v)); ok {
		return "number " + r.RatString()
	}
	return v
}

// bound compares a limit: a reader that has none, or a wider one, takes what the writer's allows.
func bound(l *list, word string, from, to *int, upper bool, path string) {
	name := limitName(word)
	switch {
	case to == nil || from != nil && (upper && *to >= *from || !upper && *to <= *from):
	case from == nil:
		l.add(name+"_ADDED", below(path, word), "The {reader} schema has a %s, and the {writer} schema has none", word)
	default:
		l.add(name+map[bool]string{true: "_DECREASED", false: "_INCREASED"}[upper], below(path, word), "The %s of the {reader} schema is narrower than that of the {writer} schema", word)
	}
}

// limitName is MAX_LENGTH for maxLength.
func limitName(word string) string {
	var b strings.Builder
	for _, r := range word {
		if r >= 'A' && r <= 'Z' {
			b.WriteByte('_')
		}
		b.WriteRune(r)
	}
	return strings.ToUpper(b.String())
}

func (c *comparison) texts(l *list, from, to *library.Schema, path string) {
	bound(l, "maxLength", from.MaxLength, to.MaxLength, true, path)
	bound(l, "minLength", from.MinLength, to.MinLength, false, path)
	switch {
	case to.Pattern == nil || from.Pattern != nil && from.Pattern.String() == to.Pattern.String():
	case from.Pattern == nil:
		l.add("PATTERN_ADDED", below(path, "pattern"), "The {reader} schema has a pattern, and the {writer} schema has none")
	default:
		l.add("PATTERN_CHANGED", below(path, "pattern"), "The pattern of the {reader} schema is another one than that of the {writer} schema")
	}
}

func (c *comparison) numbers(l *list, from, to *library.Schema, path string) {
	for _, limit := range []struct {
		word     string
		from, to *big.Rat
		upper    bool
	}{
		{"maximum", from.Maximum, to.Maximum, true}, {"minimum", from.Minimum, to.Minimum, false},
		{"exclusiveMaximum", from.ExclusiveMaximum, to.ExclusiveMaximum, true}, {"exclusiveMinimum", from.ExclusiveMinimum, to.ExclusiveMinimum, false},
	} {
		switch {
		case limit.to == nil:
		case limit.from == nil:
			l.add(limitName(limit.word)+"_ADDED", below(path, limit.word), "The {reader} schema has a %s, and the {writer} schema has none", limit.word)
		case limit.upper && limit.to.Cmp(limit.from) < 0:
			l.add(limitName(limit.word)+"_DECREASED", below(path, limit.word), "The %s of the {reader} schema is narrower than that of the {writer} schema", limit.word)
		case !limit.upper && limit.to.Cmp(limit.from) > 0:
			l.add(limitName(limit.word)+"_INCREASED", below(path, limit.word), "The %s of the {reader} schema is narrower than that of the {writer} schema", limit.word)
		}
	}
	if to.MultipleOf != nil {
		switch {
		case from.MultipleOf == nil:
			l.add("MULTIPLE_OF_ADDED", below(path, "multipleOf"), "The {reader} schema has a multipleOf, and the {writer} schema has none")
		case !new(big.Rat).Quo(from.MultipleOf, to.MultipleOf).IsInt():
			l.add("MULTIPLE_OF_CHANGED", below(path, "multipleOf"), "The multipleOf of the {writer} schema is no multiple of that of the {reader} schema")
		}
	}
	if integer(to) && !integer(from) {
		l.add("TYPE_NARROWED", path, "The {reader} schema wants whole numbers, the {writer} schema any")
	}
}

// combinations wants each alternative of the writer to have one of the reader for itself.
func (c *comparison) combinations(l *list, from, to *shape, path string) {
	olds, news := c.shapes.members(from), c.shapes.members(to)
	single := func(members []*shape) bool { return len(members) == 1 }
	switch {
	case from.how == to.how, to.how == anyOf, single(olds) && (single(news) || to.how == oneOf), single(news) && from.how == allOf:
	default:
		l.add("COMBINED_TYPE_CHANGED", path, "The {reader} schema has %s where the {writer} schema has %s", to.how, from.how)
		return
	}
	switch {
	case len(olds) < len(news) && to.how == allOf:
		l.add("PRODUCT_TYPE_EXTENDED", path, "The {reader} schema has more schemas in allOf than the {writer} schema")
	case len(olds) > len(news) && from.how != allOf:
		l.add("SUM_TYPE_NARROWED", path, "The {reader} schema has fewer alternatives than the {writer} schema")
	}
	fits := make([][]int, len(olds)) // the paths of those that take what an old one allows
	for i, old := range olds {
		for j, one := range news {
			if c.left < 0 || !c.steps.Take(0) {
				return
			}
			if len(c.compare(old, one, below(path, from.how.String()+"/"+strconv.Itoa(i)))) == 0 {
				fits[i] = append(fits[i], j)
			}
		}
	}
	if matched(fits, len(news)) < min(len(olds), len(news)) {
		l.add("COMBINED_TYPE_SUBSCHEMAS_CHANGED", path, "A schema of %s in the {writer} schema has no match in the {reader} schema", from.how)
	}
}

// matched returns how many of the left can have a partner of their own on the right, by augmenting paths.
func matched(fits [][]int, right int) int {
	partner := make([]int, right)
	for j := range partner {
		partner[j] = -1
	}
	count := 0
	for i := range fits {
		tried := make([]bool, right)
		var find func(i int) bool
		find = func(i int) bool {
			for _, j := range fits[i] {
				if tried[j] {
					continue
				}
				tried[j] = true
				if partner[j] < 0 || find(partner[j]) {
					partner[j] = i
					return true
				}
			}
			return false
		}
		if find(i) {
			count++
		}
	}
	return count
}

package validate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// The library resolves a JSON Schema's drafts and references, and checks formats. Its evaluation does not suit a broker: it needs the record
// as maps and slices, cannot be stopped, and quotes values in its errors. So its result is translated into jsonParts, for jsonEvaluator.

// jsonPart is a schema or a subschema, in one form for all drafts. A group of keywords is nil if the part has none of them.
type jsonPart struct {
	never      bool // it is the schema false
	types      jsonTypes
	typeReason string
	choices    []*choice // const and enum

	object *objectRules
	array  *arrayRules
	text   *stringRules
	number *numberRules
	logic  *logicRules
}

// jsonTypes is a set of the types of JSON Schema. The empty set allows all.
type jsonTypes uint8

const (
	typeNull jsonTypes = 1 << iota
	typeBoolean
	typeString
	typeArray
	typeObject
	typeNumber
	typeInteger
	typeDigits // the integer of draft 4, which 1.0 is not
)

var typesByName = map[string]jsonTypes{
	"null": typeNull, "boolean": typeBoolean, "string": typeString, "array": typeArray, "object": typeObject, "number": typeNumber,
	"integer": typeInteger,
}

// choice is the values that const or enum allows.
type choice struct {
	strings map[string]bool
	others  []*document
	reason  string
}

// sizeRange bounds the characters of a string, or the children of an array or an object.
type sizeRange struct {
	min, max        int
	tooFew, tooMany string
}

type objectRules struct {
	size       sizeRange
	properties map[string]property
	required   []string
	patterns   []patternProperty
	dependents []dependent

	additional, unevaluated, names *jsonPart
}

// property is a name that the schema has in properties, in required, or in both.
type property struct {
	part     *jsonPart
	required bool
}

type patternProperty struct {
	pattern *pattern
	part    *jsonPart
}

// dependent is what an object must satisfy if it has a member.
type dependent struct {
	name     string
	required []string
	part     *jsonPart
}

type arrayRules struct {
	size, contained sizeRange
	unique          bool
	prefix          []*jsonPart

	rest, contains, unevaluated *jsonPart
	containsEvaluates           bool // since draft 2020-12
}

type stringRules struct {
	size         sizeRange
	pattern      *pattern
	format       *library.Format
	formatReason string
}

type numberRules struct {
	bounds         []bound
	multipleOf     *big.Rat
	multipleReason string
}

// bound refuses the numbers that compare to it as side does, and itself if it is exclusive.
type bound struct {
	exact     *big.Rat
	nearest   float64
	side      int
	exclusive bool
	reason    string
}

// logicRules apply other parts to the same value. References are among all.
type logicRules struct {
	all, any, one              []*jsonPart
	not, when, then, otherwise *jsonPart
}

var errDynamic = errors.New("its $dynamicRef or $recursiveRef has several possible targets, which a contract does not support")

type jsonCompiler struct {
	parts    map[*library.Schema]*jsonPart
	patterns map[string]*pattern
	// anchors counts the declarations of each $dynamicAnchor, and under "" those of $recursiveAnchor.
	anchors map[string]int
	err     error
}

func compileJSON(text string, references []format.Source) (_ *jsonPart, expansion int64, _ error) {
	root, expansion, err := jsonschema.Compile(text, references)
	if err != nil {
		return nil, 0, err
	}
	c := jsonCompiler{parts: map[*library.Schema]*jsonPart{}, patterns: map[string]*pattern{}, anchors: map[string]int{}}
	for _, source := range append([]format.Source{{Text: text}}, references...) {
		if tree, err := format.ParseJSON(source.Text); err == nil {
			c.countAnchors(tree)
		}
	}
	part := c.part(root)
	return part, expansion, c.err
}

func (c *jsonCompiler) countAnchors(n *format.Node) {
	if name := n.Get("$dynamicAnchor"); name != nil && name.Kind == format.String {
		c.anchors[name.Text]++
	}
	if flag := n.Get("$recursiveAnchor"); flag != nil && flag.Text == "true" {
		c.anchors[""]++
	}
	for _, item := range n.Items {
		c.countAnchors(item)
	}
}

func (c *jsonCompiler) part(s *library.Schema) *jsonPart {
	if s == nil || c.parts[s] != nil {
		return c.parts[s]
	}
	p := new(jsonPart)
	c.parts[s] = p
	switch {
	case s.Bool != nil:
		p.never = !*s.Bool
		return p
	case s.Ref != nil && s.DraftVersion < 2019: // these drafts ignore the keywords beside a $ref
		p.logic = &logicRules{all: []*jsonPart{c.part(s.Ref)}}
		return p
	}
	if s.Types != nil {
		for _, name := range s.Types.ToStrings() {
			p.types |= typesByName[name]
		}
		if s.DraftVersion == 4 && p.types&typeInteger != 0 {
			p.types ^= typeInteger | typeDigits
		}
		p.typeReason = "it is not of the type " + strings.Join(s.Types.ToStrings(), " or ")
	}
	if s.Const != nil {
		p.choices = append(p.choices, c.choice([]any{*s.Const}, "it differs from the schema's const"))
	}
	if s.Enum != nil {
		p.choices = append(p.choices, c.choice(s.Enum.Values, "it is none of the values of the enum"))
	}
	p.object, p.array, p.text, p.number, p.logic = c.object(s), c.array(s), c.text(s), numberRulesOf(s), c.logic(s)
	return p
}

func (c *jsonCompiler) each(schemas []*library.Schema) (parts []*jsonPart) {
	for _, s := range schemas {
		parts = append(parts, c.part(s))
	}
	return parts
}

// partOrBool translates a keyword that the library keeps as nil, a boolean or a schema.
func (c *jsonCompiler) partOrBool(keyword any) *jsonPart {
	switch keyword := keyword.(type) {
	case bool:
		return &jsonPart{never: !keyword}
	case *library.Schema:
		return c.part(keyword)
	}
	return nil
}

func (c *jsonCompiler) choice(values []any, reason string) *choice {
	made := &choice{strings: map[string]bool{}, reason: reason}
	for _, value := range values {
		if text, is := value.(string); is {
			made.strings[text] = true
			continue
		}
		text, err := json.Marshal(value)
		constant := new(document)
		if problem := constant.parse(text, new(work.Account)); problem != "" {
			c.err = cmp.Or(c.err, err, errors.New("a const or an enum cannot be used: "+problem))
		}
		made.others = append(made.others, constant)
	}
	return made
}

func sizeRangeOf(least, most *int, unit string) sizeRange {
	r := sizeRange{max: math.MaxInt}
	if least != nil {
		r.min, r.tooFew = *least, fmt.Sprintf("it has fewer %s than the minimum of %d", unit, *least)
	}
	if most != nil {
		r.max, r.tooMany = *most, fmt.Sprintf("it has more %s than the maximum of %d", unit, *most)
	}
	return r
}

func (r *sizeRange) unbounded() bool { return r.min == 0 && r.max == math.MaxInt }

func (c *jsonCompiler) object(s *library.Schema) *objectRules {
	r := &objectRules{
		size: sizeRangeOf(s.MinProperties, s.MaxProperties, "members"), required: s.Required,
		additional: c.partOrBool(s.AdditionalProperties), unevaluated: c.part(s.UnevaluatedProperties), names: c.part(s.PropertyNames),
		properties: make(map[string]property, len(s.Properties)),
	}
	for name, schema := range s.Properties {
		r.properties[name] = property{part: c.part(schema)}
	}
	for _, name := range s.Required {
		r.properties[name] = property{part: r.properties[name].part, required: true}
	}
	byText := func(a, b library.Regexp) int { return strings.Compare(a.String(), b.String()) }
	for _, re := range slices.SortedFunc(maps.Keys(s.PatternProperties), byText) {
		r.patterns = append(r.patterns, patternProperty{c.pattern(re), c.part(s.PatternProperties[re])})
	}
	for name, dependency := range s.Dependencies {
		required, _ := dependency.([]string)
		r.dependents = append(r.dependents, dependent{name, required, c.partOrBool(dependency)})
	}
	for name, required := range s.DependentRequired {
		r.dependents = append(r.dependents, dependent{name: name, required: required})
	}
	for name, schema := range s.DependentSchemas {
		r.dependents = append(r.dependents, dependent{name: name, part: c.part(schema)})
	}
	slices.SortStableFunc(r.dependents, func(a, b dependent) int { return strings.Compare(a.name, b.name) })
	if r.size.unbounded() && len(r.properties)+len(r.patterns)+len(r.dependents) == 0 && cmp.Or(r.additional, r.unevaluated, r.names) == nil {
		return nil
	}
	return r
}

func (c *jsonCompiler) array(s *library.Schema) *arrayRules {
	r := &arrayRules{
		size: sizeRangeOf(s.MinItems, s.MaxItems, "items"), unique: s.UniqueItems, prefix: c.each(s.PrefixItems),
		rest: cmp.Or(c.part(s.Items2020), c.partOrBool(s.Items)), unevaluated: c.part(s.UnevaluatedItems),
		contains: c.part(s.Contains), containsEvaluates: s.DraftVersion >= 2020,
	}
	if prefix, is := s.Items.([]*library.Schema); is {
		r.prefix, r.rest = c.each(prefix), c.partOrBool(s.AdditionalItems)
	}
	if r.contains != nil {
		r.contained = sizeRangeOf(cmp.Or(s.MinContains, new(1)), s.MaxContains, `items that match "contains"`)
	}
	if r.size.unbounded() && !r.unique && r.prefix == nil && cmp.Or(r.rest, r.unevaluated, r.contains) == nil {
		return nil
	}
	return r
}

func (c *jsonCompiler) text(s *library.Schema) *stringRules {
	r := &stringRules{size: sizeRangeOf(s.MinLength, s.MaxLength, "characters"), format: s.Format}
	if s.Pattern != nil {
		r.pattern = c.pattern(s.Pattern)
	}
	if s.Format != nil {
		r.formatReason = "it is not in the format " + s.Format.Name
		if s.Format.Name == regexFormat { // the library's function would keep the whole compiler alive
			r.format = &library.Format{Name: regexFormat}
		}
	}
	if r.size.unbounded() && r.pattern == nil && r.format == nil {
		return nil
	}
	return r
}

func (c *jsonCompiler) pattern(re library.Regexp) *pattern {
	if c.patterns[re.String()] == nil {
		p, err := compilePattern(re.String())
		c.patterns[re.String()], c.err = p, cmp.Or(c.err, err)
	}
	return c.patterns[re.String()]
}

func numberRulesOf(s *library.Schema) *numberRules {
	r := &numberRules{multipleOf: s.MultipleOf}
	for _, b := range []bound{
		{exact: s.Minimum, side: -1, reason: "it is below the minimum of "},
		{exact: s.Maximum, side: +1, reason: "it is above the maximum of "},
		{exact: s.ExclusiveMinimum, side: -1, exclusive: true, reason: "it is not above "},
		{exact: s.ExclusiveMaximum, side: +1, exclusive: true, reason: "it is not below "},
	} {
		if b.exact != nil {
			b.nearest, _ = b.exact.Float64()
			b.reason += decimalText(b.exact)
			r.bounds = append(r.bounds, b)
		}
	}
	if r.multipleOf != nil {
		r.multipleReason = "it is not a multiple of " + decimalText(r.multipleOf)
	} else if r.bounds == nil {
		return nil
	}
	return r
}

func decimalText(n *big.Rat) string {
	digits, _ := n.FloatPrec()
	return shortened(n.FloatString(digits))
}

func (c *jsonCompiler) logic(s *library.Schema) *logicRules {
	references := []*library.Schema{s.Ref, s.RecursiveRef}
	if s.RecursiveRef != nil && s.RecursiveRef.RecursiveAnchor && c.anchors[""] != 1 {
		c.err = errDynamic
	}
	if d := s.DynamicRef; d != nil {
		if d.Anchor != "" && d.Ref.DynamicAnchor == d.Anchor && c.anchors[d.Anchor] != 1 {
			c.err = errDynamic
		}
		references = append(references, d.Ref)
	}
	references = slices.DeleteFunc(references, func(target *library.Schema) bool { return target == nil })
	r := &logicRules{
		all: c.each(append(references, s.AllOf...)), any: c.each(s.AnyOf), one: c.each(s.OneOf),
		not: c.part(s.Not), when: c.part(s.If), then: c.part(s.Then), otherwise: c.part(s.Else),
	}
	if len(r.all)+len(r.any)+len(r.one) == 0 && r.not == nil && r.when == nil {
		return nil
	}
	return r
}

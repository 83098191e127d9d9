package jsonschema

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

func parse(t testing.TB, text string, references ...format.Source) *Schema {
	t.Helper()
	s, err := Parse(text, references)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func TestTextsAsPeopleSaveThem(t *testing.T) {
	s := parse(t, "\ufeff{\r\n  // a person\r\n  \"type\": \"object\",\r\n  \"id\": 7,\r\n  \"properties\": {\"b\": {\"type\": \"integer\", \"maximum\": 1.50}, \"a\": {}}\r\n}\r\n")
	if want := `{"type":"object","id":7,"properties":{"b":{"type":"integer","maximum":1.50},"a":{}}}`; s.Canonical() != want {
		t.Errorf("canonical %s, want %s", s.Canonical(), want)
	}
	if want := `{"id":7,"properties":{"a":{},"b":{"maximum":1.50,"type":"integer"}},"type":"object"}`; s.Normal() != want {
		t.Errorf("normal %s, want %s", s.Normal(), want)
	}
	for text, want := range map[string]string{
		"{\n\"type\": \"object\",\n\"properties\": {\"a\": {\n\"type\": \"String\"}}}": "line 4: ",
		"{\n\"type\": \"object\",\n\"required\": \"a\"}":                               "line 3: ",
		`{"$ref": "other.json"}`:                                                       "other.json is none of the schema's references",
		`{"$ref": "http://a.b/c.json"}`:                                                "http://a.b/c.json is none of the schema's references",
		`{"pattern": "(?=x)"}`:                                                         "(?=x)",
		`[]`:                                                                           "a JSON Schema is an object",
	} {
		if _, err := Parse(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %s", text, err, want)
		}
	}
	parse(t, `{"$schema":"http://json-schema.org/schema#","type":"string"}`)
}

func TestReferences(t *testing.T) {
	street := format.Source{Name: "street.json", Text: `{"type":"object","properties":{"no":{"type":"integer"}}}`}
	for _, text := range []string{
		`{"properties":{"street":{"$ref":"street.json"}}}`,
		`{"$id":"http://example.com/user.json","properties":{"street":{"$ref":"street.json"}}}`,
		`{"$id":"http://example.com/user.json","properties":{"street":{"$ref":"street.json#"}}}`,
	} {
		s := parse(t, text, street)
		if s.Validate(map[string]any{"street": map[string]any{"no": "x"}}) == nil || s.Validate(map[string]any{"street": map[string]any{"no": json.Number("1")}}) != nil {
			t.Errorf("%s does not look at its reference", text)
		}
	}
}

func TestDifferences(t *testing.T) {
	object := func(properties, more string) string {
		return `{"type":"object","properties":{` + properties + `}` + more + `}`
	}
	const closed = `,"additionalProperties":false`
	for _, c := range []struct{ writer, reader, kind string }{
		{object(`"a":{"type":"string"}`, ""), object(`"a":{"type":"string"},"b":{"type":"string"}`, ""), "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
		{object(`"a":{"type":"string"}`, closed), object(`"a":{"type":"string"},"b":{"type":"string"}`, closed), ""},
		{object(`"a":{"type":"string"}`, closed), object(`"a":{"type":"string"},"b":{"type":"string"}`, closed+`,"required":["b"]`), "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"},
		{object(`"a":{"type":"string"},"b":{}`, closed), object(`"a":{"type":"string"}`, closed), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{object(`"a":{"type":"string"},"b":{}`, ""), object(`"a":{"type":"string"}`, ""), ""},
		{object("", `,"additionalProperties":{"type":"string"}`), object(`"b":{"type":"integer"}`, `,"additionalProperties":{"type":"string"}`), "TYPE_CHANGED"},
		{object("", closed), object("", ""), ""},
		{object("", ""), object("", closed), "ADDITIONAL_PROPERTIES_REMOVED"},
		{`{"type":"integer"}`, `{"type":"number"}`, ""},
		{`{"type":"number"}`, `{"type":"integer"}`, "TYPE_NARROWED"},
		{`{"type":"number","multipleOf":10}`, `{"type":"number","multipleOf":5}`, ""},
		{`{"type":"number","multipleOf":5}`, `{"type":"number","multipleOf":10}`, "MULTIPLE_OF_CHANGED"},
		{`{"type":"string","maxLength":5}`, `{"type":"string","maxLength":4}`, "MAX_LENGTH_DECREASED"},
		{`{"type":"string"}`, `{"type":["null","string"]}`, ""},
		{`{"type":["null","string"]}`, `{"type":"string"}`, "TYPE_CHANGED"},
		{`{"enum":["a"]}`, `{"enum":["a","b"]}`, ""},
		{`{"enum":["a","b"]}`, `{"enum":["a"]}`, "ENUM_ARRAY_NARROWED"},
		{`{"oneOf":[{"type":"string"},{"type":"null"}]}`, `{"oneOf":[{"type":"null"},{"type":"string"},{"type":"integer"}]}`, ""},
		{`{"oneOf":[{"type":"string"},{"type":"null"}]}`, `{"oneOf":[{"type":"string"}]}`, "SUM_TYPE_NARROWED"},
		{`{"$ref":"#/definitions/n","definitions":{"n":{"type":"object","properties":{"next":{"$ref":"#/definitions/n"},"v":{"type":"integer"}}}}}`,
			`{"$ref":"#/definitions/n","definitions":{"n":{"type":"object","properties":{"next":{"$ref":"#/definitions/n"},"v":{"type":"string"}}}}}`, "TYPE_CHANGED"},
		{`{"$ref":"#/definitions/n","definitions":{"n":{"type":"object","properties":{"next":{"$ref":"#/definitions/n"}}}}}`,
			`{"$ref":"#/definitions/m","definitions":{"m":{"type":"object","properties":{"next":{"$ref":"#/definitions/m"}}}}}`, ""},
		{`{"type":"array","items":{"type":"integer"}}`, `{"type":"array","items":{"type":"string"}}`, "TYPE_CHANGED"},
		{`{"type":"array","items":[{"type":"integer"}],"additionalItems":false}`, `{"type":"array","items":[{"type":"integer"},{"type":"string"}],"additionalItems":false}`, ""},
		{`{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"array","prefixItems":[{"type":"integer"}]}`, `{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"array","prefixItems":[{"type":"integer"},{"type":"string"}]}`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"},
	} {
		found := parse(t, c.reader).Differences(parse(t, c.writer), false)
		if c.kind == "" && len(found) > 0 || c.kind != "" && (len(found) == 0 || found[0].Kind != c.kind) {
			t.Errorf("writer %s\nreader %s\nfound %v, want %s", c.writer, c.reader, found, c.kind)
		}
	}
	open := parse(t, object(`"a":{"type":"string"},"b":{"type":"string"}`, ""))
	if found := open.Differences(parse(t, object(`"a":{"type":"string"}`, "")), true); len(found) > 0 {
		t.Errorf("a lenient judge finds %v", found)
	}
}

// generated writes a random schema over few names and values.
func generated(r *rand.Rand, depth int) string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	if depth > 0 {
		switch r.IntN(8) {
		case 0, 1, 2, 3:
			b := `{"type":"object","properties":{`
			required := ""
			for i, name := range []string{"a", "b", "c"}[:r.IntN(4)] {
				if i > 0 {
					b += ","
				}
				b += `"` + name + `":` + generated(r, depth-1)
				if r.IntN(4) == 0 {
					required += `,"` + name + `"`
				}
			}
			return b + `}` + pick("", "", `,"additionalProperties":false`, `,"additionalProperties":false`, `,"additionalProperties":`+generated(r, 0), `,"minProperties":1`, `,"patternProperties":{"^b":`+generated(r, 0)+`}`) +
				`,"required":[` + strings.TrimPrefix(required, ",") + `]}`
		case 4:
			return `{"type":"array","items":` + generated(r, depth-1) + pick("", `,"maxItems":2`, `,"uniqueItems":true`) + `}`
		case 5:
			return `{"` + pick("anyOf", "oneOf", "allOf") + `":[` + generated(r, depth-1) + `,` + generated(r, 0) + `]}`
		case 6:
			return `{"not":` + generated(r, 0) + `}`
		}
	}
	return pick(`{"type":"string"}`, `{"type":"string"}`, `{"type":"string","maxLength":2}`, `{"type":"string","minLength":1}`, `{"type":"integer"}`, `{"type":"number"}`, `{"type":"integer","minimum":1}`,
		`{"enum":["x",1]}`, `{"const":"x"}`, `{"type":["string","null"]}`, `{}`, `true`, `{"type":"boolean"}`)
}

// instance makes a random value over the same names.
func instance(r *rand.Rand, depth int) any {
	if depth > 0 && r.IntN(3) > 0 {
		if r.IntN(4) == 0 {
			items := make([]any, r.IntN(4))
			for i := range items {
				items[i] = instance(r, depth-1)
			}
			return items
		}
		object := make(map[string]any)
		for _, name := range []string{"a", "b", "c", "d"} {
			if r.IntN(2) == 0 {
				object[name] = instance(r, depth-1)
			}
		}
		return object
	}
	return []any{"x", "", "long", json.Number("0"), json.Number("1"), json.Number("1.5"), nil, true}[r.IntN(8)]
}

// A reader that gets along with a writer takes every instance of the writer's schema. Two of Confluent's rules promise
// more than they hold, and are left out: oneOf with alternatives that overlap, and properties with a default.
func TestNoInstanceIsLostAtRandom(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	r := rand.New(rand.NewPCG(17, 2))
	compatible, tried := 0, 0
	for range 2000 {
		texts := [2]string{generated(r, 2), generated(r, 2)}
		if r.IntN(2) == 0 { // a small change
			texts[1] = strings.Replace(texts[0], `:{"type":"string"}`, ":"+generated(r, 0), 1)
		}
		writer, reader := parse(t, texts[0]), parse(t, texts[1])
		if strings.Contains(texts[1], "oneOf") || len(reader.Differences(writer, false)) > 0 {
			continue
		}
		compatible++
		for range 30 {
			v := instance(r, 2)
			if writer.Validate(v) != nil {
				continue
			}
			tried++
			if err := reader.Validate(v); err != nil {
				text, _ := json.Marshal(v)
				t.Fatalf("writer %s\nreader %s\ndo not get along at %s: %v", texts[0], texts[1], text, err)
			}
		}
	}
	if compatible < 100 || tried < 300 {
		t.Errorf("%d pairs with %d instances show little", compatible, tried)
	}
}

func TestManyAlternativesEnd(t *testing.T) {
	testrun.Sequential(t)
	var b strings.Builder
	for i := range 400 {
		fmt.Fprintf(&b, `{"const":%d},`, i)
	}
	text := `{"anyOf":[` + b.String() + `{"type":"null"}]}`
	if found := parse(t, text).Differences(parse(t, `{"anyOf":[`+b.String()+`{"type":"string"}]}`), false); len(found) != 1 || found[0].Kind != "TOO_COMPLEX" {
		t.Errorf("found %.200v", found)
	}
}

func repeated(n int, one string) string {
	var b strings.Builder
	for i := range n {
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, one, i)
	}
	return b.String()
}

// What the compiler would take minutes for is refused before; what it takes seconds for is not.
func TestTooLargeToCompile(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	nested := strings.Repeat(`{"anyOf":[`, 400) + `{"type":"null"}` + strings.Repeat(`]}`, 400)
	for name, c := range map[string]struct{ text, want string }{
		"nested":            {`{"anyOf":[` + strings.Repeat(nested+",", 100) + nested + `]}`, "too large to be compiled"},
		"many properties":   {`{"properties":{` + repeated(60_000, `"p%d":{}`) + `}}`, "too large to be compiled"},
		"a long name":       {`{"properties":{"` + strings.Repeat("x", 1<<20) + `":{"properties":{` + repeated(5000, `"p%d":{}`) + `}}}}`, "too large to be compiled"},
		"refs to elsewhere": {`{"x":{` + repeated(8000, `"p%d":{}`) + `},"properties":{` + repeated(8000, `"p%[1]d":{"$ref":"#/x/p%[1]d"}`) + `}}`, "too large to be compiled"},
		"long numbers":      {`{"enum":[1e900000]}`, "the exponent of 1e900000 is larger than 1000"},
	} {
		if _, err := Parse(c.text, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %.200v, want %s", name, err, c.want)
		}
	}
	parse(t, `{"properties":{`+repeated(3000, `"p%d":{"type":"string"}`)+`}}`)
	parse(t, nested)
}

// A comparison takes steps that grow with the number of properties, required names and values: with its square they would not suffice.
func TestLargeSchemasAreCompared(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	required, values := repeated(4000, `"p%d"`), repeated(100_000, `"v%d"`)
	s := parse(t, `{"type":"object","properties":{`+repeated(4000, `"p%d":{"type":"string"}`)+`,"e":{"enum":[`+values+`]}},"required":[`+required+`]}`)
	if found := s.Differences(parse(t, s.Canonical()), false); len(found) > 0 {
		t.Errorf("found %.200v", found)
	}
}

func TestComparisonsEnd(t *testing.T) {
	patterns := parse(t, `{"type":"object","properties":{`+repeated(2000, `"p%d":{}`)+`},"patternProperties":{`+repeated(1000, `"q%d":{}`)+`}}`)
	if found := patterns.Differences(patterns, false); len(found) != 1 || found[0].Kind != "TOO_COMPLEX" {
		t.Errorf("found %.200v", found)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := patterns.Compare(ctx, patterns, false); !errors.Is(err, context.Canceled) {
		t.Errorf("after the client has left: %v", err)
	}
}

// Values have one identity when they are equal, as a comparison of their parts finds.
func TestIdentityAtRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(17, 4))
	c := &comparison{steps: format.NewSteps(t.Context(), 1<<40)}
	equal := 0
	for range 20000 {
		a, b := instance(r, 1), instance(r, 1)
		want := reflect.DeepEqual(plain(a), plain(b))
		if got := c.identity(a) == c.identity(b); got != want {
			t.Fatalf("%v and %v: %t, want %t", a, b, got, want)
		}
		if want {
			equal++
		}
	}
	if equal < 200 {
		t.Errorf("%d equal pairs show little", equal)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"type":"object","properties":{"a":{"$ref":"#"}},"additionalProperties":false}`)
	f.Add(`{"$schema":"https://json-schema.org/draft/2020-12/schema","prefixItems":[{}],"items":false}`)
	f.Add(`{"allOf":[{"$ref":"#/definitions/x"}],"definitions":{"x":{"not":{"$ref":"#/definitions/x"}}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text, nil)
		if err != nil {
			return
		}
		s.Differences(s, false)
		for _, text := range []string{s.Canonical(), s.Normal()} {
			if _, err := Parse(text, nil); err != nil {
				t.Fatalf("%s is not read again: %v", text, err)
			}
		}
	})
}

// Programs may compare schemas, so this must compile.
var _ map[Schema]bool

package validate

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// FuzzAvro checks that a valid record is one whole value, and that no shorter or longer one is valid too.
func FuzzAvro(f *testing.F) {
	for _, c := range avroCases {
		f.Add(avroOrder, c[0])
	}
	f.Fuzz(func(t *testing.T, schema, payload string) {
		s, err := Compile(format.Avro, schema, nil)
		if err != nil || s.avro.kind == avroRaw || verdict(s, payload) != "" {
			return
		}
		parsed, _ := avro.Parse(schema, nil, avro.Options{})
		var c avro.Cursor
		c.Reset([]byte(payload))
		if c.Skip(parsed.Root()); c.Finish() != nil {
			t.Errorf("a valid record cannot be read: %v", c.Finish())
		}
		if verdict(s, payload+"\x00") == "" || payload != "" && verdict(s, payload[:len(payload)-1]) == "" {
			t.Error("the record stays valid with another length")
		}
	})
}

// FuzzProtobuf compares the verdict with that of Protobuf's library.
func FuzzProtobuf(f *testing.F) {
	for _, c := range protobufCases {
		f.Add(strings.TrimPrefix(c[0], "\x00"))
	}
	s := compiled(f, format.Protobuf, protobufOrder, protobufLegacy)
	f.Fuzz(func(t *testing.T, payload string) {
		verdict(s, payload) // with any message index
		unmarshal := func() (err error) {
			defer protobuf.FailOnPanic(&err)
			return proto.UnmarshalOptions{RecursionLimit: maxMessageDepth}.Unmarshal([]byte(payload), dynamicpb.NewMessage(s.protobuf.first.Descriptor))
		}
		if got, want := verdict(s, "\x00"+payload), unmarshal(); (got == "") != (want == nil) {
			t.Errorf("the verdict is %q, and the library's %v", got, want)
		}
	})
}

// FuzzJSON compares the verdict with that of the library that compiles the schemas.
func FuzzJSON(f *testing.F) {
	for _, c := range jsonCases {
		f.Add(jsonOrder, c[0])
	}
	const draft = `{"$schema":"https://json-schema.org/draft/2020-12/schema",`
	for _, schema := range []string{
		draft + `"anyOf":[{"properties":{"a":true}},{"patternProperties":{"^b":{"type":"array"}}}],"unevaluatedProperties":false}`,
		draft + `"prefixItems":[{"exclusiveMinimum":0}],"contains":{"type":"string"},"maxContains":1,"unevaluatedItems":{"type":"null"}}`,
		draft + `"dependentRequired":{"a":["b"]},"dependentSchemas":{"b":{"minProperties":3}},"propertyNames":{"maxLength":1}}`,
		`{"if":{"type":"array"},"then":{"items":[{"const":1}],"additionalItems":false},"else":{"not":{"dependencies":{"a":["c"]}}}}`,
	} {
		for _, text := range []string{`{"a":1,"b":[]}`, `{"a":1,"b":2,"c":3}`, `{"aa":1}`, `[1]`, `[1,"x",null]`, `[1,"x","y"]`, `[0,"x"]`, `[1,"x",2]`} {
			f.Add(schema, text)
		}
	}
	f.Fuzz(func(t *testing.T, schema, text string) {
		references := []format.Source{jsonItem}
		s, err := Compile(format.JSON, schema, references)
		if err != nil {
			return
		}
		found, err := new(Validator).Validate(s, Value{Payload: []byte(text)}, ample)
		if err != nil || found != nil && (found.Reason == reasonTooDeep || strings.Contains(found.Reason, "nested")) {
			return
		}
		if !json.Valid([]byte(text)) || !utf8.ValidString(text) {
			if found == nil {
				t.Error("a text that is not JSON is valid")
			}
			return
		}
		// The library departs from the specification: it takes 1.0 for an integer in draft 4, and applies a const beside a $ref in all drafts.
		if tree, _ := format.ParseJSON(schema); strings.Contains(schema, "draft-04") || hasConstBesideRef(tree) {
			return
		}
		var value any
		decoder := json.NewDecoder(bytes.NewReader([]byte(text)))
		decoder.UseNumber()
		decoder.Decode(&value)
		parsed, _ := jsonschema.Parse(schema, references)
		if want := parsed.Validate(value); (found == nil) != (want == nil) && (want == nil || !strings.Contains(want.Error(), "digits")) {
			t.Errorf("the verdict is %v, and the library's %v", found, want)
		}
	})
}

func hasConstBesideRef(n *format.Node) bool {
	return n.Get("const") != nil && n.Get("$ref") != nil || slices.ContainsFunc(n.Items, hasConstBesideRef)
}

// FuzzPattern compares the metered automaton with package regexp.
func FuzzPattern(f *testing.F) {
	for _, expression := range []string{``, `^a+$`, `(?i)\bÄ(b|c)*\B.`, `(?m)^b$`, `(a*)*c`, `[^\x00-\x{10FFFF}]`, `(?s)a.b`, `^$`, `a{2,3}$`} {
		for _, text := range []string{"", "aaa", "a\nb", "xäbcd", "aac"} {
			f.Add(expression, text)
		}
	}
	f.Fuzz(func(t *testing.T, expression, text string) {
		p, err := compilePattern(expression)
		if err != nil || len(p.program.Inst) > 1000 {
			return
		}
		if got, want := new(matcher).run(p, []byte(text), new(work.Account)), regexp.MustCompile(expression).MatchString(text); got != want {
			t.Errorf("the match is %v, want %v", got, want)
		}
	})
}

package jsonschema

import (
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func bothCopies(t *testing.T, text string) (s, brief *Schema) {
	t.Helper()
	s, err := Parse(text, nil)
	if err == nil {
		brief, err = s.brief.get()
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, brief
}

func TestANumberWithTooManyDigitsIsRefused(t *testing.T) {
	s, _ := bothCopies(t, `{"items":{"minimum":0}}`)
	for number, want := range map[string]error{
		"1.7e308": nil, "5E-324": nil, strings.Repeat("9", 2000): nil,
		"1e9999999": errDigits, "1E-999999": errDigits, "0." + strings.Repeat("1", 20_000): errDigits,
	} {
		if err := s.Validate([]any{json.Number(number)}); err != want {
			t.Errorf("%.20s: %v", number, err)
		}
	}
}

// heapProbe measures the heap at the end of a validation.
type heapProbe struct{ runtime.MemStats }

func (p *heapProbe) Validate(*library.ValidatorContext, any) {
	runtime.GC()
	runtime.ReadMemStats(&p.MemStats)
}

func TestALargeValueKeepsFewErrors(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	s, brief := bothCopies(t, `{"items":{"oneOf":[`+strings.Repeat(`{"const":"a"},`, 250)+`{"const":"b"}]}}`)
	var before, during heapProbe
	s.compiled.Extensions = []library.SchemaExt{&during}
	brief.compiled.Extensions[0].(errorLimiter).part.Extensions = s.compiled.Extensions
	before.Validate(nil, nil)
	err := s.Validate(slices.Repeat([]any{""}, 1000))
	if !strings.Contains(fmt.Sprint(err), "at '/0': value must be 'a'") || during.HeapAlloc > before.HeapAlloc+10<<20 {
		t.Errorf("from %d to %d MiB: %.200v", before.HeapAlloc>>20, during.HeapAlloc>>20, err)
	}
	if err := s.Validate(append(slices.Repeat([]any{"b"}, 500), "")); !strings.Contains(fmt.Sprint(err), "at '/500'") {
		t.Errorf("the last element: %.200v", err)
	}
}

func TestTheBriefCopyHasTheSameInstances(t *testing.T) {
	const draft = `{"$schema":"https://json-schema.org/draft/`
	for _, text := range []string{
		`false`, `{"$ref":"#"}`, `{"format":"email","not":{"type":"array"}}`, `{"propertyNames":{"const":"a"},"contains":{"const":2}}`,
		`{"oneOf":[{"type":"number"},{"type":"object","additionalProperties":{"$ref":"#"}}]}`,
		draft + `2020-12/schema","anyOf":[{"properties":{"a":true}},{"prefixItems":[true]}],
			"unevaluatedProperties":false,"unevaluatedItems":false}`,
		draft + `2020-12/schema","$dynamicAnchor":"n","$ref":"tree","unevaluatedProperties":false,
			"$defs":{"t":{"$id":"tree","$dynamicAnchor":"n","properties":{"a":{"$dynamicRef":"#n"}}}}}`,
	} {
		s, brief := bothCopies(t, text)
		for value := range strings.FieldsSeq(`1 "a" "a@b.c" [1] [1,2] {} {"a":1} {"b":1} {"a":{"b":1}} {"a":{"a":[]}}`) {
			var v any
			if err := json.Unmarshal([]byte(value), &v); err != nil {
				t.Fatal(err)
			}
			if got, want := brief.Validate(v), s.Validate(v); (got == nil) != (want == nil) {
				t.Errorf("%s by %s: %v, want %v", value, text, got, want)
			}
		}
	}
}

// clockProbe ends the time for matching at the first element of a value.
type clockProbe struct{ *meter }

func (p clockProbe) Validate(*library.ValidatorContext, any) { p.until = time.Time{} }

func TestALongMatchEndsWithItsTime(t *testing.T) {
	s, brief := bothCopies(t, `{"items":[{"type":"null"},{"not":{"pattern":"^[ab]{1,1000}c"}}]}`)
	long := strings.Repeat("a", 100_000)
	if s.Validate([]any{nil, long}) != nil || s.Validate([]any{nil, "ac" + long}) == nil {
		t.Error("a match that is quick has another outcome in a long text")
	}
	first := brief.compiled.Extensions[0].(errorLimiter).part.Items.([]*library.Schema)[0]
	first.Extensions = append(first.Extensions, clockProbe{brief.meter})
	if err := s.Validate([]any{nil, long}); fmt.Sprint(err) != errMatching.Error() {
		t.Errorf("without time: %.200v", err)
	}
}

package avro

import (
	"strings"
	"testing"
)

func TestANamespaceAloneIsNoName(t *testing.T) {
	for _, kind := range []string{"record", "error", "enum", "fixed"} {
		for _, name := range []string{"a.", "a.b.", "."} {
			text := `{"type":"` + kind + `","name":"` + name + `","fields":[],"symbols":[],"size":1}`
			for _, o := range []Options{{}, {Strict: true}} {
				if _, err := Parse(text, nil, o); err == nil || !strings.Contains(err.Error(), "ends with a dot") {
					t.Errorf("%s with %+v: %v", text, o, err)
				}
			}
		}
	}
}

func TestATypeNamedLikeAPrimitiveKeepsItsNamespace(t *testing.T) {
	for _, name := range primitives {
		text := `{"type":"record","name":"` + name + `","namespace":"a","fields":[{"name":"f","type":["a.` + name + `"]}]}`
		if got := parse(t, text).Canonical(); got != text {
			t.Errorf("got %s, want %s", got, text)
		}
	}
}

func TestATypeWithoutNamespaceKeepsItsDotOnlyWhereItIsHidden(t *testing.T) {
	schema := func(record, reference string) string {
		return `[{"type":"fixed","name":"F","size":1},` +
			`{"type":"record","name":"` + record + `","namespace":"a","fields":[{"name":"f","type":"` + reference + `"}]}]`
	}
	for record, reference := range map[string]string{"F": ".F", "R": "F"} {
		if got, want := parse(t, schema(record, ".F")).Canonical(), schema(record, reference); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

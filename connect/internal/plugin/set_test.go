package plugin

import (
	"maps"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestAClassThatRejectsAValueIsMissing(t *testing.T) {
	def := connect.ConfigDef{connect.Optional("kind", "", "", connect.OneOf("known"))}
	s := &Set{Sinks: []connect.Sink{{Class: "Sink", Config: def}}, Converters: []connect.ConverterClass{{Class: "Converter", Config: def}},
		Transforms: []connect.TransformClass{{Class: "Transform", Config: def}},
		Predicates: []connect.PredicateClass{{Class: "Predicate", Config: def}}}
	all := map[string]string{"connector.class": "Sink", "value.converter": "Converter",
		"transforms": "t", "transforms.t.type": "Transform", "predicates": "p", "predicates.p.type": "Predicate"}
	for key, class := range map[string]string{
		"kind": "Sink", "value.converter.kind": "Converter", "transforms.t.kind": "Transform", "predicates.p.kind": "Predicate",
	} {
		for value, want := range map[string]string{"known": "", "${env:KIND}": "", "other": class + " for this " + key} {
			props := maps.Clone(all)
			props[key] = value
			if got := s.Missing(props); got != want {
				t.Errorf("with %s=%s the set lacks %q, want %q", key, value, got, want)
			}
		}
	}
}

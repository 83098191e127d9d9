package plugin

import (
	"context"
	"maps"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestAClassThatRejectsAValueIsMissing(t *testing.T) {
	testMissing(t, connect.Optional("kind", "", "", connect.OneOf("known")), false, func(class string) string { return class })
}

func TestAClassThatRefusesASettingIsMissing(t *testing.T) {
	sink := func(string) string { return "Sink" }
	testMissing(t, connect.Refused("kind", "", "known"), true, sink)
	testMissing(t, connect.Optional("kind", "", "", connect.OneOf("known"), connect.Lenient()), true, sink)
}

func TestMissingDoesNotReviewAPipeline(t *testing.T) {
	text := connect.Optional("text", "", "", connect.RefuseIf(func(connect.Config) error { t.Error("it was reviewed"); return nil }))
	s := &Set{Sinks: []connect.Sink{{Class: "Sink"}},
		Transforms: []connect.TransformClass{{Class: "io.millrace.Pipeline", Config: connect.ConfigDef{text}}}}
	s.Missing(map[string]string{"connector.class": "Sink", "transforms": "t", "transforms.t.type": "Pipeline", "transforms.t.text": "x"})
}

func testMissing(t *testing.T, kind connect.Setting, runs bool, blamed func(class string) string) {
	def := connect.ConfigDef{kind}
	open := func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return nil, nil }
	s := &Set{Sinks: []connect.Sink{{Class: "Sink", Config: def, Open: open}},
		Converters: []connect.ConverterClass{{Class: "Converter", Config: def}},
		Transforms: []connect.TransformClass{{Class: "Transform", Config: def}},
		Predicates: []connect.PredicateClass{{Class: "Predicate", Config: def}}}
	all := map[string]string{"connector.class": "Sink", "value.converter": "Converter",
		"transforms": "t", "transforms.t.type": "Transform", "predicates": "p", "predicates.p.type": "Predicate"}
	for key, class := range map[string]string{
		"kind": "Sink", "value.converter.kind": "Converter", "transforms.t.kind": "Transform", "predicates.p.kind": "Predicate",
	} {
		lack := blamed(class) + " for this " + key
		for value, want := range map[string]string{"known": "", "${topic}": lack, "other": lack} {
			props := maps.Clone(all)
			props[key] = value
			if got, does := s.Missing(props); got != want || does != (runs && want != "") {
				t.Errorf("with %s=%s the set lacks %q, want %q", key, value, got, want)
			}
		}
	}
}

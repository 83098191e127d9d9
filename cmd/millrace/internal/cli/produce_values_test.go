package cli_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestProduceStoresWhatWasTyped(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newRegistryShell(t)
	record := func(field string) string {
		return `{"type":"record","name":"R","fields":[{"name":"v","type":` + field + `}]}`
	}
	const table, row = "v\n10115\n", `{"v":"10115"}` + "\n"
	for name, c := range map[string]struct{ schema, format, input, stored, refusal string }{
		"decimal.avsc": {record(`{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}`), "lines", `{"v":"TBD"}`, "",
			`"TBD" is text, and the field is a decimal; write a number without quotes, or give --avro-json`},
		"union.avsc": {record(`["null","int","long","float","double","string"]`), "lines", `{"v":1234567.89}`,
			`{"v":{"double":1234567.89}}` + "\n", ""},
		"long.avsc":   {record(`["null","double","long"]`), "csv", "v\n9007199254740993\n", `{"v":{"long":9007199254740993}}` + "\n", ""},
		"float.proto": {`syntax = "proto3"; message R { float v = 1; }`, "csv", "v\n1234567.89\n", "", "would be rounded to 1234567.9"},
		"any.json":    {`{"properties":{"v":{"anyOf":[{"type":"string"},{"type":"null"}]}}}`, "csv", table, row, ""},
		"ref.json":    {`{"properties":{"v":{"$ref":"#/$defs/zip"}},"$defs":{"zip":{"type":"string"}}}`, "csv", table, row, ""},
		"wrapper.proto": {`syntax = "proto3"; import "google/protobuf/wrappers.proto"; message R { google.protobuf.StringValue v = 1; }`,
			"csv", table, row, ""},
	} {
		s.cluster.CreateTopic(name, 1)
		produce := []string{"produce", name, "--registry", s.url, "--input", c.format, "--value-schema", s.file(name, c.schema)}
		if c.refusal != "" {
			s.fails(1, c.refusal, c.input, produce...)
		} else {
			s.fails(0, "", c.input, produce...)
		}
		s.is(s.run("", "consume", name, "--registry", s.url), c.stored)
	}
}

package validate

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

// BenchmarkSteps measures the CPU time of a step in the costliest kinds of work. A kind that is far above the others is charged too little,
// and lets a record exceed the time that its limit stands for.
func BenchmarkSteps(b *testing.B) {
	list := func(count int, pattern string) string {
		all := make([]string, count)
		for i := range all {
			all[i] = strings.ReplaceAll(pattern, "N", fmt.Sprint(i))
		}
		return strings.Join(all, ",")
	}
	often := func(schema string) string { return `{"allOf":[` + list(50, schema) + `]}` }
	long := `"` + strings.Repeat("ä", 5000) + `"`
	for _, c := range []struct {
		name          string
		language      format.Type
		schema, value string
	}{
		{"nulls", format.Avro, `{"type":"array","items":"null"}`, string(binary.AppendVarint(nil, 100_000)) + "\x00"},
		{"messages", format.Protobuf, `syntax = "proto3"; message M { repeated M m = 1; }`, "\x00" + strings.Repeat("\x0a\x00", 10_000)},
		{"packed", format.Protobuf, `syntax = "proto3"; message M { repeated int32 n = 1; }`, "\x00\x0a\x90\x4e" + strings.Repeat("\x01", 10_000)},
		{"branches", format.JSON, `{"anyOf":[{"items":{"$ref":"#"},"contains":false},{"items":{"$ref":"#"}}]}`, "[[[[[[[[[[[[[[]]]]]]]]]]]]]]"},
		{"members", format.JSON, often(`{"required":["m1"]}`), "{" + list(1000, `"mN":1`) + "}"},
		{"names", format.JSON, `true`, "[" + list(100, "{"+list(fewMembers, `"member-N":1`)+"}") + "]"},
		{"unique", format.JSON, `{"uniqueItems":true}`, "[" + list(5000, `N.5`) + "]"},
		{"enum", format.JSON, `{"items":{"not":{"enum":[` + list(100, "N") + `]}}}`, "[" + list(100, `1000N`) + "]"},
		{"multiple", format.JSON, `{"items":{"multipleOf":0.01}}`, "[" + list(100, `N.25`) + "]"},
		{"digits", format.JSON, `{"multipleOf":0.7}`, strings.Repeat("7", 3000)},
		{"rounding", format.JSON, `{"items":{"minimum":0}}`, "[" + list(100, `2.4703282292062327208e-324`) + "]"},
		{"length", format.JSON, often(`{"maxLength":10000}`), long},
		{"short pattern", format.JSON, often(`{"not":{"pattern":"(.*\\pL)+x"}}`), `"` + strings.Repeat("a", 150) + `"`},
		{"long pattern", format.JSON, `{"pattern":"(\\pL?){100}x"}`, long},
		{"format", format.JSON, often(`{"format":"uri-reference"}`), long},
		{"time", format.JSON, often(`{"format":"date-time"}`), `"2026-01-01T00:00:00Z"`},
		{"regex", format.JSON, often(`{"format":"regex"}`), `"(?i)[b-\\x{1E000}]"`},
	} {
		b.Run(c.name, func(b *testing.B) {
			s, v, value := compiled(b, c.language, c.schema), new(Validator), Value{Payload: []byte(c.value)}
			start := testrun.CPU()
			for b.Loop() {
				v.Validate(s, value, ample)
			}
			b.ReportMetric(float64(testrun.CPU()-start)/float64(b.N)/float64(v.Steps()), "cpu-ns/step")
		})
	}
}

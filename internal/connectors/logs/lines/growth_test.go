package lines

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// codecs returns the values of the constants Codec… in config.go.
func codecs(t *testing.T) (all []string) {
	file, err := parser.ParseFile(token.NewFileSet(), "config.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		if spec, ok := n.(*ast.ValueSpec); ok && strings.HasPrefix(spec.Names[0].Name, "Codec") {
			if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
				name, _ := strconv.Unquote(literal.Value)
				all = append(all, name)
			}
		}
	}
	if len(all) == 0 {
		t.Fatal("config.go names no codec")
	}
	return all
}

// Each codec has its costliest ordinary texts here: a part that is repeated between a start and an end.
func TestCodecsGrowLinearly(t *testing.T) {
	type input struct {
		settings         []string
		start, part, end string
	}
	inputs := map[string][]input{
		CodecLine: {
			{nil, "", "\n", ""},
			{[]string{"max.event.bytes", "4096"}, "", "\x01\xff\"", ""},
			{[]string{"multiline.pattern", `^\s`, "multiline.max.lines", "1000000"}, "a\n", " at b\n", ""},
		},
		CodecJSON: {
			{nil, "[", `{"a":1},`, "{}]"},
			{[]string{"tags", "a,b", "add.field.c", "d"}, `{"tags":[`, `"x",`, `"y"]}`},
			{nil, "", `{"a":`, ""},
			{nil, "", "{}\n", ""},
		},
		CodecPlain: {{nil, "", "\x01\xff\n", ""}},
	}
	for _, name := range charsetNames() {
		inputs[CodecLine] = append(inputs[CodecLine], input{[]string{"charset", name}, "", "\xd8\xa4\x81\x00", ""})
	}
	for _, codec := range codecs(t) {
		if inputs[codec] == nil {
			t.Errorf("the table lacks the codec %s", codec)
		}
		for _, in := range inputs[codec] {
			f := format(t, append(in.settings, "codec", codec)...)
			for _, piece := range []int{0, 16 << 10} {
				testrun.Linear(t, codec+" "+strings.Join(in.settings, " ")+" "+strconv.Quote(in.part), 200, func(n int) func() {
					text := in.start + strings.Repeat(in.part, n) + in.end
					return func() { read(f, text, piece) }
				})
			}
		}
	}
}

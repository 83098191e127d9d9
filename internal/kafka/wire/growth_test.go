package wire_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/kafka/wire/definitions"
)

// handWritten has the hand-written decoders, by the name of their type, with the message that each reads.
var handWritten = map[string]struct {
	message string
	decode  func(version int16, body []byte) error
}{
	"Produce": {"ProduceRequest", func(version int16, body []byte) error { return new(wire.Produce).Decode(version, body) }},
	"Fetch":   {"FetchRequest", func(version int16, body []byte) error { return new(wire.Fetch).Decode(version, body) }},
}

// Every outermost array of every message is decoded with 1,000 and with 10,000 elements, each with one element in each array of its
// own: many topics of one partition. Memory must grow in proportion.
func TestDecodersGrowInProportion(t *testing.T) {
	testrun.NeedsWhole(t)
	someCodecs(t, func(schema *definitions.Message, version int16) {
		decoders := map[string]func(int16, []byte) error{}
		if version == schema.Latest {
			decoders[schema.Name] = func(version int16, b []byte) error { return wire.Decode(wire.NewMessage(schema.Name), version, b) }
		}
		for name, hand := range handWritten {
			if hand.message == schema.Name && (version == schema.Latest || version == schema.Versions.Min) {
				decoders[name] = hand.decode
			}
		}
		for _, target := range schema.Fields {
			if len(decoders) == 0 || !target.Array || !target.Versions.Contains(version) {
				continue
			}
			few, many := wide(schema, version, target, 1_000), wide(schema, version, target, 10_000)
			for name, decode := range decoders {
				cost := func(b []byte) uint64 {
					var before, after runtime.MemStats
					runtime.ReadMemStats(&before)
					if err := decode(version, b); err != nil {
						t.Fatalf("%s version %d, %s: %v", name, version, target.Name, err)
					}
					runtime.ReadMemStats(&after)
					return after.TotalAlloc - before.TotalAlloc
				}
				// Room that doubles is 1,024 elements for 1,000, and 16,384 for 10,000.
				if small, large := cost(few), cost(many); large > 17*small+64<<10 {
					t.Errorf("%s version %d: 1,000 %s take %d bytes, and 10,000 take %d", name, version, target.Name, small, large)
				}
			}
		}
	})
}

// wide encodes a message in which the target has n elements, and every array around it and inside it has one.
func wide(schema *definitions.Message, version int16, target *definitions.Field, n int) []byte {
	var fill func(v reflect.Value, fields []*definitions.Field)
	fill = func(v reflect.Value, fields []*definitions.Field) {
		for _, f := range fields {
			if !f.Versions.Contains(version) {
				continue
			}
			to := v.FieldByName(f.GoName)
			switch {
			case f.Array:
				count := 1
				if f == target {
					count = n
				}
				to.Set(reflect.MakeSlice(to.Type(), count, count))
				if f.Type == definitions.Struct {
					fill(to.Index(0), f.Fields)
				}
				for i := 1; i < count; i++ {
					to.Index(i).Set(to.Index(0))
				}
			case f.Type == definitions.Struct:
				if to.Kind() == reflect.Pointer {
					to.Set(reflect.New(to.Type().Elem()))
				}
				fill(reflect.Indirect(to), f.Fields)
			}
		}
	}
	m := wire.NewMessage(schema.Name)
	fill(reflect.ValueOf(m).Elem(), schema.Fields)
	return m.AppendTo(nil, version)
}

func TestHandWrittenDecodersAreListed(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, name := range names {
		if strings.HasSuffix(name, "_gen.go") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Recv == nil || f.Name.Name != "Decode" {
				continue
			}
			receiver := f.Recv.List[0].Type.(*ast.StarExpr).X.(*ast.Ident).Name
			if _, listed := handWritten[receiver]; !listed {
				t.Errorf("%s.Decode in %s has no row in handWritten", receiver, name)
			}
			found++
		}
	}
	if found != len(handWritten) {
		t.Errorf("%d hand-written decoders were found, and %d are listed", found, len(handWritten))
	}
}

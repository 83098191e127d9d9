package protobuf

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

// randomBody returns the declarations of a message, and the full names of the messages in it.
func randomBody(dice *rand.Rand, scope string, depth int) (text string, names []string) {
	for _, i := range dice.Perm(dice.IntN(7)) {
		name := fmt.Sprint(scope, ".N", i)
		switch kind := dice.IntN(12); {
		case kind < 4 && depth > 0:
			body, inner := randomBody(dice, name, depth-1)
			text += fmt.Sprintf("message N%d { %s } ", i, body)
			names = append(append(names, name), inner...)
		case kind < 8:
			text += fmt.Sprintf("map<string, int32> f_%d = %d; ", i, i+1)
		case kind == 8:
			text += fmt.Sprintf("oneof o%d { group N%[1]d = %d {} } ", i, i+1)
			names = append(names, name)
		case kind == 9:
			text += fmt.Sprintf("oneof o%d { int32 f%[1]d = %d; } ", i, i+1)
		default:
			text += fmt.Sprintf("optional int32 f%d = %d; ", i, i+1)
		}
	}
	return text, names
}

func TestStoredTextsKeepMessageIndexes(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range 100 {
		body, names := randomBody(dice, "M", 2)
		given := parse(t, `syntax = "proto2"; message M { `+body+`}`)
		for _, text := range []string{given.Canonical(), given.Normal(), given.write(false, explicitEntries)} {
			stored := parse(t, text)
			if stored.Canonical() != text {
				t.Fatalf("%s\nis written again as\n%s", text, stored.Canonical())
			}
			for _, name := range names {
				want, _ := given.MessageIndex(name)
				if got, err := stored.MessageIndex(name); err != nil || !slices.Equal(got, want) {
					t.Fatalf("%s has the index %v in %s, but %v (%v) in\n%s", name, want, body, got, err, text)
				}
			}
		}
	}
}

// javaMap has a map in the form of Confluent's Java serializer.
const javaMap = `syntax = "proto3"; import "confluent/meta.proto"; option java_package = "shop";
message M {
  repeated .M.TagsEntry tags = 1 [(confluent.field_meta) = { tags: "PII" }];
  optional int32 count = 2;
  message TagsEntry { option map_entry = true; string key = 1; M value = 2; }
}`

func TestExplicitMapEntries(t *testing.T) {
	s := parse(t, javaMap)
	if !s.File().Messages().Get(0).Fields().Get(0).IsMap() || !strings.Contains(s.Canonical(), `tags: "PII"`) {
		t.Errorf("the map or its option is lost:\n%s", s.Canonical())
	}
	if found := s.Differences(parse(t, `syntax = "proto3"; message M { map<string, M> tags = 1; }`), false); len(found) > 0 {
		t.Errorf("the two forms of a map are incompatible: %v", found)
	}
	parse(t, `syntax = "proto3"; import "m.proto"; message N { M m = 1; }`, format.Source{Name: "m.proto", Text: javaMap})
	for right, wrong := range map[string]string{"M value = 2;": "", "string key": "bytes key", "count = 2": "count = 1", "repeated": ""} {
		if _, err := Parse(strings.Replace(javaMap, right, wrong, 1), nil); err == nil {
			t.Errorf("%q in place of %q is accepted", wrong, right)
		}
	}
}

func TestWhichIndexesAreAmbiguous(t *testing.T) {
	const a, b, tags = "message A {} ", "message B { message C {} } ", "map<string, string> tags = 1; "
	const entry = "repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; } "
	for body, want := range map[string]string{
		tags + a + b:                        "M.A",
		a + b + tags:                        "",
		a + tags + b:                        "",
		tags + a:                            "",
		entry + a + b:                       "",
		"message N { " + tags + b + a + "}": "M.N.B",
	} {
		s, err := Parse(`syntax = "proto3"; message M { `+body+"}", nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.FirstAmbiguous(); got != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func TestResolve(t *testing.T) {
	const a, b, tags = "message A {} ", "message B { message C {} } ", "map<string, string> tags = 1; "
	const entry = "repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; } "
	for _, row := range []struct {
		body  string
		index []int
		want  [3]string // by Counting
	}{
		{tags + a + b, []int{0}, [3]string{"[0]", "[0]", "[0]"}},
		{tags + a + b, []int{0, 0}, [3]string{"ambiguous", "[0 0]", "[0 1]"}},
		{tags + a + b, []int{0, 1}, [3]string{"ambiguous", "[0 1]", "[0 2]"}},
		{tags + a + b, []int{0, 1, 0}, [3]string{"ambiguous", "[0 1 0]", "[0 2 0]"}},
		{tags + a + b, []int{0, 2}, [3]string{"[0 2]", "[0 2]", "no message"}},
		{tags + a + b, []int{0, -1}, [3]string{"[0 -1]", "[0 -1]", "no message"}},
		{a + tags + b, []int{0, 1}, [3]string{"ambiguous", "[0 1]", "[0 2]"}},
		{a + b + tags, []int{0, 1, 0}, [3]string{"[0 1 0]", "[0 1 0]", "[0 1 0]"}},
		{entry + a + b, []int{0, 1}, [3]string{"[0 1]", "[0 1]", "[0 1]"}},
	} {
		s := parse(t, `syntax = "proto3"; message M { `+row.body+"}")
		for counting, want := range row.want {
			s.SetCounting(Counting(counting))
			if got := fmt.Sprint(s.Resolve(row.index)); !strings.Contains(got, want) {
				t.Errorf("%v in %s with the counting %d: %s, want %s", row.index, row.body, counting, got, want)
			}
		}
	}
}

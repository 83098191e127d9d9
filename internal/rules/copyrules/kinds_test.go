package copyrules_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// constantsBeside returns the literals of the block of constants that declares member. The tests read the source, because Go cannot
// list constants, and a list in the test would be as easy to forget as the one that it checks.
func constantsBeside(t *testing.T, path, member string) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		block, ok := decl.(*ast.GenDecl)
		if !ok || block.Tok != token.CONST {
			continue
		}
		if !slices.ContainsFunc(block.Specs, func(s ast.Spec) bool { return s.(*ast.ValueSpec).Names[0].Name == member }) {
			continue
		}
		literals := map[string]string{}
		for _, spec := range block.Specs {
			constant := spec.(*ast.ValueSpec)
			for i, name := range constant.Names {
				literals[name.Name] = constant.Values[i].(*ast.BasicLit).Value
			}
		}
		return literals
	}
	t.Fatalf("%s does not declare %s", path, member)
	return nil
}

func TestEveryGroupTypeHasAKind(t *testing.T) {
	for _, path := range []string{"../../../server/internal/coordinator/group/kind.go", "../../admin/groups/list.go"} {
		for name, literal := range constantsBeside(t, path, "Classic") {
			groupType, _ := strconv.Unquote(literal)
			if _, ok := copyrules.KindOfGroup(groupType, "g"); !ok {
				t.Errorf("the group type %s of %s has no kind, so a failover would leave its state behind", name, path)
			}
		}
	}
}

func TestEveryConfigResourceHasAKind(t *testing.T) {
	for name, literal := range constantsBeside(t, "../../kafka/topic.go", "ResourceTopic") {
		number, err := strconv.Atoi(literal)
		if err != nil {
			t.Fatal(err)
		}
		resource := kafka.ResourceType(number)
		if _, ok := copyrules.KindOfConfig(resource); ok == (resource == kafka.ResourceUnknown) {
			t.Errorf("%s has a kind: %t; a failover must account for every type of configuration", name, ok)
		}
	}
}

func TestKindOfGroup(t *testing.T) {
	for _, c := range []struct {
		groupType, name string
		want            copyrules.Kind
	}{
		{"", "billing", copyrules.KindConsumerGroups},
		{"Streams", "billing", copyrules.KindConsumerGroups},
		{"Classic", "connect-archive", copyrules.KindSinkOffsets},
		{"Share", "connect-jobs", copyrules.KindShareGroups},
	} {
		if got, ok := copyrules.KindOfGroup(c.groupType, c.name); !ok || got != c.want {
			t.Errorf("%q %s: got %s, %t; want %s", c.groupType, c.name, got, ok, c.want)
		}
	}
	if kind, ok := copyrules.KindOfGroup("future", "g"); ok {
		t.Errorf("an unknown type has the kind %s", kind)
	}
}

func TestEveryKindHasItsOwnName(t *testing.T) {
	seen := map[string]bool{"": true}
	for kind := range copyrules.Kinds() {
		if seen[kind.String()] {
			t.Errorf("kind %d has the name %q", kind, kind)
		}
		seen[kind.String()] = true
	}
}

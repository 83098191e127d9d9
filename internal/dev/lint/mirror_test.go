package lint

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// mirrorLayers has the layers of package mirror, by the first word of a file's name. mirror/doc.go describes them.
var mirrorLayers = map[string]int{
	"state": 1, "flow": 2, "cluster": 3, "session": 4, "sync": 5, "connector": 6, "provenance": 6, "inspect": 7,
	"run": 8, "promote": 8, "verdict": 8, "maker": 8, "reader": 8, "doc": 8,
}

const topMirrorLayer = 8

// Package mirror is one package, so that its public types need no wrappers. The compiler therefore does not enforce its layers.
func TestMirrorRefersOnlyDownwards(t *testing.T) {
	testrun.NeedsWhole(t) // it compiles all that the mirror imports
	positions := token.NewFileSet()
	area := func(at token.Pos) string {
		name, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(positions.File(at).Name()), ".go"), "_")
		return name
	}
	paths, _ := filepath.Glob("mirror/*.go")
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if mirrorLayers[area(file.Pos())] == 0 {
			t.Fatalf("%s has no layer: begin its name with one of those in mirror/doc.go", path)
		}
		files = append(files, file)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: compiledImports(t, positions, "./mirror")}
	mirror, err := config.Check("mirror", positions, files, info)
	if err != nil {
		t.Fatal(err)
	}
	for name, used := range info.Uses {
		if used.Pkg() != mirror {
			continue
		}
		from, to := area(name.Pos()), area(used.Pos())
		if from != to && mirrorLayers[from] < topMirrorLayer && mirrorLayers[to] >= mirrorLayers[from] {
			t.Errorf("%s uses %s of %s, which is not in a lower layer", positions.Position(name.Pos()), name, positions.File(used.Pos()).Name())
		}
	}
}

// compiledImports returns an importer of a package's dependencies from the build cache.
func compiledImports(t *testing.T, positions *token.FileSet, pattern string) types.Importer {
	out, err := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", pattern).Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, export, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = export
	}
	return importer.ForCompiler(positions, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// positions and parsed hold each file that a test has read, so that the source is parsed only once.
var (
	positions = token.NewFileSet()
	parsed    = map[string]*ast.File{}
)

// eachFile visits the Go files under some directories, except tests. A test that calls it must not be parallel.
func eachFile(t *testing.T, dirs []string, do func(path string, file *ast.File)) {
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			if parsed[path] == nil {
				if parsed[path], err = parser.ParseFile(positions, path, nil, parser.SkipObjectResolution|parser.ParseComments); err != nil {
					return err
				}
			}
			do(filepath.ToSlash(path), parsed[path])
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

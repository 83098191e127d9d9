package lint

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// skippers are the files that implement skipping.
var skippers = []string{"internal/dev/testrun/needs.go", "internal/dev/testrun/testrun.go", "release/needs_test.go"}

// No test of any module is skipped unseen: it names its need, and .ci/needs says whether CI may lack that.
func TestEverySkipNamesAListedNeed(t *testing.T) {
	listed := listedNeeds(t)
	installer := regexp.MustCompile(`\nneed_test_programs\(\) {\n.*`).FindString(ciFile(t, "commands.sh"))
	files := token.NewFileSet()
	for _, path := range goFilesWith(t, "Skip", "Needs", "needs") {
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		tests := testingNames(file)
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok || slices.Contains(skippers, path) {
				continue
			}
			at := files.Position(call.Pos())
			if skips(call, tests) {
				t.Errorf("%s: skip with testrun.Needs, so that CI sees it", at)
			}
			argument, ok := needOf(path, call)
			if !ok {
				continue
			}
			need, err := strconv.Unquote(argument)
			row, isListed := listed[need]
			if err != nil || !isListed {
				t.Errorf("%s: the need %s must be a literal that has a row in .ci/needs", at, argument)
			}
			if !strings.HasPrefix(path, "conformance/") && !strings.Contains(installer, row.debian) {
				t.Errorf("%s: need_test_programs of .ci/commands.sh must install %s", at, row.debian)
			}
		}
	}
}

func ciFile(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(".ci", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var debianPackage = regexp.MustCompile(`^ *Debian's ([\w.+-]+)`)

// A needRow is a line of .ci/needs.
type needRow struct {
	provider string // machine, job or none
	debian   string // the package that gives the machine this need, if there is one
}

func listedNeeds(t *testing.T) map[string]needRow {
	listed := map[string]needRow{}
	for line := range strings.Lines(ciFile(t, "needs")) {
		if line == "\n" || strings.HasPrefix(line, "#") {
			continue
		}
		columns := strings.Split(line, "|")
		if len(columns) != 3 {
			t.Fatalf(".ci/needs: %q does not have three columns", line)
		}
		row := needRow{provider: strings.TrimSpace(columns[1])}
		if !slices.Contains([]string{"machine", "job", "none"}, row.provider) {
			t.Errorf(".ci/needs: the second column of %q must be machine, job or none", line)
		}
		if match := debianPackage.FindStringSubmatch(columns[2]); match != nil && row.provider == "machine" {
			row.debian = match[1]
		}
		listed[strings.TrimSpace(columns[0])] = row
	}
	return listed
}

// goFilesWith returns the Go files of all modules that contain one of the words.
func goFilesWith(t *testing.T, words ...string) (paths []string) {
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "testdata", "node_modules"}, entry.Name()):
			return filepath.SkipDir
		case entry.IsDir() || filepath.Ext(path) != ".go":
			return nil
		}
		text, err := os.ReadFile(path)
		if slices.ContainsFunc(words, func(word string) bool { return bytes.Contains(text, []byte(word)) }) {
			paths = append(paths, filepath.ToSlash(path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// testingNames returns the names of the parameters and fields that have a type of the package testing.
func testingNames(file *ast.File) map[string]bool {
	names := map[string]bool{}
	for node := range ast.Preorder(file) {
		if field, ok := node.(*ast.Field); ok && strings.HasPrefix(strings.TrimPrefix(types.ExprString(field.Type), "*"), "testing.") {
			for _, name := range field.Names {
				names[name.Name] = true
			}
		}
	}
	return names
}

// skips reports whether a call skips a test. A field t may be declared in another file.
func skips(call *ast.CallExpr, tests map[string]bool) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, method.Sel.Name) {
		return false
	}
	switch receiver := method.X.(type) {
	case *ast.Ident:
		return tests[receiver.Name]
	case *ast.SelectorExpr:
		return tests[receiver.Sel.Name] || receiver.Sel.Name == "t"
	}
	return false
}

// needOf returns the argument that names the need, if the call states one.
func needOf(path string, call *ast.CallExpr) (argument string, ok bool) {
	functions := []string{"testrun.Needs", "testrun.NeedsVariable"}
	if strings.HasPrefix(path, "release/") {
		functions = []string{"needs", "needsVariable"}
	}
	if !slices.Contains(functions, types.ExprString(call.Fun)) || len(call.Args) < 2 {
		return "", false
	}
	return types.ExprString(call.Args[1]), true
}

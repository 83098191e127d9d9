package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// product are the folders of the code that is shipped.
var product = []string{"client", "cmd", "config", "connect", "internal", "kafkatest", "mirror", "registry", "server", "streams"}

func TestPlumbingExistsOnce(t *testing.T) {
	eachFile(t, product, func(path string, file *ast.File) {
		for _, problem := range repeatedPlumbing(path, file) {
			t.Errorf("%s %s", path, problem)
		}
	})
}

func TestEachKindOfRepeatedPlumbingIsFound(t *testing.T) {
	for _, c := range []struct{ path, source, want string }{
		{"cmd/a.go", `f.DurationVar(&d, "wait", 0, "")`, "command.DurationFlag"},
		{"cmd/a.go", `cmd.Flags().DurationP("wait", "w", 0, "")`, "command.DurationFlag"},
		{"cmd/a.go", `f.Duration("wait", 0, "")`, "command.DurationFlag"},
		{"cmd/a.go", `slog.Duration("wait", time.Duration(1))`, ""},
		{"a.go", `trim("\ufeff")`, "smallfile.Text"},
		{"a.go", `trim("\xef\xbb\xbf")`, "smallfile.Text"},
		{"a.go", `trim(" \uFEFF")`, "smallfile.Text"},
		{"a.go", `trim('\ufeff')`, "smallfile.Text"},
		{"a.go", `trim(0xFEFF)`, "smallfile.Text"},
		{"a.go", `trim("\xff\xfe")`, "smallfile.Text"},
		{"a.go", `trim("\xfe\xff")`, "smallfile.Text"},
		{"a.go", `trim("\xff\xff\xff\xfe")`, ""},
		{"internal/system/smallfile/a.go", `trim("\ufeff")`, ""},
	} {
		file, err := parser.ParseFile(token.NewFileSet(), c.path, "package p\nvar _ = "+c.source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(repeatedPlumbing(c.path, file), ""); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s in %s has the problem %q; want %q", c.source, c.path, got, c.want)
		}
	}
}

var durationFlag = regexp.MustCompile(`^Duration(Slice)?(Var)?P?$`)

// repeatedPlumbing returns a sentence for each duration flag of a library, and for each byte-order mark outside smallfile.
func repeatedPlumbing(path string, file *ast.File) (problems []string) {
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.CallExpr:
			const minFlagArguments = 3 // the name, the default and the usage
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && durationFlag.MatchString(method.Sel.Name) && len(n.Args) >= minFlagArguments {
				problems = append(problems, "calls "+method.Sel.Name+", which refuses days: use command.DurationFlag")
			}
		case *ast.BasicLit:
			if isByteOrderMark(n) && !strings.HasPrefix(path, "internal/system/smallfile/") {
				problems = append(problems, "has the byte-order mark "+n.Value+": use smallfile.Text, or for records smallfile.TrimMark")
			}
		}
	}
	return problems
}

func isByteOrderMark(literal *ast.BasicLit) bool {
	text, _ := strconv.Unquote(literal.Value) // a number gives ""
	return strings.EqualFold(literal.Value, "0xfeff") || strings.Contains(text, "\ufeff") ||
		slices.Contains([]string{"\xff\xfe", "\xfe\xff"}, text)
}

package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const continuingTable = "internal/dev/lint/testdata/continuing.txt"

// verdicts are the reasons for which code may know of a problem and continue. The table explains them.
var verdicts = []string{"setting", "elsewhere", "exception", "stops", "harmless", "open"}

// Where the code knows that it will drop, replace or expose data, a warning is no remedy. So each warning, finding, loss and count of
// skipped records in the source needs a verdict in the table.
func TestEachPlaceThatWarnsAndContinuesHasAVerdict(t *testing.T) {
	packages, literals := map[string][]*ast.File{}, map[string]bool{}
	eachFile(t, []string{"cmd", "config", "connect", "internal", "mirror", "registry", "server", "streams"}, func(path string, file *ast.File) {
		if dir := filepath.ToSlash(filepath.Dir(path)); !notProduct.MatchString(dir) {
			packages[dir] = append(packages[dir], file)
			for _, text := range literalsIn(file) {
				literals[text] = true
			}
		}
	})
	open := map[string]bool{}
	for dir, files := range packages {
		for _, place := range reportingPlaces(files) {
			open[dir+": "+place] = true
		}
	}
	table, err := os.ReadFile(continuingTable)
	if err != nil {
		t.Fatal(err)
	}
	judged := false
	for line := range strings.Lines(string(table)) {
		line = strings.TrimRight(line, "\n")
		switch row, isRow := strings.CutPrefix(line, "\t"); {
		case line == "" || line[0] == '#':
			judged = false
		case isRow && !judged:
			t.Errorf("%s: the row %q has no verdict above it", continuingTable, row)
		case isRow && !open[row]:
			t.Errorf("%s: remove this row, which is repeated or no longer in the source:\n\t%s", continuingTable, row)
		case isRow:
			delete(open, row)
		default:
			judged = true
			if err := checkVerdict(line, literals); err != nil {
				t.Errorf("%s: %v", continuingTable, err)
			}
		}
	}
	if len(open) > 0 {
		t.Errorf("If one of these places drops, replaces or exposes data under the default settings, make it stop before the harm. "+
			"Otherwise add its row below a verdict in %s:\n\t%s", continuingTable, strings.Join(slices.Sorted(maps.Keys(open)), "\n\t"))
	}
}

// notProduct matches the packages that only tests and generators use.
var notProduct = regexp.MustCompile(`test(run)?(/|$)|/testdata/|/sim(/|$)|/gen(/|$)`)

// checkVerdict takes a line of the form "VERDICT [SETTING…]: REASON", and the string literals of the source.
func checkVerdict(line string, literals map[string]bool) error {
	head, reason, _ := strings.Cut(line, ": ")
	verdict, settings, _ := strings.Cut(head, " ")
	if !slices.Contains(verdicts, verdict) || reason == "" || (verdict == "setting") != (settings != "") {
		return fmt.Errorf("write %q as one of %v, a colon and the reason; only the first names settings before the colon", line, verdicts)
	}
	for name := range strings.FieldsSeq(settings) {
		if !literals[strings.TrimPrefix(name, "--")] {
			return fmt.Errorf("the source has no setting or flag %s", name)
		}
	}
	return nil
}

func literalsIn(node ast.Node) (texts []string) {
	ast.Inspect(node, func(n ast.Node) bool {
		if literal, is := n.(*ast.BasicLit); is && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has checked it
			texts = append(texts, text)
		}
		return true
	})
	return texts
}

// reportingPlaces returns the first words of all that a package reports. If a function only passes a text on, its callers count instead,
// and the function itself only if other packages may call it.
func reportingPlaces(files []*ast.File) (places []string) {
	wrappers := map[string][]int{} // the indexes of the parameters with the text, in the functions of that name
	for known := -1; known < len(wrappers); {
		known, places = len(wrappers), nil
		for _, file := range files {
			for _, declaration := range file.Decls {
				function, _ := declaration.(*ast.FuncDecl)
				ast.Inspect(declaration, func(n ast.Node) bool {
					text := reportedText(n, wrappers)
					if text == nil {
						return true
					}
					at := textParameter(function, text)
					if at >= 0 && !slices.Contains(wrappers[function.Name.Name], at) {
						wrappers[function.Name.Name] = append(wrappers[function.Name.Name], at)
					}
					if at < 0 || function.Name.IsExported() {
						places = append(places, firstWords(function, text))
					}
					return true
				})
			}
		}
	}
	return places
}

var (
	warningCall = regexp.MustCompile(`(^|\.)(Warn(Context|f)?|Caution)$|[lL]og(ger)?(\(\))?\.Error(Context)?$`)
	// countedCall matches the counts of skipped records, the losses of converters, and the findings of CDC. Their text is the second argument.
	countedCall = regexp.MustCompile(`\.(Skipped|Ignored|Lose|Stats\.skipped)$|(^|\.)(found|findings|texts|all)\.Add$`)
)

// reportedText returns the expression that describes what a node reports, or nil if it reports nothing.
func reportedText(n ast.Node, wrappers map[string][]int) ast.Expr {
	switch n := n.(type) {
	case *ast.CallExpr:
		callee := types.ExprString(n.Fun)
		at, reports := 0, false
		for _, i := range slices.Sorted(slices.Values(wrappers[callee[strings.LastIndexByte(callee, '.')+1:]])) {
			spread := n.Ellipsis.IsValid() && i == len(n.Args)-1
			if i < len(n.Args) && !spread && (!reports || !word.MatchString(strings.Join(literalsIn(n.Args[at]), ""))) {
				at, reports = i, true
			}
		}
		switch {
		case callee == "connect.Ignored": // it declares settings
			return nil
		case countedCall.MatchString(callee):
			at, reports = 1, true
		case warningCall.MatchString(callee) && len(n.Args) > 0:
			at, reports = 0, true
			if strings.HasSuffix(callee, "Context") || types.ExprString(n.Args[0]) == "cmd" {
				at = 1
			}
		}
		if reports && at < len(n.Args) {
			return n.Args[at]
		}
	case *ast.CompositeLit:
		if n.Type != nil {
			return fieldOf(n, map[string]string{"connect.Loss": "Cause", "Kind": "Code"}[types.ExprString(n.Type)])
		}
	case *ast.ValueSpec:
		if n.Type != nil && types.ExprString(n.Type) == "Cause" { // of a CDC table's finding
			return n.Names[0]
		}
	}
	return nil
}

func fieldOf(literal *ast.CompositeLit, name string) ast.Expr {
	for _, element := range literal.Elts {
		if pair, is := element.(*ast.KeyValueExpr); is && types.ExprString(pair.Key) == name {
			return pair.Value
		}
	}
	return nil
}

// textParameter returns the index of the string parameter that an expression names, or -1. The function may be nil.
func textParameter(function *ast.FuncDecl, e ast.Expr) (at int) {
	if function == nil {
		return -1
	}
	for _, field := range function.Type.Params.List {
		for _, name := range field.Names {
			if name.Name == types.ExprString(e) && types.ExprString(field.Type) == "string" {
				return at
			}
			at++
		}
	}
	return -1
}

var word = regexp.MustCompile(`[a-zA-Z]{3}`)

// firstWords names a place by its text, or else by its expression and its function.
func firstWords(function *ast.FuncDecl, e ast.Expr) string {
	const maxLength = 90
	text := strings.Join(literalsIn(e), "")
	if !word.MatchString(text) {
		text = types.ExprString(e)
		if function != nil {
			text += " in " + function.Name.Name
		}
	}
	runes := []rune(strings.Join(strings.Fields(text), " "))
	return strings.TrimSpace(string(runes[:min(len(runes), maxLength)]))
}

func TestEachKindOfReportIsFound(t *testing.T) {
	for code, want := range map[string]string{
		`func f() { s.log.Warn("a row is "+"left out", "key", k) }`:                       "a row is left out",
		`func f() { log.ErrorContext(ctx, "a file is lost") }`:                            "a file is lost",
		`func f() { log.Warn(text) }`:                                                     "text in f",
		`func f() { t.Skipped(1, "as they are large") }`:                                  "as they are large",
		`func f() { t.ReportLoss(connect.Loss{Subject: s, Cause: "cut"}) }`:               "cut",
		`func f() { found.Add(n > 0, "The table lacks %d rows.", n) }`:                    "The table lacks %d rows.",
		`var a = define(Kind{Code: "disk.full"})`:                                         "disk.full",
		`const a = envelope.Caution("it wraps")`:                                          "it wraps",
		`const Gap Cause = "gap"`:                                                         "Gap",
		`func once(n int, text string) { log.Warn(text) }; func f() { s.once(1, "cut") }`: "cut",
		`func f() { log.Info("all is well"); wg.Add(1); _ = err.Error() }`:                "",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\n"+code, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(reportingPlaces([]*ast.File{file}), "|"); got != want {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}

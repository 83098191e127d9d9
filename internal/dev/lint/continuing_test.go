package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// verdicts are the reasons for which code may know of a problem and continue.
var verdicts = []string{
	"setting",   // the user has written a setting or a flag that asks for the loss; its name follows
	"elsewhere", // the loss has happened elsewhere, and this place only reports it
	"exception", // stopping would harm more than continuing
	"stops",     // the data is withheld, or its reader stops, before the harm
	"harmless",  // nothing is dropped, replaced or exposed; only this verdict needs no reason
	"open",      // none of these holds, so it is a bug, which docs/reference/known-issues.md lists
}

const verdictPrefix = "// Verdict: "

// Where the code knows that it will drop, replace or expose data, a warning is no remedy. So each warning, finding, loss and count of
// skipped records has a verdict in the comment above it, such as "Verdict: setting errors.tolerance: The default fails the task."
func TestEachPlaceThatWarnsAndContinuesHasAVerdict(t *testing.T) {
	packages, literals := map[string][]*ast.File{}, map[string]bool{}
	eachFile(t, product, func(path string, file *ast.File) {
		if dir := filepath.ToSlash(filepath.Dir(path)); !notProduct.MatchString(dir) {
			packages[dir] = append(packages[dir], file)
			for _, text := range literalsIn(file) {
				literals[text] = true
			}
		}
	})
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		for _, problem := range verdictProblems(packages[dir], literals) {
			t.Error(problem)
		}
	}
}

// A sourceLine is a line of a file.
type sourceLine struct {
	file string
	line int
}

func lineOf(pos token.Pos) sourceLine {
	position := positions.Position(pos)
	return sourceLine{position.Filename, position.Line}
}

func (l sourceLine) String() string { return l.file + ":" + strconv.Itoa(l.line) }

// verdictProblems compares the places at which a package reports something with the verdicts in its comments.
func verdictProblems(files []*ast.File, literals map[string]bool) (problems []string) {
	judged := map[sourceLine]bool{} // false until a verdict is found
	for _, place := range reportingPlaces(files) {
		judged[lineOf(place)] = false
	}
	for _, file := range files {
		for _, group := range file.Comments {
			below := lineOf(group.End())
			below.line++
			for _, comment := range group.List {
				verdict, is := strings.CutPrefix(comment.Text, verdictPrefix)
				if !is {
					continue
				}
				if _, reports := judged[below]; !reports {
					problems = append(problems, fmt.Sprintf("%v: this line reports nothing, so remove the verdict above it", below))
				} else if err := checkVerdict(verdict, literals); err != nil {
					problems = append(problems, fmt.Sprintf("%v: %v", below, err))
				}
				judged[below] = true
			}
		}
	}
	for place, hasVerdict := range judged {
		if !hasVerdict {
			problems = append(problems, fmt.Sprintf("%v: if this place drops, replaces or exposes data under the default settings, make it "+
				"stop before the harm; otherwise write %q and one of %v above it", place, verdictPrefix, verdicts))
		}
	}
	slices.Sort(problems)
	return problems
}

// notProduct matches the packages that only tests and generators use.
var notProduct = regexp.MustCompile(`test(run)?(/|$)|/testdata/|/sim(/|$)|/gen(/|$)`)

// checkVerdict takes a line of the form "VERDICT [SETTING…]: REASON" or "harmless.", and the string literals of the source.
func checkVerdict(line string, literals map[string]bool) error {
	if line == "harmless." {
		return nil
	}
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

// reportingPlaces returns where a package reports something. If a function only passes a text on, its callers count instead,
// and the function itself only if other packages may call it.
func reportingPlaces(files []*ast.File) (places []token.Pos) {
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
						places = append(places, n.Pos())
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

func TestEachKindOfReportNeedsAVerdict(t *testing.T) {
	const missing = "a.go:2: if this place drops"
	for code, want := range map[string]string{
		`func f() { s.log.Warn("a row is "+"left out", "key", k) }`:                       missing,
		`func f() { log.ErrorContext(ctx, "a file is lost") }`:                            missing,
		`func f() { log.Warn(text) }`:                                                     missing,
		`func f() { t.Skipped(1, "as they are large") }`:                                  missing,
		`func f() { t.ReportLoss(connect.Loss{Subject: s, Cause: "cut"}) }`:               missing,
		`func f() { found.Add(n > 0, "The table lacks %d rows.", n) }`:                    missing,
		`var a = define(Kind{Code: "disk.full"})`:                                         missing,
		`const a = envelope.Caution("it wraps")`:                                          missing,
		`const Gap Cause = "gap"`:                                                         missing,
		"func f() { s.once(1, `cut`) }\nfunc once(n int, text string) { log.Warn(text) }": missing,
		`func f() { log.Info("all is well"); wg.Add(1); _ = err.Error() }`:                "",

		"// Verdict: harmless.\nfunc f() { log.Warn(text) }":                                      "",
		"// Verdict: setting known: The default\n// fails the task.\nfunc f() { log.Warn(text) }": "",
		"// Verdict: setting other: The default fails the task.\nfunc f() { log.Warn(text) }":     "no setting or flag other",
		"// Verdict: exception.\nfunc f() { log.Warn(text) }":                                     "a colon and the reason",
		"// Verdict: harmless.\nfunc f() { log.Info(text) }":                                      "a.go:3: this line reports nothing",
	} {
		file, err := parser.ParseFile(positions, "a.go", "package p\n"+code, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		got := verdictProblems([]*ast.File{file}, map[string]bool{"known": true})
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%s has the problems %q; want %q", code, got, want)
		}
	}
}

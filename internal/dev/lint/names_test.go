package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// standardPackages has the packages whose names, and those of their subfolders, use the terms of Kafka, PostgreSQL and Raft.
var standardPackages = []string{"cmd", "connect", "internal", "server"}

// exemptPackages has the subfolders of standardPackages whose names are not checked.
var exemptPackages = []string{"internal/kafka", "server/internal/vfs"}

// keptNames has the names that keep a listed word, by folder.
var keptNames = map[string][]string{
	// Programs use these exported names of public packages.
	"connect/connecttest": {"Patience"},
	"server":              {"GuestMemory"},
	"server/offline":      {"CannotSay", "SetAside"},

	// The output of the simulator and the name of an alert have these names.
	"internal/rules/finding":       {"ReplicaRecordsCut"},
	"server/internal/sim/cluster":  {"Cuts"},
	"server/internal/sim/replicas": {"Cuts", "PowerCuts"},
	"server/internal/sim/tiers":    {"Mended"},

	// A backup's cut is a consistent cut, which is the standard term.
	"internal/services/backup":         {"bestCut", "cut", "cut.go", "lastCutTimeout", "partialCut"},
	"internal/services/backup/format":  {"Cut", "cut"},
	"internal/services/backup/restore": {"cut"},
}

// standardTerms has the everyday words that once stood for a technical term in these packages, each with the term to use instead.
var standardTerms = []struct{ words, term string }{
	{"most", "max"},
	{"least", "min"},
	{"ask asks asked asking unasked", "request, send or query"},
	{"answer answers answered answering unanswered", "response"},
	{"look looks looked looking lookout", "check, poll or lookup"},
	{"cut cuts cutting", "truncate or disconnect"},
	{"judge judges judged judging", "evaluate or validate"},
	{"patience patient patiently", "timeout or retry"},
	{"doubt doubts doubted doubtful", "unconfirmed or unverified"},
	{"room rooms", "free space or capacity"},
	{"aside", "stray"},
	{"beside", "async"},
	{"life lives", "incarnation"},
	{"born", "created"},
	{"heal heals healed healing cure cures cured mend mends mended mending mender mendable", "repair or rebuild"},
	{"seam seams", "boundary batch"},
	{"seat seats seated", "ISR membership"},
	{"crank cranks cranked", "simulation or step"},
	{"guest guests", "service"},
	{"anew", "again or re-replicate"},
	{"errand errands", "background task"},
	{"duty duties", "periodic task"},
	{"vigil", "watchdog"},
	{"obey obeys obeyed", "handle"},
	{"dice", "rng"},
	{"flaw flaws flawed", "corruption or defect"},
	{"hindrance hindrances", "reason"},
	{"place places", "index, position or assign"},
	{"tell tells told telling untold say says said saying unsaid", "report, notify or log"},
	{"verdict verdicts", "outcome or assessment"},
	{"trouble troubles troubled", "error or problem"},
}

func TestNamesUseStandardTerms(t *testing.T) {
	eachFile(t, standardPackages, func(path string, file *ast.File) {
		if slices.ContainsFunc(exemptPackages, func(dir string) bool { return strings.HasPrefix(path, dir+"/") }) {
			return
		}
		for _, problem := range privateNames(path, file) {
			t.Error(problem)
		}
	})
}

func TestAPrivateWordIsFoundInEachKindOfName(t *testing.T) {
	for _, c := range []struct{ file, source, want string }{
		{"log.go", "const bytesMost = 1", `bytesMost has the word "most": use max`},
		{"log.go", "type ISRSeat int", "use ISR membership"},
		{"log.go", "type log struct{ state struct{ patience int } }", "use timeout"},
		{"log.go", "type log interface{ CutTo(offset int64) }", "use truncate"},
		{"log.go", "func (l *log) askLeader() {}", "use request"},
		{"log.go", "func read(most int) {}", "use max"},
		{"log.go", "func read() { answer := 1 }", "use response"},
		{"log.go", "func read() { for _, flaw := range all {} }", "use corruption"},
		{"set_aside.go", "", "use stray"},
		{"log.go", "func lookUpTask(atMost, atLeast, inPlace, shortcut int) { lookup := other.Ask(`most`) }", ""},
	} {
		file, err := parser.ParseFile(token.NewFileSet(), c.file, "package p\n"+c.source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		problems := privateNames(c.file, file)
		if len(problems) != min(len(c.want), 1) || !strings.Contains(strings.Join(problems, ""), c.want) {
			t.Errorf("%s with %q has the problems %q; want %q", c.file, c.source, problems, c.want)
		}
	}
}

var (
	// wordOfName matches one word of a name in camel case or snake case. An initialism matches letter by letter.
	wordOfName = regexp.MustCompile(`[A-Z]?[a-z]+`)
	// plainPhrase matches the phrases in which a listed word has its usual meaning.
	plainPhrase = regexp.MustCompile(`(^at|At)(Most|Least)|(^in|In)Place|[lL]ookUp`)
)

// privateNames returns a message for each word of standardTerms in the name of a file, or in a name that the file declares.
func privateNames(filePath string, file *ast.File) (problems []string) {
	for _, name := range append(declaredNames(file), path.Base(filePath)) {
		if slices.Contains(keptNames[path.Dir(filePath)], name) {
			continue
		}
		for _, word := range wordOfName.FindAllString(plainPhrase.ReplaceAllString(name, "_"), -1) {
			word = strings.ToLower(word)
			for _, row := range standardTerms {
				if slices.Contains(strings.Fields(row.words), word) {
					problems = append(problems, fmt.Sprintf("%s: the name %s has the word %q: use %s", filePath, name, word, row.term))
				}
			}
		}
	}
	return problems
}

// declaredNames returns the names of a file's types, functions, fields, constants, parameters and variables, each once.
func declaredNames(file *ast.File) (names []string) {
	add := func(expressions ...ast.Expr) {
		for _, e := range expressions {
			if id, ok := e.(*ast.Ident); ok {
				names = append(names, id.Name)
			}
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			add(node.Name)
		case *ast.TypeSpec:
			add(node.Name)
		case *ast.ValueSpec:
			for _, id := range node.Names {
				add(id)
			}
		case *ast.Field:
			for _, id := range node.Names {
				add(id)
			}
		case *ast.AssignStmt:
			if node.Tok == token.DEFINE {
				add(node.Lhs...)
			}
		case *ast.RangeStmt:
			add(node.Key, node.Value)
		}
		return true
	})
	slices.Sort(names)
	return slices.Compact(names)
}

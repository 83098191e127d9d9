package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A testRun is a call of `tested` in .ci/jobs.
type testRun struct {
	job, tier string
	line      string   // preceded by the variables that its job has exported
	packages  []string // from the root of the repository; each may end with /...
	run, skip *regexp.Regexp
}

var (
	anyOf  = regexp.MustCompile(`\$\(any_of ([^)]*)\)`)
	braces = regexp.MustCompile(`(\S*)\{(\S*)\}(\S*)`)
)

// expandedJobs returns .ci/jobs after the expansions of Bash that its calls of `tested` use.
func expandedJobs(t *testing.T) string {
	table := strings.NewReplacer("\\\n", " ", "'", "").Replace(ciFile(t, "jobs"))
	table = anyOf.ReplaceAllStringFunc(table, func(call string) string {
		return strings.Join(strings.Fields(anyOf.FindStringSubmatch(call)[1]), "|")
	})
	return braces.ReplaceAllStringFunc(table, func(word string) string {
		parts := braces.FindStringSubmatch(word)
		return parts[1] + strings.ReplaceAll(parts[2], ",", parts[3]+" "+parts[1]) + parts[3]
	})
}

func testRuns(t *testing.T) (runs []testRun) {
	var job, tier, exported string
	for line := range strings.Lines(expandedJobs(t)) {
		words := strings.Fields(line)
		if len(words) == 0 || line[0] == '#' {
			continue
		}
		if line[0] != ' ' {
			job, tier, exported = words[0], words[1], ""
		}
		if !slices.Contains([]string{"gate", "qualification", "soak", "none"}, tier) {
			t.Errorf(".ci/jobs: the job %s has the unknown tier %s", job, tier)
		}
		if slices.Contains(words, "export") {
			exported += line
		}
		if start := slices.Index(words, "tested"); start >= 0 {
			run := testRun{job: job, tier: tier, line: exported + line}
			run.readArguments(words[start:])
			runs = append(runs, run)
		}
	}
	return runs
}

func (r *testRun) readArguments(words []string) {
	module := "."
	for i, word := range words {
		switch {
		case word == "-C":
			module = words[i+1]
		case word == "-run":
			r.run = regexp.MustCompile(words[i+1])
		case word == "-skip":
			r.skip = regexp.MustCompile(words[i+1])
		case word[0] == '.':
			r.packages = append(r.packages, path.Join(module, word))
		}
	}
}

func (r *testRun) selects(test declaredTest) bool {
	if (r.run != nil && !r.run.MatchString(test.name)) || (r.skip != nil && r.skip.MatchString(test.name)) {
		return false
	}
	top, _, _ := strings.Cut(test.dir, "/")
	return slices.ContainsFunc(r.packages, func(pattern string) bool {
		if pattern == "..." {
			return !slices.Contains([]string{"bench", "conformance", "release"}, top)
		}
		prefix, below := strings.CutSuffix(pattern, "...")
		return pattern == test.dir || (below && strings.HasPrefix(test.dir+"/", prefix))
	})
}

func (r *testRun) lacks(need string) bool {
	if need == "planted bugs" {
		return !strings.Contains(r.line, " -tags=planted")
	}
	if need == "WHOLE" && !r.lacks("LONG") {
		return false
	}
	return !strings.Contains(r.line, " "+need+"=")
}

// A declaredTest is a top-level test, with the needs that it or the functions that it uses state. Methods are not followed.
type declaredTest struct {
	dir, name string
	needs     []string
}

func declaredTests(t *testing.T) (tests []declaredTest) {
	bodies := map[string]*ast.BlockStmt{} // by DIRECTORY.FUNCTION
	for _, name := range goFilesWith(t, `"testing"`) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok || function.Recv != nil {
				continue
			}
			test := declaredTest{dir: path.Dir(name), name: function.Name.Name}
			bodies[test.dir+"."+test.name] = function.Body
			if strings.HasSuffix(name, "_test.go") && strings.HasPrefix(test.name, "Test") && test.name != "TestMain" {
				tests = append(tests, test)
			}
		}
	}
	for i := range tests {
		tests[i].findNeeds(bodies)
	}
	return tests
}

func (test *declaredTest) findNeeds(bodies map[string]*ast.BlockStmt) {
	reached := []string{test.name}
	for i := 0; i < len(reached); i++ {
		for node := range ast.Preorder(bodies[test.dir+"."+reached[i]]) {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				continue
			}
			function := types.ExprString(call.Fun)
			need, statesNeed := needOf(test.dir+"/", call)
			switch {
			case statesNeed:
				test.needs = append(test.needs, strings.Trim(need, `"`))
			case function == "testrun.NeedsLong":
				test.needs = append(test.needs, "LONG")
			case function == "testrun.NeedsWhole":
				test.needs = append(test.needs, "WHOLE")
			case bodies[test.dir+"."+function] != nil && !slices.Contains(reached, function):
				reached = append(reached, function)
			}
		}
	}
}

// testsWithJobNeeds returns all tests, each with those of its needs that a job must provide.
func testsWithJobNeeds(t *testing.T) []declaredTest {
	listed, tests := listedNeeds(t), declaredTests(t)
	for i, test := range tests {
		tests[i].needs = slices.DeleteFunc(test.needs, func(need string) bool { return listed[need].provider != "job" })
	}
	return tests
}

func (r *testRun) executes(test declaredTest) bool {
	return r.selects(test) && !slices.ContainsFunc(test.needs, r.lacks)
}

func TestAJobRunsEveryTest(t *testing.T) {
	runs := slices.DeleteFunc(testRuns(t), func(r testRun) bool { return r.tier != "gate" && r.tier != "qualification" })
	for _, test := range testsWithJobNeeds(t) {
		if !slices.ContainsFunc(runs, func(r testRun) bool { return r.executes(test) }) {
			t.Errorf("no job of the gate or the qualification runs %s of %s with its needs %v; add it to .ci/jobs", test.name, test.dir, test.needs)
		}
	}
}

// A test that is renamed, or gains a need, would otherwise leave its job silently.
func TestJobsRunTheTestsThatTheyName(t *testing.T) {
	tests := testsWithJobNeeds(t)
	for _, r := range testRuns(t) {
		if r.run == nil {
			continue
		}
		for alternative := range strings.SplitSeq(r.run.String(), "|") {
			r.run = regexp.MustCompile(alternative)
			if !slices.ContainsFunc(tests, r.executes) {
				t.Errorf(".ci/jobs: %s matches no test that the job %s runs with its needs", alternative, r.job)
			}
		}
	}
}

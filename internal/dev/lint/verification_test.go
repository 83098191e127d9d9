package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	testCommand = regexp.MustCompile("`([^`]*go test [^`]*)`")
	testFunc    = regexp.MustCompile(`(?m)^func ((?:Test|Example|Fuzz|Benchmark)\w*)\(`)
	runFlag     = regexp.MustCompile(`-(?:run|bench) (?:'([^']*)'|(\S+))`)
	dirFlag     = regexp.MustCompile(`-C (\S+)`)
	packageArg  = regexp.MustCompile(`(?:^| )(\./\S*|\.)(?: |$)`)
)

// Every command of the pages names packages that exist, and each alternative of its -run matches a test of theirs.
func TestCommandsOfTheDocs(t *testing.T) {
	for _, name := range []string{"VERIFICATION.md", "docs/reference/performance.md"} {
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		dir, commands := ".", 0
		for line := range strings.SplitSeq(string(page), "\n") {
			// A heading, or the line itself, says where commands are run.
			if strings.HasPrefix(line, "## ") {
				dir = "."
			}
			for _, module := range []string{"conformance", "bench"} {
				if strings.Contains(line, "`"+module+"`") {
					dir = module
				}
			}
			for _, match := range testCommand.FindAllStringSubmatch(line, -1) {
				commands++
				checkCommand(t, name, dir, strings.ReplaceAll(match[1], `\|`, "|"))
			}
		}
		if commands == 0 && name == "VERIFICATION.md" {
			t.Error("the page has no command")
		}
	}
}

func checkCommand(t *testing.T, page, dir, command string) {
	var tests []string
	arguments := runFlag.ReplaceAllString(command, "")
	if match := dirFlag.FindStringSubmatch(arguments); match != nil {
		dir = match[1]
	}
	for _, match := range packageArg.FindAllStringSubmatch(strings.ReplaceAll(arguments, " ", "  "), -1) {
		found := testsOf(t, filepath.Join(dir, strings.TrimSuffix(match[1], "/...")), strings.HasSuffix(match[1], "/..."))
		if len(found) == 0 {
			t.Errorf("%s: `%s`: %s has no tests", page, command, match[1])
		}
		tests = append(tests, found...)
	}
	for _, match := range runFlag.FindAllStringSubmatch(command, -1) {
		for alternative := range strings.SplitSeq(match[1]+match[2], "|") {
			top, _, _ := strings.Cut(alternative, "/")
			if top == "^$" { // no test, only benchmarks
				continue
			}
			pattern, err := regexp.Compile(top)
			if err != nil {
				t.Errorf("%s: `%s`: %v", page, command, err)
				continue
			}
			if !anyMatches(pattern, tests) {
				t.Errorf("%s: `%s`: no test matches %q", page, command, top)
			}
		}
	}
}

func anyMatches(pattern *regexp.Regexp, names []string) bool {
	for _, name := range names {
		if pattern.MatchString(name) {
			return true
		}
	}
	return false
}

// testsOf lists the test functions of a package, and with below those of the packages under it.
func testsOf(t *testing.T, dir string, below bool) (names []string) {
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != dir && !below:
			return filepath.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := os.ReadFile(path)
		for _, match := range testFunc.FindAllStringSubmatch(string(source), -1) {
			names = append(names, match[1])
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return names
}

func TestGuaranteesNameJobsThatExist(t *testing.T) {
	page, err := os.ReadFile("VERIFICATION.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)\\| `([^|]*)` \\| `([^|]*)` \\|$").FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatal("the page has no guarantee")
	}
	jobs := ciFile(t, "jobs")
	for _, row := range rows {
		for dir := range strings.SplitSeq(row[1], "`, `") {
			if _, err := os.Stat(strings.Replace(dir, "…", "server/internal", 1)); err != nil {
				t.Error(err)
			}
		}
		for job := range strings.SplitSeq(row[2], "`, `") {
			if !strings.Contains(jobs, "\n"+job+" ") {
				t.Errorf(".ci/jobs has no job %s", job)
			}
		}
	}
}

package lint

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// riskyCommand matches what deletes data or offsets, or changes access or the quorum.
	riskyCommand = regexp.MustCompile(`\b(` + strings.Join([]string{
		`topic (delete|trim|erase)`, `group (delete|reset)`, `schema delete`, `connect (delete|reset|skip)`, `txn abort`,
		`log accept-loss`, `cluster recopy`, `storage (format|import)`, `backup (expire|restore)`,
		`link (delete|promote|back|restart)`, `mirror (promote|failback)`, `acl (allow|deny|remove)`, `user (add|remove)`,
		`(add|remove)-controller`, `kafka-(cluster unregister|delete-records|leader-election|streams-application-reset|features)`,
		`delete (pvc|node|pod)`, `helm uninstall`, `rm -r\w*`, `pg_drop_replication_slot`,
	}, "|") + `)\b|--(force|prune|skip-damaged|accept-gaps)\b`)

	// pagePart matches a heading, a block with the comment that keeps it from running, another comment, a code span, or the visible mark.
	pagePart = regexp.MustCompile("(?ms)^#+ [^\n]*|(<!-- untested:[^\n]*\n)?^```.*?^```$|<!--.*?-->|`[^`]*`|" + untestedMark)
)

const (
	untestedMark    = `No\stest\sruns\s`
	proceduresTable = "internal/dev/lint/testdata/procedures.txt"
)

// A section with a risky command has that command run on its page by conformance/documents, has a row in the table, or tells the reader
// that no test runs it. Other reference pages than the one for recovery describe commands, and prescribe no procedure.
func TestRiskyProceduresAreRunOrMarkedUntested(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	open := map[string]bool{}
	pages, _ := filepath.Glob("docs/*/*.md")
	for _, page := range pages {
		if filepath.Dir(page) != "docs/reference" || page == "docs/reference/recovery.md" {
			for _, use := range commandsNotRun(read(page)) {
				open[strings.TrimPrefix(page, "docs/")+use] = true
			}
		}
	}
	tests := map[string][]string{}
	hasTest := func(dir, name string) bool {
		if tests[dir] == nil {
			tests[dir] = testsOf(t, dir, false)
		}
		return slices.Contains(tests[dir], name)
	}
	steps := read("conformance/production/steps_test.go")
	for line := range strings.Lines(read(proceduresTable)) {
		if line == "\n" || line[0] == '#' {
			continue
		}
		use, evidence, _ := strings.Cut(strings.TrimSpace(line), " = ")
		if !open[use] {
			t.Errorf("%s: remove the row for %q, which the manual no longer needs", proceduresTable, use)
		}
		delete(open, use)
		switch kind, name, _ := strings.Cut(evidence, " "); {
		case evidence == "mention":
		case kind == "step" && strings.Contains(steps, `{"`+name+`",`):
		case kind == "step" || !hasTest(kind, name):
			t.Errorf("%s: %q does not exist", proceduresTable, evidence)
		}
	}
	for _, use := range slices.Sorted(maps.Keys(open)) {
		t.Errorf(`%s is not run: name its test in %s, or write "No test runs …" in that section`, use, proceduresTable)
	}
}

func TestRiskyProceduresAreFound(t *testing.T) {
	const advice, block = "Run `millrace topic\ndelete a`.\n", "```\n$ millrace topic delete a\n```\n"
	for text, found := range map[string]bool{
		advice:                                            true,
		"<!-- untested: hidden -->\n" + block:             true,
		"```sh\nmillrace topic delete a\n```\n":           true,
		advice + "<!-- No test runs this. -->":            true,
		advice + "## B\nNo test runs this.":               true,
		advice + "No test runs this.":                     false,
		advice + block:                                    false,
		advice + "<!-- test: millrace topic delete a -->": false,
	} {
		if got := commandsNotRun("# A\n" + text); slices.Equal(got, []string{"#a: topic delete"}) != found {
			t.Errorf("%q yields %q", text, got)
		}
	}
}

// commandsNotRun returns "#ANCHOR: COMMAND" for the risky commands that a page neither runs nor marks.
func commandsNotRun(page string) (uses []string) {
	var section string
	named, run, marked := map[string][]string{}, map[string]bool{}, map[string]bool{}
	for _, part := range pagePart.FindAllString(page, -1) {
		commands := riskyCommand.FindAllString(strings.Join(strings.Fields(part), " "), -1)
		switch {
		case part[0] == '#':
			section = anchorsOf(part)[0]
		case strings.HasPrefix(part, "No"):
			marked[section] = true
		case strings.HasPrefix(part, "```\n$ "), strings.HasPrefix(part, "```\nmillrace "), strings.HasPrefix(part, "<!-- test:"):
			for _, command := range commands {
				run[command] = true
			}
		default:
			named[section] = append(named[section], commands...)
		}
	}
	for section, commands := range named {
		for _, command := range commands {
			if !run[command] && !marked[section] {
				uses = append(uses, "#"+section+": "+command)
			}
		}
	}
	return uses
}

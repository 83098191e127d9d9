package documents

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

const (
	manual      = "../../docs/"
	logsChapter = manual + "guide/connectors.md"
)

var (
	// chapterLink matches an entry in the guide's table of contents.
	chapterLink = regexp.MustCompile(`(?m)^\d+\. \[.*?\]\((.*?)\)`)

	// millraceCall matches a call of the binary, up to the end of its command, and onlyReads those calls that change nothing.
	millraceCall = regexp.MustCompile(`\bmillrace [^;|&\n]*`)
	onlyReads    = regexp.MustCompile(`^millrace (sql|doctor|export|\w+ (describe|list|members|status|show))\b|--dry-run|--help`)
)

// afterTour checks that no page has broken the node. doctor reports a failed connector only after a delay, so the quickstart's
// connector must first copy one more record.
var afterTour = []step{
	{command: `echo '{"item":"salt","price":1}' | millrace produce sales --value-schema order.avsc`},
	{command: "tail -1 sales.txt", output: "Struct{item=salt,price=1}"},
	{command: "millrace doctor"},
}

// tourPages returns the pages of the tour in the order of reading. The first one starts the node.
func tourPages(t *testing.T) []string {
	t.Helper()
	guide := []string{manual + "guide/README.md"}
	for _, link := range chapterLink.FindAllStringSubmatch(readPage(t, guide[0]), -1) {
		guide = append(guide, manual+"guide/"+link[1])
	}
	if files, _ := filepath.Glob(manual + "guide/*.md"); !slices.Equal(files, slices.Sorted(slices.Values(guide))) {
		t.Fatalf("the guide has the files %q, but its table of contents has %q", files, guide)
	}
	use, _ := filepath.Glob(manual + "use/*.md")
	first := []string{manual + "start/quickstart.md"}
	return slices.Concat(first, guide, []string{manual + "start/clients.md", manual + "start/records.md"}, use)
}

func readPage(t *testing.T, file string) string {
	t.Helper()
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// followTour runs the pages on one node, each in a new terminal, and checks that they leave the node healthy.
func followTour(t *testing.T, pages []string) {
	defer freshMachine(t)()
	search := elasticmock.New(t, 1)
	serve(t, "127.0.0.1:9200", http.HandlerFunc(search.Serve))
	first := openTerminal(t) // it holds the node
	defer first.close()
	if err := runOnSharedNode(t, first, pages[0]); err != nil {
		t.Fatalf("%s: %v", pages[0], err)
	}
	for _, file := range pages[1:] {
		if !selected(file) {
			continue
		}
		t.Run(strings.TrimPrefix(file, manual), func(t *testing.T) {
			s := openTerminal(t)
			defer s.interrupt()
			if err := runOnSharedNode(t, s, file); err != nil {
				t.Fatal(err)
			}
			if file == logsChapter {
				testrun.Await(t, time.Minute, "the parsed line is indexed", func() bool {
					documents := slices.Collect(maps.Values(search.Texts("logs-nginx.access-default")))
					return len(documents) == 1 && strings.Contains(documents[0], `"status_code":500`)
				})
			}
		})
	}
	for _, c := range afterTour {
		if err := first.run(c); err != nil {
			t.Errorf("after the tour: %s\n%v", c.command, err)
		}
	}
}

func runOnSharedNode(t *testing.T, s *shell, file string) error {
	t.Helper()
	page := readPage(t, file)
	if err := checkSetupIsShown(page); err != nil {
		return err
	}
	if _, err := s.send("up() { :; }; unset -f down"); err != nil {
		return err
	}
	return runPage(t, s, page)
}

// checkSetupIsShown returns an error if a comment changes the cluster. The test would run that command, and a reader would not.
func checkSetupIsShown(page string) error {
	steps, _, err := parse(page)
	for _, c := range steps {
		for _, call := range millraceCall.FindAllString(c.command, -1) {
			if c.hidden && !onlyReads.MatchString(call) {
				return fmt.Errorf("line %d: readers do not see %q; move it from the comment into a block", c.line, call)
			}
		}
	}
	return err
}

func TestHiddenSetupIsFound(t *testing.T) {
	for page, hidden := range map[string]bool{
		"<!-- test: up; millrace topic create a -->":                      true,
		"<!-- test: millrace topic list; echo a | millrace produce a -->": true,
		"<!-- test: millrace consume a --group g -->":                     true,
		"<!-- test: up; cd $REPO -->":                                     false,
		"<!-- test: millrace group describe g | grep Empty -->":           false,
		"<!-- test: echo a | millrace produce a --dry-run -->":            false,
		"```\n$ millrace topic create a\n```":                             false,
	} {
		if err := checkSetupIsShown(page); (err != nil) != hidden {
			t.Errorf("%q: got the error %v, want one: %t", page, err, hidden)
		}
	}
}

package cli_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A transcript in testdata/mistakes has lines of the form "INPUT => CODE TEXT". The input is a command line, or a request to the console
// as "METHOD PATH BODY". The code is the exit code, or the status of a failed request, and the text is a part of the output.
type mistake struct {
	input, text string
	code        int
}

func readMistakes(t *testing.T, name string) (all []mistake) {
	text, err := os.ReadFile(filepath.Join("testdata", "mistakes", name))
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile(`^(.+?) +=> (\d+) (.+)$`)
	for line := range strings.SplitSeq(string(text), "\n") {
		if m := row.FindStringSubmatch(line); m != nil {
			code, _ := strconv.Atoi(m[2])
			all = append(all, mistake{input: m[1], code: code, text: m[3]})
		} else if line != "" && line[0] != '#' {
			t.Fatalf("%s: cannot read %q", name, line)
		}
	}
	return all
}

// These commands and requests take no name, amount or selection.
var withoutInput = listed(`cluster info, connect list, connect plugins, logs recipes, profile list, quota list, storage random-uuid,
	user list, version, POST /api/session/end`)

func TestEveryCommandHasAMistake(t *testing.T) {
	rows := readMistakes(t, "commands.txt")
	for name := range leaves(cli.Root()) {
		tried := slices.ContainsFunc(rows, func(m mistake) bool { return strings.HasPrefix(m.input, name+" ") })
		if !tried && !slices.Contains(serving, name) && !slices.Contains(withoutInput, name) {
			t.Errorf("testdata/mistakes/commands.txt does not try %s with a misspelled name, a wrong unit or an empty selection", name)
		}
	}
}

// The console does not export its routes, so the test finds their patterns in its source.
func TestEveryConsoleActionHasAMistake(t *testing.T) {
	files, _ := filepath.Glob("../../../../internal/services/console/*.go")
	routes, untried := http.NewServeMux(), map[string]bool{}
	declaration := regexp.MustCompile(`\("((?:POST|PUT|PATCH|DELETE) /api/[^"]*)"`)
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			routes.Handle(m[1], http.NotFoundHandler())
			untried[m[1]] = true
		}
	}
	for _, m := range readMistakes(t, "console.txt") {
		words := strings.Fields(m.input)
		_, pattern := routes.Handler(httptest.NewRequest(words[0], "/api/"+words[1], nil))
		if pattern == "" {
			t.Errorf("%s has no route", m.input)
		}
		delete(untried, pattern)
	}
	for pattern := range untried {
		if !slices.Contains(withoutInput, pattern) {
			t.Errorf("testdata/mistakes/console.txt does not try %s", pattern)
		}
	}
}

func TestMistakesAreNamed(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, file := range []string{"commands.txt", "console.txt"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			s := newStageForMistakes(t)
			target := newStage(t).worker
			for _, m := range readMistakes(t, file) {
				o := operation{command: m.input}
				if file == "console.txt" {
					o.console = m.input
				}
				check := func(input string) {
					o.command = strings.ReplaceAll(input, "$TARGET", target)
					if code, said := s.through("console", o); code != m.code || !strings.Contains(said, m.text) {
						t.Errorf("%s: code %d, want %d with %q:\n%s", input, code, m.code, m.text, said)
					}
				}
				if o.console == "" && s.find(m.input).Flag("dry-run") != nil {
					check(m.input + " --dry-run")
				}
				check(m.input)
				s.agree()
			}
		})
	}
}

// newStageForMistakes adds the group billing, the subject prices, the sink c and some files. The topic log has 9 records.
func newStageForMistakes(t *testing.T) *stage {
	s := newStage(t)
	const topic = "{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: log}, spec: "
	for name, text := range map[string]string{
		"short.yaml": topic + "{config: {retention.ms: 30000}}}", "absent.yaml": topic + "{state: absent}}", "empty": "",
	} {
		s.must(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	for _, line := range listed(`group reset billing log --to 4 --execute, schema register prices $DIR/int.avsc,
		connect create c $DIR/sink.json`) {
		if code, _, said := s.command(line); code != 0 {
			t.Fatalf("%s: %s", line, said)
		}
	}
	testrun.Await(t, time.Minute, "the sink's status", func() bool {
		_, status, _ := s.command("connect list")
		return strings.Contains(status, "1 of 1 run")
	})
	return s
}

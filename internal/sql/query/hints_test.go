package query_test

import (
	_ "embed"
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

//go:embed testdata/hints.txt
var hints string

// A hint stands behind a semicolon. Each one in the source needs a paragraph in testdata/hints.txt.
func TestEachHintLeadsToAnAnswer(t *testing.T) {
	m := start(t)
	m.write("o", `1={"id":1,"c":1,"a":10,"s":"7","tags":["x"],"end":5}`, `2={"id":2,"c":1,"a":20,"s":"8","tags":[]}`,
		`3={"id":3,"c":2,"a":60,"s":"9"}`)
	m.write("c", `{"id":1,"name":"ann"}`, `{"id":4,"name":"bo"}`)
	m.write("changed", `{"schema":{"type":"struct","fields":[{"field":"v","type":"int32"}]},"payload":{"v":"seven"}}`)
	m.buried("buried", `{"n":"5","day":"2026-01-05T23:00:00Z"}`, `{"n":1,"day":"2026-01-05"}`)
	m.write("clock", `{"localtime":"noon"}`)
	wide := `{"f0":1`
	for i := range 1000 {
		wide += fmt.Sprintf(`,"f%d":1`, i+1)
	}
	m.write("wide", wide+"}")

	var refusals []string
	for _, paragraph := range strings.Split(strings.TrimSpace(hints), "\n\n")[1:] {
		lines := strings.Split(paragraph, "\n")
		refused, hint, followed, rows := lines[0], lines[1], lines[2], lines[3]
		var err error
		refused, m.Strict = strings.CutPrefix(refused, "strict ")
		if condition, isSearch := strings.CutPrefix(refused, "search "); isSearch {
			_, err = query.NewTableFilter(t.Context(), m.Config, syntax.Table{Topic: "o"}, condition)
		} else {
			_, err = m.try(t.Context(), refused)
		}
		if err == nil || !strings.Contains(err.Error(), hint) {
			t.Errorf("%s: %v, want %s", refused, err, hint)
		}
		refusals = append(refusals, fmt.Sprint(err))
		followed, m.Follow = strings.CutPrefix(followed, "--follow ")
		m.is(followed, rows, "")
		m.Follow = false
	}

	// These state a limit, or are notes.
	noHint := regexp.MustCompile(`counts each time|are allowed$|^only some of the|has several columns called`)
	verb := regexp.MustCompile(`%[^a-z%]*[a-z]`)
	for _, text := range stringsIn(t, "../syntax/*.go", "../plan/*.go") {
		if !strings.Contains(text, "; ") || noHint.MatchString(text) {
			continue
		}
		parts := verb.Split(text, -1)
		for i := range parts {
			parts[i] = regexp.QuoteMeta(parts[i])
		}
		if !slices.ContainsFunc(refusals, regexp.MustCompile(strings.Join(parts, ".*")).MatchString) {
			t.Errorf("no statement follows the hint %q", text)
		}
	}
}

// stringsIn returns the string constants of some Go files, without those of tests and of notes.
func stringsIn(t *testing.T, patterns ...string) (all []string) {
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		if len(files) == 0 {
			t.Fatalf("there is no %s", pattern)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") || filepath.Base(file) == "notes.go" {
				continue
			}
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var s scanner.Scanner
			s.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
			for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
				if text, err := strconv.Unquote(literal); kind == token.STRING && err == nil {
					all = append(all, text)
				}
			}
		}
	}
	return all
}

func TestAShortNameGetsNoSuggestion(t *testing.T) {
	m := start(t)
	for _, name := range []string{"sin", "cbrt", "covar_pop"} {
		if _, err := m.try(t.Context(), "select "+name+"(1)"); err == nil || !strings.HasSuffix(err.Error(), "there is no function "+name) {
			t.Error(err)
		}
	}
}

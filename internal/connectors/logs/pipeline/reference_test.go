package pipeline

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// referenceDir has pipelines, lines, and the events that Logstash made of them. It is no part of the repository.
var referenceDir = os.Getenv("LOGSTASH_REFERENCE")

func needReference(t testing.TB) {
	testrun.NeedsVariable(t, "LOGSTASH_REFERENCE")
}

func readLines(t testing.TB, path ...string) [][]byte {
	content, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Split(bytes.TrimSuffix(content, []byte("\n")), []byte("\n"))
}

func mustCompile(t testing.TB, text string, s Settings) *Pipeline {
	t.Helper()
	tree, err := Parse("test.conf", text)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(tree, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

// decoded decodes JSON so that 1.10 equals 1.1, and large integers keep their digits.
func decoded(t testing.TB, text []byte) any {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	var normal func(v any) any
	normal = func(v any) any {
		switch v := v.(type) {
		case json.Number:
			if f, _ := strconv.ParseFloat(string(v), 64); len(v) < 16 || strings.ContainsAny(string(v), ".eE") {
				return f
			}
		case []any:
			for i := range v {
				v[i] = normal(v[i])
			}
		case map[string]any:
			for name := range v {
				v[name] = normal(v[name])
			}
		}
		return v
	}
	return normal(v)
}

func TestDocumentsEqualLogstashs(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	needReference(t)
	files, _ := filepath.Glob(filepath.Join(referenceDir, "*", "filter.conf"))
	infinity := regexp.MustCompile(`([^\\]":)Infinity`) // the files have this for 1e400, and it is no JSON
	equal, notUTF8 := 0, 0
	for _, file := range files {
		dir, conf := filepath.Dir(file), readLines(t, file)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			header := func(line int) string { return strings.Fields(string(conf[line]))[2] }
			p := mustCompile(t, string(bytes.Join(conf, []byte("\n"))), Settings{Legacy: header(0) == "disabled", Plain: header(1) == "plain", Dir: dir})
			arrival, _ := time.Parse(time.RFC3339, header(2))
			events := readLines(t, dir, "events.jsonl")
			for i, line := range readLines(t, dir, "lines.txt") {
				got := []byte(`"dropped"`)
				if r := p.Run(line, arrival.Add(time.Duration(i)*time.Second), Origin{}); r.Routed {
					got = r.AppendJSON(nil, true)
				}
				want := infinity.ReplaceAll(events[i], []byte(`${1}1e400`))
				switch {
				case reflect.DeepEqual(decoded(t, got), decoded(t, want)):
					equal++
				case !utf8.Valid(line):
					notUTF8++ // a named difference
				default:
					t.Errorf("line %d: %s\n got %s\nwant %s", i+1, line, got, want)
				}
			}
		})
	}
	t.Logf("%d documents of %d pipelines are equal; %d lines that are not UTF-8 differ", equal, len(files), notUTF8)
	if len(files) == 0 {
		t.Error("no pipeline was found")
	}
}

package pipeline

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// FuzzPipeline: any text is a pipeline or a problem with a position in the text, and any record gives an error or the same valid JSON twice.
func FuzzPipeline(f *testing.F) {
	for _, c := range readTranscripts(f) {
		if strings.Contains(c.text, "useragent") { // its rules take long to compile
			continue
		}
		f.Add(c.text, "\xff{")
		for _, record := range c.records {
			f.Add(c.text, record[0])
		}
	}
	settings := Settings{Dir: "testdata/files"}
	settings.Within = []string{settings.resolve(".")}
	f.Fuzz(func(t *testing.T, text, record string) {
		var e event
		e.reset(time.Time{}, Origin{})
		if _, ok := e.readJSON(record); len(record) < maxJSONDepth && ok != json.Valid([]byte(record)) && !strings.ContainsAny(record, "eE") {
			t.Fatalf("%q is read as JSON: %v", record, ok)
		}
		tree, err := Parse("", text)
		if err != nil {
			if problem, ok := errors.AsType[*Problem](err); !ok || problem.Offset > len(text) || problem.Line != 1+strings.Count(text[:problem.Offset], "\n") {
				t.Fatalf("%#v", err)
			}
			return
		}
		for _, element := range elementsOf([]byte(record)) {
			if !json.Valid(element) || element[0] != '{' {
				t.Fatalf("%q has the element %q", record, element)
			}
		}
		settings := settings
		settings.codec = []codec{codecEvent, codecJSON}[len(text)%2]
		var documents [2]string
		for i := range documents {
			p, err := Compile(tree, settings)
			if err != nil {
				return
			}
			defer p.Close()
			if r := p.Run([]byte(record), time.Unix(1781524800, 0), Origin{}); r.Err == nil {
				documents[i] = string(r.AppendJSON(nil, true))
			}
		}
		if d := documents[0]; d != documents[1] || d != "" && !(json.Valid([]byte(d)) && utf8.ValidString(d)) {
			t.Fatalf("%q", documents)
		}
	})
}

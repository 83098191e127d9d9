package pipeline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/java/javadate"
)

// transcript is one case of a file in testdata:
//
//	== its name
//	set legacy plain escapes output=2 zone=NAME arrival=TIME    settings, if any
//	filter { … }                                                the pipeline
//	! a part of a refusal, and ? of a warning                   all of them, in order
//	> a record
//	{"the": "event"}, dropped, not routed, or error: a part     without @version "1", and without an @timestamp that is the arrival
//	to: INDEX|ID|ACTION|PIPELINE|ROUTING|KEY                    optional
//	failed: the first failure                                   optional
type transcript struct {
	name, text string
	settings   Settings
	arrival    time.Time
	problems   []string
	records    [][]string // the text, then what is expected
}

func readTranscripts(t testing.TB) (all []*transcript) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var c *transcript
		for line := range strings.SplitSeq(string(content), "\n") {
			switch mark, rest, _ := strings.Cut(line, " "); {
			case line == "":
			case mark == "==":
				c = &transcript{name: filepath.Base(file) + "/" + rest, arrival: time.Date(2026, 6, 15, 12, 0, 0, 0, time.UTC)}
				c.settings.Dir, all = "testdata/files", append(all, c)
			case mark == "set":
				c.set(rest)
			case mark == "!" || mark == "?":
				c.problems = append(c.problems, line)
			case mark == ">":
				c.records = append(c.records, []string{rest})
			case c.records != nil:
				c.records[len(c.records)-1] = append(c.records[len(c.records)-1], line)
			default:
				c.text += line + "\n"
			}
		}
	}
	return all
}

func (c *transcript) set(words string) {
	for word := range strings.FieldsSeq(words) {
		switch name, setting, _ := strings.Cut(word, "="); name {
		case "legacy":
			c.settings.Legacy = true
		case "plain":
			c.settings.Plain = true
		case "escapes":
			c.settings.Escapes = true
		case "output":
			c.settings.Output, _ = strconv.Atoi(setting)
		case "zone":
			c.settings.Zone = javadate.Zone(setting)
		case "arrival":
			c.arrival, _ = time.Parse(time.RFC3339, setting)
		}
	}
}

func TestTranscripts(t *testing.T) {
	for _, c := range readTranscripts(t) {
		t.Run(c.name, func(t *testing.T) {
			if c.checkProblems(t); c.records == nil {
				return
			}
			p := mustCompile(t, c.text, c.settings)
			for _, record := range c.records {
				c.checkResult(t, record[0], p.Run([]byte(record[0]), c.arrival, Origin{}), record[1:])
			}
		})
	}
}

func (c *transcript) checkProblems(t *testing.T) {
	var problems []Problem
	if tree, err := Parse("test.conf", c.text); err == nil {
		problems = Check(tree, c.settings)
	} else if problem, ok := errors.AsType[*Problem](err); ok {
		problems = []Problem{*problem}
	}
	for i := range max(len(problems), len(c.problems)) {
		switch {
		case i >= len(problems):
			t.Errorf("missing: %s", c.problems[i])
		case i >= len(c.problems):
			t.Errorf("unexpected: %v", &problems[i])
		case problems[i].Refused != (c.problems[i][0] == '!') || !strings.Contains(problems[i].Error(), c.problems[i][2:]):
			t.Errorf("\n got %v (refused: %v)\nwant %s", &problems[i], problems[i].Refused, c.problems[i])
		}
	}
}

func (c *transcript) checkResult(t *testing.T, record string, r *Result, expected []string) {
	for _, want := range expected {
		got, ok := fmt.Sprintf("%s (error: %v, dropped: %v, routed: %v)", r.AppendJSON(nil, true), r.Err, r.Dropped, r.Routed), false
		switch mark, rest, _ := strings.Cut(want, " "); mark {
		case "dropped":
			ok = r.Dropped
		case "not":
			ok = !r.Routed && !r.Dropped && r.Err == nil
		case "error:":
			ok = r.Err != nil && strings.Contains(r.Err.Error(), rest)
		case "to:":
			got = strings.Join([]string{r.Index, r.ID, r.Action, r.Pipeline, r.Routing, r.Key}, "|")
			ok = got == rest
		case "failed:":
			got = fmt.Sprint(r.Failures)
			ok = len(r.Failures) > 0 && r.Failures[0].String() == rest
		default:
			event := decoded(t, []byte(want)).(map[string]any)
			for name, usual := range map[string]string{"@version": "1", "@timestamp": string(javadate.AppendInstant(nil, c.arrival))} {
				if event[name] == nil {
					event[name] = usual
				}
			}
			ok = r.Routed && reflect.DeepEqual(decoded(t, r.AppendJSON(nil, true)), any(event))
		}
		if !ok {
			t.Errorf("%s\n got %s\nwant %s", record, got, want)
		}
	}
}

package logstash

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connectors/elastic"
	"github.com/millrace-io/millrace/internal/connectors/http"
	"github.com/millrace-io/millrace/internal/connectors/logs/beats"
	"github.com/millrace-io/millrace/internal/connectors/logs/listen"
	"github.com/millrace-io/millrace/internal/connectors/logs/logfile"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/connectors/s3"
)

var update = flag.Bool("update", false, "write the results into the transcripts")

var arrival = time.Date(2026, 6, 15, 12, 0, 0, 0, time.UTC)

// transcripts runs the files of a pattern. Each has parts that begin with a line "-- NAME", and last the part "result".
func transcripts(t *testing.T, pattern string, run func(t *testing.T, parts [][2]string) string) {
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		given, want, _ := strings.Cut(string(text), "-- result\n")
		var parts [][2]string
		for _, part := range strings.Split("\n"+given, "\n-- ")[1:] {
			name, content, _ := strings.Cut(part, "\n")
			parts = append(parts, [2]string{name, strings.TrimSuffix(content, "\n") + "\n"})
		}
		var got string
		t.Run(filepath.Base(path), func(t *testing.T) {
			if got = run(t, parts); got != want && !*update {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
		if *update {
			if err := os.WriteFile(path, []byte(given+"-- result\n"+got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// accepted checks that a worker takes a configuration without a warning.
func accepted(t *testing.T, props map[string]string) {
	t.Helper()
	set, err := plugin.NewSet(beats.Source, listen.Source, logfile.Source, elastic.Sink, http.Sink, s3.Sink,
		convert.String, convert.ByteArray, convert.JSON, pipeline.Transform)
	if err != nil {
		t.Fatal(err)
	}
	all, _ := plugin.NewPolicy("All", nil)
	infos, err := set.Validate(context.Background(), props, plugin.Rules{Overrides: all})
	if findings := set.Review(props, nil); err != nil || infos.ErrorCount > 0 || len(findings) > 0 {
		t.Errorf("%s: %v, %v, %s", props["name"], err, findings, infos.Message())
	}
}

// sorted returns a document with its fields in the order of their names.
func sorted(t *testing.T, document []byte) []byte {
	if document == nil {
		return nil
	}
	var fields any
	in, out := json.NewDecoder(bytes.NewReader(document)), new(bytes.Buffer)
	in.UseNumber()
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	if err := errors.Join(in.Decode(&fields), encoder.Encode(&fields)); err != nil {
		t.Fatal(err)
	}
	return bytes.TrimSpace(out.Bytes())
}

func tried(t *testing.T, props map[string]string, lines string) string {
	trial, err := TryConnector(props)
	if err != nil {
		t.Fatal(err)
	}
	defer trial.Close()
	var out strings.Builder
	for i, line := range strings.Split(strings.TrimSuffix(lines, "\n"), "\n") {
		whole := trial.Run([]byte(line), int64(i+1), arrival)
		outcomes := whole.Parts
		if outcomes == nil {
			outcomes = []Outcome{whole}
		}
		for _, o := range outcomes {
			fmt.Fprintln(&out, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", o.Index, o.Headers["elastic.id"], sorted(t, o.Document), strings.Join(o.Failures, ", "))))
			if o.Err != nil {
				fmt.Fprintln(&out, o.Err)
			}
		}
	}
	return out.String()
}

// The parts of a transcript are files. The first is moved, and a part "lines CONNECTOR" is run through that connector.
// In one whose name has "refused", the connectors are left out.
func TestMove(t *testing.T) {
	transcripts(t, "testdata/move-*.txt", func(t *testing.T, parts [][2]string) string {
		dir := t.TempDir()
		for _, part := range parts {
			path := filepath.Join(dir, part[0])
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(part[1]), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		first, _, _ := strings.Cut(parts[0][0], "/")
		moved, err := Move(filepath.Join(dir, first), Options{Variable: func(name string) (string, bool) { return `s"cret`, name == "SECRET" }})
		if err != nil {
			return strings.ReplaceAll(err.Error(), dir, "DIR") + "\n"
		}
		var out strings.Builder
		texts, refused := map[string]string{}, strings.Contains(t.Name(), "refused")
		for _, f := range moved.Files {
			if fmt.Fprintf(&out, "== %s: %s\n", f.Name, f.Summary); refused {
				continue
			}
			if out.Write(f.Content); f.Connector == nil {
				texts["@"+f.Name] = string(f.Content)
				continue
			}
			if text, ok := texts[f.Connector["transforms.parse.pipeline"]]; ok {
				f.Connector["transforms.parse.pipeline"] = text
			}
			accepted(t, f.Connector)
			if i := slices.IndexFunc(parts, func(p [2]string) bool { return p[0] == "lines "+f.Connector["name"] }); i >= 0 {
				out.WriteString(tried(t, f.Connector, parts[i][1]))
			}
		}
		for _, n := range moved.Notes {
			fmt.Fprintln(&out, map[bool]string{true: "not moved:", false: "different:"}[n.NotMoved], n.Location, n.Text)
		}
		for _, command := range moved.Commands {
			fmt.Fprintln(&out, command)
		}
		return strings.ReplaceAll(out.String(), dir, "DIR")
	})
}

func TestMoveKeepsTheFileThatItReads(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("web.conf", []byte("\ufeffinput {\r\n file { path => '/x/*' }\r\n}\r\nfilter { drop {} }\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	moved, err := Move("web.conf", Options{ECS: "v8", Sincedb: []string{"/a", "/b"}})
	if err != nil {
		t.Fatal(err)
	}
	if text := moved.Files[0]; text.Name != "web-moved.conf" || string(text.Content) != "filter { drop {} }\n" {
		t.Errorf("%s: %q", text.Name, text.Content)
	}
	if got := moved.Files[1].Connector["sincedb.path"]; got != "/a,/b" || len(moved.Notes) > 0 {
		t.Errorf("sincedb.path=%s, %v", got, moved.Notes)
	}
}

// Each part of the transcript has lines for the recipe of its name.
func TestRecipes(t *testing.T) {
	transcripts(t, "testdata/recipes.txt", func(t *testing.T, parts [][2]string) (result string) {
		if len(parts) != len(Recipes()) {
			t.Errorf("%d of %d recipes are tried", len(parts), len(Recipes()))
		}
		for _, part := range parts {
			r, err := FindRecipe(part[0])
			if err != nil {
				t.Fatal(err)
			}
			plan, err := r.Plan(r.Name, []string{t.TempDir(), "tcp:5514", "udp::5514", "beats:[::1]:5044", "http:8080"}, "https://me:pw@search:9200", "")
			if err != nil {
				t.Fatal(err)
			}
			for _, props := range append(plan.Sources, plan.Sink) {
				accepted(t, props)
			}
			documents := tried(t, plan.Sink, part[1])
			if !strings.HasPrefix(documents, plan.Stream+" ") || len(plan.Sources) != 5 || plan.Sink["connection.url"] != "https://search:9200" {
				t.Errorf("%+v", plan)
			}
			result += documents
		}
		return result
	})
}

package connect

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

// differs are the requests whose answers are not equal, each with the reason.
var differs = map[string]string{
	"GET /":                                 "the commit is another",
	"GET /connector-plugins":                "each has connectors of its own",
	"PUT /connectors/bad/config numbers":    "Java adds an error for the null that it made of what is no number",
	"PUT /connectors/bad/config class":      "the list of classes is another",
	"GET /connectors/source/offsets source": "ours has a fingerprint beside the position",
}

// call is a request of the table; {in} and {out} are files of each side.
type call struct{ name, method, path, body string }

var table = []call{
	{"", "GET", "/", ""},
	{"", "GET", "/connectors", ""},
	{"", "GET", "/connectors/none", ""},
	{"", "GET", "/connectors/none/config", ""},
	{"", "GET", "/connectors/none/status", ""},
	{"", "GET", "/connectors/none/tasks", ""},
	{"", "GET", "/connectors/none/tasks/0/status", ""},
	{"", "GET", "/connectors/none/topics", ""},
	{"", "GET", "/connectors/none/offsets", ""},
	{"", "DELETE", "/connectors/none", ""},
	{"", "PUT", "/connectors/none/pause", ""},
	{"", "PUT", "/connectors/none/resume", ""},
	{"", "PUT", "/connectors/none/stop", ""},
	{"", "POST", "/connectors/none/restart", ""},
	{"", "POST", "/connectors/none/restart?includeTasks=true", ""},
	{"", "POST", "/connectors/none/tasks/0/restart", ""},
	{"", "DELETE", "/connectors/none/offsets", ""},
	{"no class", "PUT", "/connectors/bad/config", `{"topic":"t"}`},
	{"class", "PUT", "/connectors/bad/config", `{"connector.class":"Nothing"}`},
	{"other name", "PUT", "/connectors/bad/config", `{"name":"good","connector.class":"FileStreamSource"}`},
	{"no topic", "PUT", "/connectors/bad/config", `{"connector.class":"FileStreamSource"}`},
	{"numbers", "PUT", "/connectors/bad/config", `{"connector.class":"FileStreamSource","topic":"t","tasks.max":"many","errors.tolerance":"some"}`},
	{"no topics", "PUT", "/connectors/bad/config", `{"connector.class":"FileStreamSink"}`},
	{"both topics", "PUT", "/connectors/bad/config", `{"connector.class":"FileStreamSink","topics":"a","topics.regex":"a.*"}`},
	{"", "POST", "/connectors", `{"name":"source","config":{"connector.class":"FileStreamSource","tasks.max":"1","file":"{in}","topic":"{g}-lines"}}`},
	{"again", "POST", "/connectors", `{"name":"source","config":{"connector.class":"FileStreamSource","file":"{in}","topic":"{g}-lines"}}`},
	{"", "PUT", "/connectors/sink/config", `{"connector.class":"org.apache.kafka.connect.file.FileStreamSinkConnector","file":"{out}","topics":"{g}-lines"}`},
	{"wait", "", "source RUNNING RUNNING", ""},
	{"wait", "", "sink RUNNING RUNNING", ""},
	{"", "GET", "/connectors", ""},
	{"", "GET", "/connectors/source", ""},
	{"", "GET", "/connectors/source/config", ""},
	{"", "GET", "/connectors/source/status", ""},
	{"", "GET", "/connectors/source/tasks", ""},
	{"", "GET", "/connectors/source/tasks/0/status", ""},
	{"", "GET", "/connectors/source/tasks/7/status", ""},
	{"", "GET", "/connectors?expand=info&expand=status", ""},
	{"wait for the file", "", "", ""},
	{"", "GET", "/connectors/sink/topics", ""},
	{"", "PUT", "/connectors/sink/topics/reset", ""},
	{"running", "PATCH", "/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"{g}-lines","kafka_partition":0},"offset":{"kafka_offset":1}}]}`},
	{"", "PUT", "/connectors/sink/config", `{"connector.class":"FileStreamSink","file":"{out}","topics":"{g}-lines","tasks.max":"2"}`},
	{"wait", "", "sink RUNNING RUNNING RUNNING", ""},
	{"", "PATCH", "/connectors/sink/config", `{"tasks.max":"1","errors.tolerance":"all"}`},
	{"wait", "", "sink RUNNING RUNNING", ""},
	{"removed", "PATCH", "/connectors/sink/config", `{"errors.tolerance":null}`},
	{"wait", "", "sink RUNNING RUNNING", ""},
	{"", "PUT", "/connectors/source/pause", ""},
	{"wait", "", "source PAUSED PAUSED", ""},
	{"", "PUT", "/connectors/source/resume", ""},
	{"wait", "", "source RUNNING RUNNING", ""},
	{"", "POST", "/connectors/source/restart", ""},
	{"", "POST", "/connectors/source/tasks/0/restart", ""},
	{"wait", "", "source RUNNING RUNNING", ""},
	{"failed only", "POST", "/connectors/source/restart?includeTasks=true&onlyFailed=true", ""},
	{"", "PUT", "/connectors/sink/stop", ""},
	{"wait", "", "sink STOPPED", ""},
	{"stopped", "GET", "/connectors/sink", ""},
	{"stopped", "GET", "/connectors/sink/offsets", ""},
	{"", "PATCH", "/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"{g}-lines","kafka_partition":"0"},"offset":{"kafka_offset":"1"}}]}`},
	{"altered", "GET", "/connectors/sink/offsets", ""},
	{"nothing", "PATCH", "/connectors/sink/offsets", `{"offsets":[]}`},
	{"no partition", "PATCH", "/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"t"},"offset":{"kafka_offset":1}}]}`},
	{"", "DELETE", "/connectors/sink/offsets", ""},
	{"reset", "GET", "/connectors/sink/offsets", ""},
	{"", "PUT", "/connectors/source/stop", ""},
	{"wait", "", "source STOPPED", ""},
	{"source", "GET", "/connectors/source/offsets", ""},
	{"text", "PATCH", "/connectors/source/offsets", `{"offsets":[{"partition":{"filename":"{in}"},"offset":{"position":"5"}}]}`},
	{"", "PATCH", "/connectors/source/offsets", `{"offsets":[{"partition":{"filename":"{in}"},"offset":{"position":5}}]}`},
	{"altered", "GET", "/connectors/source/offsets", ""},
	{"", "DELETE", "/connectors/source/offsets", ""},
	{"", "GET", "/connector-plugins/FileStreamSink/config", ""},
	{"", "GET", "/connector-plugins/Nothing/config", ""},
	{"valid", "PUT", "/connector-plugins/FileStreamSource/config/validate", `{"connector.class":"FileStreamSource","name":"n","topic":"t"}`},
	{"not valid", "PUT", "/connector-plugins/FileStreamSink/config/validate", `{"connector.class":"FileStreamSink","tasks.max":"0"}`},
	{"other class", "PUT", "/connector-plugins/FileStreamSink/config/validate", `{"connector.class":"FileStreamSource"}`},
	{"", "PUT", "/admin/loggers/root", `{"level":"loud"}`},
	{"no level", "PUT", "/admin/loggers/root", `{}`},
	{"", "DELETE", "/connectors/sink", ""},
	{"", "GET", "/connectors/sink", ""},
	{"", "GET", "/nothing", ""},
}

// registered are the converters that need a schema registry.
var registered = regexp.MustCompile(`"io\.confluent\.connect\.\w+\.\w+Converter",?`)

// hidden is what may be another on each side: addresses, and the words of the documentation.
var hidden = regexp.MustCompile(`127\.0\.0\.1:\d+|"documentation":"(?:[^"\\]|\\.)*"`)

func (w *worker) answer(c call, group, in, out string) string {
	fill := strings.NewReplacer("{g}", group, "{in}", in, "{out}", out)
	code, v := w.call(c.method, c.path, fill.Replace(c.body))
	b, err := json.Marshal(v)
	if err != nil {
		w.t.Fatal(err)
	}
	ours := func(c any) bool { // keys that Apache Kafka lacks
		return strings.Contains(fmt.Sprint(c), "name:errors.restart") || strings.Contains(fmt.Sprint(c), "name:topics.identity") ||
			strings.Contains(fmt.Sprint(c), "name:predecessor.group.id") || strings.Contains(fmt.Sprint(c), "name:lost.values.handling.mode")
	}
	if m, ok := v.(map[string]any); ok {
		if configs, ok := m["configs"].([]any); ok {
			m["configs"] = slices.DeleteFunc(configs, ours)
			b, _ = json.Marshal(m)
		}
	} else if definitions, ok := v.([]any); ok && strings.Contains(c.path, "connector-plugins") {
		definitions = slices.DeleteFunc(definitions, ours)
		// Java has the keys of a sink in another order than those of a source.
		slices.SortStableFunc(definitions, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		b, _ = json.Marshal(definitions)
	}
	text := strings.NewReplacer(in, "{in}", out, "{out}", group, "{g}").Replace(string(b))
	text = registered.ReplaceAllString(text, "") // Apache Kafka has none of these
	return fmt.Sprintf("%d %s", code, hidden.ReplaceAllString(text, ""))
}

func TestRESTAnswersAreKafkas(t *testing.T) {
	dir := t.TempDir()
	groups := []string{"ours", "java"}
	workers := []*worker{start(t, false, node.Start(t, nil).Addr, groups[0]), start(t, true, node.Start(t, nil).Addr, groups[1])}
	file := func(side int, name string) string { return filepath.Join(dir, groups[side]+"."+name) }
	for side := range workers {
		if err := os.WriteFile(file(side, "in"), []byte("one\ntwo\nthree\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range table {
		name := strings.TrimSpace(c.method + " " + c.path + " " + c.name)
		var answers [2]string
		ask := func() bool {
			for side, w := range workers {
				answers[side] = w.answer(c, groups[side], file(side, "in"), file(side, "out"))
			}
			return answers[0] == answers[1]
		}
		switch {
		case c.name == "wait":
			connector, states, _ := strings.Cut(c.path, " ")
			for _, w := range workers {
				w.await(c.path, func() bool { return w.states(connector) == states })
			}
		case c.method == "":
			for side, w := range workers {
				w.await("the lines", func() bool { b, _ := os.ReadFile(file(side, "out")); return string(b) == "one\ntwo\nthree\n" })
			}
		default: // a worker hears of some changes from a topic, and tells of them a little later
			for begun := time.Now(); !ask() && c.method == "GET" && differs[name] == "" && time.Since(begun) < 20*time.Second; {
				time.Sleep(100 * time.Millisecond)
			}
		}
		if answers[0] != answers[1] && differs[name] == "" {
			t.Errorf("%s\n  ours: %s\n  java: %s", name, answers[0], answers[1])
		}
	}
}

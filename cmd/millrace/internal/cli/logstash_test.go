package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

// logstashShapes are common forms of a pipeline that reads Kafka. In each, NAME stands for the name of the shape, and ES for the address
// of the index. unread and all count the documents of each index: of the records that Logstash has not read, and of the whole topic.
var logstashShapes = []struct {
	name, input, rest string
	unread, all       map[string]int
}{
	{"plain", `topics => ["NAME"]`, `output { elasticsearch { hosts => "ES" index => "NAME" } }`,
		map[string]int{"plain": 4}, map[string]int{"plain": 8}},
	{"json", `topics => ["NAME"] codec => json`, `output { elasticsearch { hosts => "ES" index => "NAME" } }`,
		map[string]int{"json": 6}, map[string]int{"json": 12}},
	{"levels", `topics => ["NAME"] codec => json tags => ["kafka"]`, `output {
		if [level] == "ERROR" { elasticsearch { hosts => "ES" index => "errors" } } else { elasticsearch { hosts => "ES" index => "others" } } }`,
		map[string]int{"errors": 2, "others": 4}, map[string]int{"errors": 4, "others": 8}},
	{"failures", `topics_pattern => "NAME" codec => json auto_offset_reset => "earliest" decorate_events => true`, `output {
		if "_jsonparsefailure" in [tags] { elasticsearch { hosts => "ES" index => "invalid" } }
		elasticsearch { hosts => "ES" index => "from-%{[@metadata][kafka][topic]}" } }`,
		map[string]int{"invalid": 1, "from-failures": 6}, map[string]int{"invalid": 2, "from-failures": 12}},
}

// Logstash has read the first half of a topic. The printed commands lead to the documents of the second half, and the manual's
// commands for reindexing to those of both.
func TestLeavingLogstashSkipsNoRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	const half = `{"level":"ERROR"}` + "\n" + `{"level":"INFO"}` + "\n" + `[{"level":"ERROR"},{"n":2},{"n":3}]` + "\n" + `{"cut":"off` + "\n"
	t.Chdir(t.TempDir())
	index, broker, worker := elasticmock.New(t, 1), testrun.Address(t), testrun.Address(t)
	up, ended, stop := start(t, "up", "--data-dir", "data", "--listen", broker, "--http", "off", "--registry", "off", "--rest-proxy", "off",
		"--connect", worker, "--console", "off")
	defer stop()
	up.Await(t, "Ctrl-C stops it.", ended)
	try := func(stdin, line string) (string, bool) {
		var out bytes.Buffer
		code := Main(strings.Fields(line), strings.NewReader(stdin), &out, &out)
		return out.String(), code == 0
	}
	run := func(stdin, format string, args ...any) string {
		t.Helper()
		out, ok := try(stdin, fmt.Sprintf(format, args...))
		if !ok {
			t.Fatalf("%s: %s", fmt.Sprintf(format, args...), out)
		}
		return out
	}
	for _, shape := range logstashShapes {
		name := shape.name
		run("", "millrace topic create %s --partitions 1 -b %s", name, broker)
		run(half+half, "millrace produce %s -b %s", name, broker)
		run("", "millrace group reset logstash-%s %[1]s --to 4 --execute -b %s", name, broker)
		text := fmt.Sprintf(`input { kafka { bootstrap_servers => "%s" group_id => "logstash-NAME" %s } } %s`, broker, shape.input, shape.rest)
		if err := os.WriteFile("old.conf", []byte(strings.NewReplacer("NAME", name, `"ES"`, `"`+index.URL+`"`).Replace(text)), 0o600); err != nil {
			t.Fatal(err)
		}
		printed := run("", "millrace connect from-logstash old.conf --name %s", name)
		for _, line := range regexp.MustCompile(`(?m)^  millrace .*`).FindAllString(printed, -1) {
			run("", "%s", line)
		}
		files, _ := filepath.Glob(name + "-out-*.json")
		var sinks, groups []string
		for _, file := range files {
			run("", "millrace connect create --file %s --url http://%s", file, worker)
			sinks = append(sinks, strings.TrimSuffix(file, ".json"))
			groups = append(groups, "connect-"+sinks[len(sinks)-1])
		}
		if len(sinks) == 1 {
			groups[0] = "logstash-" + name
		}
		settle := func(want map[string]int) {
			t.Helper()
			for indexName, n := range want {
				testrun.Await(t, time.Minute, "the documents of "+indexName, func() bool { return len(index.Texts(indexName)) >= n })
			}
			for _, sink := range sinks {
				run("", "millrace connect stop %s --url http://%s", sink, worker)
			}
			for indexName, n := range want {
				if got := len(index.Texts(indexName)); got != n {
					t.Errorf("the index %s has %d documents, want %d", indexName, got, n)
				}
			}
		}
		settle(shape.unread)
		for i, sink := range sinks {
			testrun.Await(t, time.Minute, "the group "+groups[i]+" to be empty", func() bool {
				_, ok := try("", fmt.Sprintf("millrace group reset %s %s --to earliest --execute -b %s", groups[i], name, broker))
				return ok
			})
			run("", "millrace connect create --file %s.json --url http://%s", sink, worker)
			run("", "millrace connect resume %s --url http://%s", sink, worker)
		}
		settle(shape.all)
	}
}

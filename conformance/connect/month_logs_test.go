package connect

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

const shopStream = "logs-shop-default"

// TestAMonthOfLogs ships the log of an application with the recipe json. A long run has OpenSearch. The short form has a mock, which
// has no rollover.
func TestAMonthOfLogs(t *testing.T) {
	t.Parallel()
	m := &logsMonth{upMonth: startUpMonth(t, "logs-shop-out"), dir: t.TempDir(), lines: 20}
	if testrun.Long() {
		m.search, m.lines = startSearch(t), 200
		m.target = []string{"--to", m.search.url, "--retention", "30d"}
	} else {
		m.mock = elasticmock.New(t, 1)
		m.target = []string{"--to", m.mock.URL, "--no-template"}
	}
	const usual = `{"msg":"%s","level":"info","status":200}`

	m.step(t, "logrotate", func() {
		m.log(usual, "%s|info")
		m.add()
		m.compare()
		for _, how := range []string{"create", "copytruncate"} {
			m.log(usual, "%s|info")
			m.compare() // unread lines would race with logrotate
			conf := m.writeFile("logrotate.conf", fmt.Sprintf("%s/shop.log {\nrotate 9\ncompress\n%s\n}\n", m.dir, how))
			_, _, err := process.Run(patience, "logrotate", "--force", "--state", conf+".state", conf)
			m.check(err)
			m.log(usual, "%s|info")
			m.compare()
		}
	})
	m.step(t, "a changed log format", func() {
		m.log("WARN %s", "WARN %s|_jsonparsefailure")
		m.compare()
	})
	m.step(t, "index rollover", func() {
		m.admin("POST", "/"+shopStream+"/_rollover", "")
		m.log(usual, "%s|info")
		m.compare()
	})
	m.step(t, "an edited pipeline", func() {
		m.edit(`if "_jsonparsefailure" in [tags] {
			grok { match => { "message" => "^%{WORD:[log][level]} %{GREEDYDATA:message}" } overwrite => "message" remove_field => "tags" }
		}`)
		m.log("WARN %s", "%s|WARN")
		m.compare()
	})
	m.step(t, "a replay", func() {
		m.reset(m.deleteStream)
		for i, document := range m.want {
			m.want[i] = strings.NewReplacer("WARN ", "", "_jsonparsefailure", "WARN").Replace(document)
		}
		m.compare()
		m.requireHealthy()
	})
	m.step(t, "a mapping conflict", func() {
		m.admin("PUT", "/"+shopStream+"/_mapping", `{"properties":{"code":{"properties":{"id":{"type":"long"}}}}}`) // a wrong scalar type would be ignored
		m.log(`{"msg":"%s","level":"error","code":"poison"}`, "%s|error")
		m.poll("the dead-letter records", func() bool {
			if len(m.sources()) == len(m.want) {
				m.t.Fatal("the index has accepted the conflicting documents")
			}
			ends, _ := kadm.NewClient(m.client).ListEndOffsets(m.t.Context(), "logs-shop-refused")
			return ends["logs-shop-refused"][0].Offset >= int64(m.lines)
		})
		m.edit(`if [code] =~ /\D/ { mutate { remove_field => "code" } }`)
		m.run("connect", "replay", m.sink)
		m.compare()
	})
	m.step(t, "a read-only index", func() {
		m.block(true)
		m.log(usual, "%s|info")
		m.awaitExplanation("cluster_block_exception")
		m.block(false)
		m.compare()
	})
	m.step(t, "a document_id on four partitions is refused", func() {
		m.add("--pipeline", m.writeFile("ids.conf", `output { opensearch { index => "ids" document_id => "%{message}" } }`))
		m.reset(func() {
			m.check(m.client.ProduceSync(m.t.Context(), &kgo.Record{Topic: "logs-shop", Partition: 1, Value: []byte("a")}).FirstErr())
		})
		m.awaitExplanation("has several partitions")
	})
}

type logsMonth struct {
	*upMonth
	search *search              // nil in the short form
	mock   *elasticmock.Cluster // nil in a long run
	target []string             // the flags of logs add for either

	dir     string
	lines   int      // that log writes
	filters string   // added to the recipe
	want    []string // each document as MESSAGE|LEVEL, followed by its tags
}

// log appends lines, and notes the documents that they must become. Both formats take a unique text.
func (m *logsMonth) log(line, document string) {
	f, err := os.OpenFile(filepath.Join(m.dir, "shop.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	m.check(err)
	defer f.Close()
	for range m.lines {
		text := fmt.Sprint("order ", len(m.want))
		_, err := fmt.Fprintf(f, line+"\n", text)
		m.check(err)
		m.want = append(m.want, fmt.Sprintf(document, text))
	}
}

func (m *logsMonth) writeFile(name, text string) (path string) {
	path = filepath.Join(m.dir, name)
	m.check(os.WriteFile(path, []byte(text), 0o644))
	return path
}

func (m *logsMonth) add(flags ...string) {
	m.run(slices.Concat([]string{"logs", "add", "json", m.dir, "--name", "shop"}, m.target, flags)...)
}

// edit adds a filter to the pipeline. The sink is stopped meanwhile, so that the next line gets the new pipeline.
func (m *logsMonth) edit(filter string) {
	recipe, _, err := node.Run(m.t, "", "logs", "show", "json", "--name", "shop")
	m.check(err)
	m.filters += "filter { " + filter + " }\n"
	m.stop()
	m.add("--pipeline", m.writeFile("shop.conf", recipe+m.filters))
	m.run("connect", "resume", m.sink)
}

// admin sends a request to OpenSearch, if there is one.
func (m *logsMonth) admin(method, path, body string) {
	if m.search == nil {
		return
	}
	if code := m.search.ask(method, path, body, nil); code != http.StatusOK {
		m.t.Fatalf("%s %s: %d", method, path, code)
	}
}

func (m *logsMonth) block(on bool) {
	m.admin("PUT", "/"+shopStream+"/_settings", fmt.Sprintf(`{"index.blocks.write":%t}`, on))
	if m.mock != nil {
		m.mock.Lock()
		defer m.mock.Unlock()
		m.mock.Blocked = on
	}
}

func (m *logsMonth) deleteStream() {
	m.admin("DELETE", "/_data_stream/"+shopStream, "")
	if m.mock != nil {
		m.mock.Lock()
		defer m.mock.Unlock()
		clear(m.mock.Documents)
	}
}

// sources returns the JSON of all documents.
func (m *logsMonth) sources() (all []string) {
	if m.mock != nil {
		return slices.Collect(maps.Values(m.mock.Texts(shopStream)))
	}
	var found struct {
		Hits struct {
			Hits []struct {
				Source json.RawMessage `json:"_source"`
			}
		}
	}
	m.search.ask("POST", "/"+shopStream+"/_refresh", "", nil)
	m.search.ask("GET", "/"+shopStream+"/_search?size=10000", "", &found)
	for _, hit := range found.Hits.Hits {
		all = append(all, string(hit.Source))
	}
	return all
}

// compare requires exactly one correct document for each line.
func (m *logsMonth) compare() {
	m.t.Helper()
	m.poll("a document for each line", func() bool { return len(m.sources()) >= len(m.want) })
	var got []string
	for _, source := range m.sources() {
		var d struct {
			Message string
			Log     struct{ Level string }
			Tags    []string
		}
		m.check(json.Unmarshal([]byte(source), &d))
		got = append(got, d.Message+"|"+d.Log.Level+strings.Join(d.Tags, ","))
	}
	m.requireSame(got, m.want)
}

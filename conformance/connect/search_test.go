package connect

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestSearch has a real OpenSearch node at the end of the pipeline.
func TestSearch(t *testing.T) {
	s := startSearch(t)
	t.Run("Recipe", func(t *testing.T) {
		// The page is for Elasticsearch, which comes with a template for the data streams of logs.
		const template = `{"index_patterns": ["logs-nginx.*-default"], "data_stream": {}, "template": {"settings": {"number_of_replicas": 0}}}`
		if status := s.ask("PUT", "/_index_template/nginx", template, nil); status != 200 {
			t.Fatalf("create the index template: status %d", status)
		}
		s.walkThrough(t, "docs/connect/logs.md", "## Start with a recipe")
	})
	t.Run("Page", func(t *testing.T) { s.walkThrough(t, "docs/connect/elasticsearch.md", "These commands send") })
	t.Run("Kills", func(t *testing.T) { s.kills(t) })
	t.Run("Storm", func(t *testing.T) { s.storm(t) })
	t.Run("Logs", func(t *testing.T) { s.logs(t) }) // the last: the node that it starts again ends with it
}

// walkThrough runs the commands of the first block after some words of a page. Each search in it has to find something.
func (s *search) walkThrough(t *testing.T, page, words string) {
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, after, found := strings.Cut(string(text), words)
	_, block, fenced := strings.Cut(after, "```\n")
	block, _, closed := strings.Cut(block, "```")
	if !found || !fenced || !closed || !strings.Contains(block, "$ curl") {
		t.Fatalf("%s has no walk-through after %q", page, words)
	}
	log := filepath.Join(t.TempDir(), "access.log")
	const line = `192.0.2.7 - - [15/Jun/2026:12:00:00 +0000] "GET /tea HTTP/1.1" 500 12 "-" "curl/8.5.0"` + "\n"
	if err := os.WriteFile(log, []byte(line), 0o644); err != nil {
		t.Fatal(err)
	}

	rest, syslog, dir := process.FreeAddr(t), process.FreeAddr(t), t.TempDir()
	up := process.Start(t, "millrace up", exec.Command(node.Binary(t), "up", "--listen", process.FreeAddr(t), "--http", "off",
		"--registry", "off", "--rest-proxy", "off", "--console", "off", "--connect", rest, "--data-dir", filepath.Join(dir, "data")))
	up.AwaitOutput(t, node.Ready, patience)
	script := fmt.Sprintf("#!/bin/sh\nexec %s \"$@\" --url http://%s\n", node.Binary(t), rest)
	if err := os.WriteFile(filepath.Join(dir, "millrace"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(syslog)
	here := strings.NewReplacer("\\\n", " ", "/var/log/app.log", log, "/var/log/nginx/access.log", log, "localhost:9200", strings.TrimPrefix(s.url, "http://"), "5514", port)
	for line := range strings.Lines(here.Replace(block)) {
		command, is := strings.CutPrefix(strings.TrimSpace(line), "$ ")
		if !is {
			continue
		}
		if find, is := strings.CutPrefix(command, "curl -s "); is {
			s.finds(t, "http://"+strings.Trim(find, "'"))
			continue
		}
		if strings.HasPrefix(command, "logger") {
			up.AwaitPort(t, syslog, patience)
		}
		if out, errOut, err := process.Run(time.Minute, "sh", "-c", "PATH="+dir+":$PATH; "+command); err != nil {
			t.Fatalf("%s: %v\n%s%s", command, err, out, errOut)
		}
	}
}

// finds waits until a search finds something.
func (s *search) finds(t *testing.T, address string) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		var out struct {
			Hits struct{ Hits []json.RawMessage }
		}
		answer, err := http.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		err = json.NewDecoder(answer.Body).Decode(&out)
		answer.Body.Close()
		if err == nil && len(out.Hits.Hits) > 0 {
			t.Logf("%s finds %s", address, out.Hits.Hits[0])
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "%s finds nothing: %d, %v", address, answer.StatusCode, err)
		}
	}
}

// quick are settings with which a group notices soon that a worker was killed.
var quick = []string{"session.timeout.ms", "1000", "heartbeat.interval.ms", "200", "consumer.session.timeout.ms", "1000", "consumer.heartbeat.interval.ms", "200",
	"value.converter", "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable", "false"}

// kills kills the sink in the middle of its bulk requests, while records with the same keys come all the time. CONNECT_KILLS says how often.
func (s *search) kills(t *testing.T) {
	broker := node.Start(t, map[string]string{"group.min.session.timeout.ms": "1000"})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.DefaultProduceTopic("prices"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, "prices"); err != nil {
		t.Fatal(err)
	}
	const keys = 500
	last := map[string]int{}
	stop, stopped := make(chan struct{}), make(chan error, 1)
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	go func() { // a thousand records a second, more or less
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for n := 0; ; {
			select {
			case <-stop:
				stopped <- client.Flush(t.Context())
				return
			case <-tick.C:
			}
			for range 10 {
				key := fmt.Sprint("k", random.IntN(keys))
				last[key] = n
				client.Produce(t.Context(), &kgo.Record{Key: []byte(key), Value: fmt.Appendf(nil, `{"n":%d}`, n)}, nil)
				n++
			}
		}
	}()
	w := start(t, false, broker.Addr, "kills", quick...)
	if code, v := w.call("PUT", "/connectors/prices/config", `{"connector.class":"ElasticsearchSinkConnector","connection.url":"`+s.url+`","topics":"prices","schema.ignore":"true","tasks.max":"2","batch.size":"50"}`); code != 201 && code != 200 {
		t.Fatalf("%d %v", code, v)
	}
	for i := range number(t, "CONNECT_KILLS", 4) {
		middle := []*atomic.Pointer[func()]{&s.stored, &s.arrived}[i%2]
		s.within(t, middle, w.Kill)
		w = start(t, false, broker.Addr, "kills", quick...)
	}
	close(stop)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	w.await("the last values", func() bool {
		if s.count("prices", "*:*") != len(last) {
			return false
		}
		var out struct {
			Hits struct {
				Hits []struct {
					ID     string          `json:"_id"`
					Source struct{ N int } `json:"_source"`
				}
			}
		}
		s.ask("GET", "/prices/_search?size=10000", "", &out)
		for _, hit := range out.Hits.Hits {
			if last[hit.ID] != hit.Source.N {
				return false
			}
		}
		return len(out.Hits.Hits) == len(last)
	})
}

// storm sends more than the node can take, with documents in between that it refuses for good.
func (s *search) storm(t *testing.T) {
	broker := node.Start(t, map[string]string{"group.min.session.timeout.ms": "1000"})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.DefaultProduceTopic("storm"), kgo.ConsumeTopics("refused"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, "storm"); err != nil {
		t.Fatal(err)
	}
	if code := s.ask("PUT", "/storm", `{"mappings":{"properties":{"n":{"type":"integer"}}}}`, nil); code != http.StatusOK {
		t.Fatalf("the index: %d", code)
	}
	const records, poison = 20_000, 5
	for n := range records {
		value := fmt.Sprintf(`{"n":%d}`, n)
		if n%(records/poison) == 77 {
			value = `{"n":"many"}`
		}
		client.Produce(t.Context(), &kgo.Record{Value: []byte(value)}, nil)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := s.refused.Load()
	w := start(t, false, broker.Addr, "storm", quick...)
	if code, v := w.call("PUT", "/connectors/storm/config", `{"connector.class":"ElasticsearchSinkConnector","connection.url":"`+s.url+`","topics":"storm","key.ignore":"true","schema.ignore":"true",
		"tasks.max":"3","batch.size":"20","max.in.flight.requests":"10","errors.tolerance":"all","errors.deadletterqueue.topic.name":"refused",
		"errors.deadletterqueue.topic.replication.factor":"1","errors.deadletterqueue.context.headers.enable":"true"}`); code != 201 && code != 200 {
		t.Fatalf("%d %v", code, v)
	}
	w.await("all documents", func() bool { return s.count("storm", "*:*") == records-poison })
	if refused := s.refused.Load() - before; refused == 0 {
		t.Error("the node refused nothing: this was no storm")
	} else {
		t.Logf("the node refused documents %d times", refused)
	}
	for dead := 0; dead < poison; {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			dead++
			said := ""
			for _, h := range r.Headers {
				if h.Key == "__connect.errors.exception.message" {
					said = string(h.Value)
				}
			}
			if string(r.Value) != `{"n":"many"}` || !strings.Contains(said, "mapper_parsing_exception") {
				t.Errorf("the dead-letter queue has %s: %s", r.Value, said)
			}
		})
	}
	w.await("the offsets of all records", func() bool {
		_, v := w.call("GET", "/connectors/storm/offsets", "")
		var offsets struct {
			Offsets []struct {
				Offset struct {
					At int `json:"kafka_offset"`
				}
			}
		}
		text, _ := json.Marshal(v)
		if err := json.Unmarshal(text, &offsets); err != nil {
			t.Fatal(err)
		}
		total := 0
		for _, o := range offsets.Offsets {
			total += o.Offset.At
		}
		return total == records
	})
}

package console_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestMain(m *testing.M) {
	testrun.Overlap()
	goleak.VerifyTestMain(m)
}

// site is a console behind a port.
type site struct {
	t   testing.TB
	url string
	*console.Console
}

// open runs a console until the test ends.
func open(t testing.TB, cfg console.Config) *site {
	t.Helper()
	c, err := console.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(c.Handler())
	t.Cleanup(func() {
		c.EndStreams()
		server.Close()
		c.Close()
	})
	return &site{t, server.URL, c}
}

// send sends a request and returns the status and the answer.
func (s *site) send(method, path, body string, headers ...string) (int, string) {
	s.t.Helper()
	request, err := http.NewRequest(method, s.url+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Close = true
	for i := 0; i+1 < len(headers); i += 2 {
		if request.Header.Set(headers[i], headers[i+1]); headers[i] == "Host" {
			request.Host = headers[i+1]
		}
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return response.StatusCode, strings.TrimSpace(string(answer))
}

// get reads an answer that must be one.
func (s *site) get(path string, into any) {
	s.t.Helper()
	s.do("GET", path, "", into)
}

func (s *site) do(method, path, body string, into any) {
	s.t.Helper()
	status, answer := s.send(method, path, body)
	if status != 200 {
		s.t.Fatalf("%s %s %s: %d %s", method, path, body, status, answer)
	}
	if into == nil {
		return
	}
	if err := json.Unmarshal([]byte(answer), into); err != nil {
		s.t.Fatalf("%s %s: %v in %s", method, path, err, answer)
	}
}

// fails sees that a request is refused with a status and a code.
func (s *site) fails(status int, code, method, path, body string, headers ...string) {
	s.t.Helper()
	got, answer := s.send(method, path, body, headers...)
	var problem struct {
		Error struct{ Code, Message string }
	}
	if err := json.Unmarshal([]byte(answer), &problem); err != nil || got != status || problem.Error.Code != code || problem.Error.Message == "" {
		s.t.Errorf("%s %s %.200s: %d %s, want %d %s", method, path, body, got, answer, status, code)
	}
}

type topic struct {
	Name, ID        string
	Internal        bool
	Partitions      int
	Replicas        int
	Records, Size   *int64
	Cleanup         *string
	RetentionMs     *int64
	UnderReplicated int
	Offline         int
	OutOfSync       int
	PartitionList   []struct {
		Partition, Leader, Start, End, Size *int64
		Replicas, ISR                       []int32
	}
}

func TestARequestThatDecodingWouldChangeIsRefused(t *testing.T) {
	s := open(t, console.Config{Kafka: kafkatest.Start(t).KafkaOpts()})
	s.do("POST", "/api/topics", `{"name": "t", "partitions": 1, "configs": null}`, nil)
	s.do("POST", "/api/topics/t/records", `{"key": "\ud83d\ude00\ufffd", "value": "\"\\udcfc\"", "valueFormat": "json"}`, nil)
	for _, request := range [][3]string{
		{"POST", "/api/topics/t/records", `{"key": "M\udcfcller"}`},
		{"POST", "/api/topics/t/records", `{"headers": [{"key": "h", "value": "\ud83d"}]}`},
		{"POST", "/api/topics/t/records", "{\"value\": \"M\xfcller\"}"},
		{"PATCH", "/api/topics/t/configs", `{"set": {"cleanup.policy": null}}`},
		{"POST", "/api/topics", `{"name": "u", "configs": {"cleanup.policy": null}}`},
		{"POST", "/api/topics/t/purge", `{"partitions": [{"partition": 0, "before": 0}, {"partition": 0}]}`},
		{"POST", "/api/groups/g/reset", `{"topics": [{"topic": "t", "partitions": [null]}], "to": "latest"}`},
		{"POST", "/api/reassignments", `{"partitions": [{"topic": "t", "replicas": [1]}]}`},
		{"POST", "/api/reassignments", `{"partitions": [{"topic": "t", "partition": 0, "replicas": [null]}]}`},
		{"DELETE", "/api/reassignments", `{"partitions": [{"topic": "t"}]}`},
	} {
		s.fails(400, "INVALID_REQUEST", request[0], request[1], request[2])
	}
}

func TestTopics(t *testing.T) {
	s := open(t, console.Config{Name: "mill", Kafka: kafkatest.Start(t).KafkaOpts()})
	s.do("POST", "/api/topics", `{"name": "orders", "partitions": 3, "configs": {"retention.ms": "3600000"}}`, nil)
	s.do("POST", "/api/topics", `{"name": "prices", "partitions": null, "configs": {"cleanup.policy": "compact"}}`, nil)
	s.fails(409, "TOPIC_ALREADY_EXISTS", "POST", "/api/topics", `{"name": "orders"}`)
	s.fails(400, "INVALID_TOPIC_EXCEPTION", "POST", "/api/topics", `{"name": "or ders"}`)
	s.fails(400, "INVALID_CONFIG", "POST", "/api/topics", `{"name": "x", "configs": {"retention.ms": "soon"}}`)
	s.fails(400, "INVALID_PARTITIONS", "POST", "/api/topics", `{"name": "x", "partitions": 0}`)
	for _, value := range []string{"a", "b", "c"} {
		s.do("POST", "/api/topics/orders/records", `{"partition": 1, "value": "`+value+`"}`, nil)
	}

	var list struct{ Topics []topic }
	s.get("/api/topics", &list)
	if len(list.Topics) != 2 || list.Topics[0].Name != "orders" || list.Topics[0].Partitions != 3 || *list.Topics[0].Records != 3 || *list.Topics[0].Size == 0 ||
		*list.Topics[0].Cleanup != "delete" || *list.Topics[0].RetentionMs != 3600000 || *list.Topics[1].Cleanup != "compact" || *list.Topics[1].Records != 0 {
		t.Errorf("the topics are %+v", list)
	}
	var brief struct{ Topics []topic }
	if s.get("/api/topics?brief=true", &brief); len(brief.Topics) != 2 || brief.Topics[0].Partitions != 3 || brief.Topics[0].Records != nil {
		t.Errorf("in brief the topics are %+v", brief)
	}
	var one topic
	s.get("/api/topics/orders", &one)
	if p := one.PartitionList; len(p) != 3 || one.ID == "" || *p[1].Start != 0 || *p[1].End != 3 || *p[1].Leader != 1 || *p[1].Size == 0 || len(p[1].ISR) != 1 {
		t.Errorf("orders is %+v", one)
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/none", "")
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/no%20ne%2F", "")

	type config struct {
		Name, Source, Type string
		Value, Default     *string
		Values             []string
	}
	setting := func(topic, name string) (found config) {
		var configs struct{ Configs []config }
		s.get("/api/topics/"+topic+"/configs", &configs)
		for _, c := range configs.Configs {
			if c.Name == name {
				found = c
			}
		}
		return found
	}
	if c := setting("orders", "retention.ms"); *c.Value != "3600000" || c.Source != "topic" || c.Type != "long" {
		t.Errorf("retention.ms is %+v", c)
	}
	if c := setting("prices", "cleanup.policy"); *c.Value != "compact" || c.Default == nil || *c.Default != "delete" || len(c.Values) != 3 {
		t.Errorf("cleanup.policy is %+v", c)
	}
	s.do("PATCH", "/api/topics/orders/configs", `{"set": {"max.message.bytes": "2000"}, "reset": ["retention.ms"]}`, nil)
	if c := setting("orders", "retention.ms"); *c.Value != "604800000" || c.Source != "default" {
		t.Errorf("after a reset retention.ms is %+v", c)
	}
	s.fails(400, "INVALID_CONFIG", "PATCH", "/api/topics/orders/configs", `{"set": {"max.message.bytes": "-5"}}`)
	s.fails(400, "INVALID_REQUEST", "PATCH", "/api/topics/orders/configs", `{}`)
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "PATCH", "/api/topics/none/configs", `{"reset": ["retention.ms"]}`)

	s.do("POST", "/api/topics/orders/partitions", `{"total": 4}`, nil)
	s.fails(400, "INVALID_PARTITIONS", "POST", "/api/topics/orders/partitions", `{"total": 2}`)
	s.do("POST", "/api/topics/orders/purge", `{"partitions": [{"partition": 1, "before": 2}]}`, nil)
	s.get("/api/topics/orders", &one)
	if len(one.PartitionList) != 4 || *one.PartitionList[1].Start != 2 || *one.Records != 1 {
		t.Errorf("after a purge orders is %+v", one)
	}
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics/orders/purge", `{"partitions": [{"before": 0}]}`)
	oneBeyondItsEnd := `{"partitions": [{"partition": 0, "before": 99}, {"partition": 1, "before": 2}]}`
	if status, answer := s.send("POST", "/api/topics/orders/purge", oneBeyondItsEnd); status != 400 ||
		!strings.Contains(answer, "OFFSET_OUT_OF_RANGE") || !strings.Contains(answer, "[1] were purged") {
		t.Errorf("a purge that fails in one partition: %d %s", status, answer)
	}
	s.do("POST", "/api/topics/orders/purge", `{}`, nil)
	s.get("/api/topics/orders", &one)
	if *one.Records != 0 {
		t.Errorf("after a purge orders is %+v", one)
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/topics/orders/purge", `{"partitions": [{"partition": 9}]}`)

	var cluster struct {
		ID, Name, Version  string
		Controller         *int
		Topics, Partitions int
		User               *string
		ReadOnly, Registry bool
		Connect            []string
		Brokers            []struct {
			ID, Leaders, Replicas, InSync int
			Host                          string
			Online, Controller            bool
			Size                          *int64
			Dirs                          []struct{ Path string }
		}
		UnderReplicated, Offline []any
	}
	s.get("/api/cluster", &cluster)
	if b := cluster.Brokers; cluster.Name != "mill" || cluster.ID == "" || cluster.Version != "4.4" || cluster.Topics != 2 || len(b) != 1 || !b[0].Online || !b[0].Controller ||
		b[0].Leaders != cluster.Partitions || b[0].InSync != b[0].Replicas || b[0].Size == nil || len(b[0].Dirs) != 1 || cluster.Offline == nil || len(cluster.UnderReplicated) != 0 || cluster.Connect == nil {
		t.Errorf("the cluster is %+v", cluster)
	}
	s.do("PATCH", "/api/brokers/1/configs", `{"set": {"log.retention.ms": "5000000"}}`, nil)
	var configs struct{ Configs []config }
	s.get("/api/brokers/1/configs", &configs)
	if len(configs.Configs) < 50 {
		t.Errorf("the broker has %d configs", len(configs.Configs))
	}
	s.fails(404, "NOT_FOUND", "GET", "/api/brokers/7/configs", "")

	s.do("DELETE", "/api/topics/orders", "", nil)
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "DELETE", "/api/topics/orders", "")
	s.get("/api/topics", &list)
	if len(list.Topics) != 1 {
		t.Errorf("after a deletion the topics are %+v", list)
	}
}

type datum struct {
	Text, Format string
	Schema       *int
	Bytes        int
	Truncated    bool
}

type page struct {
	Records []struct {
		Partition, Offset, Timestamp int64
		Key, Value                   *datum
		Headers                      []struct {
			Key   string
			Value *datum
		}
		Size int
	}
	Next     string
	More     bool
	Scanned  int
	Problems []string
}

// values are the texts of a page, with - for null.
func (p page) values() string {
	var all []string
	for _, r := range p.Records {
		if r.Value == nil {
			all = append(all, "-")
			continue
		}
		all = append(all, r.Value.Text)
	}
	return strings.Join(all, " ")
}

func TestRecords(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 3)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i, value := range strings.Fields("zero one two three four five six seven eight nine") {
		r := &kgo.Record{Partition: int32(i % 3), Timestamp: time.UnixMilli(int64(1000 + i)), Key: []byte{byte('a' + i)}, Value: []byte(value)}
		if i == 4 {
			r.Headers = []kgo.RecordHeader{{Key: "trace", Value: []byte("ABC")}, {Key: "raw", Value: []byte{0, 1}}, {Key: "null"}}
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for query, want := range map[string]string{
		"":                                  "nine eight seven six five four three two one zero",
		"?limit=3":                          "nine eight seven",
		"?from=oldest&limit=4":              "zero one two three",
		"?from=oldest&partition=1":          "one four seven",
		"?partition=0,2&limit=3":            "nine eight six",
		"?from=2&partition=0":               "six nine",
		"?from=99":                          "",
		"?from=time:1007":                   "seven eight nine",
		"?from=time:5000":                   "",
		"?value=E&from=oldest&limit=3":      "zero one three",
		"?value=ne":                         "nine one",
		"?key=c":                            "two",
		"?header=abc":                       "four",
		"?header=TRACE":                     "four",
		"?text=e&key=a":                     "zero",
		"?value=none":                       "",
		"?isolation=read_committed&limit=1": "nine",
		"?decode=hex&limit=1":               "6e696e65",
	} {
		var p page
		if s.get("/api/topics/t/records"+query, &p); p.values() != want || len(p.Problems) > 0 {
			t.Errorf("%s: %s, want %s (%v)", query, p.values(), want, p.Problems)
		}
	}
	var p page
	s.get("/api/topics/t/records?header=abc", &p)
	if r := p.Records[0]; r.Partition != 1 || r.Offset != 1 || r.Timestamp != 1004 || r.Key.Text != "e" || len(r.Headers) != 3 || r.Headers[0].Value.Text != "ABC" || r.Headers[1].Value.Format != "hex" || r.Headers[2].Value != nil {
		t.Errorf("the record is %+v", r)
	}

	// Pages follow each other, and after the last one new records come.
	var all []string
	for path := "/api/topics/t/records?from=oldest&limit=4"; ; path = "/api/topics/t/records?from=oldest&limit=4&cursor=" + p.Next {
		s.get(path, &p)
		all = append(all, p.values())
		if !p.More {
			break
		}
	}
	if got := strings.Join(all, "|"); got != "zero one two three|four five six seven|eight nine" {
		t.Errorf("the pages are %s", got)
	}
	var written struct{ Partition, Offset int64 }
	s.do("POST", "/api/topics/t/records", `{"partition": 2, "key": "k", "value": null, "headers": [{"key": "h", "value": "v"}]}`, &written)
	if written.Partition != 2 || written.Offset != 3 {
		t.Errorf("it was written at %+v", written)
	}
	s.get("/api/topics/t/records?cursor="+p.Next, &p)
	if p.values() != "-" || p.Records[0].Headers[0].Value.Text != "v" {
		t.Errorf("after the last page come %+v", p)
	}
	s.do("POST", "/api/topics/t/records", `{"key": "7", "keyFormat": "int64", "value": "00ff", "valueFormat": "hex"}`, &written)
	s.get("/api/topics/t/records?limit=1", &p)
	if r := p.Records[0]; r.Key.Text != "7" || r.Key.Format != "int64" || r.Value.Text != "00ff" || r.Partition != written.Partition {
		t.Errorf("the record is %+v", r)
	}

	// A long value is cut in a list, and whole when it is asked for alone.
	long := strings.Repeat("x", 300_000)
	s.do("POST", "/api/topics/t/records", `{"partition": 0, "value": "`+long+`"}`, &written)
	s.get("/api/topics/t/records?limit=500", &p)
	if v := p.Records[0].Value; !v.Truncated || v.Bytes != len(long) {
		t.Errorf("%d of %d bytes are shown, cut: %v", len(v.Text), v.Bytes, v.Truncated)
	}
	s.get("/api/topics/t/records?limit=1&partition=0&from=4", &p)
	if v := p.Records[0].Value; v.Truncated || v.Text != long {
		t.Errorf("%d of %d bytes are shown", len(v.Text), v.Bytes)
	}

	for _, query := range []string{"from=yesterday", "from=-1", "from=time:x", "limit=0", "limit=501", "decode=xml", "isolation=none", "partition=a", "cursor=x"} {
		s.fails(400, "INVALID_REQUEST", "GET", "/api/topics/t/records?"+query, "")
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/t/records?partition=3", "")
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/none/records", "")
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/topics/none/records", `{"value": "x"}`)
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/topics/t/records", `{"partition": 3, "value": "x"}`)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics/t/records", `{"value": "x", "valueFormat": "int32"}`)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics/t/records", `{"value": "{}", "valueSchema": 1}`)
	s.fails(413, "MESSAGE_TOO_LARGE", "POST", "/api/topics/t/records", `{"value": "`+strings.Repeat("x", 1_100_000)+`"}`)
}

// Records of aborted transactions are seen only where they are asked for.
func TestTransactions(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"))
	for i, value := range []string{"a", "b", "c", "d", "e"} {
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if i == 4 {
			break // this one stays open
		}
		if err := client.EndTransaction(t.Context(), kgo.TransactionEndTry(i%2 == 0)); err != nil {
			t.Fatal(err)
		}
	}
	for query, want := range map[string]string{"": "c a", "?isolation=read_committed": "c a", "?from=oldest": "a c",
		"?isolation=read_uncommitted": "e d c b a", "?isolation=read_uncommitted&from=oldest&limit=2": "a b"} {
		var p page
		if s.get("/api/topics/t/records"+query, &p); p.values() != want {
			t.Errorf("%s: %s, want %s", query, p.values(), want)
		}
	}
	s.refuses(200, "An open transaction holds back", "GET topics/t/records")
	s.refuses(404, "not committed", "GET topics/t/records/0/2")
	s.refuses(200, `"counted":null`, "GET topics/t?count=true")
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	s.must(`GET topics/t?count=true => "counted":2`) // of ten offsets
}

func TestGuards(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	ui := fstest.MapFS{"index.html": {Data: []byte("<!doctype html>")}, "app.js": {Data: []byte("let x")}, "notes.txt": {Data: []byte("not served")}}
	s := open(t, console.Config{Kafka: c.KafkaOpts(), UI: ui, Hosts: []string{"Console.example.com"}})

	// A page of another site that has this address under its own name.
	s.fails(403, "UNKNOWN_HOST", "GET", "/api/cluster", "", "Host", "evil.example.com")
	s.fails(403, "UNKNOWN_HOST", "GET", "/", "", "Host", "127.0.0.1.example.com:8080")
	for _, host := range []string{"localhost:8080", "console.example.com", "[::1]:8080", "10.0.0.7"} {
		if status, answer := s.send("GET", "/api/cluster", "", "Host", host); status != 200 {
			t.Errorf("%s: %d %s", host, status, answer)
		}
	}
	s.fails(403, "CROSS_ORIGIN", "DELETE", "/api/topics/t", "", "Sec-Fetch-Site", "cross-site")
	s.fails(403, "CROSS_ORIGIN", "POST", "/api/topics/t/records", `{"value": "x"}`, "Origin", "http://evil.example.com")
	s.do("GET", "/api/topics/t", "", nil)

	for path, want := range map[string]string{"/": "<!doctype html>", "/topics/a.b": "<!doctype html>", "/app.js": "let x", "/notes.txt": "<!doctype html>"} {
		if status, answer := s.send("GET", path, ""); status != 200 || answer != want {
			t.Errorf("%s: %d %s", path, status, answer)
		}
	}
	if status, _ := s.send("GET", "/old.js", ""); status != 404 {
		t.Errorf("a missing script is %d", status)
	}
	response, err := http.Get(s.url + "/app.js")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	for name, want := range map[string]string{"Content-Type": "text/javascript", "Content-Security-Policy": "default-src 'none'; script-src 'self'", "X-Content-Type-Options": "nosniff"} {
		if got := response.Header.Get(name); !strings.HasPrefix(got, want) {
			t.Errorf("%s is %s", name, got)
		}
	}
	if status, _ := s.send("GET", "/app.js", "", "If-None-Match", response.Header.Get("ETag")); status != 304 {
		t.Errorf("a page that is known is %d", status)
	}

	s.fails(404, "NOT_FOUND", "GET", "/api/nothing", "")
	s.fails(405, "METHOD_NOT_ALLOWED", "PUT", "/api/topics", "")
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics", "")
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics", `{"name": "x"} {}`)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics", `{"name": "x", "partition": 3}`)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics", `{"name": 3}`)
	s.fails(413, "REQUEST_TOO_LARGE", "POST", "/api/topics", `{"name": "`+strings.Repeat("x", 11<<20)+`"}`)

	quiet := open(t, console.Config{Kafka: c.KafkaOpts(), ReadOnly: true})
	quiet.do("GET", "/api/topics/t", "", nil)
	quiet.fails(403, "READ_ONLY", "DELETE", "/api/topics/t", "")
	quiet.fails(403, "READ_ONLY", "POST", "/api/topics/t/records", `{"value": "x"}`)
	quiet.fails(403, "READ_ONLY", "POST", "/api/groups/g/reset", `{"to": "latest"}`)
	quiet.fails(404, "GROUP_ID_NOT_FOUND", "POST", "/api/groups/g/reset", `{"to": "latest", "dryRun": true}`)

	named := open(t, console.Config{Kafka: c.KafkaOpts(), Login: true, Viewer: func(user string) bool { return user == "bob" }})
	ada, bob := "Basic YWRhOnRlYQ==", "Basic Ym9iOnRlYQ=="
	if status, answer := named.send("GET", "/api/cluster", "", "Host", "any.example.com", "Authorization", ada); status != 200 || !strings.Contains(answer, `"readOnly":false,"user":"ada"`) {
		t.Errorf("with a login: %d %s", status, answer)
	}
	if status, answer := named.send("GET", "/api/cluster", "", "Authorization", bob); status != 200 || !strings.Contains(answer, `"readOnly":true,"user":"bob"`) {
		t.Errorf("with the login of a viewer: %d %s", status, answer)
	}
	named.fails(403, "READ_ONLY", "DELETE", "/api/topics/t", "", "Authorization", bob)
	if status, answer := named.send("DELETE", "/api/topics/t", "", "Authorization", ada); status != 200 {
		t.Errorf("a user who may change things gets %d %s", status, answer)
	}
}

// A partition without a leader is out of sync once, not twice, and its records are an error that says why they cannot be read.
func TestAPartitionWithoutALeader(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	s.do("POST", "/api/topics", `{"name": "t", "partitions": 1, "replicas": 1}`, nil)
	// The console keeps an answer for a moment.
	until := func(what string, reached func(topic) bool) topic {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			var now topic
			if s.get("/api/topics/t", &now); reached(now) {
				return now
			}
			if time.Now().After(end) {
				testrun.TimedOut(t, "%s: %+v", what, now)
			}
		}
	}
	led := until("no leader", func(now topic) bool { return now.PartitionList[0].Leader != nil })
	c.StopNode(int(*led.PartitionList[0].Leader))
	if lost := until("still a leader", func(now topic) bool { return now.Offline == 1 }); lost.OutOfSync != 1 {
		t.Errorf("of one partition, %d are out of sync", lost.OutOfSync)
	}
	var status int
	var answer string
	testrun.Await(t, time.Minute, "LEADER_NOT_AVAILABLE", func() bool { // the next broker may still name the leader
		status, answer = s.send("GET", "/api/topics/t/records", "")
		return strings.Contains(answer, `"code":"LEADER_NOT_AVAILABLE"`)
	})
	if status != 502 || !strings.Contains(answer, "cannot be read: 0.") {
		t.Errorf("the error is %d %s", status, answer)
	}
	if status, answer = s.send("GET", "/api/topics/t/statistics", ""); status != 502 || !strings.Contains(answer, "cannot be read: 0.") {
		t.Errorf("the error of the statistics is %d %s", status, answer)
	}
}

// A cluster that is away is an error soon, which says what is wrong.
func TestAClusterThatIsAway(t *testing.T) {
	address := testrun.Address(t)
	s := open(t, console.Config{Kafka: []kgo.Opt{kgo.SeedBrokers(address), kgo.RetryTimeout(200 * time.Millisecond)}})
	for _, path := range []string{"/api/cluster", "/api/topics", "/api/topics/t/records", "/api/groups", "/api/topics/t/tail"} {
		s.fails(502, "CLUSTER_UNREACHABLE", "GET", path, "")
	}
	if _, answer := s.send("GET", "/api/cluster", ""); !strings.Contains(answer, address) || !strings.Contains(answer, "refused") {
		t.Errorf("the error is %s", answer)
	}
}

// A page that follows a topic gets what is written, goes on from where it was, and ends with the console.
func TestTail(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 2)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	write := func(value string) {
		s.do("POST", "/api/topics/t/records", `{"value": "`+value+`"}`, nil)
	}
	write("before")
	follow := func(last string) (next func() (id, value string), end func() error) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		t.Cleanup(cancel)
		request, err := http.NewRequestWithContext(ctx, "GET", s.url+"/api/topics/t/tail?value=a", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Last-Event-ID", last)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.StatusCode != 200 || response.Header.Get("Content-Type") != "text/event-stream" {
			t.Fatalf("the answer is %s, %v", response.Status, response.Header)
		}
		b := make([]byte, 1)
		return func() (id, value string) {
				var event bytes.Buffer
				for !strings.Contains(event.String(), "data: ") || !bytes.HasSuffix(event.Bytes(), []byte("\n\n")) {
					if _, err := response.Body.Read(b); err != nil {
						t.Fatalf("%v after %s", err, &event)
					}
					event.Write(b)
				}
				id, _, _ = strings.Cut(event.String()[strings.LastIndex(event.String(), "id: ")+len("id: "):], "\n")
				_, rest, _ := strings.Cut(event.String(), `"text":"`)
				value, _, _ = strings.Cut(rest, `"`)
				return id, value
			}, func() error {
				_, err := io.Copy(io.Discard, response.Body)
				response.Body.Close()
				return err
			}
	}
	next, end := follow("")
	write("other")
	write("sugar")
	id, value := next()
	if value != "sugar" || id == "" {
		t.Errorf("the first event is %q with the id %q", value, id)
	}
	write("tea") // while the browser is away
	again, endAgain := follow(id)
	if _, value := again(); value != "tea" {
		t.Errorf("a browser that comes back gets %q", value)
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/none/tail", "")
	s.EndStreams()
	if err := end(); err != nil {
		t.Error(err)
	}
	if err := endAgain(); err != nil {
		t.Error(err)
	}
	s.fails(503, "CLOSING", "GET", "/api/topics/t/tail", "")
}

package restproxy_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"go.uber.org/goleak"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	v2   = "application/vnd.kafka.v2+json"
	v3   = "application/json"
	bin  = "application/vnd.kafka.binary.v2+json"
	text = "application/vnd.kafka.json.v2+json"
)

// proxy is a running proxy.
type proxy struct {
	t       *testing.T
	url     string
	cluster *kafkatest.Cluster
}

func start(t *testing.T, change func(*restproxy.Config), properties ...kafkatest.Option) *proxy {
	t.Helper()
	c := kafkatest.Start(t, properties...)
	cfg := restproxy.Config{Kafka: c.KafkaOpts()}
	if change != nil {
		change(&cfg)
	}
	p, err := restproxy.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(p.Handler())
	t.Cleanup(func() {
		p.EndStreams()
		s.Close()
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return &proxy{t, s.URL, c}
}

// withRegistry starts a registry beside the cluster.
func withRegistry(t *testing.T, c *kafkatest.Cluster) *sr.Client {
	t.Helper()
	r, err := registry.New(registry.Config{Kafka: c.KafkaOpts(), URL: "http://127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(r.Handler())
	t.Cleanup(func() { s.Close(); r.Close() })
	client, err := sr.NewClient(sr.URLs(s.URL))
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// do sends a request and returns the answer as "STATUS BODY".
func (p *proxy) do(method, path, kind, body string) string {
	p.t.Helper()
	r, err := http.NewRequest(method, p.url+path, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	if body != "" && kind != "" {
		r.Header.Set("Content-Type", kind)
	}
	if method == "GET" && kind != "" {
		r.Header.Set("Accept", kind)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", response.StatusCode, strings.ReplaceAll(string(answer), p.url, "URL")))
}

// expect sends a request and holds that its answer matches a pattern.
func (p *proxy) expect(method, path, kind, body, want string) string {
	p.t.Helper()
	got := p.do(method, path, kind, body)
	if !regexp.MustCompile("^(?s:" + want + ")$").MatchString(got) {
		p.t.Errorf("%s %s %s\n got %s\nwant %s", method, path, body, got, want)
	}
	return got
}

// exactly is expect with a text that is no pattern.
func (p *proxy) exactly(method, path, kind, body, want string) {
	p.t.Helper()
	p.expect(method, path, kind, body, regexp.QuoteMeta(want))
}

// clusterPath is the path of the cluster in version 3.
func (p *proxy) clusterPath() string {
	p.t.Helper()
	var all struct {
		Data []struct {
			ID string `json:"cluster_id"`
		}
	}
	if err := json.Unmarshal([]byte(strings.TrimPrefix(p.do("GET", "/v3/clusters", v3, ""), "200 ")), &all); err != nil || len(all.Data) != 1 {
		p.t.Fatalf("clusters: %v, %v", all, err)
	}
	return "/v3/clusters/" + all.Data[0].ID
}

func TestTopicsOfVersion2(t *testing.T) {
	p := start(t, nil)
	p.cluster.CreateTopic("orders", 2, "retention.ms", "1234")
	p.exactly("GET", "/", v2, "", "200 {}")
	p.exactly("GET", "/brokers", v2, "", `200 {"brokers":[1]}`)
	p.exactly("GET", "/topics", v2, "", `200 ["orders"]`)
	p.expect("GET", "/topics/orders/", v2, "", `200 \{"name":"orders","configs":\{.*"retention.ms":"1234".*\},"partitions":\[\{"partition":0,.*\{"partition":1,.*`)
	p.exactly("GET", "/topics/orders/partitions/1", v2, "", `200 {"partition":1,"leader":1,"replicas":[{"broker":1,"leader":true,"in_sync":true}]}`)
	p.exactly("GET", "/topics/orders/partitions/1/offsets", v2, "", `200 {"beginning_offset":0,"end_offset":0}`)
	p.exactly("GET", "/topics/orders/partitions/7", v2, "", `404 {"error_code":40402,"message":"Partition not found."}`)
	p.expect("GET", "/topics/none", v2, "", `404 \{"error_code":40403,"message":"This server does not host this topic-partition."\}`)
	p.expect("GET", "/topics/none/partitions", v2, "", `404 \{"error_code":40403,.*`)
	p.exactly("GET", "/nothing", v2, "", `404 {"error_code":404,"message":"HTTP 404 Not Found"}`)
	p.exactly("DELETE", "/topics", v2, "", `405 {"error_code":405,"message":"HTTP 405 Method Not Allowed"}`)
	p.exactly("GET", "/topics", "text/html", "", `406 {"error_code":406,"message":"HTTP 406 Not Acceptable"}`)
	for accept, want := range map[string]string{"text/html, application/json;q=0.5": v3, "*/*": v2, text + ", " + v2: text} {
		request, _ := http.NewRequest("GET", p.url+"/topics", nil)
		request.Header.Set("Accept", accept)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if got := response.Header.Get("Content-Type"); got != want {
			t.Errorf("Accept: %s is answered with %s, want %s", accept, got, want)
		}
	}
}

func TestProduceOfVersion2(t *testing.T) {
	p := start(t, nil, kafkatest.Property("auto.create.topics.enable", "false"))
	p.cluster.CreateTopic("t", 2)
	p.exactly("POST", "/topics/t/partitions/1", bin, `{"records":[{"key":"aw==","value":"dg"},{"value":null}]}`,
		`200 {"offsets":[{"partition":1,"offset":0,"error_code":null,"error":null},{"partition":1,"offset":1,"error_code":null,"error":null}],"key_schema_id":null,"value_schema_id":null}`)
	p.expect("POST", "/topics/t", text, `{"records":[{"partition":0,"key":"<é>","value":{"n": 12345678901234567890, "f": 1.0}}]}`, `200 .*"partition":0,"offset":0.*`)
	for body, want := range map[string]string{
		`{"records":[]}`:                             `422 {"error_code":422,"message":"records must not be empty"}`,
		`{"recods":[]}`:                              `422 {"error_code":422,"message":"Unrecognized field: recods"}`,
		`{"records":[{"value":"a-b"}]}`:              `400 {"error_code":400,"message":"Bad Request: data=\"a-b\" is not a valid base64 string."}`,
		`{"records":[{"value":7}]}`:                  `400 {"error_code":400,"message":"Bad Request: data=7 is not a base64 string."}`,
		`{"records":[{"value":"dg","partition":9}]}`: `200 {"offsets":[{"partition":null,"offset":null,"error_code":50003,"error":"Partition 9 of topic t is not present in metadata."}],"key_schema_id":null,"value_schema_id":null}`,
		"{\"records\":[{\"value\":\"\xff\"}]}":       `400 {"error_code":400,"message":"Bad Request: the request is not UTF-8."}`,
	} {
		p.exactly("POST", "/topics/t", bin, body, want)
	}
	p.expect("POST", "/topics/t", bin, `{"records":[`, `400 \{"error_code":400,.*`)
	p.expect("POST", "/topics/t", bin, "", `422 .*`)
	p.expect("POST", "/topics/t", bin, `{"records":[{"value":`+strings.Repeat("[", 2000)+strings.Repeat("]", 2000)+`}]}`, `400 .*deeper than the 1000 levels.*`)
	p.exactly("POST", "/topics/t", "text/plain", `{}`, `415 {"error_code":415,"message":"HTTP 415 Unsupported Media Type"}`)
	p.exactly("POST", "/topics/t", v3, `{}`, `415 {"error_code":415,"message":"HTTP 415 Unsupported Media Type"}`)
	p.expect("POST", "/topics/none", bin, `{"records":[{"value":"dg"}]}`, `200 .*"error_code":50003,"error":"Topic none not present in metadata."\}.*`)
	p.expect("POST", "/topics/a%20b%2Fc", bin, `{"records":[{"value":"dg"}]}`, `200 .*"error_code":50002,"error":".*`)
	p.expect("POST", "/topics/t", "application/vnd.kafka.avro.v2+json", `{"records":[{"value":1}]}`, `422 \{"error_code":42206,.*Schema Registry must be configured.*`)

	consumer := p.cluster.Client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	found := map[string]bool{}
	for len(found) < 3 {
		consumer.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			found[fmt.Sprintf("%d %s=%s %v", r.Partition, r.Key, r.Value, r.Value == nil)] = true
		})
	}
	for _, want := range []string{"1 k=v false", "1 = true", `0 "<é>"={"n":12345678901234567890,"f":1.0} false`} {
		if !found[want] {
			t.Errorf("%s is missing in %v", want, found)
		}
	}
}

// Many requests at once share a few batches.
func TestRequestsShareBatches(t *testing.T) {
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	const clients, each = 20, 20
	done := make(chan string, clients)
	for range clients {
		go func() {
			for range each {
				if got := p.do("POST", "/topics/t", bin, `{"records":[{"value":"dg"}]}`); !strings.HasPrefix(got, `200 {"offsets":[{"partition":0,`) {
					done <- got
					return
				}
			}
			done <- ""
		}()
	}
	for range clients {
		if got := <-done; got != "" {
			t.Error(got)
		}
	}
	p.exactly("GET", "/topics/t/partitions/0/offsets", v2, "", fmt.Sprintf(`200 {"beginning_offset":0,"end_offset":%d}`, clients*each))
}

const (
	personAvro  = `{"type":"record","name":"Person","fields":[{"name":"name","type":"string"},{"name":"number","type":["null","int"],"default":null}]}`
	personJSON  = `{"title":"Person","type":"object","properties":{"name":{"type":"string"},"number":{"type":"integer"}},"required":["name"]}`
	personProto = `syntax = "proto3"; message Person { string full_name = 1; int32 number = 2; }`
)

func TestSchemas(t *testing.T) {
	testrun.NeedsWhole(t)
	c := kafkatest.Start(t)
	client := withRegistry(t, c)
	var p *proxy
	{
		made, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts(), Registry: client})
		if err != nil {
			t.Fatal(err)
		}
		s := httptest.NewServer(made.Handler())
		defer func() { s.Close(); made.Close() }()
		p = &proxy{t, s.URL, c}
	}
	quoted := func(s string) string { b, _ := json.Marshal(s); return string(b) }
	for _, f := range []struct{ name, schema, record, read, wrong string }{
		{"avro", personAvro, `{"name":"ada","number":{"int":7}}`, `{"name":"ada","number":{"int":7}}`, `{"name":7}`},
		{"jsonschema", personJSON, `{"name":"ada","number":12345678901234567890}`, `{"name":"ada","number":12345678901234567890}`, `{"number":7}`},
		{"protobuf", personProto, `{"full_name":"ada"}`, `{"fullName":"ada","number":0}`, `{"nme":"ada"}`},
	} {
		kind := "application/vnd.kafka." + f.name + ".v2+json"
		topic := "/topics/" + f.name
		c.CreateTopic(f.name, 1)
		p.expect("POST", topic, kind, `{"value_schema":`+quoted(f.schema)+`,"records":[{"value":`+f.record+`}]}`, `200 .*"offset":0,.*"key_schema_id":null,"value_schema_id":\d+\}`)
		found, err := client.SchemaByVersion(t.Context(), f.name+"-value", 1)
		if err != nil {
			t.Fatal(err)
		}
		p.expect("POST", topic, kind, fmt.Sprintf(`{"value_schema_id":%d,"records":[{"value":%s},{"value":null}]}`, found.ID, f.record), `200 .*"offset":1,.*"offset":2,.*`)
		p.expect("POST", topic, kind, fmt.Sprintf(`{"value_schema_id":%d,"records":[{"value":%s}]}`, found.ID, f.wrong), `400 .*`)
		if f.name != "jsonschema" { // which keeps the escape
			half := strings.Replace(f.record, "ada", `M\udcfcller`, 1)
			p.expect("POST", topic, kind, fmt.Sprintf(`{"value_schema_id":%d,"records":[{"value":%s}]}`, found.ID, half), `400 .*`)
		}
		p.exactly("POST", topic, kind, `{"records":[{"value":1}]}`, `422 {"error_code":42202,"message":"Request includes values but does not include value schema"}`)
		p.exactly("POST", topic, kind, `{"records":[{"key":1}]}`, `422 {"error_code":42201,"message":"Request includes keys but does not include key schema"}`)
		p.expect("POST", topic, kind, `{"value_schema_id":999,"records":[{"value":1}]}`, `422 \{"error_code":42207,"message":"Error serializing message. Error when fetching schema by id. schemaId = 999.*`)

		p.expect("POST", "/consumers/"+f.name, v2, `{"name":"c","format":"`+f.name+`","auto.offset.reset":"earliest"}`, `200 .*`)
		instance := "/consumers/" + f.name + "/instances/c"
		p.exactly("POST", instance+"/subscription", v2, `{"topics":["`+f.name+`"]}`, "204")
		want := fmt.Sprintf(`200 [{"topic":%q,"key":null,"value":%s,"partition":0,"offset":0},{"topic":%q,"key":null,"value":%s,"partition":0,"offset":1},{"topic":%q,"key":null,"value":null,"partition":0,"offset":2}]`, f.name, f.read, f.name, f.read, f.name)
		got := p.read(instance, kind)
		if got != want {
			t.Errorf("%s: read %s, want %s", f.name, got, want)
		}
		p.exactly("DELETE", instance, v2, "", "204")

		cluster := p.clusterPath()
		p.expect("POST", cluster+topic+"/records", v3, `{"value":{"schema_id":`+fmt.Sprint(found.ID)+`,"data":`+f.record+`}}{"value":{"data":`+f.record+`}}`,
			`(?i)200 \{"error_code":200,.*"offset":3,.*"value":\{"type":"`+f.name+`","subject":"`+f.name+`-value","schema_id":\d+,"schema_version":1,"size":\d+\}\}\s+\{"error_code":200,.*"offset":4,.*`)
	}
}

// read reads until there are records.
func (p *proxy) read(instance, kind string) (got string) {
	p.t.Helper()
	testrun.Await(p.t, time.Minute, "records for "+instance, func() bool {
		got = p.do("GET", instance+"/records", kind, "")
		return got != "200 []"
	})
	return got
}

func TestConsumers(t *testing.T) {
	testrun.NeedsWhole(t)
	p := start(t, func(c *restproxy.Config) { c.Limits.Consumers = 2 })
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":1},{"value":"two"},{"value":{"three":3}}]}`, "200 .*")

	p.exactly("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"earliest","auto.commit.enable":"false"}`, `200 {"instance_id":"a","base_uri":"URL/consumers/g/instances/a"}`)
	p.exactly("POST", "/consumers/g", v2, `{"name":"a"}`, `409 {"error_code":40902,"message":"Consumer with specified consumer ID already exists in the specified consumer group."}`)
	p.expect("POST", "/consumers/g", v2, `{"auto.offset.reset":"smallest"}`, `422 \{"error_code":42204,"message":"Invalid consumer configuration: .*`)
	p.exactly("POST", "/consumers/g", v2, `{"format":"xml"}`, `422 {"error_code":422,"message":"Invalid format type."}`)
	const a = "/consumers/g/instances/a"
	p.expect("GET", a+"/records", text, "", `409 \{"error_code":40903,.*not subscribed.*`)
	p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
	p.exactly("GET", a+"/subscription", v2, "", `200 {"topics":["t"]}`)
	p.exactly("POST", a+"/assignments", v2, `{"partitions":[{"topic":"t","partition":0}]}`, `409 {"error_code":40903,"message":"Illegal state: Subscription to topics, partitions and pattern are mutually exclusive"}`)
	all := `200 [{"topic":"t","key":null,"value":1,"partition":0,"offset":0},{"topic":"t","key":null,"value":"two","partition":0,"offset":1},{"topic":"t","key":null,"value":{"three":3},"partition":0,"offset":2}]`
	if got := p.read(a, text); got != all {
		t.Errorf("read %s", got)
	}
	p.exactly("GET", a+"/assignments", v2, "", `200 {"partitions":[{"topic":"t","partition":0}]}`)
	p.exactly("GET", a+"/records", bin, "", `406 {"error_code":40601,"message":"The requested embedded data format does not match the deserializer for this consumer instance"}`)

	// Back to the beginning, in parts, and to a place.
	p.exactly("POST", a+"/positions/beginning", v2, `{"partitions":[{"topic":"t","partition":0}]}`, "204")
	p.exactly("GET", a+"/records?max_bytes=1", text, "", "200 []") // how clients say that they are there
	if got := p.read(a, text); got != all {
		t.Errorf("read %s after the beginning", got)
	}
	p.exactly("POST", a+"/positions", v2, `{"offsets":[{"topic":"t","partition":0,"offset":2}]}`, "204")
	if got := p.read(a, text); !strings.HasPrefix(got, `200 [{"topic":"t","key":null,"value":{"three":3}`) {
		t.Errorf("read %s from offset 2 on", got)
	}
	p.exactly("POST", a+"/positions/end", v2, `{"partitions":[{"topic":"t","partition":0}]}`, "204")
	p.exactly("GET", a+"/records?timeout=100", text, "", "200 []")
	p.exactly("POST", a+"/positions/end", v2, `{"partitions":[{"topic":"t","partition":5}]}`, `409 {"error_code":40903,"message":"Illegal state: No current assignment for partition t-5"}`)

	// Offsets are those of the last record that was read.
	where := `{"partitions":[{"topic":"t","partition":0}]}`
	p.exactly("GET", a+"/offsets", v2, where, `200 {"offsets":[]}`)
	p.exactly("POST", a+"/offsets", v2, `{"offsets":[{"topic":"t","partition":0,"offset":0,"metadata":"mine"}]}`, "200 []")
	p.exactly("GET", a+"/offsets", v2, where, `200 {"offsets":[{"topic":"t","partition":0,"offset":1,"metadata":"mine"}]}`)
	p.exactly("POST", a+"/offsets", v2, "", "200 []")
	p.exactly("GET", a+"/offsets", v2, where, `200 {"offsets":[{"topic":"t","partition":0,"offset":3,"metadata":""}]}`)

	// Partitions by hand begin where the group is.
	p.expect("POST", "/consumers/h", v2, `{"format":"binary","auto.offset.reset":"earliest"}`, `200 \{"instance_id":"rest-consumer-.*`)
	p.expect("POST", "/consumers/h", v2, "", `503 \{"error_code":50301,.*2 consumer instances.*`)
	p.exactly("DELETE", a, v2, "", "204")
	p.exactly("DELETE", a, v2, "", `404 {"error_code":40403,"message":"Consumer instance not found."}`)
	p.expect("POST", "/consumers/h", v2, `{"name":"b","auto.offset.reset":"earliest"}`, `200 .*`)
	const b = "/consumers/h/instances/b"
	p.exactly("POST", b+"/assignments", v2, where, "204")
	if got := p.read(b, bin); !strings.HasPrefix(got, `200 [{"topic":"t","key":null,"value":"MQ==","partition":0,"offset":0}`) {
		t.Errorf("read %s by hand", got)
	}
	p.exactly("DELETE", b, v2, "", "204") // which commits
	p.expect("POST", "/consumers/h", v2, `{"name":"b","auto.offset.reset":"earliest"}`, `200 .*`)
	p.exactly("GET", b+"/offsets", v2, where, `200 {"offsets":[{"topic":"t","partition":0,"offset":3,"metadata":""}]}`)
}

func TestARecordThatIsNoJSONIsNamed(t *testing.T) {
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", bin, `{"records":[{"value":"MQ"},{"value":"e30gew"},{"value":"Mg"}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"earliest"}`, `200 .*`)
	const a = "/consumers/g/instances/a"
	p.exactly("POST", a+"/subscription", v2, `{"topic_pattern":"t+"}`, "204")
	if got := p.read(a, text); got != `200 [{"topic":"t","key":null,"value":1,"partition":0,"offset":0}]` {
		t.Error(got)
	}
	p.expect("GET", a+"/records", text, "", `408 \{"error_code":40801,.*offset 1 of partition t-0.*`)
	p.exactly("POST", a+"/positions", v2, `{"offsets":[{"topic":"t","partition":0,"offset":2}]}`, "204")
	if got := p.read(a, text); got != `200 [{"topic":"t","key":null,"value":2,"partition":0,"offset":2}]` {
		t.Error(got)
	}
}

func TestIdleConsumersAreRemoved(t *testing.T) {
	p := start(t, func(c *restproxy.Config) { c.Limits.Idle = time.Millisecond })
	p.expect("POST", "/consumers/g", v2, `{"name":"a"}`, `200 .*`)
	testrun.Await(t, time.Minute, "the removal", func() bool { // it pauses between requests, each of which is a use
		return strings.HasPrefix(p.do("GET", "/consumers/g/instances/a/subscription", v2, ""), "404")
	})
}

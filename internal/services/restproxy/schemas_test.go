package restproxy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// counter counts the requests of an HTTP client.
type counter struct{ atomic.Int64 }

func (c *counter) RoundTrip(r *http.Request) (*http.Response, error) {
	c.Add(1)
	return http.DefaultTransport.RoundTrip(r)
}

func TestTheRegistryIsNotAskedForEachRecord(t *testing.T) {
	c := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	c.CreateTopic("t", 1)
	registry, requests := withRegistry(t, c), new(counter)
	counted, err := sr.NewClient(append(slices.Clone(registry.Opts()), sr.HTTPClient(&http.Client{Transport: requests}))...)
	if err != nil {
		t.Fatal(err)
	}
	made, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts(), Registry: counted})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(made.Handler())
	defer func() { server.Close(); made.Close() }()
	p := &proxy{t, server.URL, c}
	path := p.clusterPath() + "/topics/t/records"
	register := func(schema string) int {
		found, err := registry.CreateSchema(t.Context(), "t-value", sr.Schema{Schema: schema})
		if err != nil {
			t.Fatal(err)
		}
		return found.ID
	}
	id := register(personAvro)

	const records = 200
	byID, byText := fmt.Sprintf(`"schema_id":%d,`, id), fmt.Sprintf(`"type":"AVRO","schema":%q,`, personAvro)
	for _, name := range []string{byID, byText, `"schema_version":1,`, ""} {
		record := `{"value":{` + name + `"data":{"name":"ada"}}}`
		p.expect("POST", path, v3, record, `200 \{"error_code":200.*`)
		requests.Store(0)
		began := time.Now()
		if n := strings.Count(p.do("POST", path, v3, strings.Repeat(record, records)), `"error_code":200`); n != records {
			t.Fatalf("%d records like %s were written", n, record)
		}
		allowed := int64(0)
		if name != byID && name != byText {
			allowed = 1 + int64(time.Since(began)/time.Second)
		}
		if n := requests.Load(); n > allowed {
			t.Errorf("%d records like %s made %d requests to the registry; want at most %d", records, record, n, allowed)
		}
	}

	// A schema that is compiled for each record allocates many times the size of its text.
	var fields []string
	for i := range 300 {
		fields = append(fields, fmt.Sprintf("string f%d = %d;", i, i+1))
	}
	wide := `syntax = "proto3"; message Wide {` + strings.Join(fields, "") + `}`
	record := fmt.Sprintf(`{"value":{"type":"PROTOBUF","subject":"wide","schema":%q,"data":{}}}`, wide)
	p.expect("POST", path, v3, record, `200 \{"error_code":200.*`)
	if allocated := testrun.Allocated(func() { p.do("POST", path, v3, strings.Repeat(record, records)) }); allocated > records*30*int64(len(wide)) {
		t.Errorf("a record with a schema of %d bytes allocates %d", len(wide), allocated/records)
	}

	latest := register(strings.Replace(personAvro, `]}`, `,{"name":"new","type":"int","default":0}]}`, 1))
	p.expect("POST", path, v3, `{"value":{"data":{"name":"ada","new":1}}}`, fmt.Sprintf(`200 .*"schema_id":%d,.*`, latest))
}

func TestATimestampInSecondsKeepsItsMilliseconds(t *testing.T) {
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", p.clusterPath()+"/topics/t/records", v3, `{"timestamp":1.001}`, `200 \{"error_code":200.*`)
	consumer := p.cluster.Client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if got := consumer.PollRecords(t.Context(), 1).Records()[0].Timestamp.UnixMilli(); got != 1001 {
		t.Errorf("the timestamp is %d", got)
	}
}

func TestANumberIsRoundedOnlyInAValueUnlessTheProxyIsToldOtherwise(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("avro", 1)
	c.CreateTopic("protobuf", 1)
	registry := withRegistry(t, c)
	const stored, refused = `200 \{"error_code":200.*`, `.*would be rounded to 1234567.9,.*millrace rest-proxy.*float.rounding.enable.*`
	for rounding, wants := range map[restproxy.Rounding]map[string]string{
		restproxy.RoundValues:        {"key": refused, "value": stored},
		restproxy.RoundKeysAndValues: {"key": stored, "value": stored},
		restproxy.RoundNothing:       {"key": refused, "value": refused},
	} {
		made, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts(), Registry: registry, Rounding: rounding})
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(made.Handler())
		t.Cleanup(func() { server.Close(); made.Close() })
		p := &proxy{t, server.URL, c}
		for topic, schema := range map[string]string{
			"avro":     `{"type":"record","name":"R","fields":[{"name":"v","type":"float"}]}`,
			"protobuf": `syntax = "proto3"; message R { float v = 1; }`,
		} {
			for side, want := range wants {
				for number, want := range map[string]string{"1234567.89": want, "0.10000000149011612": stored} {
					record := fmt.Sprintf(`{%q:{"type":%q,"schema":%q,"data":{"v":%s}}}`, side, strings.ToUpper(topic), schema, number)
					p.expect("POST", p.clusterPath()+"/topics/"+topic+"/records", v3, record, want)
				}
			}
		}
	}
}

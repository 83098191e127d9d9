package restproxy_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// startWithin starts a proxy with a registry, in a server that has this memory for bodies and answers.
func startWithin(t *testing.T, memory *httpserver.Memory) *proxy {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	p, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts(), Registry: withRegistry(t, c)})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := httpserver.New(httpserver.Config{Name: "REST proxy", Memory: memory, Guarded: true}, p.Handler())
	s.Serve(l, nil)
	t.Cleanup(func() { s.Close(time.Second); p.Close() })
	return &proxy{t, "http://" + l.Addr().String(), c}
}

func TestARequestWithoutMemoryMovesNoRecords(t *testing.T) {
	testrun.NeedsWhole(t)
	const avro, instance, size = "application/vnd.kafka.avro.v2+json", "/consumers/g/instances/a", 1 << 20
	memory := httpserver.NewMemory(size, nil)
	p := startWithin(t, memory)
	schema := `{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":"` + strings.Repeat("x", 50_000) + `"}]}`
	records := func(n int) string {
		return fmt.Sprintf(`{"value_schema":%s,"records":[%s{"value":{}}]}`, strconv.Quote(schema),
			strings.Repeat(`{"value":{}},`, n-1))
	}
	p.expect("POST", "/topics/t", avro, records(30), "503 .*has written none.*")
	p.expect("POST", "/topics/t", avro, records(1), `200 .*"offset":0,.*`)

	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"avro","auto.offset.reset":"earliest"}`, "200 .*")
	p.exactly("POST", instance+"/assignments", v2, `{"partitions":[{"topic":"t","partition":0}]}`, "204")
	testrun.Await(t, time.Minute, "all memory", func() bool { return memory.TryAcquire(size) })
	if got := p.read(instance, avro); !strings.HasPrefix(got, "503 ") {
		t.Fatalf("without memory: %.200s", got)
	}
	memory.Release(size)
	if got := p.read(instance, avro); !strings.HasSuffix(got, `"offset":0}]`) {
		t.Errorf("with memory: %.200s", got)
	}
}

func TestTheEntriesOfABatchAreWithinTheMemory(t *testing.T) {
	p := startWithin(t, httpserver.NewMemory(512<<10, nil))
	path := p.clusterPath() + "/topics/t/records:batch"
	schema := `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":"` +
		strings.Repeat("x", 50_000) + `"}]}}`
	batch := func(values ...string) string {
		for i, value := range values {
			values[i] = fmt.Sprintf(`{"id":"%d","value":{%s}}`, i, value)
		}
		return `{"entries":[` + strings.Join(values, ",") + `]}`
	}
	p.expect("POST", path, v3, batch(`"type":"AVRO","data":[],"schema":`+strconv.Quote(schema)), `207 .*"offset":0,.*`)
	items := func(n int) string { return `"data":[{}` + strings.Repeat(",{}", n-1) + `]` }
	p.expect("POST", path, v3, batch(items(15), items(6), items(6)),
		`207 .*"id":"0".*has not written it.*"offset":1,.*"offset":2,.*`)
	p.expect("POST", path, v3, batch(`"schema_id":1,"subject":"other"`),
		`207 .*Error when fetching.*x…x.*does not have the schema.*`)
}

func TestTheListsOfARequestAreWithinTheMemory(t *testing.T) {
	p := startWithin(t, httpserver.NewMemory(512<<10, nil))
	path, list := p.clusterPath()+"/topics/t/records", "["+strings.Repeat("{},", 5000)+"{}]"
	const value = `"value":{"type":"JSON","data":`
	p.expect("POST", path+":batch", v3, `{"entries":`+list+`}`, "413 .*need more memory than the proxy has.*")
	p.expect("POST", path, v3, `{`+value+`"\"]"},"headers":`+list+`}`, "(?s)200 .*need more memory than the proxy has.*")
	p.expect("POST", path, v3, `{`+value+list+`}}`, `(?s)200 .*"offset":0,.*`)
}

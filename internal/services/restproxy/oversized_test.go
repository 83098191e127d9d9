package restproxy_test

import (
	"bytes"
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/services/restproxy"
)

// A batch that unpacks to more than the proxy's clients allow is an error once. The consumer goes on behind it, be it the first that it reads or not.
func TestABatchThatIsTooLarge(t *testing.T) {
	p := start(t, func(c *restproxy.Config) { c.Kafka = append(c.Kafka, unpack.Option(50_000)) })
	p.cluster.CreateTopic("t", 1)
	producer := p.cluster.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	for _, value := range [][]byte{bytes.Repeat([]byte{'x'}, 100_000), []byte("1"), bytes.Repeat([]byte{'x'}, 100_000), []byte("2")} {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for name, request := range map[string][2]string{
		"subscribed": {"/subscription", `{"topics":["t"]}`},
		"assigned":   {"/assignments", `{"partitions":[{"topic":"t","partition":0}]}`},
	} {
		group := "/consumers/" + name
		p.expect("POST", group, v2, `{"name":"a","format":"json","auto.offset.reset":"earliest","auto.commit.enable":"false"}`, "200 .*")
		instance := group + "/instances/a"
		p.exactly("POST", instance+request[0], v2, request[1], "204")
		for i := range 2 {
			want := fmt.Sprintf(`408 \{"error_code":40801,"message":"Error deserializing: the compressed batch of \d+ bytes at offsets %d to %d of t-0 unpacks to more bytes than fetch.batch.unpacked.max.bytes allows \(50000\); `+
				`a client with a larger value reads it. The consumer goes on at offset %d."\}`, 2*i, 2*i, 2*i+1)
			if got := p.read(instance, text); !regexp.MustCompile("^" + want + "$").MatchString(got) {
				t.Errorf("%s: got %s\nwant %s", name, got, want)
			}
			want = fmt.Sprintf(`200 [{"topic":"t","key":null,"value":%d,"partition":0,"offset":%d}]`, i+1, 2*i+1)
			if got := p.read(instance, text); got != want {
				t.Errorf("%s: got %s\nwant %s", name, got, want)
			}
		}
		p.exactly("POST", instance+"/offsets", v2, "", "200 []")
		p.exactly("GET", instance+"/offsets", v2, `{"partitions":[{"topic":"t","partition":0}]}`, `200 {"offsets":[{"topic":"t","partition":0,"offset":4,"metadata":""}]}`)
		p.exactly("DELETE", instance, v2, "", "204")
	}
}

// While the client goes on in one partition, it does not forget those of others.
func TestManyBatchesThatAreTooLarge(t *testing.T) {
	p := start(t, func(c *restproxy.Config) { c.Kafka = append(c.Kafka, unpack.Option(50_000)) })
	const partitions, each = 4, 3
	p.cluster.CreateTopic("t", partitions)
	producer := p.cluster.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range each {
		for n := range int32(partitions) {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Partition: n, Value: bytes.Repeat([]byte{'x'}, 100_000)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"earliest"}`, "200 .*")
	p.exactly("POST", "/consumers/g/instances/a/subscription", v2, `{"topics":["t"]}`, "204")
	places := map[string]bool{}
	for range partitions * each {
		got := p.read("/consumers/g/instances/a", text)
		places[regexp.MustCompile(`at offsets \d+ to \d+ of t-\d`).FindString(got)] = true
	}
	if len(places) != partitions*each || places[""] {
		t.Errorf("the errors name %v", places)
	}
	p.exactly("GET", "/consumers/g/instances/a/records?timeout=100", text, "", "200 []") // the client comes back, so all is read
	p.exactly("GET", "/consumers/g/instances/a/offsets", v2, `{"partitions":[{"topic":"t","partition":0},{"topic":"t","partition":3}]}`,
		`200 {"offsets":[{"topic":"t","partition":0,"offset":3,"metadata":""},{"topic":"t","partition":3,"offset":3,"metadata":""}]}`)
}

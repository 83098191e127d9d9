package console_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestStatisticsDescribeABoundedSampleOfTheNewestRecords(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 4)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	if _, empty := s.send("GET", "/api/topics/t/statistics", ""); !strings.Contains(empty, `"sampled":0`) || !strings.Contains(empty, `"skew":null`) {
		t.Errorf("an empty topic has %s", empty)
	}
	// The sample is the newer half of each partition. The older half has only the key "old".
	var records []*kgo.Record
	for partition, count := range []int{16_000, 2_000, 2_000} {
		for i := range count {
			r := &kgo.Record{Topic: "t", Partition: int32(partition), Key: []byte("old"), Value: make([]byte, 10)}
			switch {
			case i < count/2:
			case partition == 0:
				r.Key = []byte("hot")
			case partition == 1:
				r.Key, r.Value = fmt.Append(nil, "key-", i), nil
			default:
				r.Key, r.Value = nil, make([]byte, 100)
			}
			records = append(records, r)
		}
	}
	produce(t, c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())), records...)
	_, got := s.send("GET", "/api/topics/t/statistics", "")
	for _, want := range []string{
		`"offsets":20000,"sampled":10000,"problems":[]`,
		`"valueSize":{"min":10,"median":10,"mean":20,"p99":100,"max":100},"headerSize":null`,
		`"withoutKey":1000,"tombstones":1000,"distinctKeys":1001,"topKeys":[{"key":{"text":"hot"`,
		`"records":8000,"partitions":[0]`,
		`{"partition":3,"offsets":0}],"skew":3.2`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the statistics lack %s:\n%s", want, got)
		}
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/none/statistics", "")
}

package nodetest_test

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
)

var fetchSessionsSample = regexp.MustCompile(`(?m)^kafka_server_fetchsessioncache_numincrementalfetchsessions(?:\{.*\})? (\d+)$`)

// Package replica tests the timing and the ISR with a fake clock. This test follows the setting from a client to the connections.
func TestTheNumberOfFetchersChangesUnderLoad(t *testing.T) {
	t.Parallel()
	const partitions = 16
	c := kafkatest.Start(t, kafkatest.Brokers(2), kafkatest.Property("http.listeners", "http://127.0.0.1:0"))
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), partitions, 2, nil, "t"); err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	var rounds atomic.Int64
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop.Store(true)
	producer.Go(func() {
		for !stop.Load() {
			var records []*kgo.Record
			for i := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: "t", Partition: i, Value: fmt.Append(nil, rounds.Load())})
			}
			if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Error(err)
				return
			}
			rounds.Add(1)
		}
	})
	sessions := func() int {
		response, err := http.Get("http://" + c.Node(1).HTTPAddr().String() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		page, _ := io.ReadAll(response.Body)
		sample := fetchSessionsSample.FindSubmatch(page)
		if sample == nil {
			t.Fatal("the metric of fetch sessions is missing")
		}
		n, _ := strconv.Atoi(string(sample[1]))
		return n
	}
	set := func(value string, brokers ...int32) {
		responses, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "num.replica.fetchers", Value: &value}}, brokers...)
		if err != nil || responses[0].Err != nil {
			t.Fatalf("setting %s: %+v, %v", value, responses, err)
		}
		from := rounds.Load()
		await(t, "more records", func() bool { return rounds.Load() > from+20 })
	}
	set("16")
	await(t, "a session for each fetcher", func() bool { return sessions() >= 4 })
	set("2")
	set("1", 2)
	stop.Store(true)
	producer.Wait()

	consumer := c.Client(kgo.ConsumeTopics("t"))
	var next [partitions]int64
	for read := int64(0); read < partitions*rounds.Load() && !t.Failed(); {
		consumer.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			if want := next[r.Partition]; r.Offset != want || string(r.Value) != fmt.Sprint(want) {
				t.Errorf("partition %d has %q at offset %d, want %d", r.Partition, r.Value, r.Offset, want)
			}
			next[r.Partition]++
			read++
		})
	}
}

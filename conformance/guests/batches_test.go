package guests

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// batch makes a batch with one record of so many zeros.
func batch(t *testing.T, size int) []byte {
	t.Helper()
	var packed bytes.Buffer
	w, err := zstd.NewWriter(&packed, zstd.WithWindowSize(1<<20))
	if err != nil {
		t.Fatal(err)
	}
	record := binary.AppendVarint([]byte{0, 0, 0}, -1) // attributes, deltas of timestamp and offset, no key
	record = binary.AppendVarint(record, int64(size))
	w.Write(binary.AppendVarint(nil, int64(len(record)+size+1)))
	w.Write(record)
	for zeros := make([]byte, 1<<20); size > 0; size -= len(zeros) {
		w.Write(zeros[:min(size, len(zeros))])
	}
	w.Write([]byte{0}) // headers
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, Attributes: 4, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: packed.Bytes(), Length: int32(49 + packed.Len())}
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

// A sink and a consumer of the REST proxy read batches of a few kilobytes that unpack to hundreds of megabytes, and get to the record behind them.
func TestBatchesThatUnpackToTooMuch(t *testing.T) {
	u := start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(u.kafka))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	made, err := admin.CreateTopic(t.Context(), 1, 1, nil, "large")
	if err != nil {
		t.Fatal(err)
	}
	large := batch(t, 400<<20)
	for range 8 {
		request := kmsg.NewPtrProduceRequest()
		request.Acks, request.TimeoutMillis = -1, 60_000
		topic, partition := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
		topic.Topic, topic.TopicID, partition.Records = "large", made.ID, large
		topic.Partitions = append(topic.Partitions, partition)
		request.Topics = append(request.Topics, topic)
		answer, err := client.Broker(1).RetriableRequest(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		if code := answer.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("the broker answers %d", code)
		}
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "large", Value: []byte("behind them")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	u.work()
	if code, said := post(t, "http://"+u.connect+"/connectors", map[string]any{"name": "sink", "config": map[string]string{"connector.class": "FileStreamSink", "topics": "large", "file": "/dev/null",
		"value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter", "errors.tolerance": "all"}}); code != 201 {
		t.Fatalf("the sink: %d %s", code, said)
	}
	const v2 = "application/vnd.kafka.v2+json"
	ask := func(method, path, kind, body string) string {
		t.Helper()
		request, err := http.NewRequest(method, "http://"+u.rest+"/consumers/readers"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Accept", kind)
		if body != "" {
			request.Header.Set("Content-Type", v2)
		}
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(answer.Body, 1<<20))
		return string(text)
	}
	ask("POST", "", v2, `{"name":"a","format":"binary","auto.offset.reset":"earliest"}`)
	ask("POST", "/instances/a/subscription", v2, `{"topics":["large"]}`)
	for until := time.Now().Add(2 * time.Minute); ; {
		text := ask("GET", "/instances/a/records", "application/vnd.kafka.binary.v2+json", "")
		if strings.Contains(text, `"offset":8`) {
			break
		}
		if time.Now().After(until) {
			testrun.TimedOut(t, "the consumer does not come to the record behind the batches; it gets %.300s", text)
		}
	}
	for until := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) { // of another process
		lags, err := admin.Lag(t.Context(), "connect-sink")
		if err != nil {
			t.Fatal(err)
		}
		if l, known := lags["connect-sink"].Lag.Lookup("large", 0); known && l.Lag == 0 && l.Commit.At == 9 {
			break
		}
		if time.Now().After(until) {
			testrun.TimedOut(t, "the sink does not come behind the batches: %s", fmt.Sprint(lags["connect-sink"].Lag))
		}
	}
}

package mirror_test

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// A Reader does not lose sight of a partition that its client stopped reading: the error comes until the Reader is given another client.
func TestAReaderStopsAtABatchThatIsTooLarge(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 1)
	producer := c.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	for _, value := range [][]byte{bytes.Repeat([]byte{'x'}, 100_000), []byte("behind it")} {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	r, err := mirror.NewReader(t.Context(), "group", []string{"orders"}, append(c.KafkaOpts(), client.Unpacked(50_000))...)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { r.Close() }()
	for range 3 {
		if records, err := r.Poll(t.Context()); len(records) > 0 || err == nil {
			t.Fatalf("%d records, %v", len(records), err)
		}
	}
	if err := r.Move(t.Context(), append(c.KafkaOpts(), client.Unpacked(200_000))...); err != nil {
		t.Fatal(err)
	}
	for n := 0; n < 2; {
		records, err := r.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		n += len(records)
	}
}

func TestAReaderWaitsOutAFailedDiskAndADeletedTopic(t *testing.T) {
	for err, want := range map[error]bool{
		kerr.KafkaStorageError: true, kerr.UnknownTopicID: true, kerr.CorruptMessage: false, kerr.TopicAuthorizationFailed: false,
	} {
		if got := mirror.WaitsOut(err); got != want {
			t.Errorf("%v: Poll continues: %t, want %t", err, got, want)
		}
	}
}

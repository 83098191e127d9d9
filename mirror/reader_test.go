package mirror_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/unpack"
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
	r, err := mirror.NewReader(t.Context(), "group", []string{"orders"}, append(c.KafkaOpts(), unpack.Option(50_000))...)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { r.Close() }()
	for range 3 {
		if records, err := r.Poll(t.Context()); len(records) > 0 || err == nil {
			t.Fatalf("%d records, %v", len(records), err)
		}
	}
	if err := r.Move(t.Context(), append(c.KafkaOpts(), unpack.Option(200_000))...); err != nil {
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

// A promotion leaves a group at an offset before records that it has read in another region, and names those in the metadata.
func TestANewReaderSkipsWhatItsGroupHasRead(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	c.CreateTopic("orders", 1)
	admin := kadm.NewClient(c.Client())
	for _, value := range []string{"first", "second"} {
		produce(t, c, &kgo.Record{Topic: "orders", Value: []byte(value)})
		r, err := mirror.NewReader(t.Context(), "group", []string{"orders"}, c.KafkaOpts()...)
		if err != nil {
			t.Fatal(err)
		}
		records, err := r.Poll(t.Context())
		err = errors.Join(err, r.Commit(t.Context()))
		r.Close()
		if err != nil {
			t.Fatal(err)
		}
		if got := string(records[0].Value); got != value {
			t.Fatalf("the reader begins with %q, want %q", got, value)
		}
		committed, err := admin.FetchOffsets(t.Context(), "group")
		at, _ := committed.Lookup("orders", 0)
		back := kadm.Offsets{}
		back.Add(kadm.Offset{Topic: "orders", LeaderEpoch: -1, Metadata: at.Metadata})
		if err := errors.Join(err, admin.CommitAllOffsets(t.Context(), "group", back)); err != nil {
			t.Fatal(err)
		}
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

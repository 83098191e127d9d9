package mirror_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

func TestAReaderCallsTheCallbacksOfItsOptionsBetweenPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("orders", 1)
		produce(t, c, &kgo.Record{Topic: "orders"})
		calls := make(chan string, 100)
		note := func(name string) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
				if len(partitions["orders"]) == 1 {
					calls <- name
				}
			}
		}
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for len(calls) > 0 {
				got = append(got, <-calls)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the calls are %q, want %q", got, want)
			}
		}
		r, err := mirror.NewReader(t.Context(), "group", []string{"orders"}, append(c.KafkaOpts(), kgo.InstanceID("one"),
			kgo.OnPartitionsAssigned(note("assigned")), kgo.OnPartitionsRevoked(note("revoked")), kgo.OnPartitionsLost(note("lost")),
			kgo.OnPartitionsCallbackBlocked(func(context.Context, *kgo.Client) { calls <- "blocked" }))...)
		if err != nil {
			t.Fatal(err)
		}
		_, err = r.Poll(t.Context())
		expect("assigned")
		_, left := kadm.NewClient(c.Client()).LeaveGroup(t.Context(), kadm.LeaveGroup("group").InstanceIDs("one"))
		if err := errors.Join(err, left); err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		expect("blocked")
		if _, err := r.Poll(t.Context()); !errors.Is(err, kerr.UnknownMemberID) {
			t.Errorf("the poll of a dropped member returns %v", err)
		}
		time.Sleep(10 * time.Second)
		expect("lost", "assigned")
		r.Close()
		expect("revoked")
	})
}

// The start is for partitions without an offset. Behind deleted records, the group goes on with the oldest one.
func TestAReaderBeginsWhereItsOptionsSay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("orders", 1)
		open := func(start kgo.Offset) (*mirror.Reader, error) {
			return mirror.NewReader(t.Context(), "group", []string{"orders"}, append(c.KafkaOpts(), kgo.ConsumeStartOffset(start))...)
		}
		for _, want := range []int{0, 1} {
			produce(t, c, &kgo.Record{Topic: "orders"})
			produce(t, c, &kgo.Record{Topic: "orders"})
			before := kadm.Offsets{"orders": {0: {Topic: "orders", At: int64(3 * want)}}}
			_, deleted := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), before)
			r, err := open(kgo.NewOffset().AtEnd())
			if err := errors.Join(deleted, err); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			records, err := r.Poll(ctx)
			cancel()
			if err := errors.Join(err, r.Commit(t.Context())); err != nil || len(records) != want {
				t.Errorf("%d records, want %d: %v", len(records), want, err)
			}
			r.Close()
		}
		_, err := open(kgo.NewOffset().At(7))
		maker := mirror.Maker{Include: "orders", Target: c.KafkaOpts(),
			Source: append(c.KafkaOpts(), kgo.ConsumerGroup("maker"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd().Relative(-1)))}
		for _, err := range []error{err, maker.Run(t.Context())} {
			if err == nil || !strings.Contains(err.Error(), "kgo.ConsumeStartOffset") {
				t.Errorf("a start that cannot act gives %v", err)
			}
		}
	})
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

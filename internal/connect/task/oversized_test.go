package task_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// shelf keeps the texts that it was given.
type shelf struct{ texts []string }

func (s *shelf) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		s.texts = append(s.texts, r.Value.Text())
	}
	return nil
}

// large is a batch of its own that unpacks to more than the clients of these tests allow.
func large(t *testing.T, c *kafkatest.Cluster, topic string) {
	t.Helper()
	batched := make(partitioned, 2)
	producer := c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ManualFlushing(),
		kgo.WithHooks(batched))
	written := kgo.AbortingFirstErrPromise(producer)
	for _, value := range [][]byte{bytes.Repeat([]byte{'x'}, 100_000), []byte("beside it")} {
		producer.Produce(t.Context(), kgo.SliceRecord(value), written.Promise())
		<-batched // an earlier flush could send the first record alone
	}
	if err := errors.Join(producer.Flush(t.Context()), written.Err()); err != nil {
		t.Fatal(err)
	}
}

// partitioned receives a value for each record that a producer has put into a batch.
type partitioned chan struct{}

func (p partitioned) OnProduceRecordPartitioned(*kgo.Record, int32) { p <- struct{}{} }

func oversized(c *kafkatest.Cluster, topic string, s *shelf, spec task.Spec) *task.Sink {
	return &task.Sink{Spec: spec, RebalanceTimeout: time.Minute,
		Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return s, nil }},
		Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(append(c.KafkaOpts(), unpack.Option(50_000), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics(topic),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())), more...)...)
		},
	}
}

func TestASinkFailsAtABatchThatIsTooLarge(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	large(t, c, "words")
	err := oversized(c, "words", &shelf{}, spec()).Run(t.Context(), task.NewControl(false))
	if err == nil || !strings.Contains(err.Error(), "offsets 0 to 1 of words-0") || !strings.Contains(err.Error(), "fetch.batch.unpacked.max.bytes allows (50000)") {
		t.Errorf("the task ends with %v", err)
	}
}

// The setting of a connector acts in a worker whose own options have another value, as beside a broker.
func TestAConnectorRaisesTheBound(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	large(t, c, "words")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	all := spec()
	all.Config = connect.Config{}.With("consumer.override.fetch.batch.unpacked.max.bytes", "200000")
	s := oversized(c, "words", &shelf{}, all)
	s.Class.Open = func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
		return stopper(stop), nil
	}
	if err := s.Run(ctx, task.NewControl(false)); err != nil {
		t.Error(err)
	}
}

// stopper ends its task with the first records.
type stopper func()

func (s stopper) Put(context.Context, []connect.SinkRecord) error {
	s()
	return nil
}

// A task that has as much in flight as it may is not left waiting for the next commit.
func TestAFullSinkCommits(t *testing.T) {
	testrun.NeedsWhole(t)
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	client := c.Client(kgo.DefaultProduceTopic("words"))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	all := spec()
	all.FlushInterval, all.MaxBytes = time.Hour, 100
	s := oversized(c, "words", nil, all)
	b := &buffer{flushed: make(chan struct{}, 10)}
	s.Class.Open = func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return b, nil }
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
	for range 3 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("word")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		select {
		case <-b.flushed:
		case err := <-ended:
			t.Fatal(err)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// buffer is a sink that stores with Flush.
type buffer struct {
	put     bool
	flushed chan struct{}
}

func (b *buffer) Put(context.Context, []connect.SinkRecord) error {
	b.put = true
	return nil
}

func (b *buffer) Flush(context.Context) error {
	if b.put {
		b.put = false
		b.flushed <- struct{}{}
	}
	return nil
}

// With errors.tolerance=all such a batch is passed over, also as the first that the group sees, and the dead-letter queue says where it is.
func TestASinkPassesOverABatchThatIsTooLarge(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	c.CreateTopic("dead", 1)
	admin := c.Client()
	for _, word := range []string{"one", "two"} {
		large(t, c, "words")
		if err := admin.ProduceSync(t.Context(), &kgo.Record{Topic: "words", Value: []byte(word)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	large(t, c, "words")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s := &shelf{}
	all := spec()
	all.Errors = task.Errors{Tolerate: true, DeadLetters: &task.DeadLetters{Topic: "dead", Writer: writer(t, c)}}
	ended := make(chan error, 1)
	go func() { ended <- oversized(c, "words", s, all).Run(ctx, task.NewControl(false)) }()

	reader := c.Client(kgo.ConsumeTopics("dead"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var places []string
	for len(places) < 3 {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			position := map[string]string{}
			for _, h := range r.Headers {
				position[strings.TrimPrefix(h.Key, "__connect.errors.")] = string(h.Value)
			}
			places = append(places, fmt.Sprintf("%s-%s@%s", position["topic"], position["partition"], position["offset"]))
		})
	}
	testrun.Await(t, time.Minute, "the position behind the last batch", func() bool {
		committed, _ := kadm.NewClient(admin).FetchOffsets(t.Context(), "sink")
		at, _ := committed.Lookup("words", 0)
		return at.At == 8
	})
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if want := []string{"words-0@0", "words-0@3", "words-0@6"}; !slices.Equal(places, want) {
		t.Errorf("the dead-letter queue has %v, want %v", places, want)
	}
	if want := []string{"one", "two"}; !slices.Equal(s.texts, want) {
		t.Errorf("the sink has %v, want %v", s.texts, want)
	}
}

// copier is a source that reads Kafka and takes every error for one that passes.
type copier struct{ polls int }

func (c *copier) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if c.polls++; c.polls == 1 {
		return nil, connect.Retry(fmt.Errorf("reading: %w", &unpack.Oversized{Offset: 7, NextOffset: 8}))
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// Another Poll would not help.
func TestASourceFailsAtABatchThatIsTooLarge(t *testing.T) {
	c := kafkatest.Start(t)
	source := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: positions{},
		Class: connect.Source{Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			return &copier{}, nil
		}}}
	err := source.Run(t.Context(), task.NewControl(false))
	if batch, is := errors.AsType[*unpack.Oversized](err); !is || batch.Offset != 7 {
		t.Errorf("the task ends with %v", err)
	}
}

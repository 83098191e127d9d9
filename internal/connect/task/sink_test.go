package task_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func writer(t *testing.T, c *kafkatest.Cluster) *live.Writer {
	t.Helper()
	w, err := live.NewWriter(live.WriterConfig{Options: c.KafkaOpts()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

// disk loses what it was given, and says so once, as fsync does.
type disk struct{ put, flushed int }

func (d *disk) Put(_ context.Context, records []connect.SinkRecord) error {
	d.put += len(records)
	return nil
}

func (d *disk) Flush(context.Context) error {
	if d.put == 0 {
		return nil
	}
	if d.flushed++; d.flushed == 1 {
		return errors.New("input/output error")
	}
	return nil
}

func TestNothingIsCommittedAfterAFailedFlush(t *testing.T) {
	testrun.NeedsWhole(t)
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	client := c.Client(kgo.DefaultProduceTopic("words"))
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	d := &disk{}
	s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute,
		Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return d, nil }},
		Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
		},
	}
	if err := s.Run(t.Context(), task.NewControl(false)); err == nil || d.flushed != 1 {
		t.Errorf("%d flushes of records, want 1: %v", d.flushed, err)
	}
	committed, err := kadm.NewClient(client).FetchOffsets(t.Context(), "sink")
	if at, found := committed.Lookup("words", 0); err != nil || found && at.At >= 0 {
		t.Errorf("the offset %d is committed: %v", at.At, err)
	}
}

// inflating is a converter whose values have the size that the record names, in MiB.
type inflating struct {
	connect.Converter
	text    string
	decoded *atomic.Int64
}

func (c inflating) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	c.decoded.Add(1)
	return connect.String(c.text[:int(data[0])<<20]), nil
}

type putFunc func([]connect.SinkRecord)

func (f putFunc) Put(_ context.Context, records []connect.SinkRecord) error { f(records); return nil }

func TestRecordsThatGrowComeInSmallBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		var records []*kgo.Record
		for _, size := range []byte{3, 3, 3, 20, 20, 3, 3, 3, 0} {
			records = append(records, &kgo.Record{Topic: "words", Value: []byte{size}})
		}
		if err := c.Client().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		values, next := inflating{text: strings.Repeat("a", 20<<20), decoded: new(atomic.Int64)}, int64(0)
		put := putFunc(func(batch []connect.SinkRecord) {
			time.Sleep(time.Second) // the reader converts as far ahead as it may
			for _, r := range batch {
				if next++; r.Mark.Offset() != next-1 || len(batch) > 3 {
					t.Errorf("record %d has the offset %d, in a batch of %d", next-1, r.Mark.Offset(), len(batch))
				}
				if len(r.Value.Str()) == len(values.text) && values.decoded.Load() != next {
					t.Errorf("%d records are converted while the large record %d is put", values.decoded.Load(), next-1)
				}
			}
			if next == int64(len(records)) {
				stop()
			}
		})
		s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute,
			Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
				return put, nil
			}},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
			},
		}
		s.Value = values
		if err := s.Run(ctx, task.NewControl(false)); err != nil {
			t.Error(err)
		}
	})
}

// ranged reports each batch with DoneThrough, as a sink does that writes files. Its store is away during the first Put.
type ranged struct {
	task   *connect.SinkContext
	stop   func()
	failed bool
}

func (s *ranged) Put(_ context.Context, records []connect.SinkRecord) error {
	if !s.failed {
		time.Sleep(time.Second) // the reader prepares the next batch
		s.failed = true
		s.stop()
		return connect.ErrRetriable
	}
	s.task.DoneThrough(records[len(records)-1].Mark)
	return nil
}

func TestAStopDuringARetryCommitsNoLaterBatch(t *testing.T) {
	testrun.NeedsWhole(t)
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}, &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for range 12 { // the loop chooses at random between the stop and the next batch
			ctx, stop := context.WithCancel(t.Context())
			open := func(_ context.Context, _ connect.Config, task *connect.SinkContext) (connect.SinkTask, error) {
				return &ranged{task: task, stop: stop}, nil
			}
			s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, MaxPoll: 1, Class: connect.Sink{Open: open, Async: true},
				Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
					return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
				},
			}
			if err := s.Run(ctx, task.NewControl(false)); err != nil {
				t.Fatal(err)
			}
			offsets, err := kadm.NewClient(c.Client()).FetchOffsets(t.Context(), "sink")
			if at, _ := offsets.Lookup("words", 0); err != nil || at.At > 0 {
				t.Fatalf("the offset %d is committed, and the first record was never stored: %v", at.At, err)
			}
		}
	})
}

// picky rejects the record at offset 0, and stores the others.
type picky struct {
	task  *connect.SinkContext
	async bool
}

type pickyFlusher struct{ picky }

func (pickyFlusher) Flush(context.Context) error { return nil }

func (s picky) Put(_ context.Context, records []connect.SinkRecord) error {
	if records[0].Mark.Offset() == 0 {
		return s.task.Reject(records[0].Mark, errors.New("it is invalid"))
	}
	if s.async {
		s.task.DoneThrough(records[len(records)-1].Mark)
	}
	return nil
}

func TestARejectedRecordIsCommittedOnlyWhenTheDeadLetterQueueHasIt(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, kind := range []string{"plain", "flusher", "async"} {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory())
			c.CreateTopic("words", 1)
			if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}, &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			letters, err := live.NewWriter(live.WriterConfig{Options: c.KafkaOpts(), Wait: true})
			if err != nil {
				t.Fatal(err)
			}
			defer letters.Close()
			open := func(_ context.Context, _ connect.Config, task *connect.SinkContext) (connect.SinkTask, error) {
				if kind == "flusher" {
					return pickyFlusher{picky{task: task}}, nil
				}
				return picky{task, kind == "async"}, nil
			}
			s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, MaxPoll: 1, Class: connect.Sink{Open: open, Async: kind == "async"},
				Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
					return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
				},
			}
			s.FlushInterval = time.Second
			s.Errors = task.Errors{Tolerate: true, DeadLetters: &task.DeadLetters{Topic: "rejected", Writer: letters}}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan error)
			go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
			for s.Stats.Put.Load() < 2 {
				time.Sleep(time.Second)
			}
			committed := func() int64 {
				offsets, _ := kadm.NewClient(c.Client()).FetchOffsets(t.Context(), "sink")
				at, _ := offsets.Lookup("words", 0)
				return at.At
			}
			if time.Sleep(3 * time.Second); committed() > 0 {
				t.Errorf("%s: the offset %d is committed while the dead-letter queue is missing", kind, committed())
			}
			stop() // which waits for the record
			c.CreateTopic("rejected", 1)
			if err := <-ended; err != nil || committed() != 2 {
				t.Errorf("%s: the offset is %d after the stop: %v", kind, committed(), err)
			}
		})
	}
}

func TestPartitionCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 3)
		if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		open := func(_ context.Context, _ connect.Config, host *connect.SinkContext) (connect.SinkTask, error) {
			return putFunc(func([]connect.SinkRecord) {
				defer stop()
				if n, err := host.PartitionCount(ctx, "words"); n != 3 || err != nil {
					t.Errorf("%d partitions: %v", n, err)
				}
				if _, err := host.PartitionCount(ctx, "missing"); err == nil {
					t.Error("no error for a missing topic")
				}
			}), nil
		}
		s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute, Class: connect.Sink{Open: open},
			Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
				return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words")), more...)...)
			},
		}
		if err := s.Run(ctx, task.NewControl(false)); err != nil {
			t.Error(err)
		}
	})
}

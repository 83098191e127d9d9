package task_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// texts converts strings.
type texts struct{}

func (texts) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	return connect.String(string(data)), nil
}

func (texts) Encode(dst []byte, _ string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	return append(dst, d.Text()...), nil
}

func spec() task.Spec {
	return task.Spec{Log: slog.New(slog.DiscardHandler), Key: texts{}, Value: texts{}, Header: texts{}, Events: &task.Events{}, Stats: &task.Stats{},
		Health:        &task.Health{},
		FlushInterval: 10 * time.Millisecond, FlushTimeout: time.Minute, MaxBytes: 1 << 20}
}

// words is a source with two records and one position, behind both.
type words struct {
	from *connect.Partition
	said bool
}

func (w *words) Poll(context.Context) (out []connect.SourceRecord, err error) {
	if w.said {
		return nil, io.EOF
	}
	w.said = true
	for _, word := range []string{"one", "two"} {
		r := connect.SourceRecord{From: w.from}
		r.Topic, r.Value = "words", connect.String(word)
		out = append(out, r)
	}
	out[1].At = connect.Fields{"next": int64(2)}
	return out, nil
}

// positions keeps none.
type positions struct{}

func (positions) Load(connect.Fields) connect.Fields                                 { return nil }
func (positions) Partitions() []connect.Fields                                       { return nil }
func (positions) Store(context.Context, map[*connect.Partition]connect.Fields) error { return nil }

// transform is a connect.Transform.
type transform func(r *connect.Record) (bool, error)

func (t transform) Apply(r *connect.Record) (bool, error) { return t(r) }

// A task that stops while a record waits for a retry takes its transaction back. After the next start the records before come again, and so
// does that one.
func TestAStopDuringARetrySkipsAndRepeatsNoRecord(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	c.CreateTopic("positions", 1)
	client := c.Client(kgo.TransactionalID("words"))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s := &task.Source{Spec: spec(), Offsets: positions{}, Class: connect.Source{
		Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
		},
	}}
	s.Errors.RetryTimeout = -1
	s.Steps = []task.Step{{Apply: transform(func(r *connect.Record) (bool, error) {
		if r.Value.Text() == "two" {
			err := client.Flush(t.Context()) // the first is written: the transaction can be committed
			stop()
			return false, connect.Retry(errors.Join(err, errors.New("not now")))
		}
		return true, nil
	})}}
	err := s.RunExact(ctx, task.NewControl(false), &task.Exact{
		Client: client, Batches: &live.Batches{}, Interval: time.Hour,
		Record: func(connect.Fields, connect.Fields) *kgo.Record { return &kgo.Record{Topic: "positions"} },
		Stored: func(at map[*connect.Partition]connect.Fields) {
			t.Errorf("a transaction with a part of the records was committed, with the positions %v", at)
		},
	})
	if err != nil {
		t.Error(err)
	}
}

// A goroutine that fails cancels the work on the last batch. The task's error is the goroutine's, and not that cancellation.
func TestASourceFailsWithTheErrorOfItsGoroutine(t *testing.T) {
	cause := errors.New("a bad row")
	for _, exact := range []bool{false, true} {
		writing := make(chan struct{})
		s := &task.Source{Spec: spec(), Offsets: positions{}, Class: connect.Source{
			Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
				t.Go("reading", func(context.Context) error { <-writing; return cause })
				return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
			},
		}}
		s.Topic = func(ctx context.Context, _ string) error {
			close(writing)
			<-ctx.Done()
			return ctx.Err()
		}
		run := s.Run
		if exact {
			run = func(ctx context.Context, c *task.Control) error { return s.RunExact(ctx, c, &task.Exact{}) }
		}
		if err := run(t.Context(), task.NewControl(false)); !errors.Is(err, cause) {
			t.Errorf("exactly once %t: %v", exact, err)
		}
	}
}

// A worker of Apache Kafka without exactly-once support would resume at that position, although its transaction is aborted.
func TestNoPositionIsWrittenForRecordsThatAStopHasCancelled(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	c.CreateTopic("positions", 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s := &task.Source{Spec: spec(), Offsets: positions{}, Class: connect.Source{
		Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
		},
	}}
	s.Topic = func(context.Context, string) error { stop(); return nil }
	var written, committed bool
	err := s.RunExact(ctx, task.NewControl(false), &task.Exact{
		Client: c.Client(kgo.TransactionalID("words")), Batches: &live.Batches{},
		Record: func(connect.Fields, connect.Fields) *kgo.Record {
			written = true
			return &kgo.Record{Topic: "positions"}
		},
		Stored: func(map[*connect.Partition]connect.Fields) { committed = true },
	})
	if err != nil || written != committed {
		t.Errorf("the position is written: %t, and committed: %t; %v", written, committed, err)
	}
}

// The client refuses a record that exceeds its buffer in another goroutine, and Flush does not wait for that.
func TestNoPositionIsCommittedForARecordBeyondTheBuffer(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("positions", 1)
	for range 20 {
		ctx, stop := context.WithCancel(t.Context())
		s := &task.Source{Spec: spec(), Offsets: positions{}, Class: connect.Source{
			Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
				return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
			},
		}}
		err := s.RunExact(ctx, task.NewControl(false), &task.Exact{
			Client:  c.Client(kgo.TransactionalID("words"), kgo.MaxBufferedBytes(2), kgo.WithHooks(yielding{})),
			Batches: &live.Batches{},
			Record:  func(connect.Fields, connect.Fields) *kgo.Record { return &kgo.Record{Topic: "positions"} },
			Stored:  func(map[*connect.Partition]connect.Fields) { stop() },
		})
		stop()
		if !errors.Is(err, kerr.MessageTooLarge) {
			t.Fatalf("the task has gone on without its records: %v", err)
		}
	}
}

func TestATransactionEndsBeforeItsTimeout(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	c.CreateTopic("positions", 1)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	s := &task.Source{Spec: spec(), Offsets: positions{}, Class: connect.Source{
		Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
		},
	}}
	var ended bool
	_ = s.RunExact(ctx, task.NewControl(false), &task.Exact{ // on a slow machine, the broker may still abort the transaction
		Client: c.Client(kgo.TransactionalID("words"), kgo.TransactionTimeout(200*time.Millisecond)), Batches: &live.Batches{}, Interval: time.Hour,
		Record: func(connect.Fields, connect.Fields) *kgo.Record { return &kgo.Record{Topic: "positions"} },
		Stored: func(map[*connect.Partition]connect.Fields) { ended = ctx.Err() == nil; stop() },
	})
	if !ended {
		testrun.TimedOut(t, "no transaction was committed before the stop")
	}
}

func TestAnOpenTransactionKeepsNoWrittenRecord(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	c.CreateTopic("positions", 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s := &task.Source{Spec: spec(), Offsets: positions{}, Class: connect.Source{
		Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
		},
	}}
	written, ended := make(unbuffered, 3), make(chan error, 1) // two words and a position
	x := &task.Exact{
		Client:  c.Client(kgo.TransactionalID("words"), kgo.TransactionTimeout(10*time.Minute), kgo.WithHooks(written)),
		Batches: &live.Batches{}, Interval: 5 * time.Minute,
		Record: func(connect.Fields, connect.Fields) *kgo.Record { return &kgo.Record{Topic: "positions"} },
		Stored: func(map[*connect.Partition]connect.Fields) {},
	}
	go func() { ended <- s.RunExact(ctx, task.NewControl(false), x) }()
	testrun.Await(t, time.Minute, "a written record", func() bool { return len(written) > 0 })
	first := <-written
	testrun.Await(t, time.Minute, "the memory of a written record", func() bool { runtime.GC(); return first.Value() == nil })
	stop()
	if err := <-ended; err != nil || s.Stats.Written.Load() != 2 {
		t.Errorf("%d records are counted; %v", s.Stats.Written.Load(), err)
	}
}

// unbuffered takes each record that the client is done with.
type unbuffered chan weak.Pointer[kgo.Record]

func (w unbuffered) OnProduceRecordUnbuffered(r *kgo.Record, _ error) { w <- weak.Make(r) }

// yielding lets other goroutines run before each promise.
type yielding struct{}

func (yielding) OnProduceRecordUnbuffered(*kgo.Record, error) { runtime.Gosched() }

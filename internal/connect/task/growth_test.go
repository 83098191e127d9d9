package task_test

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/kafkatest"
)

// inflatingSink returns a sink of a new topic, which has a record three times.
func inflatingSink(t *testing.T, c *kafkatest.Cluster, record kgo.Record, put putFunc) *task.Sink {
	c.CreateTopic(record.Topic, 1)
	if err := c.Client().ProduceSync(t.Context(), new(record), new(record), new(record)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Minute,
		Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) { return put, nil }},
		Consumer: func(more ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(append(c.KafkaOpts(), kgo.ConsumerGroup(record.Topic), kgo.ConsumeTopics(record.Topic)), more...)...)
		},
	}
	s.Value = inflating{text: strings.Repeat("a", 9<<20), decoded: new(atomic.Int64)}
	s.Header, s.FlushInterval = s.Value, time.Second
	return s
}

func TestTheRecordsOfAllSinksShareOneLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pools := work.NewPools(work.NewPool(20<<20, nil), nil, nil)
		defer work.SetProcess(pools)()
		c, storeIsBack := kafkatest.Start(t, kafkatest.InMemory()), make(chan struct{})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		var large, small atomic.Int64
		run := func(topic string, size byte, put putFunc) *task.Sink {
			s := inflatingSink(t, c, kgo.Record{Topic: topic, Value: []byte{size}}, put)
			running.Go(func() {
				if err := s.Run(ctx, task.NewControl(false)); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(10 * time.Second)
			return s
		}
		var last *task.Sink
		for _, topic := range []string{"a", "b", "c"} {
			last = run(topic, 9, func(batch []connect.SinkRecord) {
				large.Add(int64(len(batch[0].Value.Str()) >> 20))
				<-storeIsBack
			})
		}
		run("small", 0, func(batch []connect.SinkRecord) { small.Add(int64(len(batch))) })
		if waits := last.Health.StallCause(time.Now()).Err; large.Load() > 18 || small.Load() != 3 || waits == nil {
			t.Errorf("sinks have %d MiB and %d small records, and the last says %v", large.Load(), small.Load(), waits)
		}
		close(storeIsBack)
		if time.Sleep(10 * time.Second); large.Load() != 3*3*9 || pools.Records.Used() != 0 {
			t.Errorf("%d MiB are stored, and %d bytes are not returned", large.Load(), pools.Records.Used())
		}
		stop()
		running.Wait()
	})
}

func TestTheHeadersOfARecordShareOneLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		record := kgo.Record{Topic: "a", Value: []byte{0}, Headers: []kgo.RecordHeader{{Value: []byte{9}}, {Value: []byte{9}}}}
		s := inflatingSink(t, kafkatest.Start(t, kafkatest.InMemory()), record, func([]connect.SinkRecord) { stop() })
		if err := s.Run(ctx, task.NewControl(false)); err == nil || !strings.Contains(err.Error(), "costs too much") {
			t.Error(err)
		}
	})
}

// watched is a converter that remembers its first result without keeping it in memory.
type watched struct {
	connect.Converter
	first weak.Pointer[byte]
	once  sync.Once
}

func (w *watched) Encode([]byte, string, *[]connect.RawHeader, connect.Datum) ([]byte, error) {
	value := make([]byte, 1000)
	w.once.Do(func() { w.first = weak.Make(&value[0]) })
	return value, nil
}

func TestASourceKeepsNoWrittenRecordUntilItsPollIsDone(t *testing.T) {
	for _, exact := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, values := kafkatest.Start(t, kafkatest.InMemory()), &watched{}
			c.CreateTopic("words", 1)
			c.CreateTopic("positions", 1)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: positions{}, Class: connect.Source{
				Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
					return &words{from: t.Partition(connect.Fields{"file": "a"})}, nil
				},
			}}
			s.Value, s.Steps = values, []task.Step{{Apply: transform(func(r *connect.Record) (bool, error) {
				if r.Value.Text() != "two" {
					return true, nil
				}
				time.Sleep(10 * time.Second)
				if runtime.GC(); values.first.Value() != nil {
					t.Errorf("exact: %t: the first record is still in memory", exact)
				}
				stop()
				return false, context.Canceled
			})}}
			var err error
			if exact {
				err = s.RunExact(ctx, task.NewControl(false),
					&task.Exact{Client: c.Client(kgo.TransactionalID("words")), Batches: &live.Batches{}, Interval: time.Hour})
			} else {
				err = s.Run(ctx, task.NewControl(false))
			}
			if ctx.Err() == nil {
				t.Errorf("exact: %t: the task ends early: %v", exact, err)
			}
		})
	}
}

func TestARecordThatFitsPassesOneThatWaits(t *testing.T) {
	for _, taken := range []int64{0, 8 << 20} { // when the record comes
		synctest.Test(t, func(t *testing.T) {
			pools := work.NewPools(work.NewPool(16<<20, nil), nil, nil)
			defer work.SetProcess(pools)()
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			for range 2 { // tasks that cannot write: one overdraws the pool, and the other waits
				running.Go(func() { (&work.Account{Pool: pools.Converted, Context: ctx}).Take(9 << 20) })
			}
			synctest.Wait()
			pools.Converted.TryAcquire(taken)
			var stored atomic.Int64
			s := inflatingSink(t, kafkatest.Start(t, kafkatest.InMemory()), kgo.Record{Topic: "a", Value: []byte{2}},
				func(batch []connect.SinkRecord) { stored.Add(int64(len(batch))) })
			running.Go(func() { s.Run(ctx, task.NewControl(false)) })
			time.Sleep(10 * time.Second)
			pools.Converted.Release(taken)
			time.Sleep(20 * time.Second)
			if err := s.Health.StallCause(time.Now()).Err; stored.Load() != 3 || err != nil {
				t.Errorf("%d records are stored while %d bytes are lent: %v", stored.Load(), pools.Converted.Used(), err)
			}
			stop()
			running.Wait()
		})
	}
}

func TestTheRecordsBeforeOneThatWaitsAreDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pools := work.NewPools(work.NewPool(16<<20, nil), nil, nil)
		defer work.SetProcess(pools)()
		other := work.Account{Pool: pools.Converted}
		other.Take(20 << 20)
		c := kafkatest.Start(t, kafkatest.InMemory())
		var stored atomic.Int64
		s := inflatingSink(t, c, kgo.Record{Topic: "a", Value: []byte{2}},
			func(batch []connect.SinkRecord) { stored.Add(int64(len(batch))) })
		if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte{9}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx, task.NewControl(false)) })
		for _, want := range []int64{3, 4} {
			if time.Sleep(20 * time.Second); stored.Load() != want || pools.Converted.Used() != 0 {
				t.Errorf("%d records are stored, want %d; %d bytes are lent", stored.Load(), want, pools.Converted.Used())
			}
			other.Reset()
		}
		stop()
		running.Wait()
	})
}

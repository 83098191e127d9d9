package task_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/kafkatest"
)

// TestASinkStandsStillOnlyIfRecordsWait gives a sink a transaction, whose marker is the last offset, and after a minute another.
func TestASinkStandsStillOnlyIfRecordsWait(t *testing.T) {
	testrun.NeedsWhole(t)
	words := connect.TopicPartition{Topic: "words"}
	done := func(t *connect.SinkContext, last connect.Mark) { t.DoneThrough(last) }
	for name, row := range map[string]struct {
		put      func(t *connect.SinkContext, last connect.Mark)
		paused   bool
		latest   bool
		seldom   bool
		waitsFor string
	}{
		"it has all records":      {put: done},
		"it begins at the end":    {put: done, latest: true},
		"it fetches seldom":       {put: done, seldom: true},
		"it is paused":            {put: done, paused: true},
		"it gathers a file":       {put: (*connect.SinkContext).Hold},
		"it never stores a batch": {put: func(*connect.SinkContext, connect.Mark) {}, waitsFor: "the connector to store the records that it has taken"},
		"its consumer gets nothing": {waitsFor: "the records that words-0 has", put: func(t *connect.SinkContext, last connect.Mark) {
			t.DoneThrough(last)
			t.Pause(words)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kafkatest.Start(t, kafkatest.InMemory())
				c.CreateTopic("words", 1)
				producer := c.Client(kgo.TransactionalID("words"), kgo.DefaultProduceTopic("words"))
				write := func() {
					_ = producer.BeginTransaction()
					producer.Produce(t.Context(), kgo.StringRecord("word"), nil)
					_ = producer.Flush(t.Context())
					if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
						t.Fatal(err)
					}
				}
				write()
				options := append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.FetchMaxWait(5*time.Second))
				if row.seldom {
					options = append(options, kgo.FetchMaxWait(100*time.Second), kgo.FetchMinBytes(1<<20))
				}
				if row.latest {
					options = append(options, task.Reset(kgo.NewOffset().AtEnd())...)
				}
				s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Second,
					Class: connect.Sink{Async: true, Open: func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
						return putFunc(func(records []connect.SinkRecord) { row.put(t, records[len(records)-1].Mark) }), nil
					}},
					Consumer: func(more ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(append(options, more...)...) },
				}
				s.FlushInterval = time.Minute
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer stop()
				control := task.NewControl(false)
				running.Go(func() { _ = s.Run(ctx, control) })
				time.Sleep(time.Minute + 10*time.Second)
				if o := s.Health.StallCause(time.Now()); o.Err != nil {
					t.Fatalf("after the first transaction: %v", o.Err)
				}
				control.Pause(row.paused)
				write()
				time.Sleep(time.Second)
				write()
				time.Sleep(6 * time.Minute)
				if got := s.Health.StallCause(time.Now()).WaitsFor; got != row.waitsFor {
					t.Errorf("it waits for %q, want %q", got, row.waitsFor)
				}
			})
		})
	}
}

// TestOnePartitionOfASinkStandsStill writes to the partition 1 all the time, and twice to the partition 0. Each write is a
// transaction, so each log ends with a marker.
func TestOnePartitionOfASinkStandsStill(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, row := range map[string]struct {
		put      func(t *connect.SinkContext, of0 connect.Mark)
		waitsFor string
	}{
		"it has all records":       {put: (*connect.SinkContext).Done},
		"it gathers a file":        {put: (*connect.SinkContext).Hold},
		"it never stores a record": {put: func(*connect.SinkContext, connect.Mark) {}, waitsFor: "the connector to store a record of words-0"},
		"its consumer gets nothing": {waitsFor: "the records that words-0 has", put: func(t *connect.SinkContext, m connect.Mark) {
			t.Done(m)
			t.Pause(m.TopicPartition())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kafkatest.Start(t, kafkatest.InMemory())
				c.CreateTopic("words", 2)
				producer := c.Client(kgo.TransactionalID("words"), kgo.DefaultProduceTopic("words"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
				write := func(partition int32) {
					_ = producer.BeginTransaction()
					producer.ProduceSync(t.Context(), &kgo.Record{Partition: partition})
					if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
						t.Fatal(err)
					}
				}
				options := append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.FetchMaxWait(5*time.Second))
				s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Second,
					Class: connect.Sink{Async: true, Open: func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
						return putFunc(func(records []connect.SinkRecord) {
							for _, r := range records {
								if r.Mark.TopicPartition().Partition == 0 {
									row.put(t, r.Mark)
								} else {
									t.Done(r.Mark)
								}
							}
						}), nil
					}},
					Consumer: func(more ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(append(options, more...)...) },
				}
				s.FlushInterval = time.Minute
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer stop()
				running.Go(func() { _ = s.Run(ctx, task.NewControl(false)) })
				for n := range 66 {
					if n == 0 || n == 3 {
						write(0)
					}
					write(1)
					time.Sleep(10 * time.Second)
				}
				if got := s.Health.StallCause(time.Now()).WaitsFor; got != row.waitsFor {
					t.Errorf("it waits for %q, want %q", got, row.waitsFor)
				}
			})
		})
	}
}

// stuckOffsets is a topic of positions that takes no record.
type stuckOffsets struct{ task.Offsets }

func (stuckOffsets) Load(connect.Fields) connect.Fields { return nil }

func (stuckOffsets) Store(ctx context.Context, _ map[*connect.Partition]connect.Fields) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestASourceWhosePositionsAreNotStoredStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: stuckOffsets{},
			Class: connect.Source{Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
				return &words{from: t.Partition(connect.Fields{"file": "words"})}, nil
			}}}
		s.FlushTimeout = 0 // its last commit would wait for a mutex, and stop the clock
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _ = s.Run(ctx, task.NewControl(false)) })
		time.Sleep(time.Minute)
		if got := s.Health.StallCause(time.Now()).WaitsFor; !strings.Contains(got, "to store its offsets") {
			t.Errorf("it waits for %q", got)
		}
	})
}

// TestASlowSinkDoesNotStandStill has partitions with a backlog, and a connector that stores a record in a second.
func TestASlowSinkDoesNotStandStill(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, row := range map[string]struct {
		async            bool
		partitions, each int32
	}{
		"it queues records":          {true, 2, 1000},
		"it takes a batch in 29 s":   {false, 2, 1000},
		"each turn ends a partition": {true, 400, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kafkatest.Start(t, kafkatest.InMemory())
				c.CreateTopic("words", row.partitions)
				var records []*kgo.Record
				for n := range row.partitions * row.each {
					records = append(records, &kgo.Record{Topic: "words", Partition: n % row.partitions})
				}
				if err := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
					t.Fatal(err)
				}
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer stop()
				open := func(_ context.Context, _ connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
					if !row.async {
						return putFunc(func(records []connect.SinkRecord) { _ = retry.Sleep(ctx, time.Duration(len(records))*time.Second) }), nil
					}
					queue := make(chan connect.Mark, len(records))
					running.Go(func() {
						for retry.Sleep(ctx, time.Second) == nil {
							if len(queue) > 0 {
								t.Done(<-queue)
							}
						}
					})
					return putFunc(func(records []connect.SinkRecord) {
						for _, r := range records {
							queue <- r.Mark
						}
					}), nil
				}
				options := append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.FetchMaxWait(5*time.Second))
				s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Second, MaxPoll: 29, Class: connect.Sink{Async: row.async, Open: open},
					Consumer: func(more ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(append(options, more...)...) },
				}
				s.FlushInterval = time.Minute
				running.Go(func() { _ = s.Run(ctx, task.NewControl(false)) })
				for minute := range 14 {
					time.Sleep(time.Minute)
					if o := s.Health.StallCause(time.Now()); o.Err != nil {
						t.Fatalf("in minute %d, with %d records put: %v", minute, s.Stats.Put.Load(), o.Err)
					}
				}
			})
		})
	}
}

func TestASinkNamesTheTransactionThatItWaitsFor(t *testing.T) {
	const named = `the transaction that is open at offset 0 of words-0, until the producer with the transactional id "slow" ends it`
	for want, isolation := range map[string]kgo.IsolationLevel{named: kgo.ReadCommitted(), "": kgo.ReadUncommitted()} {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory())
			c.CreateTopic("words", 1)
			producer := c.Client(kgo.TransactionalID("slow"), kgo.TransactionTimeout(10*time.Minute))
			_ = producer.BeginTransaction()
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "words"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			options := append(c.KafkaOpts(), kgo.ConsumerGroup("sink"), kgo.ConsumeTopics("words"), kgo.FetchMaxWait(5*time.Second),
				kgo.FetchIsolationLevel(isolation))
			s := &task.Sink{Spec: spec(), RebalanceTimeout: time.Second,
				Class: connect.Sink{Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
					return putFunc(func([]connect.SinkRecord) {}), nil
				}},
				Consumer: func(more ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(append(options, more...)...) },
			}
			s.FlushInterval = time.Minute
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			running.Go(func() { _ = s.Run(ctx, task.NewControl(false)) })
			time.Sleep(time.Minute + 10*time.Second)
			if got := s.Health.StallCause(time.Now()).WaitsFor; got != want {
				t.Errorf("it waits for %q, want %q", got, want)
			}
			if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
				t.Fatal(err)
			}
			time.Sleep(30 * time.Second)
			if o := s.Health.StallCause(time.Now()); o.Err != nil {
				t.Errorf("after the end of the transaction: %v", o.Err)
			}
		})
	}
}

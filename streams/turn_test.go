package streams_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// inBubble runs a test on the clock of synctest. Each of its commits needs offsets: after one without, kgo sleeps with a mutex held,
// and that stops the clock for good.
func inBubble(t *testing.T, test func(life)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
		c.CreateTopic("out", 1)
		test(life{t, c, c.Client(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))})
	})
}

// TestSlowWorkOnABacklog: the records that wait take longer than a transaction may last. The tasks take turns, without pauses.
func TestSlowWorkOnABacklog(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		topics := []string{"a", "b"}
		for _, topic := range topics {
			l.CreateTopic(topic, 1)
			l.put(topic, slices.Repeat([]string{"k=" + topic}, 40)...)
		}
		slowly := func(string, string) bool { time.Sleep(300 * time.Millisecond); return true }
		stop, _ := l.run(streams.Config{Commit: 5 * time.Second}, func(b *streams.Builder) {
			for _, topic := range topics {
				streams.StreamFrom[string, string](b, topic).Filter(slowly).To("out")
			}
		})
		defer stop()
		early := l.results(80)[:40]
		if !slices.ContainsFunc(early, func(r *kgo.Record) bool { return string(r.Value) != string(early[0].Value) }) {
			l.Error("one task has waited for the whole backlog of the other")
		}
	})
}

func TestTheApplicationSetsTheTimeoutOfTransactions(t *testing.T) {
	l, timeouts := newLife(t), make(chan any, 10)
	hook := onClient(func(c *kgo.Client) {
		if c.OptValue(kgo.ConsumerGroup) != "" {
			timeouts <- c.OptValue(kgo.TransactionTimeout)
		}
	})
	l.run(streams.Config{Client: []kgo.Opt{kgo.TransactionTimeout(time.Minute), kgo.WithHooks(hook)}}, passOn)
	if got := <-timeouts; got != time.Minute {
		t.Errorf("the timeout is %v", got)
	}
}

// onPolled is a hook that sees each record that the application has polled.
type onPolled func(*kgo.Record)

func (f onPolled) OnFetchRecordUnbuffered(r *kgo.Record, polled bool) {
	if polled {
		f(r)
	}
}

// TestSlowWorkLeavesItsBacklogInTheCluster: each turn takes one large record, and each poll could bring three.
func TestSlowWorkLeavesItsBacklogInTheCluster(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		const records, size = 60, 300_000
		l.CreateTopic("in", 1)
		in, value := l.Client(kgo.ProducerBatchCompression(kgo.NoCompression())), make([]byte, size)
		for range records {
			if err := in.ProduceSync(l.Context(), &kgo.Record{Topic: "in", Value: value}).FirstErr(); err != nil {
				l.Fatal(err)
			}
		}
		var waiting, peak atomic.Int64
		hook := onPolled(func(*kgo.Record) { peak.Store(max(peak.Load(), waiting.Add(size))) })
		stop, _ := l.run(streams.Config{Client: []kgo.Opt{kgo.WithHooks(hook)}}, func(b *streams.Builder) {
			slowly := func([]byte) string { time.Sleep(1100 * time.Millisecond); waiting.Add(-size); return "done" }
			streams.MapValues(streams.StreamFrom[[]byte, []byte](b, "in"), slowly).To("out")
		})
		defer stop()
		for range records {
			l.results(1)
		}
		if peak.Load() > 6<<20 {
			l.Errorf("%d bytes have waited in memory", peak.Load())
		}
	})
}

// beforePoll is a hook that runs at the start of each poll.
type beforePoll func()

func (f beforePoll) OnPollStart(context.Context) { f() }

// TestAStopDoesNotEndTheWaitForAnInput: the last turn must not join a record while earlier records of the table are still in the cluster.
func TestAStopDoesNotEndTheWaitForAnInput(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.CreateTopic("table", 1)
		l.put("table", "k=row")
		time.Sleep(time.Second)
		l.put("in", "k=first")
		var worker atomic.Pointer[kgo.Client]
		hooks := kgo.WithHooks(onClient(func(c *kgo.Client) {
			if c.OptValue(kgo.ConsumerGroup) != "" {
				worker.Store(c)
			}
		}), beforePoll(func() { worker.Load().PauseFetchTopics("table") })) // as if its fetch were slow
		stop, _ := l.run(streams.Config{Commit: time.Minute, Client: []kgo.Opt{hooks}}, joinWithTable)
		time.Sleep(10 * time.Second)
		stop()
		l.put("in", "k=second")
		stop, _ = l.run(streams.Config{}, joinWithTable)
		defer stop()
		if got := string(l.results(1)[0].Value); got != "first row" {
			l.Errorf("the first result is %q", got)
		}
	})
}

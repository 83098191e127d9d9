package streams_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// TestSlowWorkOnABacklog: the records that wait take longer than a transaction may last. The tasks take turns, without pauses.
func TestSlowWorkOnABacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
		c.CreateTopic("out", 1)
		l := life{t, c, c.Client(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))}
		topics := []string{"a", "b"}
		for _, topic := range topics {
			c.CreateTopic(topic, 1)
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
			t.Error("one task has waited for the whole backlog of the other")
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

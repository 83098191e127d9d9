package streams_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// TestUnderLoad counts words through a repartition topic on three nodes, while lines come without a pause, an instance is added, a
// node is lost and comes back, and the instance is taken away: each count is written once.
func TestUnderLoad(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"), kafkatest.Property("min.insync.replicas", "2"),
		kafkatest.Property("offsets.topic.replication.factor", "3"), kafkatest.Property("offsets.topic.num.partitions", "3"),
		kafkatest.Property("transaction.state.log.replication.factor", "3"), kafkatest.Property("transaction.state.log.num.partitions", "3"))
	c.CreateTopic("lines", 3)
	c.CreateTopic("word-counts", 3)

	// Each batch waits for the one before it, so the cluster sets the pace.
	ctx, enough := context.WithCancel(t.Context())
	written := make(chan int64, 1)
	go func() {
		client, lines := c.Client(), int64(0)
		for ctx.Err() == nil && lines < 1_000_000 {
			batch := make([]*kgo.Record, 10)
			for i := range batch {
				batch[i] = &kgo.Record{Topic: "lines", Key: fmt.Append(nil, i), Value: []byte("a b a")}
			}
			if err := client.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
				t.Errorf("writing lines: %v", err)
				break
			}
			lines += int64(len(batch))
		}
		written <- lines
	}()

	results := c.Client(kgo.ConsumeTopics("word-counts"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	seen := map[string]int64{}
	until := func(what string, done func() bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for !done() {
			fetches := results.PollFetches(ctx)
			if ctx.Err() != nil {
				lags, err := kadm.NewClient(results).Lag(t.Context(), "app")
				testrun.TimedOut(t, "%s: it takes too long; the counts are %v, and the group has %+v %v", what, seen, lags["app"].Lag.TotalByTopic(), err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if n := int64(binary.BigEndian.Uint64(r.Value)); n != seen[string(r.Key)]+1 {
					t.Errorf("%s: %s went from %d to %d", what, r.Key, seen[string(r.Key)], n)
				}
				seen[string(r.Key)]++
			})
		}
	}
	more := func(what string) {
		t.Helper()
		a, b := seen["a"], seen["b"] // which are in different partitions
		until(what, func() bool { return seen["a"] > a+200 && seen["b"] > b+200 })
	}

	first := start(t, c, t.TempDir(), wordCount)
	more("one instance")
	working := make(chan struct{})
	var once sync.Once
	second := start(t, c, t.TempDir(), func(b *streams.Builder) {
		words := streams.FlatMapValues(streams.StreamFrom[string, string](b, "lines"), strings.FieldsSeq)
		streams.GroupBy(words, func(_, word string) string { once.Do(func() { close(working) }); return word }).Count(streams.Store("counts")).ToStream().To("word-counts")
	})
	until("another instance", func() bool {
		select {
		case <-working:
			return true
		default:
			return false
		}
	})
	more("two instances")
	c.KillNode(2)
	more("without a node")
	c.StartNode(2)
	more("with the node again")
	if err := second.stop(); err != nil {
		t.Fatal(err)
	}
	more("one instance again")
	enough()
	lines := <-written
	until("the rest", func() bool { return seen["a"] >= 2*lines && seen["b"] >= lines })
	if err := first.stop(); err != nil {
		t.Fatal(err)
	}
	if seen["a"] != 2*lines || seen["b"] != lines {
		t.Errorf("%d lines gave the counts %v", lines, seen)
	}
	t.Logf("%d lines", lines)
}

package streams_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// TestFormerName: the stores of reduced tables once had "REDUCE" in their names. An application that began then goes on with
// its topics and its state directory.
func TestFormerName(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	for _, topic := range []string{"lines", "sums"} {
		c.CreateTopic(topic, 1)
	}
	reduce := func(former bool) func(*streams.Builder) {
		return func(b *streams.Builder) {
			lengths := streams.MapTable(streams.TableFrom[string, string](b, "lines"), func(_, v string) int64 { return int64(len(v)) })
			g := streams.GroupTable(lengths, func(_ string, n int64) (string, int64) { return "all", n })
			var o []streams.Option
			if former { // a name of the user's own takes no number
				b.SkipNames(1)
				o = append(o, streams.Store("KTABLE-REDUCE-STATE-STORE-0000000005"))
			}
			g.Reduce(func(a, v int64) int64 { return a + v }, func(a, v int64) int64 { return a - v }, o...).ToStream().To("sums")
		}
	}
	dir, client := t.TempDir(), c.Client()
	var restored atomic.Int64
	run := func(define func(*streams.Builder), lines int, want int64) {
		t.Helper()
		restored.Store(0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() {
			done <- streams.Run(ctx, define, streams.Config{ApplicationID: "app", StateDir: dir, Client: c.KafkaOpts(), OnRestore: func(r streams.Restoring) {
				if r.Ended {
					restored.Add(r.Total)
				}
			}})
		}()
		for i := range lines {
			client.Produce(ctx, &kgo.Record{Topic: "lines", Key: fmt.Append(nil, i, want), Value: []byte("four")}, nil)
		}
		read(t, c, "sums", func(r *kgo.Record) bool { return count(r) == want })
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	run(reduce(true), 1000, 4000)
	run(reduce(false), 1, 4004)
	if n := restored.Load(); n > 10 { // the ends of transactions count
		t.Errorf("%d records of changelogs were read, though the state directory has them", n)
	}
	topics, err := kadm.NewClient(client).ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"app-KTABLE-REDUCE-STATE-STORE-0000000005-changelog", "app-KTABLE-REDUCE-STATE-STORE-0000000005-repartition"} {
		if !topics.Has(name) {
			t.Errorf("there is no topic %s among %v", name, topics.Names())
		}
	}
	if now := "app-KTABLE-AGGREGATE-STATE-STORE-0000000005-changelog"; topics.Has(now) {
		t.Errorf("the topic %s was made beside the one that has the state", now)
	}
}

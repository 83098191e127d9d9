package streams_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

// start runs an application with kgo's own compression, and reports each skipped result that is not marked as bad.
func (l life) start(config streams.Config, define func(*streams.Builder)) {
	config.ApplicationID, config.Client = "app", l.KafkaOpts()
	config.OnError = func(f streams.Failure) streams.Action {
		if string(f.Value) != "bad" {
			l.Errorf("OnError got the good result %s: %v", f.Key, f.Err)
		}
		return streams.Skip
	}
	var running sync.WaitGroup
	running.Go(func() {
		if err := streams.Run(l.Context(), define, config); err != nil && l.Context().Err() == nil {
			l.Error(err)
		}
	})
	l.Cleanup(running.Wait)
}

func TestTheLimitOfAnOutputIsForCompressedBytes(t *testing.T) {
	l := newLife(t, "max.message.bytes", "20000")
	l.start(streams.Config{}, passOn)
	l.put("in", "a=", "b="+strings.Repeat("x", 100_000), "c=", "d=")
	for n, r := range l.results(3) {
		if string(r.Key) != "abc"[n:n+1] {
			t.Errorf("result %d has the key %s", n, r.Key)
		}
	}
}

func TestABusyThreadDoesNotKeepAnotherFromIsolatingAResult(t *testing.T) {
	testrun.NeedsWhole(t)
	l := newLife(t, "cleanup.policy", "compact")
	l.delete("in")
	l.CreateTopic("in", 2)
	l.start(streams.Config{Threads: 2}, passOn)
	in := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	put := func(partition int32, keys ...string) {
		var records []*kgo.Record
		for _, key := range keys {
			r := &kgo.Record{Topic: "in", Partition: partition, Key: []byte(key)}
			if r.Value = r.Key; key == "bad" {
				r.Key = nil
			}
			records = append(records, r)
		}
		if err := in.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	put(0, "first")
	put(1, "first")
	l.results(2)
	put(0, "bad", "good")
	testrun.Await(t, time.Minute, "the result behind the refused one", func() bool {
		put(1, "busy", "busy")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		return slices.ContainsFunc(l.out.PollFetches(ctx).Records(), func(r *kgo.Record) bool { return string(r.Key) == "good" })
	})
}

func TestAResultIsIsolatedWithoutTransactions(t *testing.T) {
	l := newLife(t, "cleanup.policy", "compact")
	l.put("in", "a=", "=bad", "b=")
	l.start(streams.Config{Guarantee: streams.AtLeastOnce}, passOn)
	for string(l.results(1)[0].Key) != "b" { // "a" may come twice
	}
}

func TestAResultOfATimerIsIsolated(t *testing.T) {
	testrun.NeedsWhole(t)
	type pair = streams.Record[string, string]
	l := newLife(t, "cleanup.policy", "compact")
	l.start(streams.Config{}, func(b *streams.Builder) {
		open := func(task *streams.Task, forward func(pair) error) (func(pair) error, error) {
			task.Every(300*time.Millisecond, streams.WallClock, func(now int64) error {
				return errors.Join(forward(pair{NoKey: true, Value: "bad", Time: now}), forward(pair{Key: "good", Time: now}))
			})
			return func(pair) error { return nil }, nil
		}
		streams.Process(streams.StreamFrom[string, string](b, "in"), open).To("out")
	})
	l.put("in", "k=")
	if key := string(l.results(1)[0].Key); key != "good" {
		t.Errorf("the result has the key %s", key)
	}
}

func TestAResultOfAnOpeningProcessorIsIsolated(t *testing.T) {
	l := newLife(t, "cleanup.policy", "compact")
	l.start(streams.Config{}, func(b *streams.Builder) {
		open := func(_ *streams.Task, forward func(line) error) (func(line) error, error) {
			return forward, errors.Join(forward(line{NoKey: true, Value: "bad", Time: 1}), forward(line{Key: "good", Time: 1}))
		}
		streams.Process(streams.StreamFrom[string, string](b, "in"), open).To("out")
	})
	if key := string(l.results(1)[0].Key); key != "good" {
		t.Errorf("the result has the key %s", key)
	}
}

// Each abort opens the processor again, and its writes may make a turn before the record is back. That turn has not repeated the record.
func TestTheWritesOfAnOpeningDoNotStandForARecord(t *testing.T) {
	testrun.NeedsWhole(t)
	l := newLife(t, "cleanup.policy", "compact")
	var opened atomic.Int32
	var worker atomic.Pointer[kgo.Client]
	hooks := kgo.WithHooks(onClient(func(c *kgo.Client) {
		if c.OptValue(kgo.ConsumerGroup) != "" {
			worker.Store(c)
		}
	}), beforeResult(func(r *kgo.Record) {
		if r.Topic == "app-s-changelog" {
			worker.Load().ResumeFetchTopics("in")
		}
	}))
	skip := func(streams.Failure) streams.Action { return streams.Skip }
	l.run(streams.Config{Commit: 10 * time.Millisecond, OnError: skip, Client: []kgo.Opt{hooks}}, func(b *streams.Builder) {
		s := streams.KeyValueStore[string, string](b, "s")
		open := func(task *streams.Task, forward func(line) error) (func(line) error, error) {
			worker.Load().PauseFetchTopics("in") // as slow as a distant cluster
			if opened.Add(1) == 10 {
				t.Error("the same record fails again and again")
				worker.Load().ResumeFetchTopics("in")
			}
			return func(r line) error {
				return errors.Join(forward(line{NoKey: true, Value: "bad", Time: 1}), forward(r))
			}, s.Open(task).Put("opened", "yes")
		}
		streams.Process(streams.StreamFrom[string, string](b, "in"), open, s).To("out")
	})
	l.put("in", "first=")
	l.results(1)
	l.put("in", "second=")
	l.results(1)
}

type onClient func(*kgo.Client)

func (f onClient) OnNewClient(c *kgo.Client) { f(c) }

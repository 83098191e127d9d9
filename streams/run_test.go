package streams_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

func wordCount(b *streams.Builder) {
	words := streams.FlatMapValues(streams.StreamFrom[string, string](b, "lines"), strings.FieldsSeq)
	streams.GroupBy(words, func(_, word string) string { return word }).Count(streams.Store("counts")).ToStream().To("word-counts")
}

type instance struct {
	cancel context.CancelFunc
	done   chan error
}

func (i instance) wait() error { return <-i.done }
func (i instance) stop() error { i.cancel(); return i.wait() }

// start runs an instance until it is stopped.
func start(t *testing.T, c *kafkatest.Cluster, dir string, define func(*streams.Builder)) instance {
	ctx, cancel := context.WithCancel(context.Background())
	i := instance{cancel, make(chan error, 1)}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		i.done <- streams.Run(ctx, define, streams.Config{ApplicationID: "app", StateDir: dir, Client: c.KafkaOpts()})
	}()
	t.Cleanup(func() { cancel(); <-ended })
	return i
}

func produce(t *testing.T, c *kafkatest.Cluster, lines int) {
	client := c.Client()
	for i := range lines {
		client.Produce(t.Context(), &kgo.Record{Topic: "lines", Key: fmt.Append(nil, i), Value: []byte("a b a")}, nil)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// awaitCounts reads committed results until each word has its count, and fails if one is passed or comes twice.
func awaitCounts(t *testing.T, client *kgo.Client, seen map[string]int64, want map[string]int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for fmt.Sprint(seen) != fmt.Sprint(want) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v; the counts are %v, want %v", err, seen, want)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			n := int64(binary.BigEndian.Uint64(r.Value))
			if n != seen[string(r.Key)]+1 {
				t.Errorf("%s went from %d to %d", r.Key, seen[string(r.Key)], n)
			}
			seen[string(r.Key)] = n
		})
	}
}

// TestExactlyOnce counts words through a repartition topic while instances stop, fail, lose their disk and come back:
// each count is written once.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("lines", 3)
	c.CreateTopic("word-counts", 3)
	results := c.Client(kgo.ConsumeTopics("word-counts"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	seen, disk := map[string]int64{}, t.TempDir()

	first := start(t, c, disk, wordCount)
	produce(t, c, 100)
	awaitCounts(t, results, seen, map[string]int64{"a": 200, "b": 100})
	if err := first.stop(); err != nil {
		t.Fatal(err)
	}

	// A user's function fails in the middle of a transaction: its results must not count.
	broken := errors.New("broken")
	produce(t, c, 100)
	failing := start(t, c, disk, func(b *streams.Builder) {
		n := 0
		words := streams.FlatMapValues(streams.StreamFrom[string, string](b, "lines"), strings.FieldsSeq)
		words = streams.TryMapValues(words, func(w string) (string, error) {
			if n++; n > 50 {
				return w, broken
			}
			return w, nil
		})
		streams.GroupBy(words, func(_, word string) string { return word }).Count(streams.Store("counts")).ToStream().To("word-counts")
	})
	if err := failing.wait(); !errors.Is(err, broken) {
		t.Fatalf("Run returned %v", err)
	}

	second := start(t, c, "", wordCount) // without a disk: all from the changelog
	awaitCounts(t, results, seen, map[string]int64{"a": 400, "b": 200})
	working := make(chan struct{})
	var once sync.Once
	third := start(t, c, t.TempDir(), func(b *streams.Builder) { // shares the work
		words := streams.FlatMapValues(streams.StreamFrom[string, string](b, "lines"), strings.FieldsSeq)
		streams.GroupBy(words, func(_, word string) string { once.Do(func() { close(working) }); return word }).Count(streams.Store("counts")).ToStream().To("word-counts")
	})
	lines := int64(200)
	for shared := false; !shared; {
		produce(t, c, 100)
		lines += 100
		awaitCounts(t, results, seen, map[string]int64{"a": 2 * lines, "b": lines})
		select {
		case <-working:
			shared = true
		default:
			if lines > 1_000_000 {
				t.Fatal("the other instance got no work")
			}
		}
	}
	if err := errors.Join(second.stop(), third.stop()); err != nil {
		t.Fatal(err)
	}
}

// TestBrokerLost cuts the power of the cluster while an instance works: it goes on, and no result is lost or comes twice.
func TestBrokerLost(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("lines", 2)
	c.CreateTopic("word-counts", 2)
	results := c.Client(kgo.ConsumeTopics("word-counts"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	seen := map[string]int64{}
	app := start(t, c, t.TempDir(), wordCount)
	for i := range int64(2) {
		produce(t, c, 500)
		c.Crash(uint64(i))
		produce(t, c, 500)
		awaitCounts(t, results, seen, map[string]int64{"a": 2000 * (i + 1), "b": 1000 * (i + 1)})
	}
	if err := app.stop(); err != nil {
		t.Fatal(err)
	}
}

func TestAMissingOutputTopicEndsRun(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("lines", 1)
	produce(t, c, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := streams.Run(ctx, wordCount, streams.Config{ApplicationID: "app", Client: append(c.KafkaOpts(), kgo.MetadataMinAge(10*time.Millisecond))})
	if err == nil || !strings.Contains(err.Error(), "the output topic word-counts does not exist") {
		t.Errorf("Run returned %v", err)
	}
}

func TestRetryTimeout(t *testing.T) {
	unreachable := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("no route")}
	})
	for _, limit := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			began := time.Now()
			config := streams.Config{ApplicationID: "app", RetryTimeout: limit, Client: []kgo.Opt{unreachable}, Logger: logTo(t.Output())}
			if err := streams.Run(ctx, wordCount, config); (err != nil) != (limit > 0) || time.Since(began) < limit {
				t.Errorf("with a limit of %v, Run returned after %v: %v", limit, time.Since(began), err)
			}
		})
	}
}

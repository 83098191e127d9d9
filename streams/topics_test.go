package streams_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// life is a cluster whose topics change under an application that writes the topic "out".
type life struct {
	*testing.T
	*kafkatest.Cluster
	out *kgo.Client
}

func newLife(t *testing.T, configsOfOut ...string) life {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	c.CreateTopic("in", 1)
	c.CreateTopic("out", 1, configsOfOut...)
	return life{t, c, c.Client(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))}
}

// put writes records, each given as KEY=VALUE.
func (l life) put(topic string, pairs ...string) {
	var records []*kgo.Record
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
		if key != "" {
			records[len(records)-1].Key = []byte(key)
		}
	}
	if err := l.Client().ProduceSync(l.Context(), records...).FirstErr(); err != nil {
		l.Fatal(err)
	}
}

func (l life) delete(topic string) {
	if _, err := kadm.NewClient(l.Client()).DeleteTopic(l.Context(), topic); err != nil {
		l.Fatal(err)
	}
}

// run starts the application. wait returns what Run returns.
func (l life) run(config streams.Config, define func(*streams.Builder)) (stop func(), wait func() error) {
	ctx, cancel := context.WithCancel(l.Context())
	config.ApplicationID = "app"
	config.Client = slices.Concat(l.KafkaOpts(), config.Client, []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())})
	ended := make(chan error, 1)
	go func() { ended <- streams.Run(ctx, define, config) }()
	wait = sync.OnceValue(func() error { return <-ended })
	stop = func() { cancel(); _ = wait() }
	l.Cleanup(stop)
	return stop, wait
}

// results returns the next n results.
func (l life) results(n int) (records []*kgo.Record) {
	l.Helper()
	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()
	for len(records) < n {
		if records = append(records, l.out.PollRecords(ctx, n-len(records)).Records()...); ctx.Err() != nil {
			l.Fatalf("%d of %d results arrived", len(records), n)
		}
	}
	return records
}

func passOn(b *streams.Builder) { streams.StreamFrom[[]byte, string](b, "in").To("out") }

func TestOnErrorGetsOnlyTheResultThatIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		bad     string
		lowered bool
	}{
		"too large":     {bad: "k=bad" + strings.Repeat("x", 30_000)},
		"limit lowered": {bad: "k=bad" + strings.Repeat("x", 10_000), lowered: true},
		"no key":        {bad: "=bad"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLife(t, "max.message.bytes", "20000", "cleanup.policy", "compact")
			l.run(streams.Config{OnError: func(f streams.Failure) streams.Action {
				if !strings.HasPrefix(string(f.Value), "bad") {
					t.Errorf("OnError got the good result %s: %v", f.Key, f.Err)
				}
				return streams.Skip
			}}, passOn)
			l.put("in", "first=")
			l.results(1)
			if c.lowered {
				lower := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("5000")}}
				if _, err := kadm.NewClient(l.Client()).AlterTopicConfigs(t.Context(), lower, "out"); err != nil {
					t.Fatal(err)
				}
			}
			var pairs []string
			for n := range 150 {
				pairs = append(pairs, fmt.Sprintf("%d=%1000d", n, n))
			}
			l.put("in", slices.Insert(pairs, 70, c.bad)...)
			for n, r := range l.results(150) {
				if string(r.Key) != fmt.Sprint(n) {
					t.Fatalf("result %d has the key %s", n, r.Key)
				}
			}
		})
	}
}

func TestAnInputThatIsCreatedAgainIsRead(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, topic := range []string{"in", "table"} {
		t.Run(topic, func(t *testing.T) {
			l := newLife(t)
			l.CreateTopic("table", 1)
			l.put("table", "k=old")
			l.run(streams.Config{}, func(b *streams.Builder) {
				streams.JoinGlobal(streams.StreamFrom[string, string](b, "in"), streams.GlobalTableFrom[string, string](b, "table"),
					func(key, _ string) string { return key }, func(_, row string) string { return row }).To("out")
			})
			l.put("in", "k=")
			l.results(1)
			l.delete(topic)
			l.CreateTopic(topic, 1)
			l.put("table", "k=new")
			testrun.Await(t, time.Minute, "a join with the new row", func() bool {
				l.put("in", "k=")
				ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
				defer cancel()
				return slices.ContainsFunc(l.out.PollFetches(ctx).Records(), func(r *kgo.Record) bool { return string(r.Value) == "new" })
			})
		})
	}
}

// lagging is a connection to a coordinator that does not know the id of a topic in its first answers about offsets.
type lagging struct {
	net.Conn
	id       []byte
	refusals *atomic.Int32
}

var unknownID = bytes.Repeat([]byte{7}, 16)

func (c lagging) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.OffsetFetch && bytes.Contains(request, c.id) && c.refusals.Add(-1) >= 0 {
		request = bytes.ReplaceAll(request, c.id, unknownID)
	}
	return c.Conn.Write(request)
}

func (c lagging) Read(answer []byte) (int, error) {
	n, err := c.Conn.Read(answer)
	copy(answer, bytes.ReplaceAll(answer[:n], unknownID, c.id))
	return n, err
}

func TestAnInputThatTheCoordinatorLearnsOfLateIsRead(t *testing.T) {
	testrun.NeedsWhole(t)
	l := newLife(t)
	topics, err := kadm.NewClient(l.Client()).ListTopics(t.Context(), "in")
	if err != nil {
		t.Fatal(err)
	}
	id, refusals := topics["in"].ID, new(atomic.Int32)
	refusals.Store(4) // kgo gives up after the fourth
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return lagging{conn, id[:], refusals}, err
	}
	l.put("in", "k=")
	l.run(streams.Config{Client: []kgo.Opt{kgo.Dialer(dial)}}, passOn)
	if l.results(1); refusals.Load() >= 0 {
		t.Error("the offsets were not asked for again")
	}
}

func TestRunEndsWhenItsInputIsDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	l := newLife(t)
	stop, wait := l.run(streams.Config{}, passOn)
	l.put("in", "k=")
	l.results(1)
	l.delete("in")
	defer time.AfterFunc(time.Minute, stop).Stop()
	if err := wait(); err == nil {
		testrun.TimedOut(t, "Run did not end")
	} else if !strings.Contains(err.Error(), "the source topic in does not exist") {
		t.Error(err)
	}
}

func TestAStoreOfAnAbandonedChangelogIsDropped(t *testing.T) {
	l := newLife(t)
	count := func(dir string, pairs ...string) map[string]uint64 {
		l.put("in", pairs...)
		stop, _ := l.run(streams.Config{StateDir: dir, Abandon: []string{"counts-changelog"}}, func(b *streams.Builder) {
			streams.StreamFrom[string, string](b, "in").GroupByKey().Count(streams.Store("counts")).ToStream().To("out")
		})
		defer stop()
		last := map[string]uint64{}
		for _, r := range l.results(len(pairs)) {
			last[string(r.Key)] = binary.BigEndian.Uint64(r.Value)
		}
		return last
	}
	first, second := t.TempDir(), t.TempDir()
	count(first, "old=", "old=", "old=")
	l.delete("app-counts-changelog")
	count(second, "new=", "new=", "k=", "k=", "k=", "k=", "k=", "k=") // the new changelog is longer than the old one
	if got := count(first, "old=", "new="); got["old"] != 1 || got["new"] != 3 {
		t.Errorf("the counts are %v; the changelog gives old:1 and new:3", got)
	}
}

func TestRecordsThatWereDeletedUnreadAreLogged(t *testing.T) {
	l := newLife(t)
	l.put("in", "a=", "b=", "c=", "d=")
	admin := kadm.NewClient(l.Client())
	if err := admin.CommitAllOffsets(t.Context(), "app", kadm.Offsets{"in": {0: {Topic: "in", At: 1, LeaderEpoch: -1}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"in": {0: {Topic: "in", At: 3}}}); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	stop, _ := l.run(streams.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, passOn)
	l.results(1)
	if stop(); !strings.Contains(log.String(), "offsets 1 to 2 of in-0 were deleted before they were read") {
		t.Errorf("the log has %q", log.String())
	}
}

// TestOneOfTwoMergedTopicsGrows: the new task must not wait for a partition that the other topic does not have.
func TestOneOfTwoMergedTopicsGrows(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.CreateTopic("a", 1)
		l.CreateTopic("b", 1)
		stop, _ := l.run(streams.Config{Guarantee: streams.AtLeastOnce}, func(b *streams.Builder) {
			streams.StreamFrom[string, string](b, "a").Merge(streams.StreamFrom[string, string](b, "b")).To("out")
		})
		defer stop()
		l.put("a", "k=first")
		l.results(1)
		for _, topic := range []string{"a", "b"} {
			if _, err := kadm.NewClient(l.Client()).CreatePartitions(l.Context(), 1, topic); err != nil {
				l.Fatal(err)
			}
			in := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
			if err := in.ProduceSync(l.Context(), &kgo.Record{Topic: topic, Partition: 1, Value: []byte(topic)}).FirstErr(); err != nil {
				l.Fatal(err)
			}
			if got := string(l.results(1)[0].Value); got != topic {
				l.Errorf("the result from %s is %q", topic, got)
			}
		}
	})
}

package mirror_test

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/mirror/handler"
)

// The first MirrorMaker copies by a group: what was committed is not copied again, and a handler may change it.
func TestMakerCopiesAsAGroup(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("orders", 2)
	a.CreateTopic("other", 1)
	b.CreateTopic("orders-v2", 3)
	produce(t, a, numbered("orders", 0, 100)...)
	produce(t, a, &kgo.Record{Topic: "other", Value: []byte("x")})
	begin := func(m *mirror.Maker) (stop func() error, ended chan error) {
		m.Include, m.Streams, m.CommitEvery = cmp.Or(m.Include, "orders,nothing"), 2, 100*time.Millisecond
		m.Source = []kgo.Opt{kgo.SeedBrokers(a.Addrs()...), kgo.ConsumerGroup("maker"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100 * time.Millisecond)}
		m.Target = []kgo.Opt{kgo.SeedBrokers(b.Addrs()...), kgo.ProducerBatchCompression(kgo.NoCompression())}
		m.Log = slog.New(slog.NewTextHandler(testLog{t}, nil))
		ctx, cancel := context.WithCancel(context.Background())
		ended = make(chan error, 1)
		go func() { ended <- m.Run(ctx) }()
		return func() error { cancel(); return <-ended }, ended
	}
	rename := func() (*handler.Handler, error) {
		return handler.Parse("rename, header, filter", "orders=orders-v2; from=a; value!=13")
	}
	stop, _ := begin(&mirror.Maker{Handler: rename})
	read(t, b, "orders-v2", 99)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	produce(t, a, numbered("orders", 100, 200)...)
	stop, _ = begin(&mirror.Maker{Handler: rename, Include: "^(?!other).*"})
	seen := map[string]bool{}
	for _, records := range read(t, b, "orders-v2", 199) {
		for _, r := range records {
			if seen[string(r.Value)] || len(r.Headers) != 1 || string(r.Headers[0].Value) != "a" {
				t.Errorf("%s %v", r.Value, r.Headers)
			}
			seen[string(r.Value)] = true
		}
	}
	if err := stop(); err != nil || seen["13"] || len(seen) != 199 {
		t.Error(err, len(seen))
	}

	// A record that the target refuses: nothing is committed, and the maker ends with the reason; or it goes on without it.
	value := "300"
	if _, err := kadm.NewClient(b.Client()).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "max.message.bytes", Value: &value}}, "orders-v2"); err != nil {
		t.Fatal(err)
	}
	produce(t, a, &kgo.Record{Topic: "orders", Value: make([]byte, 1000)})
	_, ended := begin(&mirror.Maker{Handler: rename})
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "orders-v2") {
			t.Fatalf("it ended with %v", err)
		}
	case <-time.After(testTimeout):
		testrun.TimedOut(t, "the maker does not end at a record that the target refuses")
	}
	dropping := &mirror.Maker{Handler: rename, Drop: true}
	stop, _ = begin(dropping)
	await(t, "the dropped record", func() bool { return dropping.Dropped() == 1 })
	produce(t, a, &kgo.Record{Topic: "orders", Value: []byte("after")})
	read(t, b, "orders-v2", 200)
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestAMakerThatBeganAtTheEndCopiesWhatCameWhileItWasStopped(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0")), kafkatest.Start(t)
	a.CreateTopic("orders", 1)
	b.CreateTopic("orders", 1)
	begin := func() (stop func()) {
		m := &mirror.Maker{Include: "orders", CommitEvery: 100 * time.Millisecond, Target: b.KafkaOpts(),
			Source: append(a.KafkaOpts(), kgo.ConsumerGroup("maker"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- m.Run(ctx) }()
		return func() {
			if cancel(); <-ended != nil {
				t.Error("the maker failed")
			}
		}
	}
	stop := begin()
	testrun.Await(t, 20*time.Second, "the commit of the start", func() bool {
		offsets, _ := kadm.NewClient(a.Client()).FetchOffsets(t.Context(), "maker")
		_, committed := offsets.Lookup("orders", 0)
		return committed
	})
	stop()
	produce(t, a, &kgo.Record{Topic: "orders", Value: []byte("meanwhile")})
	defer begin()()
	read(t, b, "orders", 1)
}

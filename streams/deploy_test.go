package streams_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

// tryStart returns the error of an application that does not become ready, and otherwise stops it.
func (l life) tryStart(config streams.Config, define func(*streams.Builder)) error {
	config.ApplicationID, config.Client = cmp.Or(config.ApplicationID, "app"), l.KafkaOpts()
	app := streams.New(define, config)
	ctx, cancel := context.WithCancel(l.Context())
	defer cancel()
	go func() {
		_ = app.WaitReady(ctx) // Run has the error too
		cancel()
	}()
	return app.Run(ctx)
}

// runFor runs a version until it has written n results.
func (l life) runFor(n int, config streams.Config, define func(*streams.Builder)) []*kgo.Record {
	l.Helper()
	_, stop := launch(l.T, l.Cluster, define, config)
	defer stop()
	return l.results(n)
}

func counting(skip int, o ...streams.Option) func(*streams.Builder) {
	return func(b *streams.Builder) {
		b.SkipNames(skip) // as added operators do
		text(b, "in").GroupByKey().Count(o...).ToStream().To("out")
	}
}

func windowing(w streams.Windows) func(*streams.Builder) {
	return func(b *streams.Builder) {
		streams.Window(text(b, "in").GroupByKey(), w).Count(streams.Store("s")).ToStream().To("out")
	}
}

func repartitioning(name string) func(*streams.Builder) {
	return func(b *streams.Builder) { text(b, "in").Repartition(streams.Topic(name)).To("out") }
}

func TestDeploys(t *testing.T) {
	t.Parallel()
	named := streams.Store("s")
	both := func(topics ...string) func(*streams.Builder) {
		return func(b *streams.Builder) {
			for _, topic := range topics {
				text(b, topic).GroupByKey().Count().ToStream().To("out")
			}
		}
	}
	released := func(l life) { // the metadata of 0.5.0 names no stores
		at := kadm.Offsets{"in": {0: {Topic: "in", At: 1, LeaderEpoch: -1, Metadata: "AgAAAAAAAAPoAAAAAA=="}}}
		if err := kadm.NewClient(l.Client()).CommitAllOffsets(l.Context(), "app", at); err != nil {
			l.Fatal(err)
		}
	}
	leftover := func(l life) {
		l.CreateTopic("app-eu-s-changelog", 1)
		l.put("app-eu-s-changelog", "k=v")
	}
	neighbour := func(l life) {
		leftover(l)
		if err := kadm.NewClient(l.Client()).CommitAllOffsets(l.Context(), "app-eu", kadm.Offsets{"in": {0: {Topic: "in"}}}); err != nil {
			l.Fatal(err)
		}
	}
	drawn := testrun.Sample(t, 3)
	for _, c := range []struct {
		name     string
		old, new func(*streams.Builder)
		between  func(life)
		refusal  string
	}{
		{"unchanged beside a leftover", counting(0), counting(0), leftover, ""},
		{"a named store moves", counting(0, named), counting(1, named), nil, ""},
		{"a store is added beside another application", passOn, counting(0), neighbour, ""},
		{"an unnamed store moves", counting(0), counting(1), nil, "no store uses"},
		{"a store of 0.5.0 moves", counting(0), counting(1), released, "no store uses"},
		{"a store is removed", counting(0, named), passOn, nil, "no store uses the changelog app-s-changelog"},
		{"two stores swap", both("in", "more"), both("more", "in"), nil, "other input"},
		{"another kind", counting(0, named), windowing(streams.Tumbling(time.Hour)), nil, "another kind"},
		{"another window size", windowing(streams.Tumbling(time.Hour)), windowing(streams.Tumbling(24 * time.Hour)), nil, "has windows of 1h"},
		{"a changelog was deleted", counting(0, named), counting(0, named), func(l life) { l.delete("app-s-changelog") }, "does not exist"},
		{"a changelog was deleted beside a leftover", counting(0, named), counting(0, named), func(l life) {
			l.CreateTopic("app-old-changelog", 1)
			l.delete("app-s-changelog")
		}, "does not exist"},
		{"a second store is added", counting(0, named), func(b *streams.Builder) {
			grouped := text(b, "in").GroupByKey()
			grouped.Count(named).ToStream().To("out")
			grouped.Count(streams.Store("second"))
		}, nil, ""},
		{"a stream becomes a table", passOn, func(b *streams.Builder) { streams.TableFrom[string, string](b, "in", named) }, nil, "lack the rows"},
		{"a drained repartition topic", repartitioning("a"), repartitioning("b"), nil, ""},
		{"unprocessed records", repartitioning("a"), repartitioning("b"), func(l life) { l.put("app-a-repartition", "k=v") }, "unprocessed"},
	} {
		if !drawn() {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(l life) {
				l.CreateTopic("in", 1)
				l.CreateTopic("more", 1)
				l.put("in", "k=v")
				l.runFor(1, streams.Config{}, c.old)
				if c.between != nil {
					c.between(l)
				}
				for range 2 { // a refusal leaves nothing behind that lets the next attempt pass
					err := l.tryStart(streams.Config{}, c.new)
					if (err == nil) != (c.refusal == "") || err != nil && !errors.Is(err, streams.ErrStateLoss) {
						l.Fatalf("Run returned %v", err)
					}
					wantIn(l.T, fmt.Sprint(err), c.refusal)
				}
			})
		})
	}
}

func TestTheAdviceOfARefusedDeployWorks(t *testing.T) {
	inBubble(t, func(l life) {
		const old, now = "KSTREAM-AGGREGATE-STATE-STORE-0000000001-changelog", "KSTREAM-AGGREGATE-STATE-STORE-0000000002-changelog"
		keep, abandon := streams.Config{Renamed: map[string]string{old: now}}, streams.Config{Abandon: []string{old}}
		l.CreateTopic("in", 1)
		next := func(config streams.Config, skip int) int64 {
			l.put("in", "k=v")
			return count(l.runFor(1, config, counting(skip))[0])
		}
		next(streams.Config{}, 0)
		wantIn(l.T, fmt.Sprint(l.tryStart(streams.Config{}, counting(1))), fmt.Sprintf("%#v", keep.Renamed), fmt.Sprintf("%#v", abandon.Abandon))
		if kept, back, lost := next(keep, 1), next(streams.Config{}, 0), next(abandon, 1); kept != 2 || back != 3 || lost != 1 {
			l.Errorf("the count is %d with Renamed, %d after the rollback, and %d with Abandon", kept, back, lost)
		}
	})
}

func TestTheAdviceForAnotherWindowSizeKeepsNoOldWindows(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.put("in", "k=v")
		l.runFor(1, streams.Config{}, windowing(streams.Tumbling(time.Hour)))
		err := l.tryStart(streams.Config{}, windowing(streams.Tumbling(time.Minute)))
		if !errors.Is(err, streams.ErrStateLoss) || strings.Contains(err.Error(), "Abandon") {
			l.Errorf("Run returned %v", err)
		}
	})
}

func TestARunningApplicationStopsWhenItsChangelogIsDeleted(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.put("in", "k=v")
		ctx, cancel := context.WithTimeout(l.Context(), 10*time.Minute)
		defer cancel()
		ended := make(chan error, 1)
		go func() {
			ended <- streams.Run(ctx, counting(0, streams.Store("s")), streams.Config{ApplicationID: "app", Client: l.KafkaOpts()})
		}()
		l.results(1)
		l.delete("app-s-changelog")
		if err := <-ended; !errors.Is(err, streams.ErrStateLoss) {
			l.Errorf("Run returned %v", err)
		}
	})
}

func TestARollingDeployMustKeepItsRepartitionTopics(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		l.put("in", "k=v")
		_, stop := launch(l.T, l.Cluster, repartitioning("a"), streams.Config{})
		defer stop()
		l.results(1)
		wantIn(l.T, fmt.Sprint(l.tryStart(streams.Config{}, repartitioning("b"))), "still write the repartition topic app-a-repartition")
		if err := l.tryStart(streams.Config{Renamed: map[string]string{"a-repartition": "b-repartition"}}, repartitioning("b")); err != nil {
			l.Error(err)
		}
	})
}

func TestVersionsWithOtherSourcesRunSideBySide(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 2)
		l.CreateTopic("more", 2)
		wider := func(b *streams.Builder) {
			text(b, "more").To("out")
			passOn(b)
		}
		stopLast := func() {}
		for _, version := range []func(*streams.Builder){wider, passOn, wider} {
			app, stop := launch(l.T, l.Cluster, version, streams.Config{})
			l.awaitReady(app)
			l.put("in", "a=", "b=", "c=", "d=")
			l.results(4)
			stopLast()
			stopLast = stop
		}
		l.put("more", "last=")
		wantIn(l.T, string(l.results(1)[0].Key), "last")
		stopLast()
	})
}

func TestALongerGraceKeepsTheWindows(t *testing.T) {
	l, config, now := newLife(t), streams.Config{StateDir: t.TempDir()}, time.Now()
	for n, grace := range []time.Duration{0, 999 * time.Hour} {
		l.send(&kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte("v"), Timestamp: now})
		if got := count(l.runFor(1, config, windowing(streams.Tumbling(time.Hour).Grace(grace)))[0]); got != int64(n+1) {
			t.Errorf("with a grace of %v the count is %d", grace, got)
		}
	}
	described, err := kadm.NewClient(l.Client()).DescribeTopicConfigs(t.Context(), "app-s-changelog")
	if err != nil || !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == fmt.Sprint(int64(1024*3_600_000)) }) {
		t.Errorf("the changelog does not keep 1,024 hours: %v", err)
	}
}

func TestStateBehindARepartitionSurvivesAddedPartitions(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.CreateTopic("in", 2)
		for want := range int64(2) {
			l.put("in", "k=v")
			got := l.runFor(1, streams.Config{}, func(b *streams.Builder) { streams.GroupBy(text(b, "in"), byValue).Count().ToStream().To("out") })
			if _, err := kadm.NewClient(l.Client()).CreatePartitions(l.Context(), 1, "in"); err != nil || count(got[0]) != want+1 {
				l.Fatalf("the count is %d: %v", count(got[0]), err)
			}
		}
	})
}

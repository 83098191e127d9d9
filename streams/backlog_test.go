package streams_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

func text(b *streams.Builder, topic string, o ...streams.Option) streams.Stream[string, string] {
	return streams.StreamFrom[string, string](b, topic, o...)
}

func byValue(_, value string) string { return value }

func (l life) send(records ...*kgo.Record) {
	l.Helper()
	client := l.Client()
	defer client.Close()
	if err := client.ProduceSync(l.Context(), records...).FirstErr(); err != nil {
		l.Fatal(err)
	}
}

// history returns records of "in" that are a second apart. Every tenth is a row of "table" instead. Each has its time in a header too.
func history(n int) (records []*kgo.Record) {
	start := time.Now().Add(-24 * time.Hour).Truncate(time.Hour)
	for i := range n {
		r := &kgo.Record{Topic: "in", Key: fmt.Append(nil, "user", i), Value: fmt.Append(nil, "region", i%7), Timestamp: start.Add(time.Duration(i) * time.Second)}
		if i%10 == 0 {
			r.Topic, r.Key, r.Value = "table", r.Value, r.Key
		}
		r.Headers = []kgo.RecordHeader{{Key: "time", Value: fmt.Append(nil, r.Timestamp.UnixMilli())}}
		records = append(records, r)
	}
	return records
}

var timeFromHeader = streams.EventTime(func(r line) int64 {
	at, _ := strconv.ParseInt(string(r.Headers[0].Value), 10, 64)
	return at
})

// timed has each kind of operator whose result depends on stream time, behind a repartition.
var timed = map[string]func(b *streams.Builder, regions streams.Stream[string, string]){
	"tumbling": func(_ *streams.Builder, s streams.Stream[string, string]) {
		streams.Window(s.GroupByKey(), streams.Tumbling(time.Minute)).Count().ToStream().To("out")
	},
	"hopping": func(_ *streams.Builder, s streams.Stream[string, string]) {
		streams.Window(s.GroupByKey(), streams.Hopping(time.Minute, 30*time.Second)).Count().ToStream().To("out")
	},
	"sliding": func(_ *streams.Builder, s streams.Stream[string, string]) {
		streams.Window(s.GroupByKey(), streams.Sliding(10*time.Second)).Count().ToStream().To("out")
	},
	"sessions": func(_ *streams.Builder, s streams.Stream[string, string]) {
		streams.CountSessions(streams.Session(s.GroupByKey(), streams.Inactivity(8*time.Second))).ToStream().To("out")
	},
	"until closed": func(_ *streams.Builder, s streams.Stream[string, string]) {
		all := streams.GroupBy(s, func(_, _ string) string { return "all" })
		streams.UntilClosed(streams.Window(all, streams.Tumbling(time.Minute)).Count()).ToStream().To("out")
	},
	"two repartitions": func(_ *streams.Builder, s streams.Stream[string, string]) {
		all := streams.GroupBy(s.Repartition(), func(_, _ string) string { return "all" })
		streams.Window(all, streams.Tumbling(time.Minute)).Count().ToStream().To("out")
	},
	"stream join": func(b *streams.Builder, s streams.Stream[string, string]) {
		streams.Join(s, text(b, "table"), streams.Within(20*time.Second), byValue).To("out")
	},
	"both sides repartitioned": func(b *streams.Builder, s streams.Stream[string, string]) {
		streams.Join(s, text(b, "table").Repartition(), streams.Within(20*time.Second), byValue).To("out")
	},
	"table join": func(b *streams.Builder, s streams.Stream[string, string]) {
		streams.JoinTable(s, streams.TableFrom[string, string](b, "table"), byValue).To("out")
	},
	"self join": func(b *streams.Builder, s streams.Stream[string, string]) {
		rows := text(b, "table")
		streams.Join(rows.Repartition(), rows, streams.Within(100*time.Second), byValue).To("out")
	},
}

// liveResults returns the results of the test driver, which finishes each record before it takes the next one.
func liveResults(t *testing.T, define func(*streams.Builder), records []*kgo.Record) (results []string) {
	d, err := streams.NewDriver(func(b *streams.Builder) {
		define(b)
		text(b, "table")
	})
	for _, r := range records {
		if err == nil {
			err = d.Put(r.Topic, r.Key, r.Value, r.Timestamp.UnixMilli(), streams.Header(r.Headers[0]))
		}
	}
	for _, o := range d.Read("out", 0) {
		results = append(results, fmt.Sprintf("%d %q %q %d", o.Time, o.Key, o.Value, len(o.Headers)))
	}
	if err != nil || len(results) == 0 {
		t.Fatalf("%d results: %v", len(results), err)
	}
	return results
}

// expect reads n results, and returns the wanted ones that were not among them.
func (l life) expect(n int, want []string) []string {
	l.Helper()
	left := map[string]int{}
	for _, result := range want {
		left[result]++
	}
	for _, r := range l.results(n) {
		got := fmt.Sprintf("%d %q %q %d", r.Timestamp.UnixMilli(), r.Key, r.Value, len(r.Headers))
		left[got]--
		if left[got] < 0 {
			l.Fatalf("live traffic does not have the result %s", got)
		}
	}
	return slices.DeleteFunc(want, func(result string) bool {
		left[result]--
		return left[result] < 0
	})
}

func withHistory(t *testing.T, name string, n int, test func(l life, define func(*streams.Builder), records []*kgo.Record, want []string)) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 6)
		l.CreateTopic("table", 3)
		define := func(b *streams.Builder) { timed[name](b, streams.SelectKey(text(b, "in", timeFromHeader), byValue)) }
		records := history(n)
		test(l, define, records, liveResults(l.T, define, records))
	})
}

func TestABacklogGivesTheResultsOfLiveTraffic(t *testing.T) {
	t.Parallel()
	drawn := testrun.Sample(t, 6)
	for _, name := range slices.Sorted(maps.Keys(timed)) {
		for _, instances := range []int{1, 3} {
			if !drawn() {
				continue
			}
			t.Run(fmt.Sprint(name, " ", instances), func(t *testing.T) {
				withHistory(t, name, testrun.Size(600, 2000), func(l life, define func(*streams.Builder), records []*kgo.Record, want []string) {
					var apps []*streams.App
					for range instances {
						app, stop := launch(l.T, l.Cluster, define, streams.Config{})
						defer stop()
						apps = append(apps, app)
						l.awaitReady(apps...)
					}
					l.send(records...)
					l.expect(len(want), want)
				})
			})
		}
	}
}

func (l life) awaitReady(apps ...*streams.App) {
	l.Helper()
	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()
	for _, app := range slices.Backward(apps) { // the last to join first
		if err := app.WaitReady(ctx); ctx.Err() != nil {
			testrun.TimedOut(l.T, "an instance is not ready")
		} else if err != nil {
			l.Fatal(err)
		}
	}
}

// TestRestartsInABacklog stops the application while it holds records. They are large enough to make the writers pause, and only their
// headers have the event time.
func TestRestartsInABacklog(t *testing.T) {
	testrun.NeedsWhole(t)
	withHistory(t, "two repartitions", 2000, func(l life, define func(*streams.Builder), records []*kgo.Record, want []string) {
		for _, r := range records {
			r.Headers[0].Key, r.Timestamp = strings.Repeat("x", 20_000), time.Now()
		}
		l.send(records...)
		for len(want) > 0 {
			_, stop := launch(l.T, l.Cluster, define, streams.Config{})
			want = l.expect(min(len(want), 400), want)
			stop()
		}
	})
}

func TestTheCommitIntervalDoesNotLimitFetches(t *testing.T) {
	inBubble(t, func(l life) {
		const fetches = 40
		l.CreateTopic("in", 1)
		for range fetches {
			l.put("in", "k=v")
		}
		config := streams.Config{Commit: time.Second, Client: []kgo.Opt{kgo.FetchMaxPartitionBytes(1)}}
		_, stop := launch(l.T, l.Cluster, passOn, config)
		defer stop()
		began := time.Now()
		l.results(fetches)
		if took := time.Since(began); took > fetches/4*config.Commit {
			l.Errorf("%d fetches took %v", fetches, took)
		}
	})
}

// TestLiveTrafficIsNotDelayed: neither idle partitions nor a timestamp in the future hold a result back.
func TestLiveTrafficIsNotDelayed(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 3)
		app, stop := launch(l.T, l.Cluster, func(b *streams.Builder) {
			streams.Window(streams.GroupBy(text(b, "in"), byValue), streams.Tumbling(time.Minute).Grace(time.Hour)).Count().ToStream().To("out")
		}, streams.Config{})
		defer stop()
		l.awaitReady(app)
		for n, skew := range []time.Duration{0, 0, 0, 30 * time.Minute, 0, 0, 0} {
			began := time.Now()
			l.send(&kgo.Record{Topic: "in", Key: fmt.Append(nil, n), Value: []byte("v"), Timestamp: began.Add(skew)})
			l.results(1)
			if took := time.Since(began); n > 0 && took > time.Second {
				l.Errorf("record %d took %v", n, took)
			}
		}
	})
}

func get(app *streams.App, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	app.Handler().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w
}

func errorHeader(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == "__streams.errors."+name {
			return string(h.Value)
		}
	}
	return ""
}

func logTo(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in: %s", part, text)
		}
	}
}

func TestDropsAreCountedLoggedAndCopied(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		k := []byte("k")
		l.send(&kgo.Record{Topic: "in", Key: k, Value: k}, &kgo.Record{Topic: "in", Key: k, Value: k, Timestamp: time.Now().Add(-time.Hour)},
			&kgo.Record{Topic: "in", Value: k}, &kgo.Record{Topic: "in", Key: k})
		var log strings.Builder
		app, stop := launch(l.T, l.Cluster, func(b *streams.Builder) {
			streams.Window(text(b, "in").GroupByKey(), streams.Tumbling(time.Minute)).Reduce(byValue)
		}, streams.Config{Dropped: "out", Logger: logTo(&log)})
		copies := l.results(3)
		stop()
		for n, reason := range []string{"late", "null_key", "null_value"} {
			wantIn(l.T, errorHeader(copies[n], "reason")+errorHeader(copies[n], "offset"), fmt.Sprint(reason, n+1))
			wantIn(l.T, log.String(), fmt.Sprintf("reason=%s count=1 total=1 topic=in partition=0 offset=%d", reason, n+1))
			wantIn(l.T, get(app, "/metrics").Body.String(), fmt.Sprintf("reason=%q} 1", reason))
		}
	})
}

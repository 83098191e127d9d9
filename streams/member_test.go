package streams_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/streams"
)

// eager is the configuration of an instance that learns of a rebalance at once.
func eager() streams.Config {
	return streams.Config{Commit: 10 * time.Millisecond, Client: []kgo.Opt{kgo.HeartbeatInterval(20 * time.Millisecond)}}
}

// awaitTasks waits until an instance runs n tasks.
func awaitTasks(t *testing.T, app *streams.App, n int) {
	t.Helper()
	testrun.Await(t, time.Minute, fmt.Sprint(n, " running tasks"), func() bool {
		w := httptest.NewRecorder()
		app.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		return strings.Contains(w.Body.String(), fmt.Sprintf(`state="running"} %d`, n))
	})
}

// TestRebalancesWithoutACommitBetween: an instance that kept a task through them would go on from old state and old offsets.
func TestRebalancesWithoutACommitBetween(t *testing.T) {
	l := newLife(t)
	l.CreateTopic("two", 2)
	start := func() (*streams.App, func()) {
		return launch(t, l.Cluster, func(b *streams.Builder) {
			streams.StreamFrom[string, string](b, "two").GroupByKey().Count().ToStream().To("out")
		}, eager())
	}
	in := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	countBoth := func(want int64) {
		t.Helper()
		a := &kgo.Record{Topic: "two", Key: []byte("a"), Value: []byte{}}
		b := &kgo.Record{Topic: "two", Partition: 1, Key: []byte("b"), Value: []byte{}}
		if err := in.ProduceSync(t.Context(), a, b).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for _, r := range l.results(2) {
			if count(r) != want {
				t.Fatalf("%s has the count %d, want %d", r.Key, count(r), want)
			}
		}
	}
	first, _ := start()
	awaitTasks(t, first, 2)
	second, stop := start()
	awaitTasks(t, second, 1)
	stop()
	awaitTasks(t, first, 2)
	third, stop := start()
	awaitTasks(t, third, 1)
	countBoth(1)
	stop()
	countBoth(2)
}

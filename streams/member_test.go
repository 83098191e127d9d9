package streams_test

import (
	"fmt"
	"net/http/httptest"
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

// TestRebalancesWithoutACommitBetween: an instance must give up its tasks at each rebalance, or it continues from stale state.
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

// beforeResult is a hook that sees each record before it is written.
type beforeResult func(*kgo.Record)

func (f beforeResult) OnProduceRecordBuffered(r *kgo.Record) { f(r) }

// TestAFormerMemberCommitsNothing: an instance stalls before it writes a default. The group drops it, and another writes a real value.
// The transaction of the first has no offsets by which the group could refuse it.
func TestAFormerMemberCommitsNothing(t *testing.T) {
	testrun.NeedsWhole(t)
	l := newLife(t)
	define := func(b *streams.Builder) {
		s := streams.KeyValueStore[string, string](b, "s")
		streams.Process(streams.StreamFrom[string, string](b, "in"), func(task *streams.Task, next func(line) error) (func(line) error, error) {
			store := s.Open(task)
			old, err := store.Get("k")
			if err == nil && !old.Valid {
				err = store.Put("k", "default")
			}
			return func(r line) error {
				if err := store.Put("k", r.Value); err != nil {
					return err
				}
				return next(r)
			}, err
		}, s).To("out")
	}
	stalled, resumed := make(chan struct{}), make(chan struct{})
	stall, resume := sync.OnceFunc(func() { close(stalled); <-resumed }), sync.OnceFunc(func() { close(resumed) })
	defer resume()
	config := eager()
	config.Client = append(config.Client, kgo.WithHooks(beforeResult(func(*kgo.Record) { stall() })))
	_, stopFirst := launch(t, l.Cluster, define, config)
	<-stalled
	groups, err := kadm.NewClient(l.Client()).DescribeGroups(t.Context(), "app")
	if err != nil {
		t.Fatal(err)
	}
	leave := kmsg.NewPtrLeaveGroupRequest() // in place of the session's timeout
	leave.Group = "app"
	for _, m := range groups["app"].Members { // none if the machine has paused for that long
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
	}
	if _, err := leave.RequestWith(t.Context(), l.Client()); err != nil {
		t.Fatal(err)
	}
	launch(t, l.Cluster, define, eager())
	l.put("in", "k=real")
	l.results(1)
	resume()
	stopFirst()
	l.put("in", "k=last")
	var values []string
	read(t, l.Cluster, "app-s-changelog", func(r *kgo.Record) bool { values = append(values, string(r.Value)); return string(r.Value) == "last" })
	if slices.Contains(values[slices.Index(values, "real"):], "default") {
		t.Errorf("the changelog has %v", values)
	}
}

// beforeOffsets is a logger by which kgo tells that it is about to add offsets to a transaction.
type beforeOffsets func()

func (beforeOffsets) Level() kgo.LogLevel { return kgo.LogLevelDebug }

func (f beforeOffsets) Log(_ kgo.LogLevel, text string, _ ...any) {
	if text == "in commitTransactionOffsets" {
		f()
	}
}

// TestATaskComesBackDuringASlowCommit: another instance has had the task meanwhile. The abort must not move its input back.
func TestATaskComesBackDuringASlowCommit(t *testing.T) {
	testrun.NeedsWhole(t)
	l := newLife(t)
	l.CreateTopic("two", 2)
	in := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	putBoth := func(value string) {
		a, b := &kgo.Record{Topic: "two", Value: []byte(value + "0")}, &kgo.Record{Topic: "two", Partition: 1, Value: []byte(value + "1")}
		if err := in.ProduceSync(t.Context(), a, b).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var slow, moved atomic.Bool
	var first atomic.Pointer[kgo.Client]
	stalled, resumed := make(chan struct{}), make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	config := eager()
	config.Client = append(config.Client, kgo.WithLogger(beforeOffsets(func() {
		if slow.Swap(false) { // as if the coordinator of transactions were away
			close(stalled)
			<-resumed
		}
	})), kgo.WithHooks(onClient(func(c *kgo.Client) {
		if c.OptValue(kgo.ConsumerGroup) != "" {
			first.Store(c)
		}
	})))
	launch(t, l.Cluster, func(b *streams.Builder) { streams.StreamFrom[string, string](b, "two").To("out") }, config)
	putBoth("a")
	l.results(2)
	slow.Store(true)
	putBoth("b")
	<-stalled
	_, stop := launch(t, l.Cluster, func(b *streams.Builder) {
		streams.StreamFrom[string, string](b, "two").Filter(func(string, string) bool { moved.Store(true); return true }).To("out")
	}, eager())
	testrun.Await(t, time.Minute, "a record at the second instance", moved.Load)
	stop()
	testrun.Await(t, time.Minute, "both tasks at the first instance", func() bool { return len(first.Load().CommittedOffsets()["two"]) == 2 })
	resume()
	putBoth("c")
	var values []string
	for !slices.Contains(values, "c0") || !slices.Contains(values, "c1") {
		values = append(values, string(l.results(1)[0].Value))
	}
	if len(values) != 4 {
		t.Errorf("the results are %v", values)
	}
}

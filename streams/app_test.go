package streams_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// launch runs an application until it is stopped, on a cluster with the topics of the word count.
func launch(t *testing.T, c *kafkatest.Cluster, define func(*streams.Builder), config streams.Config) (*streams.App, func()) {
	config.ApplicationID, config.Client = "app", append(config.Client, c.KafkaOpts()...)
	if config.OnRestore == nil {
		config.OnRestore = func(streams.Restoring) {}
	}
	app := streams.New(define, config)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	stopped := false
	stop := func() {
		if cancel(); !stopped {
			stopped = true
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(stop)
	return app, stop
}

func cluster(t *testing.T, partitions int32) *kafkatest.Cluster {
	c := kafkatest.Start(t)
	for _, topic := range []string{"lines", "word-counts", "dead"} {
		c.CreateTopic(topic, partitions)
	}
	return c
}

// read returns the records of a topic until enough says so.
func read(t *testing.T, c *kafkatest.Cluster, topic string, enough func(*kgo.Record) bool) {
	t.Helper()
	client := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for done := false; !done; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("topic %s: %v", topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { done = done || enough(r) })
	}
}

func count(r *kgo.Record) int64 { return int64(binary.BigEndian.Uint64(r.Value)) }

// TestAtLeastOnce counts with two threads and a cache, without transactions: fewer results than words, the last one right.
func TestAtLeastOnce(t *testing.T) {
	t.Parallel()
	c := cluster(t, 2)
	produce(t, c, 500)
	_, stop := launch(t, c, wordCount, streams.Config{Guarantee: streams.AtLeastOnce, Threads: 2, Cache: 1 << 20})
	results := 0
	read(t, c, "word-counts", func(r *kgo.Record) bool { results++; return string(r.Key) == "a" && count(r) == 1000 })
	stop()
	if results > 300 {
		t.Errorf("with a cache came %d results for 1500 words", results)
	}
	produce(t, c, 1) // the state comes back from the changelog
	launch(t, c, wordCount, streams.Config{Guarantee: streams.AtLeastOnce})
	read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Key) == "a" && count(r) == 1002 })
}

// TestRestoring: while a store is read back, the metrics say how far it is.
func TestRestoring(t *testing.T) {
	t.Parallel()
	c := cluster(t, 1)
	produce(t, c, 100)
	_, stop := launch(t, c, wordCount, streams.Config{})
	read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Key) == "a" && count(r) == 200 })
	stop()
	apps, metrics := make(chan *streams.App, 1), make(chan string, 10)
	app, _ := launch(t, c, wordCount, streams.Config{OnRestore: func(r streams.Restoring) {
		app := <-apps
		apps <- app
		w := httptest.NewRecorder()
		app.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		metrics <- fmt.Sprintf("%d of %d, %v\n%s", r.Done, r.Total, r.Ended, w.Body)
	}})
	apps <- app
	line := `millrace_streams_restoring_records{application="app",topic="app-counts-changelog",partition="0",state=`
	for _, want := range []string{"0 of N, false\n" + line + `"done"} 0` + "\n" + line + `"left"} N`, "N of N, true\n" + line + `"done"} N` + "\n" + line + `"left"} 0`} {
		got := <-metrics
		// The number of records depends on how many commits there were.
		total := regexp.MustCompile(`of (\d+)`).FindStringSubmatch(got)[1]
		for _, part := range strings.Split(strings.ReplaceAll(want, "N", total), "\n") {
			if !strings.Contains(got, part+"\n") {
				t.Errorf("there is no line %s in\n%s", part, got)
			}
		}
	}
	produce(t, c, 1)
	read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Key) == "a" && count(r) == 202 })
	w := httptest.NewRecorder()
	app.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if strings.Contains(w.Body.String(), line) {
		t.Errorf("after the restore the metrics are\n%s", w.Body)
	}
}

// TestNothingLeft: the group ends up with no lag, although the repartition topic ends with the mark of a transaction.
func TestNothingLeft(t *testing.T) {
	t.Parallel()
	c := cluster(t, 2)
	produce(t, c, 10)
	launch(t, c, wordCount, streams.Config{})
	read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Key) == "a" && count(r) == 20 })
	admin, deadline := kadm.NewClient(c.Client()), time.Now().Add(time.Minute)
	for {
		lags, err := admin.Lag(t.Context(), "app")
		if err != nil {
			t.Fatal(err)
		}
		if lags["app"].Lag.Total() == 0 {
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the group still has records left: %v", lags["app"].Lag.TotalByTopic())
		}
		time.Sleep(10 * time.Millisecond) // the group has no event for others
	}
}

// TestErrors skips, stops at, or puts aside what can't be read or processed.
func TestErrors(t *testing.T) {
	t.Parallel()
	c := cluster(t, 1)
	define := func(b *streams.Builder) {
		numbers := streams.StreamFrom[string, int64](b, "lines")
		streams.TryMapValues(numbers, func(n int64) (int64, error) {
			if n == 13 {
				return 0, errors.New("unlucky")
			}
			return n, nil
		}).To("word-counts")
	}
	client := c.Client()
	for _, value := range [][]byte{[]byte("no number"), binary.BigEndian.AppendUint64(nil, 13), binary.BigEndian.AppendUint64(nil, 14)} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Key: []byte("k"), Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var stages []string
	launch(t, c, define, streams.Config{DeadLetter: "dead", OnError: func(f streams.Failure) streams.Action {
		stages = append(stages, fmt.Sprint(f.Stage, " ", f.Offset))
		return streams.ToDeadLetter
	}})
	read(t, c, "word-counts", func(r *kgo.Record) bool {
		if count(r) != 14 {
			t.Errorf("%x came out", r.Value)
		}
		return true
	})
	var dead []string
	read(t, c, "dead", func(r *kgo.Record) bool {
		about := map[string]string{}
		for _, h := range r.Headers {
			about[h.Key] = string(h.Value)
		}
		dead = append(dead, about["__streams.errors.topic"]+"/"+about["__streams.errors.offset"]+" "+about["__streams.errors.message"])
		return len(dead) == 2
	})
	if fmt.Sprint(stages) != "[reading 0 processing 1]" || !strings.HasPrefix(dead[0], "lines/0 reading the value") || dead[1] != "lines/1 unlucky" {
		t.Errorf("stages %v, dead letters %q", stages, dead)
	}
}

// TestStandby has a copy of the stores take over, and asks both instances for a count by HTTP.
func TestStandby(t *testing.T) {
	t.Parallel()
	c := cluster(t, 2)
	produce(t, c, 200)
	serve := func() (*streams.App, func(), string) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		app, stop := launch(t, c, wordCount, streams.Config{Standbys: 1, Address: l.Addr().String()})
		server := &http.Server{Handler: app.Handler()}
		go server.Serve(l)
		t.Cleanup(func() { server.Close() })
		return app, stop, "http://" + l.Addr().String()
	}
	get := func(url string) string {
		r, err := http.Get(url)
		if err != nil {
			return err.Error()
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return string(body)
	}
	await := func(url, want string) {
		t.Helper()
		deadline := time.Now().Add(time.Minute)
		for got := ""; !strings.Contains(got, want); got = get(url) {
			if time.Now().After(deadline) {
				testrun.TimedOut(t, "GET %s returned %q, want %q", url, got, want)
			}
			time.Sleep(10 * time.Millisecond) // HTTP has no event to wait for
		}
	}
	_, stop, first := serve()
	await(first+"/stores/counts?key=a", `"value":400`)
	_, _, second := serve()
	for _, key := range []string{"a", "b"} { // wherever it is
		want := map[string]string{"a": `"value":400`, "b": `"value":200`}[key]
		await(first+"/stores/counts?key="+key, want)
		await(second+"/stores/counts?key="+key, want)
	}
	await(second+"/metrics", `state="other"} 1`)
	await(second+"/stores/counts?key=nothing", "does not have the key")
	await(second+"/stores/none?key=a", "no store")
	stop()
	produce(t, c, 1)
	await(second+"/stores/counts?key=a", `"value":402`)
	await(second+"/stores/counts?key=b", `"value":201`)
}

// TestIdle: a task that reads a stream and a table waits for the table, and so finds a value that was written later but has an
// earlier time.
func TestIdle(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	for _, topic := range []string{"orders", "prices", "results"} {
		c.CreateTopic(topic, 2)
	}
	define := func(b *streams.Builder) {
		orders, prices := streams.StreamFrom[string, string](b, "orders"), streams.TableFrom[string, string](b, "prices")
		streams.LeftJoinTable(orders, prices, func(_ string, price streams.Null[string]) string { return price.V }).To("results")
	}
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	put := func(topic string, partition int32, at int64, value string) {
		r := &kgo.Record{Topic: topic, Partition: partition, Timestamp: time.UnixMilli(at), Key: fmt.Append(nil, partition), Value: []byte(value)}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	launch(t, c, define, streams.Config{Idle: time.Hour})
	result := func(partition int32, want string) {
		t.Helper()
		read(t, c, "results", func(r *kgo.Record) bool {
			found := string(r.Key) == fmt.Sprint(partition)
			if found && string(r.Value) != want {
				t.Errorf("partition %d: the order met the price %q, want %q", partition, r.Value, want)
			}
			return found
		})
	}
	put("orders", 0, 10, "early")
	put("orders", 1, 10, "order") // once it has a result, the application has the order of partition 0, too
	put("prices", 1, 5, "one")
	put("prices", 1, 20, "later")
	result(1, "one")
	put("prices", 0, 5, "two")
	put("prices", 0, 20, "later")
	result(0, "two")
}

// TestEmptyKey: a key of zero bytes reaches the compacted changelog, comes back from it, and a query finds its partition.
func TestEmptyKey(t *testing.T) {
	t.Parallel()
	c := cluster(t, 4)
	define := func(b *streams.Builder) {
		streams.StreamFrom[string, string](b, "lines").GroupByKey().Count(streams.Store("counts")).ToStream().To("word-counts")
	}
	for _, want := range []int64{1, 2} {
		if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Key: []byte{}, Value: []byte{}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		app, stop := launch(t, c, define, streams.Config{Cache: int(want-1) << 20})
		read(t, c, "word-counts", func(r *kgo.Record) bool { return r.Key != nil && count(r) == want })
		deadline := time.Now().Add(time.Minute)
		for found := 0; found < 20; { // a null key would go to a random partition
			w := httptest.NewRecorder()
			app.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/stores/counts?key=", nil))
			switch {
			case strings.Contains(w.Body.String(), fmt.Sprintf(`"value":%d`, want)):
				found++
			case found > 0:
				t.Fatalf("a query found the key, and a later one returned %s", w.Body)
			case time.Now().After(deadline):
				testrun.TimedOut(t, "the query returned %s", w.Body)
			default:
				time.Sleep(10 * time.Millisecond) // the store is committed after the transaction, without an event
			}
		}
		stop()
	}
}

// TestWritesOfAnOpeningProcessor: what a processor writes when it opens is part of a transaction, once, and before its later writes.
func TestWritesOfAnOpeningProcessor(t *testing.T) {
	t.Parallel()
	type record = streams.Record[string, string]
	c := cluster(t, 1)
	produce(t, c, 1)
	launch(t, c, func(b *streams.Builder) {
		s := streams.KeyValueStore[string, string](b, "s")
		streams.Process(streams.StreamFrom[string, string](b, "lines"), func(t *streams.Task, _ func(record) error) (func(record) error, error) {
			return func(record) error { return s.Open(t).Put("k", "taken") }, s.Open(t).Put("k", "opened")
		}, s).To("word-counts")
		streams.StreamFrom[string, string](b, "lines").To("dead")
	}, streams.Config{})
	read(t, c, "dead", func(*kgo.Record) bool { return true }) // so the changelog exists
	var values []string
	read(t, c, "app-s-changelog", func(r *kgo.Record) bool { values = append(values, string(r.Value)); return string(r.Value) == "taken" })
	if fmt.Sprint(values) != "[opened taken]" {
		t.Errorf("the changelog has %v", values)
	}
}

// tracing adds a header to each record, as the hooks of OpenTelemetry do.
type tracing struct{}

func (tracing) OnProduceRecordBuffered(r *kgo.Record) {
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: "trace"})
}

// TestEmptyForeignValue: a join by foreign key finds a right value of zero bytes, also if the producer adds headers.
func TestEmptyForeignValue(t *testing.T) {
	t.Parallel()
	c := cluster(t, 1)
	c.CreateTopic("right", 1)
	left, right := &kgo.Record{Topic: "lines", Key: []byte("l"), Value: []byte("r")}, &kgo.Record{Topic: "right", Key: []byte("r"), Value: []byte{}}
	if err := c.Client().ProduceSync(t.Context(), left, right).FirstErr(); err != nil {
		t.Fatal(err)
	}
	launch(t, c, func(b *streams.Builder) {
		l, r := streams.TableFrom[string, string](b, "lines"), streams.TableFrom[string, string](b, "right")
		streams.JoinForeign(l, r, func(_, v string) string { return v }, func(l, r string) string { return l + r }).ToStream().To("word-counts")
	}, streams.Config{Client: []kgo.Opt{kgo.WithHooks(tracing{})}})
	read(t, c, "word-counts", func(r *kgo.Record) bool {
		if string(r.Value) != "r" || strings.Contains(fmt.Sprint(r.Headers), "__streams") {
			t.Errorf("the result is %q, with the headers %v", r.Value, r.Headers)
		}
		return true
	})
}

// TestAProcessorOpensOnRestoredStores: one that opened earlier would write its defaults to the store, and to no changelog.
func TestAProcessorOpensOnRestoredStores(t *testing.T) {
	t.Parallel()
	type record = streams.Record[string, string]
	c := cluster(t, 1)
	for _, run := range []string{"first", "second"} {
		produce(t, c, 1)
		_, stop := launch(t, c, func(b *streams.Builder) {
			s := streams.KeyValueStore[string, string](b, "s")
			streams.Process(streams.StreamFrom[string, string](b, "lines"), func(task *streams.Task, next func(record) error) (func(record) error, error) {
				store := s.Open(task)
				old, err := store.Get("k")
				if run == "second" && !old.Valid {
					t.Error("the processor has opened on an empty store")
				}
				return func(record) error { return errors.Join(store.Put("k", run), next(record{Value: run, Time: 1})) }, err
			}, s).To("word-counts")
		}, streams.Config{})
		read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Value) == run })
		stop()
	}
}

// keeper is a hook that keeps the records that it gets.
type keeper chan *kgo.Record

func (k keeper) OnFetchRecordBuffered(r *kgo.Record)              { k <- r }
func (k keeper) OnProduceRecordUnbuffered(r *kgo.Record, _ error) { k <- r }

func TestAHookMayKeepRecords(t *testing.T) {
	l, kept := newLife(t), make(keeper, 100)
	stop, _ := l.run(streams.Config{Client: []kgo.Opt{kgo.WithHooks(kept)}}, passOn)
	l.put("in", "k=v")
	l.results(1)
	stop()
	for len(kept) > 0 {
		if r := <-kept; r.Topic == "" || string(r.Key) != "k" || string(r.Value) != "v" {
			t.Errorf("a record has the topic %q, the key %q and the value %q", r.Topic, r.Key, r.Value)
		}
	}
}

package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

// archive keeps the latest text of each document, and says how long it is.
func archive(b *streams.Builder) {
	documents := streams.TableFrom[string, string](b, "documents", streams.Store("documents"))
	streams.MapValues(documents.ToStream(), func(text string) int32 { return int32(len(text)) }).To("lengths")
}

// document is the text of a document, of about 1 KB, half of which is left when it is compressed.
func document(number int) string {
	dice, text := rand.NewPCG(uint64(number), 5), make([]byte, 0, 1008)
	for len(text) < 1000 {
		text = fmt.Appendf(text, "%016x", dice.Uint64())
	}
	return string(text)
}

// local is an instance in this process.
type local struct {
	*streams.App
	stop func()
}

func startLocal(t *testing.T, c streams.Config) local {
	app := streams.New(archive, c)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := app.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	stop := func() { cancel(); <-ended }
	t.Cleanup(stop)
	return local{app, stop}
}

func (l local) ask(path string) (int, string) {
	w := httptest.NewRecorder()
	l.Handler().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code, w.Body.String()
}

// metric reads a number of GET /metrics; name is all of its line but the number.
func (l local) metric(name string) int {
	_, text := l.ask("/metrics")
	_, rest, _ := strings.Cut(text, "\n"+name+" ")
	n, _ := strconv.Atoi(strings.SplitN(rest, "\n", 2)[0])
	return n
}

func await(t *testing.T, what string, within time.Duration, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(within); !f(); time.Sleep(5 * time.Millisecond) { // neither a group nor a metric has an event
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "after %v: not yet %s", within, what)
		}
	}
}

// progress is what an instance says about the changelog of each partition that it reads back.
type progress struct {
	mu      sync.Mutex
	reports map[int32][]streams.Restoring
	times   map[int32][]time.Time // of the reports
	ended   int
	wrong   []string
}

// TestTakeover kills one of two instances, whose sessions last 6 s: the other one has copies of the stores and goes on within 10 s. Then that one stops, and
// an instance without state reads the stores back: it says how far it is, and ends with all that was in them. They have RESTORE_MB.
func TestTakeover(t *testing.T) {
	megabytes := number(t, "RESTORE_MB", 8)
	patience := time.Minute + time.Duration(megabytes)*time.Second
	n, client := startNode(t)
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), partitionsOfNode, 1, nil, "documents", "lengths"); err != nil {
		t.Fatal(err)
	}
	settings := func() streams.Config { return config(n.Addr, t.TempDir(), 1, 6*time.Second) }
	active := &application{addr: n.Addr, dir: t.TempDir(), session: 6 * time.Second, topology: "archive"}
	active.start(t)
	other := startLocal(t, settings())
	await(t, "two tasks and two copies", time.Minute, func() bool {
		return other.metric(`millrace_streams_tasks{application="kills",state="running"}`) == 2 && other.metric(`millrace_streams_tasks{application="kills",state="other"}`) == 2
	})

	results, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics("lengths"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(results.Close)
	var written [partitionsOfNode]atomic.Int64
	total, taken, samples := 0, 0, map[int32]string{}
	// write adds documents and waits until all are processed.
	write := func(count int, within time.Duration) time.Duration {
		t.Helper()
		began := time.Now()
		for range count {
			r := &kgo.Record{Topic: "documents", Key: strconv.AppendInt(nil, int64(total), 10), Value: []byte(document(total))}
			total++
			client.Produce(t.Context(), r, func(r *kgo.Record, err error) {
				if err != nil {
					t.Errorf("writing a document: %v", err)
					return
				}
				written[r.Partition].Add(1)
			})
		}
		ctx, cancel := context.WithDeadline(t.Context(), began.Add(within))
		defer cancel()
		for taken < total {
			if taken += results.PollFetches(ctx).NumRecords(); ctx.Err() != nil {
				t.Fatalf("%d results of %d documents came in %v", taken, total, within)
			}
		}
		return time.Since(began)
	}
	t.Logf("%d MB of documents took %.1f s", megabytes, write(megabytes*1000, patience).Seconds())
	for i := 0; len(samples) < partitionsOfNode; i++ {
		samples[int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: strconv.AppendInt(nil, int64(i), 10)}, partitionsOfNode))] = strconv.Itoa(i)
	}
	await(t, "a copy of what the other instance has", patience, func() bool {
		copied := int64(0)
		for p, key := range samples {
			if code, _ := other.ask("/stores/documents?key=" + key); code != http.StatusOK { // the task runs elsewhere
				copied += written[p].Load()
			}
		}
		return int64(other.metric(`millrace_streams_restored_records_total{application="kills"}`)) >= copied
	})

	active.Kill()
	took := write(200, time.Minute)
	t.Logf("after kill -9 of the other instance all new documents were processed in %.1f s", took.Seconds())
	defer func() { // last, so that the other checks run
		if took > 10*time.Second {
			testrun.TimedOut(t, "the takeover took %v, which is more than 10 s", took)
		}
	}()
	other.stop()

	seen, c := progress{reports: map[int32][]streams.Restoring{}, times: map[int32][]time.Time{}}, settings()
	var fresh local
	c.OnRestore = func(r streams.Restoring) {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		seen.reports[r.Partition] = append(seen.reports[r.Partition], r)
		seen.times[r.Partition] = append(seen.times[r.Partition], time.Now())
		if r.Ended {
			seen.ended++
		}
		shown := fresh.metric(fmt.Sprintf(`millrace_streams_restoring_records{application="kills",topic=%q,partition="%d",state="done"}`, r.Topic, r.Partition))
		if int64(shown) != r.Done {
			seen.wrong = append(seen.wrong, fmt.Sprintf("partition %d: /metrics has %d records done, OnRestore %d", r.Partition, shown, r.Done))
		}
	}
	began := time.Now()
	seen.mu.Lock() // until fresh is there
	fresh = startLocal(t, c)
	seen.mu.Unlock()
	await(t, "the end of the restore", patience, func() bool {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		return seen.ended == partitionsOfNode
	})
	restored := time.Since(began)
	seen.mu.Lock()
	sum := int64(0)
	for p, reports := range seen.reports {
		done, shares := int64(-1), ""
		for _, r := range reports {
			if r.Done < done || r.Total < 1 {
				t.Errorf("partition %d: %+v comes after %d records", p, r, done)
			}
			done = r.Done
			shares += fmt.Sprintf(" %d%%", 100*r.Done/max(r.Total, 1))
		}
		if first, last := reports[0], reports[len(reports)-1]; first.Done != 0 || last.Done != last.Total || !last.Ended {
			t.Errorf("partition %d: the reports begin with %+v and end with %+v", p, first, last)
		}
		if sum += done; len(reports) < 3 && seen.times[p][len(reports)-1].Sub(seen.times[p][0]) > 10*time.Second {
			t.Errorf("partition %d: there are only %d reports", p, len(reports))
		}
		t.Logf("partition %d:%s", p, shares)
	}
	if len(seen.wrong) > 0 {
		t.Error(strings.Join(seen.wrong, "\n"))
	}
	seen.mu.Unlock()
	if sum < int64(total) {
		t.Errorf("%d records were read back of %d documents", sum, total)
	}
	t.Logf("an instance without state had read %d MB back after %.1f s", megabytes, restored.Seconds())
	write(200, time.Minute)
	var readers sync.WaitGroup
	var missing atomic.Int64
	for first := range 4 {
		readers.Go(func() {
			for i := first; i < total; i += 4 {
				var got struct{ Value string }
				if code, text := fresh.ask("/stores/documents?key=" + strconv.Itoa(i)); code != http.StatusOK || json.Unmarshal([]byte(text), &got) != nil || got.Value != document(i) {
					if missing.Add(1) == 1 {
						t.Errorf("document %d: %d %.200s", i, code, text)
					}
				}
			}
		})
	}
	readers.Wait()
	if missing.Load() > 0 {
		t.Errorf("%d documents of %d are not as they were", missing.Load(), total)
	}
}

package restproxy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// brokenWriter is the connection of a client that has left. during runs while the response is written.
type brokenWriter struct {
	*httptest.ResponseRecorder
	buffers bool // only the flush fails
	during  func()
}

func (w brokenWriter) Write(b []byte) (int, error) {
	if w.buffers {
		return len(b), nil
	}
	return 0, w.FlushError()
}

func (w brokenWriter) FlushError() error {
	w.during()
	return syscall.EPIPE
}

func TestUndeliveredRecordsComeAgain(t *testing.T) {
	poll := func(ctx context.Context, l *ledger, w http.ResponseWriter) {
		l.proxy.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://127.0.0.1/consumers/g"+ledgerInstance+"/records", nil))
	}
	mishaps := map[string]func(l *ledger){
		"the client gives up while the poll waits for more": func(l *ledger) {
			ctx, cancel := context.WithTimeout(l.Context(), 10*time.Millisecond)
			defer cancel()
			poll(ctx, l, httptest.NewRecorder())
		},
		"the write fails": func(l *ledger) { poll(l.Context(), l, brokenWriter{httptest.NewRecorder(), false, func() {}}) },
		"the flush fails": func(l *ledger) { poll(l.Context(), l, brokenWriter{httptest.NewRecorder(), true, func() {}}) },
		"the write fails after a rebalance": func(l *ledger) {
			poll(l.Context(), l, brokenWriter{httptest.NewRecorder(), false, func() {
				other := l.cluster.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
					kgo.Balancers(kgo.RangeBalancer()))
				time.Sleep(20 * time.Second)
				other.Close()
				time.Sleep(20 * time.Second)
			}})
		},
	}
	for name, mishap := range mishaps {
		for _, then := range []string{"read", "commit restart read"} {
			t.Run(name+", then "+then, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := &ledger{reset: "earliest", member: true, auto: true, random: rand.New(rand.NewPCG(1, 1))}
					l.start(t)
					l.write()
					l.begin()
					l.read()
					l.write()
					l.do("GET", ledgerInstance+"/records?max_bytes=1", "") // fetches the records
					mishap(l)
					for step := range strings.FieldsSeq(then) {
						l.step(step)
					}
				})
			})
		}
	}
}

func TestARecordAboveMaxBytesIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest"}
		l.start(t)
		l.must(l.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("1")},
			&kgo.Record{Topic: "t", Value: []byte("12345")}).FirstErr())
		l.begin()
		const refusal = `"error_code":413,"message":"The record at offset 1 of partition t-0 has 5 bytes, but max_bytes is 4.`
		for _, step := range [][2]string{{"4", `"value":1,`}, {"4", refusal}, {"1", "[]"}, {"4", refusal}, {"5", `"value":12345,`}} {
			body, err := l.send("GET", ledgerInstance+"/records?max_bytes="+step[0], "")
			if got := fmt.Sprint(string(body), err); !strings.Contains(got, step[1]) {
				t.Fatalf("max_bytes=%s: got %s, want %s", step[0], got, step[1])
			}
		}
	})
}

func TestAbortedRecordsAreReadOnlyOnRequest(t *testing.T) {
	for want, options := range map[bool][]kgo.Opt{false: nil, true: {kgo.FetchIsolationLevel(kgo.ReadUncommitted())}} {
		synctest.Test(t, func(t *testing.T) {
			l := &ledger{reset: "earliest", consumer: options}
			l.start(t)
			writer := l.cluster.Client(kgo.TransactionalID("w"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			for value, end := range map[string]kgo.TransactionEndTry{`"aborted"`: kgo.TryAbort, `"committed"`: kgo.TryCommit} {
				l.must(writer.BeginTransaction())
				l.must(writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
				l.must(writer.EndTransaction(t.Context(), end))
			}
			l.begin()
			body, err := l.send("GET", ledgerInstance+"/records", "")
			if got := string(body); err != nil || !strings.Contains(got, "committed") || strings.Contains(got, "aborted") != want {
				t.Errorf("got %s, %v; want the aborted record: %t", got, err, want)
			}
		})
	}
}

// A client whose own timeout equals the poll's would give up just as the response is written, and lose its records.
func TestAPollOfABusyTopicDoesNotLastUntilItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest"}
		l.start(t)
		l.begin()
		const records, timeout = 300, time.Second
		var writing sync.WaitGroup
		defer writing.Wait()
		var got, want []int
		for value := range records {
			want = append(want, value)
		}
		writer := l.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		writing.Go(func() {
			for _, value := range want {
				if err := writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, value)}).FirstErr(); err != nil {
					t.Error(err)
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
		for len(got) < records {
			began := time.Now()
			body, err := l.send("GET", fmt.Sprint(ledgerInstance, "/records?timeout=", timeout.Milliseconds()), "")
			l.must(err)
			if took := time.Since(began); took >= timeout {
				t.Fatalf("a poll after %d records took %v", len(got), took)
			}
			var polled []struct{ Value int }
			l.must(json.Unmarshal(body, &polled))
			for _, r := range polled {
				got = append(got, r.Value)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v", got)
		}
	})
}

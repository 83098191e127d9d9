package live_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// kgo counts a record until its promise has returned, and the writer frees it before. The next record must not wait in kgo then.
func TestAFullBufferDrains(t *testing.T) {
	for name, bound := range map[string]kgo.Opt{"records": kgo.MaxBufferedRecords(10), "bytes": kgo.MaxBufferedBytes(100_000)} {
		t.Run(name, func(t *testing.T) {
			run(t, func(b bench) {
				b.CreateTopic("t", 1)
				w := b.writer(live.WriterConfig{Options: []kgo.Opt{bound}})
				var want []int
				var done sync.WaitGroup
				for n := range 50 {
					want = append(want, n)
					done.Add(1)
					w.Produce(b.Context(), record(n, 10_000), func(_ *kgo.Record, err error) {
						defer done.Done()
						if err != nil {
							b.Errorf("record %d: %v", n, err)
						}
						time.Sleep(time.Nanosecond) // lets the other goroutines run first
					})
				}
				done.Wait()
				b.expect(b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t")), want)
			})
		})
	}
}

func TestARecordAboveTheBufferIsRefused(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		w := b.writer(live.WriterConfig{Options: []kgo.Opt{kgo.MaxBufferedBytes(5000)}})
		if err := w.ProduceSync(b.Context(), record(0, 6000)).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
			b.Errorf("got %v", err)
		}
		b.write(w, 1)
	})
}

func TestTheLimitOfATopicIsForCompressedBytes(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1, "max.message.bytes", "5000")
		options := append(b.KafkaOpts(), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
		w, err := live.NewWriter(live.WriterConfig{Options: options})
		b.must(err)
		defer w.Close()
		noise := record(2, 20_000)
		rand.Read(noise.Value)
		results := w.ProduceSync(b.Context(), record(0, 1), record(1, 20_000), noise, record(3, 1), record(4, 30_000), record(5, 1))
		for n, r := range results {
			if live.Refused(r.Err) != (r.Record == noise) {
				b.Errorf("record %d: %v", n, r.Err)
			}
		}
		b.expect(b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t")), []int{0, 1, 3, 4, 5})
	})
}

// An owner may open a connection for each lookup, and a mirror begins thousands of topics at once.
func TestFewLimitsAreAskedForAtOnce(t *testing.T) {
	run(t, func(b bench) {
		var mu sync.Mutex
		var open int
		var peaks []int
		note := func(change int) {
			mu.Lock()
			defer mu.Unlock()
			open += change
			peaks = append(peaks, open)
		}
		w := b.writer(live.WriterConfig{}).For(live.Owner{Limit: func(context.Context, string) int32 {
			note(1)
			defer note(-1)
			time.Sleep(time.Second)
			return live.UsualLimit
		}})
		var records []*kgo.Record
		for n := range 40 {
			records = append(records, &kgo.Record{Topic: fmt.Sprint("t", n)})
			b.CreateTopic(records[n].Topic, 1)
		}
		b.must(w.ProduceSync(b.Context(), records...).FirstErr())
		if limit := slices.Max(peaks); limit > 16 {
			b.Errorf("%d lookups at once", limit)
		}
	})
}

// kgo fails a whole batch when the context of its first record has ended, and calls the promises later.
func TestNoRecordOvertakesOneThatFailedWithAnothersContext(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		w, err := live.NewWriter(live.WriterConfig{Options: append(b.KafkaOpts(), kgo.ProducerLinger(10*time.Millisecond))})
		b.must(err)
		defer w.Close()
		var want []int
		for n := 0; n < 40; n += 4 { // kgo chooses at random between a record's two contexts
			b.write(w, n)
			time.Sleep(time.Second)
			var done sync.WaitGroup
			write := func(n int, delay time.Duration) {
				done.Add(1)
				w.Produce(b.Context(), record(n, 1), func(*kgo.Record, error) { time.Sleep(delay); done.Done() })
				time.Sleep(time.Second)
			}
			write(n+1, time.Minute) // delays the promises behind it
			ended, cancel := context.WithCancel(b.Context())
			w.Produce(ended, record(-1, 1), func(*kgo.Record, error) {})
			cancel()
			write(n+2, 0)
			write(n+3, 0)
			done.Wait()
			want = append(want, n, n+1, n+2, n+3)
		}
		b.expect(b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t")), want)
	})
}

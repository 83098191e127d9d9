package live_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// bench is a cluster in a bubble.
type bench struct {
	*testing.T
	*kafkatest.Cluster
	admin *kadm.Client
}

func run(t *testing.T, test func(b bench)) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("auto.create.topics.enable", "true"))
		test(bench{t, c, kadm.NewClient(c.Client())})
	})
}

func (b bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b bench) writer(config live.WriterConfig) *live.Writer {
	config.Options = append(b.KafkaOpts(), append(config.Options, kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	w, err := live.NewWriter(config)
	b.must(err)
	b.Cleanup(w.Close)
	return w
}

func (b bench) reader(config live.ReaderConfig, options ...kgo.Opt) *live.Reader {
	config.Open = func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(slices.Concat(b.KafkaOpts(), []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, options, more)...)
	}
	r, err := live.NewReader(config)
	b.must(err)
	b.Cleanup(r.Close)
	return r
}

// read polls for a minute, and returns the numbers of the records and the notices.
func (b bench) read(r *live.Reader) (numbers []int, notices []string) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		polled := r.Poll(ctx, 0)
		for _, n := range polled.Notices {
			notices = append(notices, n.String())
		}
		polled.Fetches.EachRecord(func(r *kgo.Record) {
			n, err := strconv.Atoi(strings.TrimSpace(string(r.Value)))
			b.must(err)
			numbers = append(numbers, n)
		})
	}
	return numbers, notices
}

func (b bench) expect(r *live.Reader, numbers []int, notices ...string) {
	b.Helper()
	if got, told := b.read(r); !slices.Equal(got, numbers) || !slices.Equal(told, notices) {
		b.Errorf("read %v with notices %q, want %v with %q", got, told, numbers, notices)
	}
}

func (b bench) recreate(partitions int32) {
	_, err := b.admin.DeleteTopic(b.Context(), "t")
	b.must(err)
	b.CreateTopic("t", partitions)
}

func record(n, size int) *kgo.Record {
	return &kgo.Record{Topic: "t", Key: []byte("k"), Value: fmt.Appendf(nil, "%*d", size, n)}
}

func (b bench) write(w *live.Writer, numbers ...int) {
	b.Helper()
	for _, n := range numbers {
		b.must(w.ProduceSync(b.Context(), record(n, 1)).FirstErr())
	}
}

func TestOnlyTheRecordAtFaultFailsAndTheOthersKeepTheirOrder(t *testing.T) {
	testrun.NeedsWhole(t)
	unknown := func(context.Context, string) int32 { return 0 }
	for name, c := range map[string]struct {
		owner live.Owner
		spoil func(*kgo.Record)
		want  error
	}{
		"too large":                {live.Owner{}, func(r *kgo.Record) { r.Value = make([]byte, 6000) }, kerr.MessageTooLarge},
		"too large, limit unknown": {live.Owner{Limit: unknown}, func(r *kgo.Record) { r.Value = make([]byte, 6000) }, kerr.MessageTooLarge},
		"no key":                   {live.Owner{}, func(r *kgo.Record) { r.Key = nil }, kerr.InvalidRecord},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(b bench) {
				b.CreateTopic("t", 1, "max.message.bytes", "5000", "cleanup.policy", "compact")
				w := b.writer(live.WriterConfig{Options: []kgo.Opt{kgo.MaxBufferedBytes(100_000)}}).For(c.owner)
				b.write(w, 0)
				want := []int{0}
				var done sync.WaitGroup
				for n := 1; n < 3000; n++ {
					r, bad := record(n, 100), n%500 == 7
					if bad {
						c.spoil(r)
					} else {
						want = append(want, n)
					}
					done.Add(1)
					w.Produce(b.Context(), r, func(_ *kgo.Record, err error) {
						defer done.Done()
						if bad != errors.Is(err, c.want) || bad != live.Refused(err) || !bad && err != nil {
							b.Errorf("record %d: %v", n, err)
						}
					})
				}
				done.Wait()
				b.expect(b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t")), want)
			})
		})
	}
}

func TestAMissingTopic(t *testing.T) {
	run(t, func(b bench) {
		err := b.writer(live.WriterConfig{}).ProduceSync(b.Context(), record(0, 1)).FirstErr()
		if !errors.Is(err, kerr.UnknownTopicOrPartition) || live.Refused(err) {
			b.Errorf("without Create and Wait: %v", err)
		}

		notices := make(chan live.Notice, 100)
		waiting := b.writer(live.WriterConfig{Wait: true}).For(live.Owner{Notify: func(n live.Notice) { notices <- n }})
		results := make(chan error, 2)
		short, cancel := context.WithTimeout(b.Context(), 10*time.Second)
		defer cancel()
		waiting.Produce(short, record(1, 1), func(_ *kgo.Record, err error) { results <- err })
		waiting.Produce(b.Context(), record(2, 1), func(_ *kgo.Record, err error) { results <- err })
		if err := <-results; !errors.Is(err, context.DeadlineExceeded) {
			b.Errorf("the record whose context ends: %v", err)
		}
		b.CreateTopic("t", 1)
		b.must(<-results) // it did not fail with the record before it
		if len(notices) != 1 {
			b.Errorf("%d notices, want 1", len(notices))
		}
		b.expect(b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t")), []int{2})
	})
}

func TestTheOwnerCreatesADeletedTopicAgain(t *testing.T) {
	run(t, func(b bench) {
		w := b.writer(live.WriterConfig{Create: true}).For(live.Owner{Create: func(ctx context.Context, topic string) error {
			_, err := b.admin.CreateTopic(ctx, 7, 1, nil, topic)
			return err
		}})
		b.write(w, 0)
		_, err := b.admin.DeleteTopic(b.Context(), "t")
		b.must(err)
		b.write(w, 1)
		if topics, err := live.Describe(b.Context(), b.Client(), "t"); err != nil || topics["t"].Partitions != 7 {
			b.Errorf("the topic is %+v (%v), want 7 partitions", topics, err)
		}
	})
}

func TestAnAddedPartitionIsWrittenAtOnce(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		w := b.writer(live.WriterConfig{})
		b.write(w, 0)
		second := func() error { return w.ProduceSync(b.Context(), &kgo.Record{Topic: "t", Partition: 1}).FirstErr() }
		if err := second(); err == nil || !live.NoPartition(err) || live.Refused(err) {
			b.Errorf("before it exists: %v", err)
		}
		_, err := b.admin.CreatePartitions(b.Context(), 1, "t")
		b.must(err)
		b.must(second())
	})
}

func TestCloseFailsTheRecordsThatWait(t *testing.T) {
	run(t, func(b bench) {
		w, result := b.writer(live.WriterConfig{Wait: true}), make(chan error, 1)
		w.Produce(b.Context(), record(0, 1), func(_ *kgo.Record, err error) { result <- err })
		time.Sleep(time.Minute)
		w.Close()
		for _, err := range []error{<-result, w.ProduceSync(b.Context(), record(1, 1)).FirstErr()} {
			if !errors.Is(err, kgo.ErrClientClosed) {
				b.Errorf("got %v", err)
			}
		}
	})
}

const (
	waits    = "topic t was not found; waiting for it"
	replaced = "topic t was deleted and created again; going on with the new topic"
)

func TestAReaderReportsEachEventOnce(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, open := range map[string]func(bench) *live.Reader{
		"assigned": func(b bench) *live.Reader {
			r := b.reader(live.ReaderConfig{})
			r.Assign(live.Offsets{"t": {0: kgo.NewOffset().AtEnd()}})
			r.Follow("t", 1)
			return r
		},
		"whole topic": func(b bench) *live.Reader {
			return b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(b bench) {
				b.CreateTopic("t", 1)
				r, w := open(b), b.writer(live.WriterConfig{})
				b.expect(r, nil)
				b.write(w, 0, 1)
				b.expect(r, []int{0, 1})

				b.recreate(1)
				b.write(w, 2, 3, 4)
				b.expect(r, []int{2, 3, 4}, waits, replaced) // from the start, though the reader began at the end

				r.Client().PauseFetchTopics("t")
				b.expect(r, nil)
				b.write(w, 5, 6, 7)
				_, err := b.admin.DeleteRecords(b.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 5}}})
				b.must(err)
				r.Client().ResumeFetchTopics("t")
				b.expect(r, []int{7}, "offsets 3 to 4 of t-0 were deleted before they were read")

				_, err = b.admin.CreatePartitions(b.Context(), 1, "t")
				b.must(err)
				b.expect(r, nil, "topic t has grown from 1 to 2 partitions")
				b.must(w.ProduceSync(b.Context(), &kgo.Record{Topic: "t", Partition: 1, Value: []byte("8")}).FirstErr())
				b.expect(r, []int{8})
			})
		})
	}
}

func TestAReaderThatStaysReadsNothingOfTheNewTopic(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		r, w := b.reader(live.ReaderConfig{Mode: live.Staying}, kgo.ConsumeTopics("t")), b.writer(live.WriterConfig{})
		b.write(w, 0)
		b.expect(r, []int{0})
		b.recreate(1)
		b.write(w, 1, 2)
		b.expect(r, nil, waits, replaced)
	})
}

func TestMarkersMoveThePositionAndAreNotReturned(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		r := b.member(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		producer := b.Client(kgo.TransactionalID("x"))
		transact := func(n int, end kgo.TransactionEndTry) {
			b.must(producer.BeginTransaction())
			b.must(producer.ProduceSync(b.Context(), record(n, 1)).FirstErr())
			b.must(producer.EndTransaction(b.Context(), end))
		}
		transact(0, kgo.TryCommit)
		transact(1, kgo.TryAbort)
		b.expectFrom(r, []int{0})
		_, err := b.admin.DeleteRecords(b.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 4}}})
		b.must(err)
		transact(2, kgo.TryCommit)
		b.expectFrom(r, []int{2}) // no notice: nothing unread was deleted
	})
}

// The clock is that of a bubble.
func TestAReaderFindsTheNewTopicAtOnce(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		r, w := b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t"), kgo.FetchMaxWait(500*time.Millisecond)), b.writer(live.WriterConfig{})
		b.write(w, 0)
		b.expect(r, []int{0})
		b.recreate(1)
		ctx, cancel := context.WithTimeout(b.Context(), 2*time.Second)
		defer cancel()
		for !slices.ContainsFunc(r.Poll(ctx, 0).Notices, func(n live.Notice) bool { return n.Kind == live.Replaced }) {
			b.must(ctx.Err())
		}
	})
}

func TestAReaderThatStaysIsRenewedByItsOwner(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		r, w := b.reader(live.ReaderConfig{Mode: live.Staying}), b.writer(live.WriterConfig{})
		start := live.Offsets{"t": {0: kgo.NewOffset().AtStart()}}
		r.Assign(start)
		b.write(w, 0)
		b.expect(r, []int{0})
		b.recreate(1)
		b.write(w, 1)
		r.Renew(start)
		b.expect(r, []int{1}) // no notice: the owner knows
	})
}

func TestFlushWaitsForTheRecords(t *testing.T) {
	run(t, func(b bench) {
		w := b.writer(live.WriterConfig{Wait: true})
		w.Produce(b.Context(), record(0, 1), func(*kgo.Record, error) {})
		short, cancel := context.WithTimeout(b.Context(), time.Second)
		defer cancel()
		if err := w.Flush(short); !errors.Is(err, context.DeadlineExceeded) {
			b.Errorf("while the topic is missing: %v", err)
		}
		b.CreateTopic("t", 1)
		b.must(w.Flush(b.Context()))
		w.Close()
		b.expect(b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t")), []int{0})
	})
}

package link

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// outcome is what a producer knows about a record.
type outcome int

const (
	unknown outcome = iota // it was sent, or its commit was
	acknowledged
	aborted
)

// ledger has the records of a test by their keys, which are unique.
type ledger struct {
	mu       sync.Mutex
	outcomes map[string]outcome
	acked    int
}

func newLedger() *ledger { return &ledger{outcomes: make(map[string]outcome)} }

func (l *ledger) note(o outcome, records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		if l.outcomes[string(r.Key)] = o; o == acknowledged {
			l.acked++
		}
	}
}

func (l *ledger) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked
}

// awaitMore returns when n more records are acknowledged.
func (l *ledger) awaitMore(t testing.TB, n int) {
	t.Helper()
	want := l.acknowledged() + n
	eventually(t, "write", func() error {
		if has := l.acknowledged(); has < want {
			return fmt.Errorf("%d records are acknowledged, not %d", has, want)
		}
		return nil
	})
}

// wrong names the acknowledged records that were not read, the aborted ones that were, and those that were read twice.
func (l *ledger) wrong(read map[string]int) (wrong []string) {
	for key, o := range l.outcomes {
		if n := read[key]; n > 1 || n == 0 && o == acknowledged || n > 0 && o == aborted {
			wrong = append(wrong, fmt.Sprintf("%s (%s) %d times", key, []string{"unknown", "acknowledged", "aborted"}[o], n))
		}
	}
	return wrong
}

// judge fails if any record is wrong.
func (l *ledger) judge(t testing.TB, reader string, read map[string]int) {
	t.Helper()
	if wrong := l.wrong(read); len(wrong) > 0 {
		t.Errorf("%s has %d of %d records wrong: %s", reader, len(wrong), len(l.outcomes), strings.Join(wrong[:min(len(wrong), 10)], ", "))
	}
}

// load is producers that write until they are stopped.
type load struct {
	*ledger
	topic      string
	partitions int
	every      time.Duration // between two transactions of a producer
}

var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

// start runs a transactional producer for each codec, which aborts every third transaction, and an idempotent one. name makes the keys unique.
// stop lets each end its transaction within the grace.
func (l load) start(c *cluster, name string) (stop func(grace time.Duration)) {
	ctx, cancel := context.WithCancel(context.Background())
	ending := make(chan struct{})
	var running sync.WaitGroup
	for i := range len(codecs) + 1 {
		options := []kgo.Opt{kgo.WithContext(ctx), kgo.ProducerBatchCompression(codecs[i%len(codecs)])}
		if i < len(codecs) {
			options = append(options, kgo.TransactionalID(fmt.Sprint("load-", l.topic, i)), kgo.TransactionTimeout(20*time.Second))
		}
		running.Go(func() {
			for turn := 0; !closed(ending); {
				client := c.open(options...)
				stop := context.AfterFunc(ctx, client.Close)
				for ok := true; ok && !closed(ending); turn++ {
					ok = l.write(ctx, client, i < len(codecs), turn%3 != 2, l.records(fmt.Sprintf("%s/%d/%d", name, i, turn), i+turn))
					select {
					case <-ending:
					case <-time.After(l.every):
					}
				}
				if stop() {
					client.Close()
				}
			}
		})
	}
	var once sync.Once
	stop = func(grace time.Duration) {
		once.Do(func() {
			close(ending)
			defer time.AfterFunc(grace, cancel).Stop()
			running.Wait()
			cancel()
		})
	}
	c.t.Cleanup(func() { stop(0) })
	return stop
}

// abortEverywhere writes an aborted transaction of each stopped producer to all partitions. Its markers end a transaction that hangs.
func (l load) abortEverywhere(c *cluster) {
	for i := range codecs {
		eventually(c.t, "abort a transaction", func() error {
			client := c.open(kgo.TransactionalID(fmt.Sprint("load-", l.topic, i)))
			defer client.Close()
			var records []*kgo.Record
			for turn := 0; turn < l.partitions; turn += 2 {
				records = append(records, l.records(fmt.Sprintf("last/%d/%d", i, turn), turn)...)
			}
			if !l.write(c.context(), client, true, false, records) {
				return fmt.Errorf("producer %d has failed", i)
			}
			return nil
		})
	}
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// records are four records for two partitions.
func (l load) records(prefix string, turn int) (all []*kgo.Record) {
	for i := range 4 {
		all = append(all, &kgo.Record{Topic: l.topic, Partition: int32((turn + i/2) % l.partitions), Key: fmt.Appendf(nil, "%s/%d", prefix, i),
			Value: []byte(strings.Repeat("one jar of honey ", 6))})
	}
	return all
}

// write reports whether the client can go on.
func (l *ledger) write(ctx context.Context, client *kgo.Client, transactional, commit bool, records []*kgo.Record) bool {
	if !transactional {
		for _, result := range client.ProduceSync(ctx, records...) {
			l.note(map[bool]outcome{true: acknowledged}[result.Err == nil], []*kgo.Record{result.Record})
		}
		return true
	}
	if client.BeginTransaction() != nil {
		return false
	}
	l.note(aborted, records)
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil || !commit {
		return client.EndTransaction(ctx, kgo.TryAbort) == nil && err == nil
	}
	l.note(unknown, records)
	if client.EndTransaction(ctx, kgo.TryCommit) != nil {
		return false
	}
	l.note(acknowledged, records)
	return true
}

// committed are the options of a consumer that sees where a partition ends, though that is a marker.
var committed = []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()}

// readAll counts the committed records of a topic.
func (c *cluster) readAll(topic string) map[string]int {
	c.t.Helper()
	client := c.open(append(committed, kgo.ConsumeTopics(topic))...)
	defer client.Close()
	left, read := make(map[int32]int64), make(map[string]int)
	for p, end := range c.ends(topic)[topic] {
		if end.Offset > 0 {
			left[p] = end.Offset
		}
	}
	for ctx := c.context(); len(left) > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("%s of %s was not read to %v: %v", topic, c.name, left, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				read[string(r.Key)]++
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	return read
}

// consume joins a group, counts records until there are enough, commits, and leaves.
func (c *cluster) consume(ctx context.Context, group, topic string, read map[string]int, enough func() bool) error {
	client := c.open(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for !enough() {
		brief, cancel := context.WithTimeout(ctx, time.Second)
		fetches := client.PollRecords(brief, 50)
		cancel()
		if err := fetches.Err(); ctx.Err() != nil || err != nil && err != context.DeadlineExceeded {
			return fmt.Errorf("the group %s has read %d records: %w", group, len(read), err)
		}
		fetches.EachRecord(func(r *kgo.Record) { read[string(r.Key)]++ })
	}
	return client.CommitUncommittedOffsets(ctx)
}

// hasAll returns a function that reports whether each acknowledged record was read.
func (l *ledger) hasAll(read map[string]int) func() bool {
	return func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(read) < l.acked {
			return false
		}
		for key, o := range l.outcomes {
			if o == acknowledged && read[key] == 0 {
				return false
			}
		}
		return true
	}
}

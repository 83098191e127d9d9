package canary

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
)

const (
	produceInterval = 10 * time.Millisecond
	// maxBacklog limits the burst after an outage to the records of this time.
	maxBacklog = time.Second
)

var errWindowFull = errors.New("too many records of a partition are waiting to be acknowledged or read")

var recordPool = sync.Pool{New: func() any { return new(kgo.Record) }}

// writer sends records to the partitions of one topic in turn.
type writer struct {
	*session
	topic    string
	client   *kgo.Client
	attempts int64
	paced    time.Time
	credit   float64 // the fraction of a record that was left over when it last paced
	inFlight sync.WaitGroup
	err      error // the first since the last flush; mu guards it
}

func (s *session) newProducer(ctx context.Context) (worker, error) {
	client, err := s.open(ctx, s.options.producer)
	w := &writer{session: s, topic: s.topics[0], client: client}
	step := func(ctx context.Context) error {
		w.send(ctx, w.due(time.Now()), nil)
		return nil
	}
	probe := func(ctx context.Context) error {
		return cmp.Or(w.sendToAll(ctx, nil), w.flush())
	}
	return worker{Produce, produceInterval, step, probe}, err
}

// due returns how many records keep this topic at its share of the rate.
func (w *writer) due(now time.Time) int {
	if !w.paced.IsZero() {
		w.credit += min(now.Sub(w.paced), maxBacklog).Seconds() * float64(w.config.Rate) / float64(len(w.topics))
	}
	w.paced = now
	n := int(w.credit)
	w.credit -= float64(n)
	return n
}

// send begins n writes, and returns how many of them the ledger has admitted.
func (w *writer) send(ctx context.Context, n int, transaction *check.Transaction) (sent int) {
	finish := w.finish
	for range n {
		partition, size := int32(w.attempts%int64(w.config.Partitions)), w.config.RecordSize
		if w.attempts%largeRecordInterval == 0 {
			size = cmp.Or(w.config.LargeRecordSize, size)
		}
		w.attempts++
		w.mu.Lock()
		key, admitted := w.ledger.Send(time.Now(), w.logOf(w.topic, partition), size, transaction)
		w.mu.Unlock()
		if !admitted {
			continue
		}
		r := recordPool.Get().(*kgo.Record)
		*r = kgo.Record{Topic: w.topic, Partition: partition, Key: key.Append(r.Key[:0]), Value: key.AppendValue(r.Value[:0])}
		w.inFlight.Add(1)
		w.client.Produce(ctx, r, finish)
		sent++
	}
	return sent
}

func (w *writer) sendToAll(ctx context.Context, transaction *check.Transaction) error {
	if n := int(w.config.Partitions); w.send(ctx, n, transaction) < n {
		return errWindowFull
	}
	return nil
}

func (w *writer) finish(r *kgo.Record, err error) {
	defer w.inFlight.Done()
	key, _ := check.ParseKey(r.Key)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.ledger.Fail(key)
		w.stats.fail(Produce, err)
		w.err = cmp.Or(w.err, err)
		return
	}
	now := time.Now()
	w.stats.succeed(Produce, now, w.ledger.Acknowledge(now, key, r.Offset))
	if key.Size == w.config.RecordSize { // otherwise every pooled buffer would grow to the large size
		recordPool.Put(r)
	}
}

// flush waits for all writes, and returns the first error since the last call.
func (w *writer) flush() error {
	w.inFlight.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.err
	w.err = nil
	return err
}

package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// writer is the producer of a view that follows its sources. Unlike the worker's, it tells the view the offsets of its records.
// It must be closed after any error, because it is then unknown what the topics have.
type writer struct {
	*shard
	producer *kgo.Client
	limits   map[string]int32 // max.message.bytes by topic; it does not change
	isOpen   bool             // a transaction

	promises sync.WaitGroup // Flush does not wait for records that the client has refused at once
	mu       sync.Mutex
	failure  error
	written  written
}

// written is what the view's topic has acknowledged since the last flush.
type written struct {
	records, bytes int64
	last           map[int32]*kgo.Record // by partition
}

// abortTime bounds the attempt to end a transaction of a task that stops. Readers would otherwise wait for its timeout.
const abortTime = 3 * time.Second

func (s *shard) newWriter(ctx context.Context, topics ...string) (_ *writer, err error) {
	w := &writer{shard: s, limits: make(map[string]int32)}
	for _, topic := range topics {
		w.limits[topic] = limitOf(ctx, s.client, topic)
	}
	opts := []kgo.Opt{kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return max(w.limits[topic], 512) })} // kgo takes no less
	if s.Stored {
		opts = append(opts, kgo.TransactionalID(s.TransactionalID(s.number)), kgo.RequiredAcks(kgo.AllISRAcks()))
	}
	if w.producer, err = s.worker.Producer(opts...); err != nil {
		return nil, err
	}
	return w, nil
}

// fence ends the transaction of the shard's former owner, and keeps that one from writing again.
func (w *writer) fence(ctx context.Context) error {
	if err := w.worker.Owned(ctx); err != nil {
		return err
	}
	_, _, err := w.producer.ProducerID(ctx)
	if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		return fmt.Errorf("the producer of a stored view needs the permission Write on the transactional ids that begin with %q: %w",
			w.TransactionalPrefix(), err)
	}
	if err != nil {
		return fmt.Errorf("taking over the transactional id %s: %w", w.TransactionalID(w.number), err)
	}
	return nil
}

func (w *writer) begin() error {
	w.isOpen = true
	return w.producer.BeginTransaction()
}

// send waits while the client's buffer is full.
func (w *writer) send(ctx context.Context, r *kgo.Record) {
	w.promises.Add(1)
	w.producer.Produce(ctx, r, w.acknowledged)
}

func (w *writer) acknowledged(r *kgo.Record, err error) {
	defer w.promises.Done()
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case errors.Is(err, kerr.MessageTooLarge):
		w.failure = fmt.Errorf("a record is larger than the max.message.bytes of %s; raise that with "+
			"`millrace topic alter %[1]s --config max.message.bytes=BYTES`: %w", r.Topic, err)
	case err != nil:
		w.failure = cmp.Or(w.failure, fmt.Errorf("writing to %s: %w", r.Topic, err))
	case r.Topic == w.Name:
		if w.written.last == nil {
			w.written.last = make(map[int32]*kgo.Record)
		}
		w.written.last[r.Partition] = r
		w.written.records++
		w.written.bytes += int64(len(r.Key) + len(r.Value))
	}
}

// flush waits for all records.
func (w *writer) flush(ctx context.Context) (written, error) {
	if err := w.producer.Flush(ctx); err != nil {
		return written{}, fmt.Errorf("waiting for the brokers to take the view's records: %w", err)
	}
	w.promises.Wait()
	all := w.written
	w.written = written{}
	if w.failure != nil || all.records == 0 {
		return all, w.failure
	}
	return all, w.worker.Wrote(ctx, w.Name, all.records, all.bytes)
}

func (w *writer) commit(ctx context.Context) error {
	if _, err := w.flush(ctx); err != nil {
		return err
	}
	w.isOpen = false
	if err := w.producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("committing a transaction: %w", err)
	}
	return nil
}

func (w *writer) close() {
	if w.isOpen {
		ctx, cancel := context.WithTimeout(context.Background(), abortTime)
		defer cancel()
		if w.producer.AbortBufferedRecords(ctx) == nil {
			_ = w.producer.EndTransaction(ctx, kgo.TryAbort) // the next owner or the timeout does it otherwise
		}
	}
	w.producer.Close()
}

package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/herder"
)

// leaderLog writes the config topic on the leader of a group that supports exactly-once sources (KIP-618). It uses transactions, so that readers see
// either all or none of a connector's task configurations, and a former leader is fenced.
type leaderLog struct {
	w       *Worker
	topic   string
	options []kgo.Opt

	mu     sync.Mutex
	client *kgo.Client // nil until claim succeeds
}

func (l *leaderLog) leads() bool {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.herder.IsLeader()
}

// claim creates the transactional producer, which fences the previous leader.
func (l *leaderLog) claim(ctx context.Context) error {
	if l.client != nil {
		return nil
	}
	client, err := transport.NewClient(l.options...)
	if err != nil {
		return err
	}
	if _, _, err := client.ProducerID(ctx); err != nil {
		client.Close()
		return fmt.Errorf("taking over the config topic: %w", err)
	}
	l.client = client
	return nil
}

// joined runs after each rebalance. It creates the producer if this worker is the leader, and closes it otherwise.
func (l *leaderLog) joined(ctx context.Context) {
	leads := l.leads()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !leads {
		l.drop()
	} else if err := l.claim(ctx); err != nil && ctx.Err() == nil {
		// Verdict: harmless.
		l.w.log.Warn("cannot create the leader's producer for the config topic; will retry at the next write", "err", err)
	}
}

func (l *leaderLog) drop() {
	if l.client != nil {
		l.client.Close()
		l.client = nil
	}
}

func (l *leaderLog) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop()
}

// Append writes records in one transaction. When another worker has claimed the topic, the group decides which worker is the leader.
func (l *leaderLog) Append(ctx context.Context, records []herder.Record) (last int64, err error) {
	for range 2 {
		round := l.w.joinedGroup()
		if last, err = l.write(ctx, records); err == nil || !fenced(err) {
			return last, err
		}
		l.w.post(herder.Called{})
		select {
		case <-round:
		case <-ctx.Done():
			return 0, err
		}
		if !l.leads() {
			return 0, err
		}
	}
	return 0, err
}

func fenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.InvalidProducerIDMapping)
}

func (l *leaderLog) write(ctx context.Context, records []herder.Record) (last int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.claim(ctx); err != nil {
		return 0, err
	}
	// The client never gives up a record that may have reached a broker, so only closing it ends the wait for a cluster that is away.
	keepOpen := context.AfterFunc(ctx, l.client.Close)
	defer func() {
		if !keepOpen() || err != nil { // the next claim ends what is open
			l.drop()
		}
	}()
	if err := l.client.BeginTransaction(); err != nil {
		return 0, err
	}
	out := make([]*kgo.Record, len(records))
	for i, r := range records {
		out[i] = &kgo.Record{Topic: l.topic, Key: []byte(r.Key), Value: r.Value}
	}
	results := l.client.ProduceSync(ctx, out...)
	if err := results.FirstErr(); err != nil {
		return 0, err
	}
	for _, r := range results {
		last = max(last, r.Record.Offset)
	}
	return last, l.client.EndTransaction(ctx, kgo.TryCommit)
}

package canary

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// worker is a part of the load.
type worker struct {
	operation Operation
	interval  time.Duration
	step      func(context.Context) error // does the work that is due
	probe     func(context.Context) error // returns nil when the operation has succeeded on every partition
}

// session owns the clients and goroutines of a test. They end with the context of start.
type session struct {
	*Test
	workers []worker
	running sync.WaitGroup
}

// open returns a client that is closed when ctx ends. Nothing else interrupts a write that is in flight.
func (s *session) open(ctx context.Context, options []kgo.Opt) (*kgo.Client, error) {
	client, err := transport.NewClient(options...)
	if err == nil {
		s.running.Go(func() {
			<-ctx.Done()
			client.Close()
		})
	}
	return client, err
}

func (s *session) start(ctx context.Context) error {
	producer, err := s.newProducer(ctx)
	if err != nil {
		return err
	}
	s.workers = []worker{producer, s.newCommitter()}
	if s.config.Transactions {
		s.workers = append(s.workers, s.newTransactor())
	}
	s.running.Go(func() { every(ctx, sweepInterval, func() { s.sweep() }) })
	return s.startConsumer(ctx)
}

// load runs the workers until the duration is over or interrupt ends. It then calls stopping, and waits for the steps in progress.
func (s *session) load(ctx, interrupt context.Context, stopping func()) {
	loading, stop := context.WithCancel(interrupt)
	defer stop()
	if s.config.Duration > 0 {
		defer time.AfterFunc(s.config.Duration, stop).Stop()
	}
	s.locked(func(now time.Time) { s.stats.begin(mark{now, s.ledger.Counts}) })
	var workers sync.WaitGroup
	for _, w := range s.workers {
		workers.Go(func() { every(loading, w.interval, func() { s.noteError(w.operation, w.step(ctx)) }) })
	}
	every(loading, s.config.rereadInterval(), func() { s.rereadUnderLoad(loading) })
	s.locked(func(now time.Time) {
		s.stats.end = mark{now, s.ledger.Counts}
		s.config.Notify("The load has stopped. Running the final check.")
	})
	stopping()
	workers.Wait()
}

// probe repeats each operation until it has succeeded or its error is final, and then waits until every record is validated.
func (s *session) probe(ctx context.Context, final func(error) bool) error {
	for _, w := range s.workers {
		for err := w.probe(ctx); err != nil; err = w.probe(ctx) {
			s.noteError(w.operation, err)
			if final(err) {
				return fmt.Errorf("%s: %w", w.operation, s.withACL(kafkaerr.Explain(err)))
			}
			if retry.Sleep(ctx, retryInterval) != nil {
				return s.stalled(ctx, w.operation)
			}
		}
	}
	for s.sweep() > 0 {
		if retry.Sleep(ctx, sweepInterval) != nil {
			return s.stalled(ctx, Consume)
		}
	}
	return nil
}

// refused reports whether an error means that the cluster is not set up for the test, as with a missing ACL.
func refused(err error) bool {
	for _, code := range []error{
		kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
		kerr.ClusterAuthorizationFailed, kerr.MessageTooLarge, kerr.InvalidRecord, kerr.InvalidTransactionTimeout,
	} {
		if errors.Is(err, code) {
			return true
		}
	}
	return kafkaerr.Unsupported(err)
}

// withACL adds the ACL that the test needs to an authorization error, and returns other errors unchanged.
func (t *Test) withACL(err error) error {
	var needed string
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		needed = "Create, Write, Read and Delete on topics"
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		needed = "Read and Delete on groups"
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		needed = "Write on transactional ids"
	default:
		return err
	}
	return fmt.Errorf("%w\nThe test needs an ACL that allows %s with the prefix %q", err, needed, t.config.Prefix)
}

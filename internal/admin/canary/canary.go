// Package canary tests a running Kafka cluster with a load of its own, whose results package check validates.
//
// An idempotent producer, a transactional producer, a consumer and a committer of offsets each have a client and a goroutine, so that an
// outage of one does not stop the others. They use franz-go directly: the clients of package live would recover from a recreated topic,
// which a test must not hide.
package canary

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	sweepInterval = 100 * time.Millisecond
	retryInterval = 200 * time.Millisecond
)

// Test is one run against a cluster.
type Test struct {
	config  Config
	options clientOptions
	id      uint64
	name    string   // of the group and the transactional id
	topics  []string // the idempotent producer's, and then the transactional one's
	admin   *kgo.Client
	created []string

	mu       sync.Mutex
	ledger   *check.Ledger // nil until the topics exist
	stats    stats
	watchdog watchdog
}

// New checks the client properties and the prefix. It does not connect.
func New(c Config) (*Test, error) {
	t := &Test{config: c, id: rand.Uint64N(1 << 48), stats: newStats(c.OutageThreshold, c.Notify)}
	t.name = fmt.Sprintf("%s%012x", c.Prefix, t.id)
	t.topics = []string{t.name + "-plain"}
	if c.Transactions {
		t.topics = append(t.topics, t.name+"-txn")
	}
	if err := kafka.CheckTopicName(t.topics[0]); err != nil {
		return nil, fmt.Errorf("the prefix %q cannot begin a topic name: %w", c.Prefix, err)
	}
	t.watchdog = watchdog{timeout: c.Timeout, maxDelay: c.maxAge()}
	c.Options = append(slices.Clone(c.Options), kgo.WithHooks(throttleHook{t}))
	var err error
	t.options, err = c.clientOptions(t.name)
	return t, err
}

// Run runs the test once. Cancelling ctx stops the load, after which the final check and the cleanup still run.
func (t *Test) Run(ctx context.Context) Result {
	var err error
	t.admin, err = transport.NewClient(t.options.consumer...)
	if err != nil {
		return t.Result(err)
	}
	defer t.admin.Close()
	err = t.createTopics(context.WithoutCancel(ctx)) // an abandoned request could leave a topic behind
	if err == nil {
		err = t.exercise(ctx)
	}
	result := t.Result(err)
	result.Kept = t.cleanUp(context.WithoutCancel(ctx), result.Outcome)
	return result
}

func (t *Test) exercise(interrupt context.Context) error {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(interrupt))
	s := &session{Test: t}
	defer s.running.Wait()
	defer cancel(nil)
	extend := func() { t.locked(func(now time.Time) { t.watchdog.since = now }) }
	extend()
	checkTimeout := func(now time.Time) {
		if t.watchdog.expired(now) {
			cancel(fmt.Errorf("timed out after %v", t.config.Timeout))
		}
	}
	s.running.Go(func() { every(ctx, sweepInterval, func() { t.locked(checkTimeout) }) })

	started := context.AfterFunc(interrupt, func() { cancel(errors.New("interrupted")) })
	defer started()
	if err := s.start(ctx); err != nil {
		return err
	}
	if err := s.probe(ctx, refused); err != nil {
		return fmt.Errorf("the test could not start: %w", err)
	}
	started()
	t.locked(func(time.Time) { t.watchdog.since = time.Time{} })

	s.load(ctx, interrupt, extend)

	// A last record in each partition shows whether the records before it are missing, or only slow to arrive.
	if err := s.probe(ctx, func(error) bool { return false }); err != nil {
		return fmt.Errorf("the final check did not finish: %w", err)
	}
	extend()
	return s.reread(ctx, extend)
}

// stalled explains why an operation had not succeeded when ctx ended. An outage that began earlier is the more likely cause.
func (t *Test) stalled(ctx context.Context, operation Operation) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if outages := t.stats.ongoing(); len(outages) > 0 {
		operation = outages[0].Operation
	}
	err := fmt.Errorf("%s: %w", operation, context.Cause(ctx))
	if last := t.stats.operations[operation].lastError; last != "" {
		err = fmt.Errorf("%w; its last error was: %s", err, last)
	}
	return err
}

// sweep validates records and detects outages. It returns the number of records that cannot be validated yet.
func (t *Test) sweep() (outstanding int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	var producer, consumer time.Time
	for log := range t.logs() {
		p, c := t.ledger.Waiting(log)
		producer, consumer = earliest(producer, p), earliest(consumer, c)
	}
	t.stats.operations[Produce].waitingSince = producer
	t.stats.operations[Consume].waitingSince = consumer
	t.stats.detectOutages(now)
	return t.ledger.Sweep(now)
}

// timed runs one attempt of an operation. The operation is waiting from its first attempt until one succeeds.
func (t *Test) timed(operation Operation, attempt func() error) error {
	o := t.stats.operations[operation]
	t.locked(func(now time.Time) { o.waitingSince = earliest(o.waitingSince, now) })
	err := attempt()
	if err == nil {
		t.locked(func(now time.Time) {
			t.stats.succeed(operation, now, now.Sub(o.waitingSince))
			o.waitingSince = time.Time{}
		})
	}
	return err
}

func (t *Test) noteError(operation Operation, err error) {
	if err != nil {
		t.locked(func(time.Time) { t.stats.fail(operation, err) })
	}
}

func (t *Test) locked(do func(now time.Time)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	do(time.Now())
}

// every calls do at intervals until ctx ends.
func every(ctx context.Context, interval time.Duration, do func()) {
	for retry.Sleep(ctx, interval) == nil {
		do()
	}
}

// earliest ignores a zero time.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

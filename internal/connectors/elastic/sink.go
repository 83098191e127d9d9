package elastic

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/parts"
	"github.com/millrace-io/millrace/internal/connect/unordered"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/invalidtext"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// sink queues operations in Put. One goroutine batches them into requests, and each request has a goroutine that sends it.
type sink struct {
	*connect.SinkContext
	*builder
	client   *client
	watch    *unavailable.Watch
	values   digits.Watch                  // only Put uses it
	prepared map[indexSchema][]narrowField // indices that are ready; only Put uses it
	creates  bool                          // the sink creates its indices, which are neither data streams nor mapped targets
	assigned time.Time                     // when the task last got partitions; only Assigned and Put use it

	documents, allowed, retries int
	bytes                       int64
	linger, backoff, maxPause   time.Duration
	dropInvalid                 bool
	onMalformed                 string
	order                       unordered.Guard
	refusedCodes, refusedTypes  []string

	mu      sync.Mutex
	queue   *queue
	flights int
	senders int       // the current limit of concurrent requests
	good    int       // requests since the cluster was last busy
	busy    int       // consecutive busy answers
	pause   time.Time // nothing is sent before
	// unconfirmed is set while the consumer group has not confirmed the task's membership. Put must then return, so that the worker can call
	// Revoked. The worker's limit on records in flight bounds the queue meanwhile.
	unconfirmed bool

	wake          chan struct{} // something may be sent
	capacityFreed chan struct{} // something is finished
}

func open(_ context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
	client, err := newClient(c)
	if err != nil {
		return nil, err
	}
	client.task = &t.TaskContext
	s := &sink{
		SinkContext: t, builder: newBuilder(c), client: client, watch: unavailable.NewWatch(c, t), values: digits.Watch{Task: t},
		documents: batchSize.Get(c), allowed: inFlight.Get(c), senders: inFlight.Get(c), retries: retries.Get(c), bytes: bulkBytes.Get(c),
		linger: linger.Get(c), backoff: backoff.Get(c), maxPause: maxPause.Get(c), dropInvalid: dropInvalid.Get(c), onMalformed: onMalformed.Get(c),
		refusedCodes: refusedCodes.Get(c), refusedTypes: refusedTypes.Get(c), order: unordered.Guard{Task: t, Behavior: onUnordered.Get(c)},
		queue: newQueue(buffered.Get(c)), wake: make(chan struct{}, 1), capacityFreed: make(chan struct{}, 1),
	}
	s.prepared, s.creates = map[indexSchema][]narrowField{}, indexCreate.Get(c) == "sink" && !s.stream && s.names.targets == nil
	t.Go("send documents", s.run)
	return s, nil
}

func (s *sink) Close() error {
	s.client.http.CloseIdleConnections()
	s.client.slowClient.CloseIdleConnections()
	return nil
}

// Put accepts all of the records, or returns a retriable error and accepts none.
func (s *sink) Put(ctx context.Context, records []connect.SinkRecord) error {
	s.watch.Check(records)
	s.values.Reset()
	ops := make([]*operation, 0, len(records))
	for i := range records {
		r := &records[i]
		before := len(ops)
		var err error
		for part := range r.Each {
			var op *operation
			if op, err = s.build(part); err == nil && op != nil {
				if err = s.prepare(ctx, op, part); err != nil && !causedByRecord(err) {
					return err
				}
			}
			if _, fails := errors.AsType[taskError](err); fails {
				return err
			}
			if err != nil {
				ops = ops[:before]
				break
			}
			if op != nil {
				if err := invalidtext.Check(s.SinkContext, part, op.lines, op.keyed); err != nil {
					return err
				}
				s.values.CheckValue(part)
				ops = append(ops, op)
			}
		}
		switch {
		case err != nil && envelope.IsTruncation(&r.Record): // it has no key
			s.ReportLoss(envelope.DroppedTruncation("The Elasticsearch sink", r.Mark.TopicPartition().Topic))
			// Verdict: setting skipped.operations: The user has asked for truncate events, and a transform or a sink cannot apply them. Rows
			// are kept.
			s.Ignored(1, "as the sink does not apply truncate events")
			s.Done(r.Mark)
		case err != nil:
			if err := s.invalid(r.Mark, err); err != nil {
				return err
			}
		case len(ops) == before:
			s.Done(r.Mark)
		default:
			if err := s.admit(r, ops[before:]); err != nil {
				return err
			}
		}
	}
	for _, op := range ops {
		if !s.add(ctx, op) {
			return nil // the task ends
		}
	}
	return nil
}

// admit checks the operations of one record before they are queued.
func (s *sink) admit(r *connect.SinkRecord, ops []*operation) error {
	tally := parts.NewTally(len(ops))
	for _, op := range ops {
		if op.overwrites() {
			if err := s.order.Check(r); err != nil {
				return err
			}
		}
		if op.byOffset {
			envelope.CheckAppended(s.SinkContext, r)
		}
		op.unsent, op.tally = r.Time.After(s.assigned), tally
	}
	return nil
}

// invalid handles a record that cannot become a document.
func (s *sink) invalid(m connect.Mark, cause error) error {
	err := s.Reject(m, cause)
	if err != nil && !s.dropInvalid {
		return fmt.Errorf("record %s: %w", m, err)
	}
	if s.dropInvalid {
		// Verdict: setting behavior.on.malformed.documents drop.invalid.message: The defaults fail the task.
		s.Log.Warn("skipping a record that cannot be converted to a document", "record", m, "err", cause)
	}
	if err != nil {
		// Verdict: setting behavior.on.malformed.documents drop.invalid.message: The defaults fail the task.
		s.Skipped(1, "as drop.invalid.message says")
		s.Done(m)
	}
	return nil
}

func (s *sink) Assigned(context.Context, []connect.TopicPartition) error {
	s.assigned = time.Now()
	return nil
}

// prepare creates an index before its first document, and checks a record against the mapping. The cluster creates data streams itself,
// and mapped targets exist.
func (s *sink) prepare(ctx context.Context, op *operation, r *connect.SinkRecord) error {
	const maxPrepared = 10_000
	index := op.index
	key := indexSchema{index, r.Value.Schema}
	if _, known := s.prepared[key]; !known {
		if len(s.prepared) >= maxPrepared {
			clear(s.prepared)
		}
		narrow, err := s.prepareSchema(ctx, index, r)
		if isFinal(err) {
			return fmt.Errorf("create index %s: %w", index, err)
		}
		verb := "read the mapping of"
		if s.creates {
			verb = "create"
		}
		if err != nil {
			return connect.Retry(fmt.Errorf("%s index %s: %w", verb, index, err))
		}
		s.prepared[key] = narrow
	}
	if op.piped && (!s.creates || s.ignoresSchema(r)) { // the pipeline may convert the times
		return nil
	}
	return s.checkMapping(key, r)
}

func (s *sink) prepareSchema(ctx context.Context, index string, r *connect.SinkRecord) ([]narrowField, error) {
	if !s.creates {
		return s.misreadDates(ctx, index, r.Value.Schema)
	}
	if err := s.client.create(ctx, index); err != nil {
		return nil, err
	}
	s.Event("index ready", "index", index)
	return s.adaptMapping(ctx, index, r)
}

// add queues an operation, and waits while the queue is full. It returns false if the task ends.
func (s *sink) add(ctx context.Context, op *operation) bool {
	for {
		s.mu.Lock()
		if !s.queue.full() || s.unconfirmed {
			s.queue.add(op, time.Now())
			s.mu.Unlock()
			signal(s.wake)
			return true
		}
		s.mu.Unlock()
		select {
		case <-s.capacityFreed:
		case <-ctx.Done():
			return false
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run makes requests until the task ends.
func (s *sink) run(ctx context.Context) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		batch, wait := s.take(time.Now())
		if batch != nil {
			s.Go("send documents", func(ctx context.Context) error { return s.send(ctx, batch) })
			continue
		}
		if wait == 0 {
			wait = time.Hour
		}
		timer.Reset(wait)
		select {
		case <-s.wake:
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// take returns a request that may be sent now, or else the time to wait; 0: until the next signal.
func (s *sink) take(now time.Time) ([]*operation, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flights >= s.senders {
		return nil, 0 // settle signals
	}
	if left := s.pause.Sub(now); left > 0 {
		return nil, left
	}
	batch, wait := s.queue.take(now, s.documents, s.bytes, s.linger)
	if !s.queue.full() { // take drops the conflicts of revoked partitions
		signal(s.capacityFreed)
	}
	if batch != nil {
		s.flights++
	}
	return batch, wait
}

package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// transactionalID returns the transactional.id of a task's producer. All workers, including Apache Kafka's, derive the same id, so that the
// new owner of a task fences the previous one.
func (w *Worker) transactionalID(connector string, n int) string {
	return keyGroup.Get(w.settings) + "-" + connector + "-" + strconv.Itoa(n)
}

// exact runs an exactly-once source task, which writes its records and its source offsets in one transaction (KIP-618).
func (r *run) exact(s *task.Source, common connect.Config, props map[string]string) error {
	var large live.LargeTopics
	for {
		batches := &live.Batches{Large: &large}
		switch err := r.exactWith(batches, *s, common, props); {
		case errors.Is(err, kerr.MessageTooLarge) && batches.Outgrown():
			r.events.Add("the task is opened again for a record that fits max.message.bytes only when it is compressed")
		case errors.Is(err, kerr.InvalidProducerIDMapping):
			r.events.Add("the task is opened again, because its transactional id has expired (transactional.id.expiration.ms)")
			if retry.Sleep(r.attemptCtx, time.Second) != nil {
				return nil
			}
		default:
			return err
		}
	}
}

// exactWith runs the source with one client.
func (r *run) exactWith(batches *live.Batches, s task.Source, common connect.Config, props map[string]string) error {
	w := r.w
	if err := w.fence(r.attemptCtx, r.unit.Connector); err != nil {
		return fmt.Errorf("fencing the producers of earlier tasks: %w", err)
	}
	// The client cannot be replaced within a transaction, so this is no live.Writer. Any error fails the task, and its next run asks again.
	limit, track := w.clients.limit(props), s.Topic
	s.Topic = func(ctx context.Context, topic string) error {
		err := track(ctx, topic)
		batches.Learn(topic, cmp.Or(limit(ctx, topic), live.UsualLimit))
		return err
	}
	sizes := func(props map[string]string) ([]kgo.Opt, error) {
		maximum, err := largestBatch(props)
		batches.MaxBytes = func(string) int32 { return maximum }
		return []kgo.Opt{kgo.ProducerBatchMaxBytesFn(batches.Size)}, err
	}
	id := fmt.Sprintf("connector-producer-%s-%d", r.unit.Connector, r.unit.Task)
	opts, err := w.clients.options(producer, under(props, "producer.override."), id, sizes, transactionTimeout)
	if err != nil {
		return err
	}
	s.Health.Producer.Store(&task.Stall{})
	creator := live.NewCreator()
	opts = append(opts, kgo.WithHooks(s.Health.Producer.Load(), creator))
	client, err := transport.NewClient(append(opts, kgo.UnknownTopicRetries(-1), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.TransactionalID(w.transactionalID(r.unit.Connector, r.unit.Task)))...)
	if err != nil {
		return permanentError{err}
	}
	defer client.Close()
	creating, stop := context.WithCancel(context.WithoutCancel(r.attemptCtx)) // a task that stops still commits its last records
	var loop sync.WaitGroup
	defer loop.Wait()
	defer stop()
	loop.Go(func() { creator.Run(creating, client) })
	if _, _, err := client.ProducerID(r.attemptCtx); err != nil { // ends what the last owner has left open
		return fmt.Errorf("fencing the last owner of the task: %w", err)
	}
	topic := keyOffsetTopic.Get(w.settings)
	batches.Learn(topic, live.UsualLimit)
	if err := w.topics.Settle(r.attemptCtx, topic); err != nil {
		return fmt.Errorf("reading the positions: %w", err)
	}
	if err := r.stillDue(); err != nil {
		return err
	}
	offsets := w.offsets.Of(r.unit.Connector)
	x := &task.Exact{Client: client, Batches: batches, Creator: creator, Stored: offsets.Stored}
	x.Record = func(partition, at connect.Fields) *kgo.Record {
		rec := offsets.Record(partition, at)
		return &kgo.Record{Topic: topic, Key: rec.Key, Value: rec.Value, Partition: -1}
	}
	switch strings.ToLower(plugin.Boundary.Get(common)) {
	case "interval":
		if x.Interval = plugin.BoundaryTime.Get(common); x.Interval == 0 {
			x.Interval = keyFlushInterval.Get(w.settings)
		}
	case "connector":
		x.Interval = -1
	}
	return s.RunExact(r.sourceContext(&s.Spec, props), r.control, x)
}

// transactionTimeout returns the option for transaction.timeout.ms, with the default of Apache Kafka's producer.
func transactionTimeout(props map[string]string) ([]kgo.Opt, error) {
	timeout, given, err := client.Properties(props).Milliseconds("transaction.timeout.ms")
	if !given {
		timeout = time.Minute
	}
	return []kgo.Opt{kgo.TransactionTimeout(timeout)}, err
}

// stillDue returns an error when the unit has got another configuration, or another worker, since it was started here. It is asked after the last
// owner was fenced: that one may be the newer, and a task must not run with an old configuration. The herder stops such a run as soon as it has
// read the config topic to its end.
func (r *run) stillDue() error {
	if err := r.w.topics.Sync(r.attemptCtx, keyConfigTopic.Get(r.w.settings)); err != nil {
		return fmt.Errorf("reading the configurations: %w", err)
	}
	r.w.drained(r.attemptCtx)
	return r.attemptCtx.Err()
}

// fence sees that no producer of an earlier set of tasks can write any more. The leader does it.
func (w *Worker) fence(ctx context.Context, connector string) error {
	for {
		out, err := w.fenceHere(ctx, connector)
		switch {
		case err != nil:
			return err
		case out.Status >= 400:
			return errors.New(out.Message)
		case out.Status != 0:
			return nil
		}
		err = w.sendToLeader(ctx, out, http.MethodPut, connector, "fence", nil)
		if !errors.Is(err, errConflict) {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Fence implements rest.Worker.
func (a *api) Fence(ctx context.Context, connector string) (herder.Outcome, error) {
	return a.fenceHere(ctx, connector)
}

func (w *Worker) fenceHere(ctx context.Context, connector string) (herder.Outcome, error) {
	w.fencing.Lock()
	defer w.fencing.Unlock()
	w.mu.Lock()
	leads, leader := w.herder.IsLeader(), w.herder.LeaderURL()
	var known bool
	var before, now int
	var due bool
	if c := w.herder.Configs.Get(connector); c != nil {
		known, before, now, due = true, c.Fenced, len(c.Tasks), c.Fence
	}
	w.mu.Unlock()
	switch {
	case !leads:
		return herder.Outcome{Forward: leader}, nil
	case !known:
		return herder.Outcome{Status: http.StatusNotFound, Message: "Connector " + connector + " not found"}, nil
	case !due:
		return herder.Outcome{Status: http.StatusNoContent}, nil
	}
	if before != 1 || now != 1 { // a single task fences its predecessor by its own id
		var ids []string
		for n := range before {
			ids = append(ids, w.transactionalID(connector, n))
		}
		if err := parallel.Each(ctx, ids, parallel.Requests, w.fenceProducer); err != nil {
			return herder.Outcome{}, fmt.Errorf("Failed to perform zombie fencing for connector %s: %w", connector, err)
		}
	}
	return w.do(ctx, herder.Request{Op: herder.Fenced, Connector: connector, Task: now})
}

// fenceProducer takes over a transactional id, so that its producer is refused from now on and its transaction ends.
func (w *Worker) fenceProducer(ctx context.Context, id string) error {
	for {
		r := kmsg.NewPtrInitProducerIDRequest()
		r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = &id, 60_000, -1, -1
		resp, err := r.RequestWith(ctx, w.topics.Client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

package txn

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Topic is where transactions are stored.
const Topic = kafka.TransactionStateTopic

// MarkerWriter writes transaction markers into partitions, wherever their leaders are.
type MarkerWriter interface {
	// WriteMarker ends a transaction in some partitions. done is called once, from any goroutine and maybe before WriteMarker
	// returns, with nil for each partition in which the marker is committed. It may have been committed all the same where
	// there is an error.
	WriteMarker(m Marker, partitions []kafka.TopicPartition, done func([]error))
}

// Marker is the end of a transaction as it is written into its partitions.
type Marker struct {
	record.Marker
	// TransactionVersion is the transaction.version that the producer works by: from 2 on the marker's epoch is higher than
	// that of the transaction.
	TransactionVersion int8
}

// Options has the dependencies and settings of a Coordinator.
type Options struct {
	NodeID int32
	Config Config
	// Open returns the log of a partition of Topic that this node leads in an epoch.
	Open func(partition, epoch int32) (coordinator.Log, error)
	// Replaced reports that other brokers have taken over, although the image does not show it. It may be nil.
	Replaced func() bool
	// ProducerID returns an id that no producer was ever given. It may wait.
	ProducerID func(ctx context.Context) (int64, error)
	Markers    MarkerWriter
	Log        *slog.Logger
	// Now is the clock; nil is time.Now. Go runs a load, or waits for a producer id; nil is a goroutine.
	Now func() time.Time
	Go  func(load func())
}

// Coordinator coordinates the transactions whose partitions of Topic this node leads. It is safe for concurrent use. Each request is
// answered by a call of done, on any goroutine and outside of all locks.
type Coordinator struct {
	o       Options
	runtime coordinator.Handle
	image   atomic.Pointer[metadata.Image]
	figures counters
	hold    hold
}

// runtimeOf returns the runtime with its type. [coordinator.Handle] explains why this is no field or method.
func runtimeOf(c *Coordinator) *coordinator.Runtime[*Shard] {
	return c.runtime.(*coordinator.Runtime[*Shard])
}

// New makes a coordinator that leads nothing yet.
func New(o Options) *Coordinator {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	c := &Coordinator{o: o}
	c.image.Store(metadata.Empty())
	c.runtime = coordinator.New(coordinator.Options[*Shard]{
		Records: wire.TransactionRecords, Open: o.Open, New: func(s coordinator.Shard) *Shard { return newShard(c, s) },
		WriteTimeout: o.Config.WriteTimeout, Linger: -1, Loaders: loaders, BufferBytes: o.Config.LoadBufferBytes, Log: o.Log, Now: o.Now, Go: o.Go,
	})
	return c
}

// loaders is how many partitions are loaded, or producer ids waited for, at a time.
const loaders = 4

// Start begins to watch over transactions, until Close.
func (c *Coordinator) Start() { c.runtime.Start() }

// End ends all shards for good. Waiting requests get NOT_COORDINATOR.
func (c *Coordinator) End() {
	c.runtime.End()
	c.hold.end()
}

// Close is End, and stops what Start began.
func (c *Coordinator) Close() {
	c.runtime.Close()
	c.hold.end()
}

// Tick does what is due at now and returns when it wants to be called again. It is for callers that do not call Start.
func (c *Coordinator) Tick(now time.Time) time.Time { return c.runtime.Tick(now) }

// Publish takes a new image. It loads the partitions of Topic that this node now leads, and unloads the others. The replicas already
// have the image.
func (c *Coordinator) Publish(image *metadata.Image, delta *metadata.Delta) {
	c.image.Store(image)
	for before, after := range delta.ChangedTopics() {
		if before != nil && before.Name == Topic || after != nil && after.Name == Topic {
			c.runtime.Follow(c.o.NodeID, before, after)
		}
	}
}

// version is the finalized transaction.version.
func (c *Coordinator) version() int16 {
	return c.image.Load().Feature(metadata.TransactionVersionFeature)
}

// partitionOf is the partition of a transactional id as the image has it.
func (c *Coordinator) partitionOf(id string) (int32, error) {
	t := c.image.Load().Topic(Topic)
	if t == nil || len(t.Partitions) == 0 {
		return 0, kafka.NotCoordinator.Errorf("%s does not exist yet", Topic)
	}
	if c.o.Replaced != nil && c.o.Replaced() {
		return 0, kafka.NotCoordinator.Errorf("broker %d is fenced", c.o.NodeID)
	}
	return coordinator.PartitionOf(id, len(t.Partitions)), nil
}

// change decides what becomes of a transactional id. done gets the transaction as it is then, when that is committed, and the
// error that was decided; or the reason why nothing was.
func change(c *Coordinator, id string, decide func(s *Shard, t *transaction, k clock) (*transaction, error),
	done func(*transaction, error)) {
	partition, err := c.partitionOf(id)
	if err != nil {
		done(nil, err)
		return
	}
	changeWith(c, partition, id, kafka.NoProducerID, decide, done)
}

func changeWith(c *Coordinator, partition int32, id string, newID int64,
	decide func(s *Shard, t *transaction, k clock) (*transaction, error), done func(*transaction, error)) {
	runtimeOf(c).Do(partition, func(s *Shard, now time.Time) coordinator.Result {
		t := s.find(id)
		next, decided := decide(s, t, clock{nowMs: now.UnixMilli(), version: c.version(), newID: newID, minID: c.image.Load().MinProducerID()})
		if errors.Is(decided, errNeedsID) {
			return coordinator.Reply(func(err error) {
				if err != nil {
					done(nil, err)
					return
				}
				c.withNewID(func(newID int64, err error) {
					if err != nil {
						done(nil, err)
						return
					}
					changeWith(c, partition, id, newID, decide, done)
				})
			})
		}
		if next == nil {
			next = t
			return coordinator.Reply(func(err error) { done(next, either(err, decided)) })
		}
		return s.become(id, next, now, func(err error) { done(next, either(err, decided)) })
	}, func(err error) { done(nil, err) })
}

// either is the first of two errors that there is.
func either(failed, decided error) error {
	if failed != nil {
		return failed
	}
	return decided
}

// withNewID gets a producer id that is new.
func (c *Coordinator) withNewID(then func(int64, error)) {
	began := c.runtime.RunAsync(func() func() {
		ctx, cancel := context.WithTimeout(context.Background(), c.o.Config.WriteTimeout)
		defer cancel()
		id, err := c.o.ProducerID(ctx)
		return func() { then(id, err) }
	})
	if !began {
		then(kafka.NoProducerID, kafka.NotCoordinator.Errorf("the coordinator is stopping"))
	}
}

// InitProducerID gives a transactional id to a producer, and aborts what its last one had open. expected is the producer's own
// incarnation if it has one and wants the next epoch; nil otherwise.
func (c *Coordinator) InitProducerID(id string, timeoutMs int32, expected *Producer, done func(Producer, error)) {
	if timeoutMs <= 0 || int64(timeoutMs) > c.o.Config.MaxTimeout.Milliseconds() {
		done(noProducer, kafka.InvalidTransactionTimeout.Errorf("a transaction timeout of %d ms is not between 1 and transaction.max.timeout.ms, which is %d", timeoutMs, c.o.Config.MaxTimeout.Milliseconds()))
		return
	}
	own := noProducer
	if expected != nil {
		own = *expected
	}
	change(c, id, func(s *Shard, t *transaction, k clock) (*transaction, error) {
		next, err := initialize(t, s.lastEpoch(id, t), timeoutMs, own, k)
		if err == nil {
			s.renew(id, next)
		}
		return next, err
	}, func(t *transaction, err error) {
		if err != nil {
			done(noProducer, err)
			return
		}
		done(t.Producer, nil)
	})
}

// AddPartitions puts partitions into the producer's transaction, and begins it with the first. version is the
// transaction.version that the producer works by.
func (c *Coordinator) AddPartitions(id string, p Producer, partitions []kafka.TopicPartition, version int16, done func(error)) {
	change(c, id, func(_ *Shard, t *transaction, k clock) (*transaction, error) {
		return add(t, p, partitions, version, k)
	},
		func(_ *transaction, err error) { done(err) })
}

// Verify reports, for each of some partitions, whether it belongs to the producer's open transaction. The second error is of
// the whole request.
func (c *Coordinator) Verify(id string, p Producer, partitions []kafka.TopicPartition, done func([]error, error)) {
	var found []error
	change(c, id, func(_ *Shard, t *transaction, k clock) (_ *transaction, err error) {
		found, err = verify(t, p, partitions)
		return nil, err
	}, func(_ *transaction, err error) { done(found, err) })
}

// EndTxn commits or aborts the producer's transaction. It is answered when the decision is final; the markers follow. With version 2
// the producer continues with the id and epoch that done gets.
func (c *Coordinator) EndTxn(id string, p Producer, commit bool, version int16, done func(Producer, error)) {
	decide := endClassic
	if version >= 2 {
		decide = end
	}
	change(c, id, func(_ *Shard, t *transaction, k clock) (*transaction, error) {
		next, err := decide(t, p, commit, k)
		if commit && next != nil && c.hold.inForce() { // under the shard's lock, so that drain sees every commit that passes
			return nil, errHeld
		}
		return next, err
	}, func(t *transaction, err error) {
		if errors.Is(err, errHeld) {
			c.hold.after(func() { c.EndTxn(id, p, commit, version, done) })
			return
		}
		if err != nil || version < 2 {
			done(noProducer, err)
			return
		}
		if t.state.decided() && t.next >= 0 {
			done(Producer{t.next, 0}, nil)
			return
		}
		done(t.Producer, nil)
	})
}

// abortLate aborts a transaction that has been open for too long, since a time, unless it has ended.
func (c *Coordinator) abortLate(id string, p Producer, since time.Time) {
	change(c, id, func(s *Shard, t *transaction, k clock) (*transaction, error) {
		if t == nil || t.Producer != p || t.state != Ongoing || !s.open[id].Equal(since) {
			return nil, nil
		}
		return fence(t, k)
	}, func(t *transaction, err error) {
		switch {
		case err != nil:
			// Verdict: harmless.
			c.o.Log.Warn("aborting a transaction that timed out failed; the coordinator retries",
				logged.TransactionAbortFailed, "transactional id", id, "producer", p.ID, "err", err)
		case t != nil && t.state == PrepareAbort:
			c.figures.timedOut.Add(1)
			c.o.Log.Info("aborted a transaction that exceeded its timeout",
				"transactional id", id, "producer", p.ID, "epoch", p.Epoch, "timeout_ms", t.timeoutMs)
		}
	})
}

// Unserved is coordinator.Runtime.Unserved.
func (c *Coordinator) Unserved() []coordinator.Unserved { return c.runtime.Unserved() }

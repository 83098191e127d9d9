package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// read polls the consumer, and prepares the next batch while the task is in Put.
func (r *sink) read(ctx context.Context, control *Control) error {
	for ctx.Err() == nil {
		if !r.awaitCapacity(ctx, control) {
			continue
		}
		polled := r.consumer.Poll(ctx, cmp.Or(r.MaxPoll, 500))
		r.consumer.Release() // the leases show which records a rebalance has taken
		for _, n := range polled.Notices {
			r.notice(n)
		}
		if len(polled.Errors) == 0 && len(polled.Batches) > 0 {
			r.Health.fetch.note(nil)
		}
		if err := r.convert(ctx, control, polled); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		if err := r.fatalFetchError(polled.Errors); err != nil {
			return err
		}
	}
	return nil
}

// awaitCapacity waits while the task is paused, or has too much in flight, and returns whether it may read.
func (r *sink) awaitCapacity(ctx context.Context, control *Control) bool {
	paused, changed := control.state()
	if !paused && !r.full() {
		return true
	}
	select {
	case <-r.capacityFreed:
	case <-changed:
	case <-ctx.Done():
	}
	return false
}

// notice handles an event that the consumer reports about a topic, such as a failure or a position that has moved back.
func (r *sink) notice(n live.Notice) {
	if n.Kind == live.Failing && unpack.OversizedOf(n.Topic, n.Partition, n.Err) != nil { // pass reports it
		return
	}
	r.Notify(n)
	if n.Kind == live.Skipped {
		r.noteUnread(connect.TopicPartition{Topic: n.Topic, Partition: n.Partition}, n.To)
	}
	if n.Kind == live.WentBack {
		r.inLoop(func() { r.startOver(cursor.Partition{Topic: n.Topic, Partition: n.Partition}) })
	}
}

// fatalFetchError examines the errors of a poll, and returns one that retrying cannot fix.
func (r *sink) fatalFetchError(errs []kgo.FetchError) error {
	for _, e := range errs {
		code, ofBroker := errors.AsType[*kerr.Error](e.Err)
		switch {
		case unpack.OversizedOf(e.Topic, e.Partition, e.Err) != nil:
			if err := r.pass(cursor.Partition{Topic: e.Topic, Partition: e.Partition}); err != nil {
				return err
			}
		case ofBroker && !code.Retriable && !cursor.Rebalancing(code), errors.Is(e.Err, cursor.ErrNoOffset):
			if e.Topic == "" { // of the group
				return e.Err
			}
			if e.Partition < 0 {
				return fmt.Errorf("reading %s: %w", e.Topic, e.Err)
			}
			return fmt.Errorf("reading %s-%d: %w", e.Topic, e.Partition, e.Err)
		default:
			r.Health.fetch.noteFor(errors.New(live.Notice{Kind: live.Failing, Topic: e.Topic, Err: e.Err}.String()), stallRenewed)
		}
	}
	return nil
}

// pass skips a batch that the client does not unpack, or returns the error that fails the task. The offsets of the batch count as done when
// the dead-letter queue has a record about it.
func (r *sink) pass(tp cursor.Partition) error {
	batch := r.consumer.StuckAt(tp)
	if batch == nil { // a rebalance or a rewind has come between
		return nil
	}
	cause := &stageError{stageConsume, "org.apache.kafka.clients.consumer.KafkaConsumer", batch}
	describe := func() []any { return []any{"batch", fmt.Sprintf("%s@%d", tp, batch.Offset)} }
	if err := r.tolerated(cause, tp.Topic, connect.Mark{}, describe); err != nil {
		return err
	}
	last := batch.NextOffset - 1 // represents all records of the batch
	r.mu.Lock()
	lease, passed := r.consumer.Pass(batch)
	p := r.partUnder(lease)
	if !passed || p == nil {
		r.mu.Unlock()
		return nil
	}
	p.add(last, batch.Epoch)
	done := r.expectDeadLetter(p, last)
	r.mu.Unlock()
	// Verdict: setting errors.tolerance: The default fails the task, and so does a refusal that protects data. `connect skip` names one
	// record.
	r.Log.Error("skipping an unreadable record batch, because errors.tolerance=all", "topic", batch.Topic, "partition", batch.Partition,
		"offset", batch.Offset, "next", batch.NextOffset, "err", batch)
	if r.Errors.DeadLetters == nil {
		done(nil)
		return nil
	}
	queue := *r.Errors.DeadLetters
	queue.Headers = true // the record has nothing else
	queue.send(r.ctx, &r.Spec, &kgo.Record{Topic: batch.Topic, Partition: batch.Partition, Offset: batch.Offset}, cause, done)
	return nil
}

// batchBytes is the weight of converted records that ends a batch. Converters and transforms can make a record thousands of times larger.
const batchBytes = 8 << 20

// deliver hands a batch to the loop, once the task is not paused.
func (r *sink) deliver(ctx context.Context, control *Control, batch []sinkRecord) {
	for ctx.Err() == nil {
		if paused, changed := control.state(); paused { // while it polled
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		select {
		case r.batches <- batch:
			return
		case <-ctx.Done():
		}
	}
}

// weigh returns the weight of a converted record.
func weigh(r *connect.Record) int {
	const partBytes = int(unsafe.Sizeof(*r))
	size := weight.Of(r.Key.Value) + weight.Of(r.Value.Value)
	for i := range r.Headers {
		size += weight.Of(r.Headers[i].Value.Value)
	}
	for i := range r.Parts {
		size += partBytes + weigh(&r.Parts[i])
	}
	return size
}

// partRecords are the records of one partition from one poll.
type partRecords struct {
	part    *sinkPartition
	epoch   int
	topic   *connect.MarkTopic
	records []*kgo.Record
}

// partUnder returns the partition for records of a lease, or nil if that lease has ended. The mutex is held.
func (r *sink) partUnder(lease cursor.Lease) *sinkPartition {
	p := r.parts[connect.TopicPartition(lease.Partition)]
	if p == nil || !r.consumer.Holds(lease) {
		return nil
	}
	p.lease = lease
	return p
}

// register adds all records of a poll to the windows of their partitions. That precedes the first delivery, which can last
// through a rebalance.
func (r *sink) register(ctx context.Context, batches []live.Batch) (all []partRecords, err error) {
	for _, b := range batches {
		if len(b.Records) == 0 {
			continue
		}
		topic := b.Lease.Topic
		name, err := r.originOf(ctx, origin{topic, b.TopicID})
		if err != nil && ctx.Err() != nil { // the task stops, and must get no later record of the partition
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if _, seen := r.topics[topic]; !seen && r.Topic != nil {
			if err := r.Topic(ctx, topic); err != nil {
				return nil, err
			}
			r.topics[topic] = struct{}{}
		}
		if p, epoch := r.admit(b); p != nil {
			r.Stats.Read.Add(int64(len(b.Records)))
			all = append(all, partRecords{p, epoch, &connect.MarkTopic{Origin: name, ID: b.TopicID}, b.Records})
		}
	}
	return all, nil
}

// admit adds a batch to the window of its partition, unless its lease has ended.
func (r *sink) admit(b live.Batch) (p *sinkPartition, epoch int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p = r.partUnder(b.Lease); p == nil {
		return nil, 0
	}
	bytes := int64(0)
	for _, rec := range b.Records {
		p.add(rec.Offset, rec.LeaderEpoch)
		bytes += int64(len(rec.Key)+len(rec.Value)) + 200
	}
	p.fetched = append(p.fetched, fetched{b.Records, bytes})
	p.end, p.topicID = b.HighWatermark, b.TopicID
	r.bytes += bytes
	r.measure()
	return p, p.epoch
}

// convert makes batches for the task of what was read, and delivers them.
func (r *sink) convert(ctx context.Context, control *Control, polled live.Consumed) error {
	all, err := r.register(ctx, polled.Batches)
	if err != nil {
		return err
	}
	batch, size := make([]sinkRecord, 0, polled.NumRecords()), 0
	flush := func() {
		if r.growth.handOver(batch); len(batch) > 0 {
			r.deliver(ctx, control, batch)
			batch, size = nil, 0
		}
	}
	drain := func() { // the channel holds one batch, so two empty ones wait until Put has returned
		flush()
		r.deliver(ctx, control, nil)
		r.deliver(ctx, control, nil)
	}
	var b sinkRecord // it escapes to the heap, so all records share it
	for _, f := range all {
		var keySchema *connect.Schema
		guard := withholder{sink: r}
		for _, rec := range f.records {
			mark := connect.NewMark(&f.part.from, rec.Offset).WithTopic(f.topic)
			if !r.claim(rec) {
				r.skip(f, mark)
				continue
			}
			b.part, b.epoch, b.Mark, b.Partition = f.part, f.epoch, mark, &f.part.from.Partition
			keep := false
			weight, failed := r.decodeWithin(ctx, rec, &b.SinkRecord, drain)
			if failed == nil && !f.part.begun {
				r.checkStart(ctx, f.part, &b.SinkRecord)
			}
			if failed == nil && b.Key.Schema != keySchema {
				keySchema = b.Key.Schema
				r.checkKeySchema(ctx, mark, keySchema)
			}
			if failed == nil {
				keep, failed, err = r.prepareRecord(ctx, &guard, mark, &b.Record)
				if err != nil && ctx.Err() != nil {
					return nil
				} else if err != nil {
					drain() // so that the earlier records are stored with the present settings
					return err
				}
			}
			if keep && len(b.Parts) > 0 && !r.Class.Parts {
				keep, failed = false, errPartsRefused
			}
			if keep {
				b.Mark = mark // whatever a transform did
				if len(r.Steps) > 0 {
					weight = weigh(&b.Record)
				}
				batch, b = append(batch, b), sinkRecord{}
				covered := r.growth.add(rec, weight)
				switch size += weight; {
				case size > 2*batchBytes || !covered:
					drain()
				case size > batchBytes:
					flush()
				default:
					continue
				}
				if r.growth.awaited.Reset(); ctx.Err() != nil {
					return nil
				}
				continue
			}
			b = sinkRecord{}
			r.growth.awaited.Reset()
			if failed == nil {
				r.skip(f, mark)
			} else if ctx.Err() != nil {
				return nil
			} else if r.owns(f) {
				if err := r.reject(mark, failed); err != nil {
					return err
				}
			}
		}
	}
	flush()
	return nil
}

// owns reports whether no rebalance has taken the partition since the poll. Otherwise its next owner reads the records again.
func (r *sink) owns(f partRecords) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return f.epoch == f.part.epoch
}

// skip completes a record that the task does not get.
func (r *sink) skip(f partRecords, m connect.Mark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.epoch == f.part.epoch {
		f.part.window.Done(m.Offset())
		r.free(f.part)
	}
}

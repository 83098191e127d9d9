package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/weight"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
)

// read polls the client and prepares the next batch while the task is in Put. It alone polls, pauses and seeks.
func (r *sink) read(ctx context.Context, control *Control) error {
	for ctx.Err() == nil {
		polling, cancel := context.WithCancel(ctx)
		r.mu.Lock()
		r.abort = cancel // before steer, so that a request that steer misses ends the poll
		r.mu.Unlock()
		r.steer()
		if !r.room(ctx, control) {
			cancel()
			continue
		}
		polled := r.reader.Poll(polling, cmp.Or(r.MaxPoll, 500))
		cancel()
		parts := r.partsOf(polled.Fetches) // at once: each later step can last through a rebalance
		for _, n := range polled.Notices {
			r.notice(n)
		}
		if len(polled.Errors) == 0 && polled.Fetches.NumRecords() > 0 {
			r.Health.fetch.note(nil)
		}
		if err := r.convert(ctx, control, polled.Fetches, parts); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		if err := r.troubles(polled.Errors, parts); err != nil {
			return err
		}
	}
	return nil
}

// room waits while the task is paused, or has too much in flight, and returns whether it may read.
func (r *sink) room(ctx context.Context, control *Control) bool {
	paused, changed := control.state()
	if !paused && !r.full() {
		return true
	}
	select {
	case <-r.nudge:
	case <-changed:
	case <-ctx.Done():
	}
	return false
}

// wakeReader interrupts a poll. The mutex is held.
func (r *sink) wakeReader() {
	if r.abort != nil {
		r.abort()
	}
	signal(r.nudge)
}

// steer does what the task has asked for by Rewind, Pause and Resume.
func (r *sink) steer() {
	seeks := map[string]map[int32]kgo.EpochOffset{}
	pause, resume := map[string][]int32{}, map[string][]int32{}
	paused := r.reader.Client().PauseFetchPartitions(nil) // the client keeps a pause beyond the end of an assignment
	var sought []*part
	r.mu.Lock()
	for tp, p := range r.parts {
		if p.seeking && !p.fresh {
			if seeks[tp.Topic] == nil {
				seeks[tp.Topic] = map[int32]kgo.EpochOffset{}
			}
			seeks[tp.Topic][tp.Partition] = kgo.EpochOffset{Epoch: -1, Offset: p.seek}
			sought = append(sought, p)
		}
		switch was := slices.Contains(paused[tp.Topic], tp.Partition); {
		case p.pause && !was:
			pause[tp.Topic] = append(pause[tp.Topic], tp.Partition)
		case was && !p.pause:
			resume[tp.Topic] = append(resume[tp.Topic], tp.Partition)
		}
	}
	r.mu.Unlock()
	if len(pause) > 0 {
		r.reader.Client().PauseFetchPartitions(pause)
	}
	if len(resume) > 0 {
		r.reader.Client().ResumeFetchPartitions(resume)
	}
	if len(sought) == 0 {
		return
	}
	r.reader.Client().MarkCommitOffsets(seeks) // without a mark, the client ignores a partition that it has neither polled nor an offset for
	r.reader.SetOffsets(seeks)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range sought {
		if p.seek == seeks[p.from.Topic][p.from.Partition].Offset { // and not once more since
			p.seeking = false
		}
		p.begins = p.seek
		r.reset(p)
	}
}

// notice handles an event in the life of a topic.
func (r *sink) notice(n live.Notice) {
	if n.Kind == live.Failing && unpack.OversizedOf(n.Topic, n.Partition, n.Err) != nil { // pass reports it
		return
	}
	r.Notify(n)
	if n.Kind != live.Replaced {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.parts {
		if _, read := p.window.Next(); read && p.from.Topic == n.Topic {
			p.gone = true
		}
	}
}

// dropped are the errors of a member that has lost its place in the group. The client gives up its partitions, and joins again.
var dropped = []*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch}

// troubles looks at the errors of a poll, and returns one that no time heals.
func (r *sink) troubles(errs []kgo.FetchError, parts polledParts) error {
	for _, e := range errs {
		if batch := unpack.OversizedOf(e.Topic, e.Partition, e.Err); batch != nil {
			if err := r.pass(batch, parts); err != nil {
				return err
			}
		} else if code, ofBroker := errors.AsType[*kerr.Error](e.Err); ofBroker && !code.Retriable && !slices.Contains(dropped, code) {
			if e.Topic == "" { // of the group
				return e.Err
			}
			return fmt.Errorf("reading %s-%d: %w", e.Topic, e.Partition, e.Err)
		} else {
			r.Health.fetch.noteFor(errors.New(live.Notice{Kind: live.Failing, Topic: e.Topic, Err: e.Err}.String()), stallRenewed)
		}
	}
	return nil
}

// pass skips a batch that the client does not unpack, or returns the error that fails the task. The offsets of the batch count as done when
// the dead-letter queue has a record about it.
func (r *sink) pass(batch *unpack.Oversized, parts polledParts) error {
	cause := &stageError{stageConsume, "org.apache.kafka.clients.consumer.KafkaConsumer", batch}
	tp := connect.TopicPartition{Topic: batch.Topic, Partition: batch.Partition}
	r.mu.Lock()
	p := r.stillAssigned(parts, tp)
	r.mu.Unlock()
	if p == nil {
		return nil
	}
	if err := r.tolerated(cause, func() []any { return []any{"batch", fmt.Sprintf("%s@%d", tp, batch.Offset)} }); err != nil {
		return err
	}
	r.Log.Error("a batch was left out, as errors.tolerance=all says", "topic", batch.Topic, "partition", batch.Partition, "offset", batch.Offset, "next", batch.NextOffset, "err", batch)
	last := batch.NextOffset - 1 // represents all records of the batch
	r.mu.Lock()
	if p.committed < 0 {
		p.committed = last
	}
	p.add(last, batch.Epoch)
	done := r.expectDeadLetter(p, last)
	r.mu.Unlock()
	unpack.Skip(r.reader.Client(), batch)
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
	size := weight.Of(r.Key.Value) + weight.Of(r.Value.Value)
	for i := range r.Headers {
		size += weight.Of(r.Headers[i].Value.Value)
	}
	return size
}

// partRecords are the records of one partition from one poll.
type partRecords struct {
	part    *part
	epoch   int
	topic   *connect.MarkTopic
	records []*kgo.Record
}

// polledParts are the assignments that the partitions of a poll had when it returned.
type polledParts map[connect.TopicPartition]*part

// partsOf returns the current assignments of a poll's partitions, also of those that have only an error.
func (r *sink) partsOf(fetches kgo.Fetches) polledParts {
	parts := polledParts{}
	r.mu.Lock()
	defer r.mu.Unlock()
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		tp := connect.TopicPartition{Topic: f.Topic, Partition: f.Partition}
		parts[tp] = r.parts[tp]
	})
	return parts
}

// stillAssigned returns a partition of a poll, or nil if it was revoked since. A new assignment reads from the committed offset, so
// the poll must not move it. The mutex is held.
func (r *sink) stillAssigned(parts polledParts, tp connect.TopicPartition) *part {
	if parts[tp] != r.parts[tp] {
		return nil
	}
	return parts[tp]
}

// register adds all records of a poll to the windows of their partitions. That precedes the first delivery, which can last
// through a rebalance.
func (r *sink) register(ctx context.Context, fetches kgo.Fetches, parts polledParts) (all []partRecords, err error) {
	ids := map[string]kadm.TopicID{}
	fetches.EachTopic(func(t kgo.FetchTopic) { ids[t.Topic] = t.TopicID })
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) == 0 || err != nil {
			return
		}
		name, unknown := r.originOf(ctx, origin{f.Topic, ids[f.Topic]})
		if unknown != nil {
			if ctx.Err() == nil {
				err = unknown
			}
			return
		}
		if _, seen := r.topics[f.Topic]; !seen && r.Topic != nil {
			if err = r.Topic(ctx, f.Topic); err != nil {
				return
			}
			r.topics[f.Topic] = struct{}{}
		}
		r.mu.Lock()
		p := r.stillAssigned(parts, connect.TopicPartition{Topic: f.Topic, Partition: f.Partition})
		if p == nil {
			r.mu.Unlock()
			return
		}
		same := p.topicID == ids[f.Topic] || p.topicID == [16]byte{} // it is zero until the first record
		if first := f.Records[0].Offset; first < p.read && same {
			r.mu.Unlock()
			r.inLoop(func() { r.startOver(p, first) })
			return
		}
		bytes := int64(0)
		if p.committed < 0 {
			p.committed = f.Records[0].Offset
		}
		for _, rec := range f.Records {
			p.add(rec.Offset, rec.LeaderEpoch)
			bytes += int64(len(rec.Key)+len(rec.Value)) + 200
		}
		p.fetched = append(p.fetched, fetched{f.Records, bytes})
		p.read, p.end, p.topicID = f.Records[len(f.Records)-1].Offset+1, f.HighWatermark, ids[f.Topic]
		r.bytes += bytes
		epoch := p.epoch
		r.measure()
		r.mu.Unlock()
		r.Stats.Read.Add(int64(len(f.Records)))
		all = append(all, partRecords{p, epoch, &connect.MarkTopic{Origin: name, ID: ids[f.Topic]}, f.Records})
	})
	return all, err
}

// convert makes batches for the task of what was read, and delivers them.
func (r *sink) convert(ctx context.Context, control *Control, fetches kgo.Fetches, parts polledParts) error {
	all, err := r.register(ctx, fetches, parts)
	if err != nil {
		return err
	}
	batch, size := make([]sinkRecord, 0, fetches.NumRecords()), 0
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
		for _, rec := range f.records {
			mark := connect.NewMark(&f.part.from, rec.Offset).WithTopic(f.topic)
			if !r.claim(rec) {
				r.skip(f, mark)
				continue
			}
			b.part, b.epoch, b.Mark, b.Partition = f.part, f.epoch, mark, &f.part.from.Partition
			keep := false
			weight, failed := r.decodeWithin(ctx, rec, &b.SinkRecord, drain)
			if failed == nil {
				keep, failed = r.transform(ctx, &b.Record)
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

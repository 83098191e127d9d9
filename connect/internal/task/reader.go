package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/live"
)

// read polls the client and prepares the next batch while the task is in Put. It alone polls, pauses and seeks.
func (r *sink) read(ctx context.Context, control *Control) error {
	for ctx.Err() == nil {
		r.steer()
		if !r.room(ctx, control) {
			continue
		}
		polling, cancel := context.WithCancel(ctx)
		r.mu.Lock()
		r.abort = cancel
		r.mu.Unlock()
		polled := r.reader.Poll(polling, cmp.Or(r.MaxPoll, 500))
		cancel()
		for _, n := range polled.Notices {
			r.notice(n)
		}
		if len(polled.Errors) == 0 && polled.Fetches.NumRecords() > 0 {
			r.Health.fetch.note(nil)
		}
		batch, err := r.convert(ctx, polled.Fetches)
		if err != nil {
			return err
		}
		for len(batch) > 0 {
			if paused, changed := control.state(); paused { // while it polled
				select {
				case <-changed:
				case <-ctx.Done():
					return nil
				}
				continue
			}
			select {
			case r.batches <- batch:
			case <-ctx.Done():
			}
			break
		}
		if err := r.troubles(polled.Errors); err != nil {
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
		if p.pause != p.paused {
			if p.paused = p.pause; p.pause {
				pause[tp.Topic] = append(pause[tp.Topic], tp.Partition)
			} else {
				resume[tp.Topic] = append(resume[tp.Topic], tp.Partition)
			}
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
	r.reader.SetOffsets(seeks)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range sought {
		if p.seek == seeks[p.from.Topic][p.from.Partition].Offset { // and not once more since
			p.seeking = false
		}
		r.reset(p)
	}
}

// notice handles an event in the life of a topic.
func (r *sink) notice(n live.Notice) {
	if n.Kind == live.Failing && client.OversizedOf(n.Topic, n.Partition, n.Err) != nil { // pass reports it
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

// troubles looks at the errors of a poll, and returns one that no time heals.
func (r *sink) troubles(errs []kgo.FetchError) error {
	for _, e := range errs {
		if batch := client.OversizedOf(e.Topic, e.Partition, e.Err); batch != nil {
			if err := r.pass(batch); err != nil {
				return err
			}
		} else if code, ofBroker := errors.AsType[*kerr.Error](e.Err); ofBroker && !code.Retriable {
			return fmt.Errorf("reading %s-%d: %w", e.Topic, e.Partition, e.Err)
		} else {
			r.Health.fetch.noteFor(errors.New(live.Notice{Kind: live.Failing, Topic: e.Topic, Err: e.Err}.String()), stallRenewed)
		}
	}
	return nil
}

// pass skips a batch that the client does not unpack, or returns the error that fails the task. The offsets of the batch count as done when
// the dead-letter queue has a record about it.
func (r *sink) pass(batch *client.Oversized) error {
	cause := &stageError{stageConsume, "org.apache.kafka.clients.consumer.KafkaConsumer", batch}
	tp := connect.TopicPartition{Topic: batch.Topic, Partition: batch.Partition}
	r.mu.Lock()
	p := r.parts[tp]
	r.mu.Unlock()
	if p == nil { // revoked since
		return nil
	}
	if err := r.tolerated(cause, func() []any { return []any{"batch", fmt.Sprintf("%s@%d", tp, batch.Offset)} }); err != nil {
		return err
	}
	r.Log.Error("a batch was left out, as errors.tolerance=all says", "topic", batch.Topic, "partition", batch.Partition, "offset", batch.Offset, "next", batch.NextOffset, "err", batch)
	last := connect.NewMark(&p.from, batch.NextOffset-1) // represents all records of the batch
	r.mu.Lock()
	if p.committed < 0 {
		p.committed = last.Offset()
	}
	p.window.Add(last.Offset())
	r.mu.Unlock()
	client.Skip(r.reader.Client(), batch)
	done := func(err error) {
		if err != nil {
			r.cancel(err)
			return
		}
		sinkHost{r}.Done(last)
	}
	if r.Errors.DeadLetters == nil {
		done(nil)
		return nil
	}
	queue := *r.Errors.DeadLetters
	queue.Headers = true // the record has nothing else
	queue.send(r.ctx, &r.Spec, &kgo.Record{Topic: batch.Topic, Partition: batch.Partition, Offset: batch.Offset}, cause, done)
	return nil
}

// convert makes the next batch for the task of what was read.
func (r *sink) convert(ctx context.Context, fetches kgo.Fetches) (batch []sinkRecord, err error) {
	batch = make([]sinkRecord, 0, fetches.NumRecords())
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
		p := r.parts[connect.TopicPartition{Topic: f.Topic, Partition: f.Partition}]
		if p == nil { // revoked since
			r.mu.Unlock()
			return
		}
		bytes := int64(0)
		if p.committed < 0 {
			p.committed = f.Records[0].Offset
		}
		for _, rec := range f.Records {
			p.window.Add(rec.Offset)
			bytes += int64(len(rec.Key)+len(rec.Value)) + 200
		}
		p.fetched = append(p.fetched, fetched{f.Records, bytes})
		p.end = f.HighWatermark
		r.bytes += bytes
		epoch := p.epoch
		r.measure()
		r.mu.Unlock()
		r.Stats.Read.Add(int64(len(f.Records)))
		topic := &connect.MarkTopic{Origin: name, ID: ids[f.Topic]}
		for _, rec := range f.Records {
			if !r.claim(rec) {
				sinkHost{r}.Done(connect.NewMark(&p.from, rec.Offset))
				continue
			}
			batch = append(batch, sinkRecord{part: p, epoch: epoch})
			b := &batch[len(batch)-1]
			b.Mark = connect.NewMark(&p.from, rec.Offset).WithTopic(topic)
			b.Partition = &p.from.Partition
			mark, keep := b.Mark, false
			failed := r.decode(ctx, rec, &b.SinkRecord)
			if failed == nil {
				keep, failed = r.transform(ctx, &b.Record)
			}
			if keep {
				b.Mark = mark // whatever a transform did
				continue
			}
			batch = batch[:len(batch)-1]
			if failed == nil {
				sinkHost{r}.Done(mark)
			} else if ctx.Err() != nil {
				return
			} else if err = r.reject(mark, failed); err != nil {
				return
			}
		}
	})
	return batch, err
}

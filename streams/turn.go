package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// due reports whether the worker should run a turn. That is so if a task has a record to process or to write, or a wall-clock timer that is due.
// It is also so if inputs have only advanced over transaction markers, because without a commit the group would seem to have lag.
func (w *worker) due(ctx context.Context) bool {
	now := time.Now()
	if now.Before(w.outage.retryAt) {
		return false
	}
	for _, t := range w.tasks {
		if slices.ContainsFunc(t.inputs, func(in *input) bool {
			awaited := t.enabled && len(in.leads) > 0 // downstream, such an input seems to have lag
			return (awaited || now.Sub(w.began) > time.Second) && in.uncommitted()
		}) {
			return true
		}
		if in := t.choose(w.config.Idle, time.Now, func(first *input) bool { return w.behind(ctx, t, first) }); in != nil {
			in.dirty = true // the turn may take nothing after all, and kgo blocks for half a second after a transaction without offsets
			return true
		}
		if t.timerDue(now) || t.unwritten() {
			return true
		}
	}
	return false
}

// turn runs one commit cycle: it processes the fetched records, and commits. No task is revoked meanwhile.
func (w *worker) turn(ctx context.Context) error {
	if err := w.commits.begin(); err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	w.began, w.taken, w.careful = time.Now(), 0, w.suspicious(time.Now())
	clear(w.efforts)
	failure := w.work(ctx)
	if failure == nil {
		failure = w.flush()
	}
	committed, err := w.commits.end(w.produce, failure == nil, w.offsets())
	if err != nil {
		err = fmt.Errorf("committing: %w", err)
	}
	if errors.Is(failure, ErrRetry) {
		w.outage.extend(w.app, failure)
		w.app.quota.Store(int64(max(w.taken/2, 1)))
	}
	if (errors.Is(failure, errIsolate) || errors.Is(failure, ErrRetry)) && w.config.Guarantee != AtLeastOnce {
		failure = nil // nothing was committed, so the worker goes back; without transactions that takes a restart
	}
	if err := errors.Join(failure, err); err != nil {
		return err
	}
	if committed {
		w.outage = outage{}
		if w.app.quota.Add(w.app.quota.Load()) > enough {
			w.app.quota.Store(0)
		}
	}
	if committed && w.careful {
		w.app.suspects.remove(w.efforts)
	}
	return w.conclude(committed)
}

// longTurn is how long a turn takes records. A transaction that outlasts its timeout is aborted, and so is each repetition of it.
const longTurn = time.Second

// work takes the records that are there, for up to longTurn, and runs the timers that are due.
func (w *worker) work(ctx context.Context) error {
	var late atomic.Bool // cheaper than a look at the clock for each record
	defer time.AfterFunc(longTurn, func() { late.Store(true) }).Stop()
	ids := slices.SortedFunc(maps.Keys(w.tasks), taskID.compare)
	if w.unfinished { // the tasks that had to wait go first
		next := slices.Index(ids, w.last) + 1
		ids = slices.Concat(ids[next:], ids[:next])
	}
	for _, id := range ids {
		t := w.tasks[id]
		opening := t.unwritten()
		for _, m := range t.early {
			t.env.emit(m)
		}
		t.early = nil
		w.efforts[id] = effort{opening: opening}
		if w.taken > 0 && late.Load() {
			continue
		}
		taken, err := w.take(ctx, t, &late)
		w.taken += int(taken)
		if err != nil {
			return err
		}
		w.app.counts.records.Add(taken)
		w.last, w.efforts[id] = id, effort{records: taken, opening: opening}
	}
	w.unfinished = late.Load()
	for _, id := range ids {
		if !w.careful && w.app.suspects.of(id).timers != 0 { // a timer that is due makes the next turn careful
			continue
		}
		t, e, now := w.tasks[id], w.efforts[id], time.Now()
		w.efforts[id] = effort{e.records, t.firing(now), e.opening}
		if err := t.punctuate(WallClock, now.UnixMilli()); err != nil {
			return err
		}
	}
	return nil
}

// take processes the records of a task until none is left or it is late, and returns their number.
func (w *worker) take(ctx context.Context, t *running, late *atomic.Bool) (taken int64, err error) {
	behind := func(first *input) bool { return w.behind(ctx, t, first) }
	quota := w.app.quota.Load()
	t.horizon = horizon()
	for in := t.choose(w.config.Idle, time.Now, behind); in != nil; in = t.choose(w.config.Idle, time.Now, behind) {
		t.reading = in
		if in.holds() {
			in.advanceClock(in.headTime())
			if in.order.full() {
				// Verdict: elsewhere: The producer, an upstream task or an operator has broken the order, the partitioning or the changelog.
				w.app.warn(in.topic, "streams: the buffer that sorts the records of a repartition topic by timestamp is full, so some "+
					"records may be processed out of timestamp order; look for a lagging upstream task",
					"topic", in.topic, "partition", in.partition)
			}
		}
		if err := t.step(in.message()); err != nil {
			if _, repeatable := errors.AsType[untouched](err); repeatable {
				t.outage.extend(w.app, err)
				break
			}
			return taken, err
		}
		in.pop()
		in.time, t.outage.failures = max(in.time, t.seen), 0
		taken++
		if len(in.records) <= in.low {
			w.resume(in)
		}
		if t.cacheSize > w.config.Cache {
			if err := t.flush(); err != nil {
				return taken, err
			}
		}
		if int64(w.taken)+taken == quota {
			late.Store(true)
		}
		if late.Load() || w.careful && taken == carefulTurn {
			break
		}
	}
	return taken, nil
}

func received(r *kgo.Record, topic string) message {
	m := message{topic: topic, partition: r.Partition, offset: r.Offset, key: r.Key, value: r.Value, time: r.Timestamp.UnixMilli()}
	for _, h := range r.Headers {
		if h.Key != stampHeader {
			m.headers = append(m.headers, Header{h.Key, h.Value})
		}
	}
	return m
}

// conclude keeps the state of what was committed with its place in the changelogs, or goes back to the last commit.
func (w *worker) conclude(committed bool) error {
	w.mu.Lock()
	written := w.written
	w.written, w.refused = map[string]map[int32]int64{}, nil
	w.mu.Unlock()
	if !committed {
		w.app.counts.aborts.Add(1)
		return w.goBack()
	}
	w.app.counts.commits.Add(1)
	for id, t := range w.tasks {
		w.app.reportDrops(t.Task)
		w.app.reportMisses(t.Task)
		for name := range t.stores {
			if next, ok := written[w.name(name+"-changelog", true)][id.partition]; ok {
				if err := w.savePosition(t.db, id, name+"-changelog", next); err != nil {
					return err
				}
			}
		}
		if err := t.db.Commit(); err != nil {
			return err
		}
		for _, in := range t.inputs {
			if in.dirty && in.order != nil {
				in.order.committed = slices.Clone(in.order.cuts)
			}
			in.dirty, in.committedClock = false, in.clock
			if in.position() > in.committed {
				in.committed, in.isNew = in.position(), false
				if in.node.internal {
					if w.done[in.topic] == nil {
						w.done[in.topic] = map[int32]int64{}
					}
					w.done[in.topic][in.partition] = in.committed
				}
			}
		}
	}
	if time.Since(w.purged) > 30*time.Second {
		w.purged = time.Now()
		w.purge(w.produce)
	}
	return nil
}

// goBack undoes a transaction that did not commit: state, queues and the place of the consumer.
func (w *worker) goBack() error {
	if w.config.Guarantee == AtLeastOnce {
		return errAgain // the changelogs have what does not count
	}
	// A slow commit lets the group rebalance. A task that was lost meanwhile may be back already, at the offsets of its last owner.
	w.mu.Lock() // until the offsets are set: the worker needs it to join the group again
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for topic, partitions := range w.inputs {
		for p, in := range partitions {
			in.records, in.extracted = nil, Null[int64]{}
			in.clock, in.leads = in.committedClock, w.newLeads(topic) // no watermark would ever reach the aborted results
			if in.order != nil {
				in.order = newReorder(in.order.committed)
			}
			w.resume(in)
			if in.next = in.committed; in.committed >= 0 && !w.lost[taskID{in.node.group, p}] {
				if offsets[topic] == nil {
					offsets[topic] = map[int32]kgo.EpochOffset{}
				}
				offsets[topic][p] = kgo.EpochOffset{Epoch: -1, Offset: in.committed}
			}
		}
	}
	w.client.SetOffsets(offsets)
	w.mu.Unlock()
	for id, t := range w.tasks {
		if err := t.db.Rollback(); err != nil {
			return err
		}
		if err := w.renew(id, t); err != nil {
			return err
		}
	}
	return nil
}

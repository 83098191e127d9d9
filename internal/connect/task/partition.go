package task

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/connect/track"
)

// sinkPartition is a partition that is assigned to a sink task. The mutex of the task protects it.
type sinkPartition struct {
	from    connect.TopicPartition // the marks of all its records point to this field
	lease   cursor.Lease           // of the records in window
	topicID cursor.TopicID         // of the records that were read last
	window  track.Window
	epoch   int               // incremented when the window is reset; the task gets no record of an earlier epoch
	resumed int64             // the first record that was read since the last check of the partitions; -1: none
	put     int64             // the last offset that an asynchronous task has taken and not reported in Put
	held    int64             // the last offset up to which all records are done or taken over, see SinkContext.Hold
	end     int64             // of the log, when it was last read
	leaders []cursor.Position // the first record of each leader epoch in window
	fetched []fetched
	begun   bool // checkStart has seen a record; the reader owns it
	// Either of these pauses the partition.
	pausedByTask, pausedByFinding bool
	// rejected has the offsets on their way to the dead-letter queue. A rewind keeps them, since it may not read those records again.
	rejected map[int64]bool
}

// partOf returns the partition of a mark, or nil if it was revoked or its topic was replaced. The mutex is held.
func (r *sink) partOf(m connect.Mark) *sinkPartition {
	if p := r.parts[m.TopicPartition()]; p != nil && !m.OfOtherTopic(p.topicID) {
		return p
	}
	return nil
}

// fetched has records that were fetched together. Their bytes count as in flight until the last one is done. The dead-letter queue gets the
// original records from here.
type fetched struct {
	records []*kgo.Record
	bytes   int64
}

func (f *fetched) last() int64 { return f.records[len(f.records)-1].Offset }

// add adds the next record to the window.
func (p *sinkPartition) add(offset int64, leaderEpoch int32) {
	p.window.Add(offset)
	if p.resumed < 0 {
		p.resumed = offset
	}
	if n := len(p.leaders); n == 0 || p.leaders[n-1].Epoch != leaderEpoch {
		p.leaders = append(p.leaders, cursor.Position{Epoch: leaderEpoch, Offset: offset})
	}
}

// position returns an offset of the window with the leader epoch of the record before it, or of the first record. With that epoch, the partition's
// next consumer can detect that the log has been truncated meanwhile (KIP-320).
func (p *sinkPartition) position(next int64) cursor.Position {
	after := sort.Search(len(p.leaders), func(i int) bool { return p.leaders[i].Offset >= next })
	return cursor.Position{Epoch: p.leaders[max(after-1, 0)].Epoch, Offset: next}
}

// wants reports whether a record should still be passed to the task: it is of the current epoch, and neither rejected nor done.
func (p *sinkPartition) wants(b *sinkRecord) bool {
	return b.epoch == p.epoch && !p.rejected[b.Mark.Offset()] && !p.window.IsDone(b.Mark.Offset())
}

// overtook reports whether the task has completed, as DoneThrough does, a record that the dead-letter queue does not have yet.
func (p *sinkPartition) overtook() bool {
	next, _ := p.window.Next()
	for offset := range p.rejected {
		if offset < next {
			return true
		}
	}
	return false
}

// record returns a record that is not done as it was read.
func (p *sinkPartition) record(offset int64) *kgo.Record {
	for i := range p.fetched {
		if f := &p.fetched[i]; f.last() >= offset {
			at := sort.Search(len(f.records), func(i int) bool { return f.records[i].Offset >= offset })
			if f.records[at].Offset == offset {
				return f.records[at]
			}
			return nil
		}
	}
	return nil
}

// free gives back the bytes of records that are done, and wakes those that wait for it. The mutex is held.
func (r *sink) free(p *sinkPartition) {
	next, _ := p.window.Next()
	if p.held >= next {
		// Without this: 1. the task holds a record, 2. a transform drops the following ones, whose bytes stop the reader, 3. the task
		// waits for more records for ever.
		p.held = p.window.LastDoneAfter(p.held)
		next = p.held + 1
	}
	was := r.bytes
	for len(p.fetched) > 0 && p.fetched[0].last() < next {
		r.bytes -= p.fetched[0].bytes
		p.fetched[0] = fetched{}
		p.fetched = p.fetched[1:]
	}
	if was > r.MaxBytes && r.bytes <= r.MaxBytes {
		signal(r.capacityFreed)
	}
	signal(r.finished)
	r.measure()
}

// measure updates what is shown of the task's lag. The mutex is held.
func (r *sink) measure() {
	lag, open, oldest := int64(0), 0, int64(0)
	for _, p := range r.parts {
		next, known := p.window.Next()
		if !known {
			continue
		}
		lag += max(p.end-next, 0)
		open += p.window.Open()
		if len(p.fetched) > 0 {
			if at := p.fetched[0].records[0].Timestamp.UnixMilli(); oldest == 0 || at < oldest {
				oldest = at
			}
		}
	}
	r.Stats.Lag.Store(lag)
	r.Stats.InFlight.Store(int64(open))
	r.Stats.Oldest.Store(oldest)
}

// reset forgets what was read of a partition. The mutex is held.
func (r *sink) reset(p *sinkPartition) {
	for _, f := range p.fetched {
		r.bytes -= f.bytes
	}
	p.fetched, p.leaders, p.window, p.put, p.held = nil, nil, track.Window{}, -1, -1
	p.epoch++
	r.unflushed = slices.DeleteFunc(r.unflushed, func(m connect.Mark) bool { return m.TopicPartition() == p.from })
	signal(r.capacityFreed)
}

func partitionsOf(all []cursor.Partition) []connect.TopicPartition {
	out := make([]connect.TopicPartition, len(all))
	for i, p := range all {
		out[i] = connect.TopicPartition(p)
	}
	return out
}

// assigned follows a rebalance that gave partitions to this task. It runs in the loop.
func (r *sink) assigned(added []cursor.Partition) {
	partitions := partitionsOf(added)
	if len(partitions) == 0 {
		return
	}
	r.mu.Lock()
	for _, tp := range partitions {
		r.parts[tp] = &sinkPartition{from: tp, put: -1, held: -1, resumed: -1}
	}
	r.mu.Unlock()
	r.applyPauses()
	r.Events.Add("partitions were assigned", "partitions", len(partitions))
	if a, ok := r.task.(connect.Assignee); ok {
		if err := r.retryForever(r.stop, "Assigned", func() error { return a.Assigned(r.ctx, partitions) }); err != nil && r.stop.Err() == nil {
			r.cancel(err)
		}
	}
}

// revoked follows a rebalance that takes partitions away. What the task has taken of them may still be stored and committed, unless they
// are lost. It runs in the loop.
func (r *sink) revoked(gone []cursor.Partition, lost bool) {
	partitions := partitionsOf(gone)
	if len(partitions) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), r.FlushTimeout) // also for a task that has failed: what is done is done
	defer cancel()
	var parts []*sinkPartition
	var holding []string
	r.mu.Lock()
	for _, tp := range partitions {
		if p := r.parts[tp]; p != nil {
			parts = append(parts, p)
			if next, known := p.window.Next(); known && p.held >= next {
				holding = append(holding, tp.Topic)
			}
		}
	}
	r.mu.Unlock()
	if !lost {
		r.consumer.Check(ctx, slices.Compact(holding)...) // the task stores held records now if no one can read them again
		if r.Class.Async && r.stopPhase < broken {
			r.settled(parts)
			// That wait may have outlasted ctx. The worker allows a task that stops only a moment more than FlushTimeout.
			limit := r.FlushTimeout
			if r.stop.Err() != nil {
				deadline, _ := ctx.Deadline()
				limit = max(time.Until(deadline), time.Second)
			}
			ctx, cancel = context.WithTimeout(context.WithoutCancel(r.ctx), limit)
			defer cancel()
		}
		// Rejected records get half of the time to reach the dead-letter queue, and the commit gets the rest.
		r.await(parts, min(r.FlushTimeout, r.RebalanceTimeout)/2, func(p *sinkPartition) bool { return len(p.rejected) > 0 })
		if err := r.commit(ctx); err != nil {
			r.cancel(err)
		}
	}
	if a, ok := r.task.(connect.Assignee); ok {
		if err := guard(func() error { return a.Revoked(ctx, partitions, lost) }); err != nil && r.stop.Err() == nil {
			r.cancel(err)
		}
	}
	r.Events.Add(map[bool]string{false: "partitions were revoked", true: "partitions were lost"}[lost], "partitions", len(partitions))
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range parts {
		r.reset(p)
		delete(r.parts, p.from)
	}
	r.measure()
}

// startOver follows a partition whose log has lost its end, as after an unclean election. Other records then come with known
// offsets, and the task would skip them. So a task that has records of it loses the partition, and gets it again. It runs in the loop.
func (r *sink) startOver(tp cursor.Partition) {
	read := false
	r.mu.Lock()
	if p := r.parts[connect.TopicPartition(tp)]; p != nil {
		_, read = p.window.Next()
	}
	r.mu.Unlock()
	if read {
		r.revoked([]cursor.Partition{tp}, true)
		r.consumer.Pause(tp, false)
		r.assigned([]cursor.Partition{tp})
	}
}

// settled waits until all that an asynchronous task has taken of these partitions is done.
func (r *sink) settled(parts []*sinkPartition) {
	r.await(parts, r.RebalanceTimeout, (*sinkPartition).storing)
}

// storing reports whether the task has taken a record that it neither holds nor has reported.
func (p *sinkPartition) storing() bool {
	return slices.ContainsFunc(p.fetched, func(f fetched) bool {
		return slices.ContainsFunc(f.records, func(r *kgo.Record) bool {
			return r.Offset > p.held && r.Offset <= p.put && !p.window.IsDone(r.Offset)
		})
	})
}

// await waits, up to a limit, while one of the partitions is busy. It holds the mutex when it calls busy.
func (r *sink) await(parts []*sinkPartition, limit time.Duration, busy func(*sinkPartition) bool) {
	ctx, cancel := context.WithTimeout(r.ctx, limit)
	defer cancel()
	for {
		r.mu.Lock()
		open := slices.ContainsFunc(parts, busy)
		r.mu.Unlock()
		if !open {
			return
		}
		select {
		case <-r.finished:
		case <-ctx.Done():
			r.Events.Add("a rebalance did not wait any longer for records that the task has taken; they come again")
			return
		}
	}
}

package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/track"
	"github.com/millrace-io/millrace/internal/client/live"
)

// part is a partition that a sink task has. The mutex of the task protects it.
type part struct {
	from      connect.TopicPartition // all marks point here
	topicID   [16]byte               // of the records that were read last
	window    track.Window
	read      int64             // the offset after the last record in window, or the committed one at which reading began; else 0
	begins    int64             // the offset at which reading begins, or has begun again; -1: not known
	resumed   int64             // the first record that was read since the last look of the lanes; -1: none
	put       int64             // the last offset that an asynchronous task has taken and not reported in Put
	held      int64             // the last offset that the task has taken over, see SinkContext.Hold
	committed int64             // -1: not known
	outdated  bool              // the committed offset is one of a log that has lost its end, so the same number is committed again
	leaders   []kgo.EpochOffset // the first record of each leader epoch in window
	fetched   []fetched
	rejected  map[int64]bool // on their way into the dead-letter queue; a rewind keeps them, since it may not read them again

	// A task that rewinds gets no record of before. epoch grows when the reader has followed.
	epoch   int
	seeking bool
	seek    int64
	gone    bool // its topic was replaced: its offsets must not be committed for the new one
	fresh   bool // the client has not begun to read it

	pause bool  // the task has asked for it
	end   int64 // of the log, when it was last read
}

// partOf returns the partition of a mark, or nil if it was revoked or its topic was replaced. The mutex is held.
func (r *sink) partOf(m connect.Mark) *part {
	if p := r.parts[m.TopicPartition()]; p != nil && !m.OfOtherTopic(p.topicID) {
		return p
	}
	return nil
}

// fetched are records that were read together. Their bytes count until the last is done, and the dead-letter queue takes them from here.
type fetched struct {
	records []*kgo.Record
	bytes   int64
}

func (f *fetched) last() int64 { return f.records[len(f.records)-1].Offset }

// add adds the next record to the window.
func (p *part) add(offset int64, leaderEpoch int32) {
	p.window.Add(offset)
	if p.resumed < 0 {
		p.resumed = offset
	}
	if n := len(p.leaders); n == 0 || p.leaders[n-1].Epoch != leaderEpoch {
		p.leaders = append(p.leaders, kgo.EpochOffset{Epoch: leaderEpoch, Offset: offset})
	}
}

// position returns an offset of the window with the leader epoch of the record before it, or of the first record.
// With that epoch the next owner's client finds out whether the log has lost its end meanwhile (KIP-320).
func (p *part) position(next int64) kgo.EpochOffset {
	after := sort.Search(len(p.leaders), func(i int) bool { return p.leaders[i].Offset >= next })
	return kgo.EpochOffset{Epoch: p.leaders[max(after-1, 0)].Epoch, Offset: next}
}

// wants reports whether a record is still for the task.
func (p *part) wants(b *sinkRecord) bool {
	return b.epoch == p.epoch && !p.seeking && !p.rejected[b.Mark.Offset()] && !p.window.IsDone(b.Mark.Offset())
}

// overtook reports whether the task has completed, as DoneThrough does, a record that the dead-letter queue does not have yet.
func (p *part) overtook() bool {
	next, _ := p.window.Next()
	for offset := range p.rejected {
		if offset < next {
			return true
		}
	}
	return false
}

// record returns a record that is not done as it was read.
func (p *part) record(offset int64) *kgo.Record {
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
func (r *sink) free(p *part) {
	next, _ := p.window.Next()
	next = max(next, p.held+1)
	was := r.bytes
	for len(p.fetched) > 0 && p.fetched[0].last() < next {
		r.bytes -= p.fetched[0].bytes
		p.fetched[0] = fetched{}
		p.fetched = p.fetched[1:]
	}
	if was > r.MaxBytes && r.bytes <= r.MaxBytes {
		signal(r.nudge)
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
func (r *sink) reset(p *part) {
	for _, f := range p.fetched {
		r.bytes -= f.bytes
	}
	p.fetched, p.leaders, p.window, p.read, p.put, p.held = nil, nil, track.Window{}, 0, -1, -1
	p.epoch++
	r.unflushed = slices.DeleteFunc(r.unflushed, func(m connect.Mark) bool { return m.TopicPartition() == p.from })
	signal(r.nudge)
}

func partitionsOf(m map[string][]int32) []connect.TopicPartition {
	var out []connect.TopicPartition
	for topic, partitions := range m {
		for _, p := range partitions {
			out = append(out, connect.TopicPartition{Topic: topic, Partition: p})
		}
	}
	sort.Slice(out, func(i, j int) bool {
		return out[i].Topic < out[j].Topic || out[i].Topic == out[j].Topic && out[i].Partition < out[j].Partition
	})
	return out
}

// assigned follows a rebalance that gave partitions to this task. It runs in the loop.
func (r *sink) assigned(added map[string][]int32) {
	partitions := partitionsOf(added)
	if len(partitions) == 0 {
		return
	}
	r.mu.Lock()
	for _, tp := range partitions {
		r.parts[tp] = &part{from: tp, put: -1, held: -1, committed: -1, begins: -1, resumed: -1, fresh: true}
	}
	r.wakeReader() // it ends the pauses of earlier assignments
	r.mu.Unlock()
	r.Events.Add("partitions were assigned", "partitions", len(partitions))
	if a, ok := r.task.(connect.Assignee); ok {
		if err := r.stubborn(r.stop, "Assigned", func() error { return a.Assigned(r.ctx, partitions) }); err != nil && r.stop.Err() == nil {
			r.cancel(err)
		}
	}
}

// adjust gives the client the offsets that the task asked for in Assigned, and notes the committed ones.
func (r *sink) adjust(ctx context.Context, at map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	r.rememberIDs(ctx, at)
	uncommitted, _ := r.reader.Client().OptValue(kgo.ConsumeStartOffset).(kgo.Offset) // auto.offset.reset, which may be a time
	if err := r.begin(ctx, at, uncommitted); err != nil {
		return nil, err
	}
	r.mu.Lock()
	for topic, partitions := range at {
		for n := range partitions {
			p := r.parts[connect.TopicPartition{Topic: topic, Partition: n}]
			if p == nil {
				continue
			}
			if p.fresh = false; p.seeking {
				partitions[n] = kgo.NewOffset().At(p.seek).WithEpoch(-1)
				p.seeking, p.begins = false, p.seek
			} else if offset := partitions[n].EpochOffset().Offset; offset >= 0 && partitions[n] != uncommitted {
				p.read, p.committed = offset, offset // the log may lose its end before the first record comes
				p.begins = offset
			} else if !skipsAhead(uncommitted) {
				p.begins = 0
			}
		}
	}
	r.mu.Unlock()
	r.resetBeyond(ctx, at, uncommitted)
	return at, nil
}

// Reset returns the options of a sink's client for auto.offset.reset. That setting says where a partition without a position begins.
// The client would follow it also when the records at a position were deleted before its first record of that partition. With latest
// or a duration, it would then leave out records that still exist. A rewind goes on at the start of the log.
func Reset(at kgo.Offset) []kgo.Opt {
	if !skipsAhead(at) {
		return []kgo.Opt{kgo.ConsumeResetOffset(at)}
	}
	return []kgo.Opt{kgo.ConsumeStartOffset(at), kgo.ConsumeResetOffset(kgo.RewindOffset(time.Minute))}
}

// skipsAhead reports whether auto.offset.reset is latest or a duration.
func skipsAhead(reset kgo.Offset) bool {
	return reset != kgo.NewOffset().AtStart() && reset != kgo.NoResetOffset().At(reset.EpochOffset().Offset)
}

// resetBeyond follows auto.offset.reset for offsets that were set beyond the end of the log; see Reset. An offset with a leader epoch
// is left to the client, which finds where the log has lost its end.
func (r *sink) resetBeyond(ctx context.Context, at live.Offsets, reset kgo.Offset) {
	if len(at) == 0 || !skipsAhead(reset) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	// Without an answer, such a partition is read again from its start.
	ends, _ := kadm.NewClient(r.reader.Client()).ListEndOffsets(ctx, slices.Collect(maps.Keys(at))...)
	ends.Each(func(end kadm.ListedOffset) {
		from, assigned := at[end.Topic][end.Partition]
		if set := from.EpochOffset(); assigned && end.Err == nil && set.Epoch < 0 && set.Offset > end.Offset {
			at[end.Topic][end.Partition] = reset
		}
	})
}

// revoked follows a rebalance that takes partitions away. What the task has taken of them may still be stored and committed, unless they
// are lost. It runs in the loop.
func (r *sink) revoked(gone map[string][]int32, lost bool) {
	partitions := partitionsOf(gone)
	if len(partitions) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), r.FlushTimeout) // also for a task that has failed: what is done is done
	defer cancel()
	var parts []*part
	r.mu.Lock()
	for _, tp := range partitions {
		if p := r.parts[tp]; p != nil {
			parts = append(parts, p)
		}
	}
	r.mu.Unlock()
	if !lost {
		r.findReplaced(ctx, parts)
		if r.Class.Async && !r.broken {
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
		r.await(parts, min(r.FlushTimeout, r.RebalanceTimeout)/2, func(p *part) bool { return len(p.rejected) > 0 })
		if err := r.commit(ctx, parts); err != nil {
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

// startOver follows a partition whose log has lost its end, as after an unclean election. Other records then come with
// known offsets, and the window and the task would skip them. So the task loses the partition and gets it again, at the first
// record that is new or not stored. It runs in the loop.
func (r *sink) startOver(p *part, from int64) {
	r.mu.Lock()
	owned, read, resume := r.parts[p.from] == p, p.read, from
	if next, known := p.window.Next(); known {
		resume = min(next, from)
	}
	r.mu.Unlock()
	if !owned {
		return
	}
	what := fmt.Sprintf("%s went back from offset %d to %d; if the brokers have lost records, new ones get their offsets",
		p.from, read, from)
	r.Events.Add(what)
	r.Log.Warn(what)
	at := map[*part]int64{p: resume}
	r.revoked(namesOf(at), true)
	r.regain(at)
}

func namesOf(parts map[*part]int64) map[string][]int32 {
	names := map[string][]int32{}
	for p := range parts {
		names[p.from.Topic] = append(names[p.from.Topic], p.from.Partition)
	}
	return names
}

// regain gives the task partitions at these offsets, which it has lost although the client still reads them. It runs in the loop.
func (r *sink) regain(at map[*part]int64) {
	r.assigned(namesOf(at))
	r.mu.Lock()
	defer r.mu.Unlock()
	for old, resume := range at {
		// The group may have an offset beyond resume. The next commit must take it back, even if no record is done by then.
		p := r.parts[old.from]
		p.committed, p.outdated, r.soon = old.committed, true, true
		if p.fresh = false; !p.seeking { // an offset that the task has asked for in Assigned counts
			p.seeking, p.seek = true, resume
		}
	}
	r.wakeReader()
}

// findReplaced asks whether the topics of held records still exist. A rebalance or a stop may come before the reader has noticed.
func (r *sink) findReplaced(ctx context.Context, parts []*part) {
	holding := map[string]bool{}
	r.mu.Lock()
	for _, p := range parts {
		if next, known := p.window.Next(); known && p.held >= next {
			holding[p.from.Topic] = true
		}
	}
	r.mu.Unlock()
	replaced, _ := r.reader.Outdated(ctx, slices.Collect(maps.Keys(holding))...) // the commit reports what is wrong with the cluster
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range parts {
		p.gone = p.gone || slices.Contains(replaced, p.from.Topic)
	}
}

// settled waits until all that an asynchronous task has taken of these partitions is done.
func (r *sink) settled(parts []*part) { r.await(parts, r.RebalanceTimeout, (*part).storing) }

// storing reports whether the task has taken a record that it neither holds nor has reported.
func (p *part) storing() bool {
	return slices.ContainsFunc(p.fetched, func(f fetched) bool {
		return slices.ContainsFunc(f.records, func(r *kgo.Record) bool {
			return r.Offset > p.held && r.Offset <= p.put && !p.window.IsDone(r.Offset)
		})
	})
}

// await waits, up to a limit, while one of the partitions is busy. It holds the mutex when it calls busy.
func (r *sink) await(parts []*part, limit time.Duration, busy func(*part) bool) {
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

// commitOffsets commits and returns the first error.
func commitOffsets(ctx context.Context, client *kgo.Client, offsets map[string]map[int32]kgo.EpochOffset) error {
	var first error
	client.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		if first = err; err != nil || resp == nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					first = errors.Join(first, err)
					return
				}
			}
		}
	})
	return first
}

package restproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/kafka"
)

// placeInterval is the least time between two attempts of a request to place partitions.
const placeInterval = 200 * time.Millisecond

// verifyInterval is the time between two checks of the ids of idle topics.
const verifyInterval = 5 * time.Second

// position is where an instance is in a partition. There is no second copy: the reader gets offsets from it and may not reset them,
// and commits are made of it.
//
//	gain, seek, an error of a fetch      place           steer
//	-------------------------------> open -----> placed -------> fetched; hand advances At
type position struct {
	live.Known
	id      kadm.TopicID // of the topic in which At is an offset; zero: not known
	owned   bool         // false during a rebalance, which may return the partition
	gained  bool         // the group's offset has not been looked up since
	sought  bool         // the client has chosen the position
	open    bool         // place has to decide or confirm At
	proven  bool         // since steer, the reader has returned records of the topic with that id
	failure error        // why it is still open

	stored  int64             // the group's offset, as the instance last read or wrote it; -1: none
	due     kgo.EpochOffset   // for the next automatic commit, or live.NoOffset
	stopped *unpack.Oversized // the next batch, if the reader does not unpack it
	revoked groups.Committer  // the member and generation that a rebalance took the partition from; zero again after place
}

// heldBy reports whether a member may commit the position. A revoked partition has no other owner before the next generation.
func (p *position) heldBy(as groups.Committer) bool { return !p.gained && (p.owned || p.revoked == as) }

// differ reports whether two ids are known, and belong to two topics.
func differ(a, b kadm.TopicID) bool { return a != b && a != kadm.TopicID{} && b != kadm.TopicID{} }

// gain adds partitions, and forgets the lost ones that are not among them. The caller holds i.mu.
func (i *instance) gain(partitions []spot) {
	for _, s := range partitions {
		if i.positions[s] == nil {
			i.positions[s] = &position{Known: live.Known{At: live.NoOffset}, stored: -1, due: live.NoOffset}
		}
		if p := i.positions[s]; !p.owned {
			p.owned, p.gained, p.open, p.failure, p.due = true, true, true, nil, live.NoOffset
		}
	}
	maps.DeleteFunc(i.positions, func(_ spot, p *position) bool { return !p.owned })
	i.interrupt()
}

// lose stops reading partitions. The caller holds i.mu.
func (i *instance) lose(partitions []spot, as groups.Committer) {
	for _, s := range partitions {
		if p := i.positions[s]; p != nil && p.owned {
			p.owned, p.revoked = false, as
			i.refetch(s.Topic)
		}
	}
}

// refetch drops what was fetched of a topic, and has steer begin it again at its positions. The caller holds i.mu.
func (i *instance) refetch(topic string) {
	if !i.moved[topic] {
		i.moved[topic] = true
		i.pending = slices.DeleteFunc(i.pending, func(r *kgo.Record) bool { return r.Topic == topic })
		i.interrupt()
	}
}

// seek has partitions go on elsewhere. The caller holds i.work.
func (i *instance) seek(ctx context.Context, to map[spot]int64) error {
	i.mu.Lock()
	for s := range to {
		if p := i.positions[s]; p == nil || !p.owned {
			i.mu.Unlock()
			return illegalState("No current assignment for partition %s-%d", s.Topic, s.Partition)
		}
	}
	for s, at := range to {
		i.positions[s] = &position{Known: live.Known{At: kgo.EpochOffset{Epoch: -1, Offset: at}}, owned: true, open: true, sought: true,
			stored: i.positions[s].stored, due: live.NoOffset}
		delete(i.readIn, s)
		i.refetch(s.Topic)
	}
	i.mu.Unlock()
	i.place(ctx) // the next request for records tries again
	return nil
}

// place decides the open positions. It returns an error if it could not ask the cluster.
func (i *instance) place(ctx context.Context) error {
	open := i.snapshot(func(p *position) bool { return p.open })
	if len(open) == 0 {
		return nil
	}
	decided := maps.Clone(open)
	err := i.decide(ctx, decided)
	began := false
	i.mu.Lock()
	for s, next := range decided {
		switch p := i.positions[s]; {
		case p == nil || *p != open[s]: // a seek, a commit or a rebalance came between
		case err != nil || next.failure != nil:
			p.failure = cmp.Or(err, next.failure)
		default:
			if differ(p.id, next.id) {
				i.stale[s.Topic] = true
			}
			*p, began = next, began || next.due != live.NoOffset
			i.refetch(s.Topic)
		}
	}
	i.mu.Unlock()
	if began {
		i.commitDue(ctx)
	}
	return err
}

// decide closes copies of open positions, or sets their failures.
func (i *instance) decide(ctx context.Context, open map[spot]position) error {
	// The ids come first. If a topic is replaced meanwhile, its offsets then have the old id, and the first fetch opens them again.
	topics, err := i.meet(ctx, topicsOf(open))
	if err != nil {
		return err
	}
	committed, err := i.inherited(ctx, open, topics)
	if err != nil {
		return err
	}
	known := make(map[kafka.TopicPartition]live.Known)
	for s, p := range open {
		now := topics[s.Topic]
		if now.Err == nil && s.Partition >= now.Partitions {
			now.Err = kerr.UnknownTopicOrPartition
		}
		if differ(p.id, now.ID) && now.Err == nil {
			i.warn(live.Notice{Kind: live.Replaced, Topic: s.Topic})
		}
		offset, found := committed.Lookup(s.Topic, s.Partition)
		if !found {
			offset.At = -1
		}
		p.learn(now.ID, offset.Offset, i.isNew(s, now))
		if p.failure = cmp.Or(now.Err, offset.Err); p.failure == nil {
			known[kafka.TopicPartition(s)] = p.Known
		}
		open[s] = p
	}
	for tp, to := range live.Place(ctx, i.reader.Client(), i.reset, known) {
		p := open[spot(tp)]
		if to.Deleted != nil {
			i.warn(*to.Deleted)
		}
		if to.At != p.At {
			p.Reached, p.due = true, live.NoOffset
			if i.auto && i.reset == kgo.NewOffset().AtEnd() {
				p.due = to.At // or the next owner would skip to a later end
			}
		}
		p.At, p.Refused, p.open, p.failure = to.At, false, false, to.Err
		open[spot(tp)] = p
	}
	return nil
}

// inherited returns the group's offsets in the gained partitions.
func (i *instance) inherited(ctx context.Context, open map[spot]position,
	topics map[string]live.Topic) (committed kadm.OffsetResponses, err error) {
	gained, ids := kadm.TopicsSet{}, live.IDs{}
	for s, p := range open {
		if now := topics[s.Topic]; p.gained && now.Err == nil {
			gained.Add(s.Topic, s.Partition)
			ids[s.Topic] = now.ID
		}
	}
	err = faults.Settled(ctx, func() (err error) {
		committed, err = groups.StableOffsets(ctx, i.proxy.client, i.group, gained, ids)
		return err
	})
	return committed, err
}

// learn takes the topic's id and the group's offset. That offset counts in a gained partition if another consumer has committed it.
func (p *position) learn(id kadm.TopicID, committed kadm.Offset, isNew bool) {
	p.New = isNew
	if differ(p.id, id) {
		p.Known, p.stored, p.due = live.Known{At: live.NoOffset, New: true}, -1, live.NoOffset
	}
	if p.gained && committed.At >= 0 && (committed.At != p.stored || p.At == live.NoOffset) {
		p.Known, p.stored = live.Known{At: kgo.EpochOffset{Epoch: committed.LeaderEpoch, Offset: committed.At}}, committed.At
	}
	p.id, p.gained, p.revoked = id, false, groups.Committer{}
}

// meet describes topics, and notes those that the instance finds for the first time.
func (i *instance) meet(ctx context.Context, names []string) (map[string]live.Topic, error) {
	topics, err := live.Describe(ctx, i.proxy.client, names...)
	i.mu.Lock()
	defer i.mu.Unlock()
	for name, now := range topics {
		if _, met := i.met[name]; !met && (now.Err == nil || errors.Is(now.Err, kerr.UnknownTopicOrPartition)) {
			i.met[name] = now
		}
	}
	return topics, err
}

// isNew reports whether a partition is read from its start because it was created after the instance first met its topic.
func (i *instance) isNew(s spot, now live.Topic) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	first, met := i.met[s.Topic]
	return met && (differ(first.ID, now.ID) || s.Partition >= first.Partitions && i.reset != kgo.NoResetOffset())
}

// steer places the open partitions, and moves the reader to the positions that have changed. The caller holds i.work.
func (i *instance) steer(ctx context.Context) {
	if began := time.Now(); !began.Before(i.placeAt) && len(i.snapshot(func(p *position) bool { return p.open })) > 0 {
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		i.place(limited) // the positions keep the error
		cancel()
		i.placeAt = time.Now().Add(max(placeInterval, time.Since(began))) // a slow leader leaves time for the other partitions
	}
	from, forget := i.moves()
	if len(forget) > 0 {
		i.reader.Renew(forget)
	}
	if len(from) > 0 {
		i.reader.Reassign(ctx, from)
	}
	if len(from) > 0 || !time.Now().Before(i.verifyAt) {
		i.verify(ctx)
		i.verifyAt = time.Now().Add(verifyInterval)
	}
}

// moves returns the positions in the moved topics, and those of these topics that the reader has to forget first.
func (i *instance) moves() (from, forget live.Offsets) {
	from, forget = live.Offsets{}, live.Offsets{}
	i.mu.Lock()
	defer i.mu.Unlock()
	for topic := range i.moved {
		from[topic] = make(map[int32]kgo.Offset)
	}
	for s, p := range i.positions {
		if !i.moved[s.Topic] {
			continue
		}
		p.stopped, p.proven = nil, false
		if p.owned && !p.open {
			from[s.Topic][s.Partition] = kgo.NewOffset().At(p.At.Offset).WithEpoch(p.At.Epoch)
		}
	}
	for topic, partitions := range from {
		if i.stale[topic] || len(partitions) == 0 {
			forget[topic] = map[int32]kgo.Offset{}
			delete(i.stale, topic)
		}
	}
	clear(i.moved)
	return from, forget
}

// verify opens the positions whose topic was replaced before the reader got there. If such an offset is the new topic's end, the reader
// returns neither records nor an error.
func (i *instance) verify(ctx context.Context) {
	unproven := i.snapshot(func(p *position) bool { return !p.open && !p.proven })
	topics, _ := live.Describe(ctx, i.proxy.client, topicsOf(unproven)...) // polls report what is wrong with the cluster
	i.mu.Lock()
	defer i.mu.Unlock()
	for s, p := range i.positions {
		p.open = p.open || differ(unproven[s].id, topics[s.Topic].ID)
	}
}

// fetching returns the position of a partition if the reader follows it, or nil. The caller holds i.mu.
func (i *instance) fetching(s spot) *position {
	if p := i.positions[s]; p != nil && p.owned && !p.open && !i.moved[s.Topic] {
		return p
	}
	return nil
}

// keep takes over the records of a poll, and opens the positions that the poll puts in doubt.
func (i *instance) keep(polled live.Polled) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, n := range polled.Notices {
		if n.Kind != live.Replaced { // decide reports that
			i.warn(n)
			continue
		}
		i.stale[n.Topic] = true
		for s, p := range i.positions {
			p.open = p.open || s.Topic == n.Topic
		}
	}
	for _, fetch := range polled.Fetches {
		for _, t := range fetch.Topics {
			for _, part := range t.Partitions {
				switch p := i.fetching(spot{t.Topic, part.Partition}); {
				case p == nil:
				case differ(p.id, t.TopicID):
					p.open, i.stale[t.Topic] = true, true
				default:
					i.pending, p.proven = append(i.pending, part.Records...), p.proven || len(part.Records) > 0
				}
			}
		}
	}
	for _, e := range polled.Errors {
		if errors.Is(e.Err, kerr.UnknownTopicID) {
			i.stale[e.Topic] = true
		}
		if p := i.fetching(spot{e.Topic, e.Partition}); p != nil {
			p.fail(e)
		}
	}
}

// fail takes the error of a fetch.
func (p *position) fail(e kgo.FetchError) {
	switch loss, truncated := errors.AsType[*kgo.ErrDataLoss](e.Err); {
	case truncated:
		p.At, p.due, p.open = kgo.EpochOffset{Epoch: -1, Offset: min(p.At.Offset, loss.ResetTo)}, live.NoOffset, true
	case errors.Is(e.Err, kerr.OffsetOutOfRange):
		p.Refused, p.open = true, true
	case errors.Is(e.Err, kerr.UnknownTopicID):
		p.open = true
	default:
		p.stopped = cmp.Or(unpack.OversizedOf(e.Topic, e.Partition, e.Err), p.stopped)
	}
}

// unplaced returns why partitions are open. needsSeek is the error of one that auto.offset.reset=none keeps open.
func (i *instance) unplaced() (failures []kgo.FetchError, needsSeek error) {
	for s, p := range i.snapshot(func(p *position) bool { return p.open }) {
		where := fmt.Sprintf("partition %s-%d, with auto.offset.reset=none; seek to go on.", s.Topic, s.Partition)
		switch {
		case errors.Is(p.failure, live.ErrNoOffset):
			return nil, errKafka.with("Undefined offset in %s", where)
		case errors.Is(p.failure, kerr.OffsetOutOfRange):
			return nil, errKafka.with("Offset out of range in %s", where)
		}
		failures = append(failures, kgo.FetchError{Topic: s.Topic, Partition: s.Partition, Err: p.failure})
	}
	return failures, nil
}

// snapshot returns copies of some of the assigned positions.
func (i *instance) snapshot(wanted func(*position) bool) map[spot]position {
	i.mu.Lock()
	defer i.mu.Unlock()
	some := make(map[spot]position)
	for s, p := range i.positions {
		if p.owned && wanted(p) {
			some[s] = *p
		}
	}
	return some
}

// partitions returns what is assigned, in order.
func (i *instance) partitions() []spot {
	return append([]spot{}, slices.SortedFunc(maps.Keys(i.snapshot(func(*position) bool { return true })), compareSpots)...)
}

func topicsOf[V any](partitions map[spot]V) []string {
	names := make(map[string]bool)
	for s := range partitions {
		names[s.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

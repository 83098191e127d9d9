package group

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// Offset is a group's committed offset in a partition.
type Offset struct {
	Offset      int64
	LeaderEpoch int32
	Metadata    string
	CommitMs    int64
	ExpireMs    int64 // -1: when the group's retention says so
	TopicID     kafka.TopicID
	TopicStamp  int64 // 0 if Kafka or an earlier release has stored it
	Linked      bool  // a link has copied it from another cluster
	// at is the offset of the commit's record. Of two commits, the later record wins, even if the earlier one was part of a transaction
	// that ended later.
	at int64
}

// packedOffset is an Offset in less memory: there may be a million of them, and few have metadata or a time of their own to expire.
type packedOffset struct {
	Offset, CommitMs, at int64
	stamp                int64
	TopicID              kafka.TopicID
	LeaderEpoch          int32
	linked               bool
	more                 *offsetExtras // nil: no metadata, and the group's retention
}

type offsetExtras struct {
	metadata string
	expireMs int64
}

func (o *Offset) keep() packedOffset {
	k := packedOffset{
		Offset: o.Offset, CommitMs: o.CommitMs, at: o.at, TopicID: o.TopicID, stamp: o.TopicStamp, LeaderEpoch: o.LeaderEpoch,
		linked: o.Linked,
	}
	if o.Metadata != "" || o.ExpireMs != -1 {
		k.more = &offsetExtras{o.Metadata, o.ExpireMs}
	}
	return k
}

func (k *packedOffset) offset() Offset {
	o := Offset{
		Offset: k.Offset, CommitMs: k.CommitMs, at: k.at, TopicID: k.TopicID, TopicStamp: k.stamp, LeaderEpoch: k.LeaderEpoch,
		Linked: k.linked, ExpireMs: -1,
	}
	if k.more != nil {
		o.Metadata, o.ExpireMs = k.more.metadata, k.more.expireMs
	}
	return o
}

// partitions, topics and groups are the nested maps of committed offsets.
type (
	partitions struct {
		coordinator.Sorted[int32, packedOffset]
	}
	topics struct {
		coordinator.Sorted[string, *partitions]
	}
)

// offsets are the committed offsets of a shard, and those of open transactions.
type offsets struct {
	journal *coordinator.Journal
	groups  coordinator.Map[string, *topics]
	open    coordinator.Map[int64, *pending] // by producer id
	// pendingIn counts, for a group's partition, the open transactions that have sent an offset of it.
	pendingIn coordinator.Map[groupPartition, int]
}

// groupPartition is a partition of a group.
type groupPartition struct {
	group, topic string
	partition    int32
}

// pending is what one transaction has sent: the last offset for each partition.
type pending struct {
	coordinator.Map[groupPartition, Offset]
	epoch int16 // of the producer
}

func newOffsets(j *coordinator.Journal) offsets {
	return offsets{
		journal: j, groups: coordinator.NewMap[string, *topics](j), open: coordinator.NewMap[int64, *pending](j),
		pendingIn: coordinator.NewMap[groupPartition, int](j),
	}
}

// put replays a commit. Within a transaction it waits for the end.
func (o *offsets) put(at int64, by coordinator.Producer, key *wire.OffsetCommitKey, v *wire.OffsetCommitValue) {
	where := groupPartition{key.Group, key.Topic, key.Partition}
	committed := Offset{
		Offset: v.Offset, LeaderEpoch: v.LeaderEpoch, Metadata: v.Metadata, CommitMs: v.CommitTimestamp,
		ExpireMs: v.ExpireTimestamp, TopicID: v.TopicID, TopicStamp: v.TopicStamp, Linked: v.Linked, at: at,
	}
	if by == coordinator.NoProducer {
		o.set(where, committed)
		return
	}
	p, _ := o.open.Get(by.ID)
	if p == nil || p.epoch != by.Epoch {
		next := &pending{coordinator.NewMap[groupPartition, Offset](o.journal), by.Epoch}
		if p != nil { // of an epoch that was given up; the marker that ends it ends both
			next.Map = p.Map
		}
		p = next
		o.open.Set(by.ID, p)
	}
	if _, sent := p.Get(where); !sent {
		n, _ := o.pendingIn.Get(where)
		o.pendingIn.Set(where, n+1)
	}
	p.Set(where, committed)
}

// end replays the end of a transaction.
func (o *offsets) end(producerID int64, commit bool) {
	p, _ := o.open.Get(producerID)
	if p == nil {
		return
	}
	for where, sent := range p.All() { // the order does not matter: each partition comes once
		o.settle(where)
		if now, ok := o.get(where); commit && (!ok || now.at < sent.at) {
			o.set(where, sent)
		}
	}
	o.open.Delete(producerID)
}

func (o *offsets) settle(where groupPartition) {
	if n, _ := o.pendingIn.Get(where); n > 1 {
		o.pendingIn.Set(where, n-1)
	} else {
		o.pendingIn.Delete(where)
	}
}

// unstable reports whether an open transaction has sent an offset for a partition.
func (o *offsets) unstable(where groupPartition) bool {
	_, open := o.pendingIn.Get(where)
	return open
}

// unstableGroup reports whether an open transaction has sent any offset of a group.
func (o *offsets) unstableGroup(group string) bool {
	for where := range o.pendingIn.Keys() {
		if where.group == group {
			return true
		}
	}
	return false
}

func (o *offsets) get(where groupPartition) (Offset, bool) {
	t, _ := o.groups.Get(where.group)
	if t == nil {
		return Offset{}, false
	}
	p, _ := t.Get(where.topic)
	if p == nil {
		return Offset{}, false
	}
	k, ok := p.Get(where.partition)
	return k.offset(), ok
}

func (o *offsets) set(where groupPartition, committed Offset) {
	t, _ := o.groups.Get(where.group)
	if t == nil {
		t = &topics{coordinator.NewSorted[string, *partitions](o.journal, cmp.Compare[string])}
		o.groups.Set(where.group, t)
	}
	p, _ := t.Get(where.topic)
	if p == nil {
		p = &partitions{coordinator.NewSorted[int32, packedOffset](o.journal, cmp.Compare[int32])}
		t.Set(where.topic, p)
	}
	p.Set(where.partition, committed.keep())
}

// remove replays a tombstone. It removes the committed offset, and those pending in open transactions.
func (o *offsets) remove(group, topic string, partition int32) {
	where := groupPartition{group, topic, partition}
	if o.unstable(where) {
		for _, p := range o.open.All() {
			if _, sent := p.Get(where); sent {
				p.Delete(where)
				o.settle(where)
			}
		}
	}
	t, _ := o.groups.Get(group)
	if t == nil {
		return
	}
	p, _ := t.Get(topic)
	if p == nil {
		return
	}
	p.Delete(partition)
	if p.Len() == 0 {
		t.Delete(topic)
	}
	if t.Len() == 0 {
		o.groups.Delete(group)
	}
}

// of lists what a group has committed, by topic and partition. It must not be changed meanwhile.
func (o *offsets) of(group string) iter.Seq2[groupPartition, Offset] {
	return func(yield func(groupPartition, Offset) bool) {
		t, _ := o.groups.Get(group)
		if t == nil {
			return
		}
		for topic, p := range t.All() {
			for partition, committed := range p.All() {
				if !yield(groupPartition{group, topic, partition}, committed.offset()) {
					return
				}
			}
		}
	}
}

// partitionsOf lists where a group has committed or an open transaction has sent an offset for it.
func (o *offsets) partitionsOf(group string) []groupPartition {
	all := map[groupPartition]bool{}
	for where := range o.of(group) {
		all[where] = true
	}
	for where := range o.pendingIn.Keys() {
		if where.group == group {
			all[where] = true
		}
	}
	return slices.SortedFunc(maps.Keys(all), compareGroupPartitions)
}

// all lists the committed and the pending offsets, in no order. Those that a group has committed in a topic follow each other.
func (o *offsets) all() iter.Seq2[groupPartition, Offset] {
	return func(yield func(groupPartition, Offset) bool) {
		for group := range o.groups.Keys() {
			for where, committed := range o.of(group) {
				if !yield(where, committed) {
					return
				}
			}
		}
		for _, p := range o.open.All() {
			for where, sent := range p.All() {
				if !yield(where, sent) {
					return
				}
			}
		}
	}
}

func compareGroupPartitions(a, b groupPartition) int {
	return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

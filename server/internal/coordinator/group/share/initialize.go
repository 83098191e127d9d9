package share

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
)

// stateRequest tracks a group's requests to the share coordinator, until all its states are initialized or some are deleted.
type stateRequest struct {
	at     time.Time // when the last request was sent
	failed bool      // the last answer was a refusal
	// subscribed are the partitions of topics that were new to the group. Without it: 1. the share coordinator refuses one of them,
	// 2. the group asks again, takes it for an added partition, and delivers all its old records.
	subscribed assign.Partitions
}

// Initialization is a request to the share coordinator to initialize share partitions. Its response must be passed to Initialized.
type Initialization struct {
	*wire.InitializeShareGroupStateRequest
	of  *stateRequest
	env *Env // of the coordinator that sent it
}

// partition identifies a share partition of the group.
type partition struct {
	topic kafka.TopicID
	index int32
}

// start is a start offset that an administrator has set, and the stamp of its topic.
type start struct{ offset, stamp int64 }

// altered returns the start offset that an administrator has set in this incarnation of the topic, if the share coordinator has yet to store it.
func (g *Group) altered(p partition) (offset int64, set bool) {
	s, set := g.env.altered[g.ID][p]
	if !set || g.env.Image().TopicByID(p.topic).CreatedAfter(s.stamp) {
		return kafka.NoOffset, false
	}
	return s.offset, true
}

// missing lists the partitions that must be initialized before they can be assigned, after one member's subscription has changed from
// before to after. It leaves out those for which a response is still awaited.
func (g *Group) missing(before, after []string, now time.Time) assign.Partitions {
	if slices.Equal(before, after) && g.complete == g.basis() {
		return nil
	}
	var awaited assign.Partitions
	if requested := g.env.pending[g.ID]; requested != nil {
		since := now.Sub(requested.at)
		if requested.failed && since < g.env.Timing(g.ID).HeartbeatInterval {
			return nil
		}
		if since < g.env.Config.InitializeRetry {
			awaited = g.states().initializing
		}
	}
	set := assign.Set{}
	for _, t := range rebalance.Existing(g.env.Image(), g.Topics.With(before, after)) {
		for p := range int32(len(t.Partitions)) {
			if !g.states().initialized.Has(t.ID, p) && !awaited.Has(t.ID, p) {
				set.Add(t.ID, p)
			}
		}
	}
	return set.Partitions()
}

// AddedPartitions returns the partitions of the group's topics that have no state, because no member has asked for one. The next member
// reads them from offset 0: see initialize.
func (g *Group) AddedPartitions() (added []kafka.TopicPartition) {
	if !g.Empty() || g.env.pending[g.ID] != nil {
		return nil
	}
	states := g.states()
	for _, known := range states.initialized {
		t := g.env.Image().TopicByID(known.Topic)
		if t == nil {
			continue
		}
		for p := range int32(len(t.Partitions)) {
			if !states.initialized.Has(t.ID, p) && !states.initializing.Has(t.ID, p) {
				added = append(added, kafka.TopicPartition{Topic: t.Name, Partition: p})
			}
		}
	}
	return added
}

func (g *Group) basis() basis { return basis{g.env.Image(), g.states(), g.Epoch, g.TargetEpoch} }

// initialize asks the share coordinator to begin a state for partitions. Unless an administrator has set the start offset or it is known
// (startOffset), the leader of the partition finds it by share.auto.offset.reset or the topic's start time. A partition that was added to
// a topic of the group starts at 0, because producers can write to it before a member fetches (KAFKA-20742).
func (g *Group) initialize(p assign.Partitions, starts startTimes, epoch int32, now time.Time) *Initialization {
	requested := g.env.pending[g.ID]
	if requested == nil {
		requested = &stateRequest{}
		g.env.pending[g.ID] = requested
	}
	requested.at = now
	r := &Initialization{&wire.InitializeShareGroupStateRequest{GroupID: g.ID}, requested, g.env}
	var newTopics assign.Partitions
	for _, t := range p {
		if g.states().initialized.Of(t.Topic) == nil && requested.subscribed.Of(t.Topic) == nil {
			newTopics = append(newTopics, t)
		}
	}
	requested.subscribed = requested.subscribed.Union(newTopics)
	ends := g.env.Image().ShareEnds(g.ID)
	for _, t := range p {
		topic := wire.InitializeShareGroupStateRequestTopics{TopicID: t.Topic}
		stamp := g.env.Image().TopicByID(t.Topic).IncarnationStamp()
		var startMs int64
		known := g.env.Image().TopicByID(t.Topic)
		if known != nil {
			startMs = starts[known.Name]
		}
		for _, n := range t.Partitions {
			offset, set := g.altered(partition{t.Topic, n})
			switch {
			case set:
			case startMs > 0:
				offset = g.startOffset(known, n, startMs, ends)
			case !requested.subscribed.Has(t.Topic, n):
				offset = 0
			}
			topic.Partitions = append(topic.Partitions, wire.InitializeShareGroupStateRequestPartitions{
				Partition: n, StateEpoch: epoch, StartOffset: offset, TopicStamp: stamp, StartTimestamp: startMs,
			})
		}
		r.Topics = append(r.Topics, topic)
	}
	return r
}

// Initialized takes the answer to a request of the group to initialize states. counts is false when the answer came too late: after
// states were deleted, or after a coordinator that has loaded the group since has asked again.
func (g *Group) Initialized(request *Initialization, response *wire.InitializeShareGroupStateResponse) (records []coordinator.Record, counts bool) {
	if now := g.env.pending[g.ID]; now != request.of && (now != nil || request.env == g.env) {
		return nil, false
	}
	image, before := g.env.Image(), g.states()
	requested, altered, ready := assign.Set{}, assign.Set{}, assign.Set{}
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			if image.TopicByID(t.TopicID).CreatedAfter(p.TopicStamp) {
				continue // the answer says nothing about the copy that has the id now
			}
			requested.Add(t.TopicID, p.Partition)
			if offset, set := g.altered(partition{t.TopicID, p.Partition}); set && offset == p.StartOffset {
				altered.Add(t.TopicID, p.Partition)
			}
		}
	}
	for _, t := range response.Results {
		for _, p := range t.Partitions {
			if p.ErrorCode == kafka.None {
				ready.Add(t.TopicID, p.Partition)
			}
		}
	}
	initialized := ready.Partitions().Intersect(requested.Partitions())
	refused := requested.Partitions().Minus(initialized)
	// The states of other partitions were deleted meanwhile. Those with an offset of an administrator count also when a later request
	// for them was refused.
	set := initialized.Intersect(altered.Partitions())
	initialized = initialized.Intersect(before.initializing).Union(set)
	g.forgetAltered(set.Has)
	next := before.withInitialized(initialized, refused, func(id kafka.TopicID) int {
		if t := image.TopicByID(id); t != nil {
			return len(t.Partitions)
		}
		return 0 // the share coordinator deletes the states of a deleted topic by itself
	})
	if refused.Len() > 0 {
		request.of.failed = true
	} else if next.initializing == nil { // no other answer is awaited
		delete(g.env.pending, g.ID)
	}
	if next.initializing.Equal(before.initializing) && next.initialized.Equal(before.initialized) &&
		slices.Equal(next.deleting, before.deleting) {
		return nil, true
	}
	return []coordinator.Record{g.statesRecord(next)}, true
}

func (g *Group) forgetAltered(which func(topic kafka.TopicID, index int32) bool) {
	maps.DeleteFunc(g.env.altered[g.ID], func(p partition, _ start) bool { return which(p.topic, p.index) })
}

// Alter returns the records that begin a change of the start offsets in some existing partitions, and the request that makes the share
// coordinator change them. Pass its answer to Initialized. The group must be empty.
func (g *Group) Alter(offsets map[kafka.TopicID]map[int32]int64, now time.Time) ([]coordinator.Record, *Initialization) {
	if g.env.altered[g.ID] == nil {
		g.env.altered[g.ID] = map[partition]start{}
	}
	set := assign.Set{}
	for topic, partitions := range offsets {
		for p, offset := range partitions {
			set.Add(topic, p)
			g.env.altered[g.ID][partition{topic, p}] = start{offset, g.env.Image().TopicByID(topic).IncarnationStamp()}
		}
	}
	p := set.Partitions()
	return []coordinator.Record{g.statesRecord(g.states().withInitializing(p))}, g.initialize(p, nil, g.Epoch, now)
}

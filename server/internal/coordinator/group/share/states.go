package share

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
)

// states are the partitions whose state the share coordinator has initialized for the group, is initializing, or is deleting.
// It is immutable: what changes it returns another.
//
// A partition may be both initialized and initializing: then its offset is being changed.
type states struct {
	initializing, initialized assign.Partitions
	// deleting are topics, in order, of which any partition may have a state that the group does not know of: the share coordinator
	// has not said that the states are deleted, or has not said that it initialized one.
	deleting []kafka.TopicID
	// names are the names of all these topics, which the records need after a topic was deleted.
	names map[kafka.TopicID]string
	// stamps are those of the initializing and initialized topics; 0 if Kafka or an earlier release has written the record.
	stamps map[kafka.TopicID]int64
	starts startTimes
	// recorded is set once the group has a record of its states, even an empty one. Its first subscription is then over.
	recorded bool
}

// states returns the stored states, without those of deleted topics whose id now belongs to a cluster link's copy. The group initializes
// the copy again.
func (g *Group) states() *states {
	image := g.env.Image()
	if g.checked.offset == image.Offset() && g.checked.states == g.stored {
		return g.stored
	}
	outlived := func(id kafka.TopicID) bool { return image.TopicByID(id).CreatedAfter(g.stored.stamps[id]) }
	if slices.ContainsFunc(g.stored.topics(), outlived) {
		return g.stored.drop(outlived)
	}
	g.checked.offset, g.checked.states = image.Offset(), g.stored
	return g.stored
}

// withInitializing returns the states when some partitions are to be initialized.
func (s *states) withInitializing(p assign.Partitions) *states {
	next := *s
	next.initializing = s.initializing.Union(p)
	return &next
}

// withInitialized returns the states when the share coordinator has initialized some partitions, and refused others. count says how
// many partitions a topic has.
func (s *states) withInitialized(ready, refused assign.Partitions, count func(kafka.TopicID) int) *states {
	next := *s
	next.initializing = s.initializing.Minus(ready).Minus(refused)
	next.initialized = s.initialized.Union(ready)
	next.deleting = without(merge(s.deleting, refused.Topics()), func(t kafka.TopicID) bool {
		return len(next.initialized.Of(t)) >= count(t)
	})
	return &next
}

// forget returns the states when those of some topics are to be deleted.
func (s *states) forget(topics []kafka.TopicID) *states {
	next := s.drop(func(t kafka.TopicID) bool { return slices.Contains(topics, t) })
	next.deleting = merge(s.deleting, topics)
	return next
}

// merge returns the topics of both lists, in order.
func merge(a, b []kafka.TopicID) []kafka.TopicID {
	all := slices.Concat(a, b)
	slices.SortFunc(all, kafka.TopicID.Compare)
	return slices.Compact(all)
}

// forgotten returns the states after the share coordinator has deleted those of some topics.
func (s *states) forgotten(topics []kafka.TopicID) *states {
	next := *s
	next.deleting = without(s.deleting, func(t kafka.TopicID) bool { return slices.Contains(topics, t) })
	return &next
}

// drop returns the states without deleted topics. The share coordinator deletes the states of those by itself.
func (s *states) drop(gone func(kafka.TopicID) bool) *states {
	rest := func(p assign.Partitions) assign.Partitions {
		return slices.DeleteFunc(slices.Clone(p), func(t assign.TopicPartitions) bool { return gone(t.Topic) })
	}
	next := *s
	next.initializing, next.initialized, next.deleting = rest(s.initializing), rest(s.initialized), without(s.deleting, gone)
	return &next
}

func without(topics []kafka.TopicID, gone func(kafka.TopicID) bool) []kafka.TopicID {
	return slices.DeleteFunc(slices.Clone(topics), gone)
}

// topics lists all topics of the states, each at least once.
func (s *states) topics() []kafka.TopicID {
	return slices.Concat(s.initializing.Topics(), s.initialized.Topics(), s.deleting)
}

// InitializedPartitions are the partitions that have a state.
func (g *Group) InitializedPartitions() assign.Partitions { return g.states().initialized }

// RequestVersion changes whenever the group asks the share coordinator for a state, and when the group is loaded.
type RequestVersion struct {
	group *Group
	times int
}

// RequestVersion returns how often states were asked for.
func (g *Group) RequestVersion() RequestVersion { return RequestVersion{g, g.requestCount} }

// DeleteStates is the records that begin the deletion of the states of topics, and the request to the share coordinator. Topics
// without a state are not in it; when none has one there are no records and no request. The group must be empty.
func (g *Group) DeleteStates(topics []kafka.TopicID) ([]coordinator.Record, *wire.DeleteShareGroupStateRequest) {
	return g.deleteStates(without(topics, func(t kafka.TopicID) bool {
		return g.states().initialized.Of(t) == nil && !slices.Contains(g.states().deleting, t)
	}))
}

// DeleteAllStates is DeleteStates for all topics, those that are being initialized too.
func (g *Group) DeleteAllStates() ([]coordinator.Record, *wire.DeleteShareGroupStateRequest) {
	return g.deleteStates(merge(g.states().topics(), nil))
}

// deleteStates deletes the states of topics. An answer to a request to initialize one of them that comes later does not count. A
// deletion that was begun before is repeated for all partitions of the topic, since some of them may have failed.
func (g *Group) deleteStates(topics []kafka.TopicID) ([]coordinator.Record, *wire.DeleteShareGroupStateRequest) {
	request, stored := &wire.DeleteShareGroupStateRequest{GroupID: g.ID}, g.states().initialized.Union(g.states().initializing)
	var deleted []kafka.TopicID
	for _, id := range topics {
		partitions := stored.Of(id)
		if t := g.env.Image().TopicByID(id); t != nil && slices.Contains(g.states().deleting, id) {
			partitions = nil
			for p := range int32(len(t.Partitions)) {
				partitions = append(partitions, p)
			}
		}
		if partitions == nil {
			continue
		}
		topic := wire.DeleteShareGroupStateRequestTopics{TopicID: id}
		for _, p := range partitions {
			topic.Partitions = append(topic.Partitions, wire.DeleteShareGroupStateRequestPartitions{Partition: p})
		}
		request.Topics, deleted = append(request.Topics, topic), append(deleted, id)
	}
	if deleted == nil {
		return nil, nil
	}
	delete(g.env.pending, g.ID) // an answer that is on its way does not count any more
	g.forgetAltered(func(topic kafka.TopicID, _ int32) bool { return slices.Contains(deleted, topic) })
	return []coordinator.Record{g.statesRecord(g.states().forget(deleted))}, request
}

// StatesDeleted is the records that say that the share coordinator has deleted the states of topics.
func (g *Group) StatesDeleted(topics []kafka.TopicID) []coordinator.Record {
	next := g.states().forgotten(topics)
	if len(next.deleting) == len(g.states().deleting) {
		return nil
	}
	return []coordinator.Record{g.statesRecord(next)}
}

// Tidy returns the record that removes the states of deleted topics and stamps the others, or nil if that changes nothing.
func (g *Group) Tidy(now time.Time) []coordinator.Record {
	image := g.env.Image()
	gone := func(id kafka.TopicID) bool { return image.TopicByID(id) == nil }
	outdated := func(id kafka.TopicID) bool {
		stamp, stamped := g.stored.stamps[id]
		return gone(id) || stamped && stamp == 0 || image.TopicByID(id).CreatedAfter(stamp)
	}
	if !slices.ContainsFunc(g.stored.topics(), outdated) {
		return nil
	}
	next := g.states().drop(gone)
	next.starts = g.startsAfterDeletions(now)
	return []coordinator.Record{g.statesRecord(next)}
}

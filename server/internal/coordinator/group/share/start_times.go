package share

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// startTimes are the times, in milliseconds, at which a group starts in topics that it has yet to initialize, by their names. In any other
// topic, and if share.auto.offset.reset is set, that setting decides. A topic has an entry in two cases:
//
//   - It is in the group's first subscription. The group starts at the time of its first configuration, so its producers may be deployed
//     before its workers. A later topic gets no such entry, since others may have done its jobs.
//   - The group has read a topic of that name, which was deleted. It starts at the time of the deletion. Offset 0 would repeat all jobs
//     of a topic that is restored from a backup.
//
// Like the states that have it, the map is immutable.
type startTimes map[string]int64

const (
	// deletionDelay is how long before the coordinator notices a deletion the topic may have been created again.
	deletionDelay = time.Second
	// deletedFor is how long a group remembers a deleted topic that does not return.
	deletedFor = 30 * 24 * time.Hour
)

// with returns the times with one for more topics.
func (t startTimes) with(topics []string, ms int64) startTimes {
	next := startTimes{}
	for _, name := range topics {
		next[name] = ms
	}
	maps.Copy(next, t)
	return next
}

// firstSubscription returns the states with the start times of a group's first topics, or nil if it has had states before or has no such time.
func (g *Group) firstSubscription(topics []string) *states {
	if g.stored.recorded || len(topics) == 0 {
		return nil
	}
	ms := g.env.Image().ShareConfiguredMs(g.ID)
	if ms == 0 {
		return nil
	}
	return &states{starts: startTimes{}.with(topics, ms)}
}

// startsAfterDeletions returns the start times with those of the group's topics that were deleted.
func (g *Group) startsAfterDeletions(now time.Time) startTimes {
	image := g.env.Image()
	var deleted []string
	for _, id := range g.stored.initialized.Topics() {
		if image.TopicByID(id) == nil {
			deleted = append(deleted, g.stored.names[id])
		}
	}
	next := g.stored.starts.with(deleted, now.Add(-deletionDelay).UnixMilli())
	maps.DeleteFunc(next, func(name string, ms int64) bool {
		return image.Topic(name) == nil && !g.Subscribed(name) && now.Sub(time.UnixMilli(ms)) > deletedFor
	})
	return next
}

// storedStarts returns the start times for a record, without those of the topics whose partitions are all initialized.
func (g *Group) storedStarts(s *states) (all []wire.ShareGroupStatePartitionMetadataValueStartTimes) {
	for _, name := range slices.Sorted(maps.Keys(s.starts)) {
		if t := g.env.Image().Topic(name); t == nil || len(s.initialized.Of(t.ID)) < len(t.Partitions) {
			all = append(all, wire.ShareGroupStatePartitionMetadataValueStartTimes{TopicName: name, Timestamp: s.starts[name]})
		}
	}
	return all
}

package share

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// startTimes are the times, in milliseconds, from which on a group gets the records of topics that it has yet to initialize, by their names.
// In any other topic, and if share.auto.offset.reset is set, that setting decides. A topic has an entry in three cases:
//
//   - It is in the first subscription of a configured group. The time is that of the first configuration, so the group's producers may be
//     deployed before its workers. A later topic gets no such entry, since others may have done its jobs.
//   - It is in the first subscription of another group, and does not exist yet. The time is that of the subscription.
//   - The group has read a topic of that name, which was deleted. The time is that of the deletion.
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
func (g *Group) firstSubscription(topics []string, now time.Time) *states {
	if g.stored.recorded {
		return nil
	}
	image := g.env.Image()
	ms := image.ShareConfiguredMs(g.ID)
	if ms == 0 {
		ms = now.UnixMilli()
		topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return image.Topic(name) != nil })
	}
	if len(topics) == 0 {
		return nil
	}
	return &states{starts: startTimes{}.with(topics, ms)}
}

// startOffset returns where a partition ended at its topic's start time. ends are those of the group's first configuration, or nil.
// The result is NoOffset if the partition's leader must decide, because share.auto.offset.reset is set or the end is unknown.
func (g *Group) startOffset(t *metadata.Topic, n int32, startMs int64, ends metadata.ShareEnds) int64 {
	image, p := g.env.Image(), t.Partition(n)
	configured := startMs == image.ShareConfiguredMs(g.ID)
	switch {
	case image.Config(kafka.ResourceGroup, g.ID)[metadata.ShareReset] != "", configured && ends == nil, p == nil:
		return kafka.NoOffset
	case configured && int(n) < len(ends[t.ID]) && !t.CreatedAfter(startMs):
		return ends[t.ID][n]
	case p.Link != metadata.LinkNone || p.LinkCopy() != (metadata.LinkCopy{}):
		return kafka.NoOffset // a link or a restore has copied records that were written earlier, and whose jobs may be finished
	}
	return 0 // the partition was created later
}

// hasUsedEnds reports whether the metadata still has end offsets for the group, although it has initialized all topics that they are for.
func (g *Group) hasUsedEnds() bool {
	image := g.env.Image()
	if !g.stored.recorded || !image.HasShareEnds(g.ID) {
		return false
	}
	for name := range g.stored.starts {
		if image.Topic(name) != nil {
			return false
		}
	}
	return true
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

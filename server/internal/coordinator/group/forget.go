package group

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Deleting a topic deletes the offsets that were committed for it and its state in share groups, but not those of a newer topic with
// the same name. The deletion waits while the log takes no records. If a coordinator ends first, the next one finds the remaining
// offsets by their topic id, so that no consumer starts the new topic at its position in the old one.

// suspects are topics, by name, that may have committed offsets to be deleted. The ids are those of deleted topics of that
// name.
type suspects map[string]map[kafka.TopicID]bool

func (s suspects) name(topic string) map[kafka.TopicID]bool {
	if s[topic] == nil {
		s[topic] = map[kafka.TopicID]bool{}
	}
	return s[topic]
}

func (s suspects) deleted(topics []*metadata.Topic) {
	for _, t := range topics {
		s.name(t.Name)[t.ID] = true
	}
}

// topicsChanged notes topics that were deleted and names that were given to new ones. A timer does the rest, because a timer
// is tried again when its records cannot be stored.
func (s *Shard) topicsChanged(gone []*metadata.Topic, born []string, now time.Time) {
	s.suspects.deleted(gone)
	for _, name := range born {
		s.suspects.name(name)
	}
	s.timers.Set(coordinator.Timer{Kind: timerForget}, now)
}

// suspectAll suspects every topic that has offsets here: it may have been deleted while this partition had no coordinator.
func (s *Shard) suspectAll(now time.Time) {
	for _, topics := range s.offsets.groups.All() {
		for name := range topics.Keys() {
			s.suspects.name(name)
		}
	}
	for where := range s.offsets.pendingIn.Keys() {
		s.suspects.name(where.topic)
	}
	if len(s.suspects) > 0 {
		s.timers.Set(coordinator.Timer{Kind: timerForget}, now)
	}
}

// awaitsTombstone reports whether a commit must wait for forget, which would delete it. forget cannot separate the offsets of the
// present topic from those of a deleted one if these have no id, or if a link has copied the topic back with its id.
func (s *Shard) awaitsTombstone(where place, present kafka.TopicID) bool {
	gone := s.suspects[where.topic]
	return gone[present] || len(gone) > 0 && s.offsets.holds(where, kafka.TopicID{})
}

// forget deletes the offsets of topics that are gone.
func (s *Shard) forget() coordinator.Result {
	suspects, image := s.suspects, s.c.image.Load()
	s.suspects = map[string]map[kafka.TopicID]bool{}
	removed, undo := s.removed.Take()
	res := coordinator.Result{Split: true, Undo: func() { // others may have come since
		undo()
		for name, gone := range suspects {
			maps.Copy(s.suspects.name(name), gone)
		}
	}}
	here := make(map[string]kafka.TopicID, len(suspects))
	for name := range suspects {
		if t := image.Topic(name); t != nil {
			here[name] = t.ID
		}
	}
	for _, where := range s.offsets.find(suspects, func(name string, of kafka.TopicID) bool {
		gone := suspects[name]
		switch {
		case gone[of]:
			return true
		case of == kafka.TopicID{}: // what older versions have stored has no id
			return len(gone) > 0
		}
		return here[name] != of
	}) {
		if id, there := here[where.topic]; there && !suspects[where.topic][id] && s.offsets.holds(where, id) {
			continue // a tombstone would delete the new topic's offset too; the old one is superseded, and never fetched
		}
		res.Records = append(res.Records, where.tombstone())
	}
	res.Records = append(res.Records, s.forgetStates(removed)...)
	return res
}

// forgetStates is the records of share groups that have read topics which are gone.
func (s *Shard) forgetStates(removed map[kafka.TopicID]bool) []coordinator.Record {
	found := map[string][]coordinator.Record{}
	for id, g := range s.groups.All() {
		if g, ok := g.(*share.Group); ok {
			if records := g.TopicsGone(removed); records != nil {
				found[id] = records
			}
		}
	}
	var records []coordinator.Record
	for _, id := range slices.Sorted(maps.Keys(found)) {
		records = append(records, found[id]...)
	}
	return records
}

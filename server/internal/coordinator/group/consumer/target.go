package consumer

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// topics lists, by id, the existing topics that the group reads once its member old has become m. Either may be nil. matches returns
// the topics of a regular expression.
func (g *Group) topics(old, m *Member, matches func(regex string) []string) []*metadata.Topic {
	none := &Member{}
	before, after := cmp.Or(old, none), cmp.Or(m, none)
	return rebalance.Existing(g.env.Image(), func(yield func(string) bool) {
		for name := range g.Topics.With(before.Topics, after.Topics) {
			if !yield(name) {
				return
			}
		}
		regexes := []string{after.Regex}
		for regex, n := range g.readers.All() {
			if n > 1 || before.Regex != regex {
				regexes = append(regexes, regex)
			}
		}
		for _, regex := range regexes {
			for _, name := range matches(regex) {
				if !yield(name) {
					return
				}
			}
		}
	})
}

// topicsOf lists, by id, the existing topics that some members read.
func (g *Group) topicsOf(members []*Member) []*metadata.Topic {
	return rebalance.Existing(g.env.Image(), func(yield func(string) bool) {
		for _, m := range members {
			for _, name := range slices.Concat(m.Topics, g.matches(m.Regex)) {
				if !yield(name) {
					return
				}
			}
		}
	})
}

// readsSame reports whether the group reads the same when old has become m; either may be nil.
func (g *Group) readsSame(old, m *Member) bool {
	none := &Member{}
	before, after := cmp.Or(old, none), cmp.Or(m, none)
	if before.sameSubscription(after) {
		return true
	}
	if !g.Topics.Same(before.Topics, after.Topics) {
		return false
	}
	if before.Regex == after.Regex {
		return true
	}
	left, _ := g.readers.Get(before.Regex)
	found, _ := g.readers.Get(after.Regex)
	return (before.Regex == "" || left > 1) && (after.Regex == "" || found > 0)
}

// hashWith is the hash of the topics that the group reads when old has become m; either may be nil. It is recomputed only when the
// subscriptions or the image have changed.
func (g *Group) hashWith(old, m *Member) int64 {
	same := g.readsSame(old, m)
	if same && g.KnowsHash() {
		return g.Hash
	}
	return g.HashOf(g.topics(old, m, g.matches), same) // what else it may read may never come to be
}

// hashWithout is the hash of the topics that the group reads without some of its members.
func (g *Group) hashWithout(gone []*Member) int64 {
	if len(gone) == 1 {
		return g.hashWith(gone[0], nil)
	}
	rest := slices.DeleteFunc(g.sortedMembers(), func(m *Member) bool { return slices.Contains(gone, m) })
	return rebalance.HashOf(g.env.Image(), g.topicsOf(rest))
}

// assignor is the one that most members ask for, or the default if no member asks. A tie goes to the one listed first in
// group.consumer.assignors. Kafka changes between tied assignors with every heartbeat of those members, and reassigns the group each
// time.
func (g *Group) assignor(members []*Member) assign.Assignor {
	votes := map[string]int{}
	for _, m := range members {
		if m.Assignor != nil {
			votes[*m.Assignor]++
		}
	}
	best := g.env.Config.Assignors[0]
	greatest := 0
	for _, a := range g.env.Config.Assignors {
		if votes[a.Name()] > greatest {
			best, greatest = a, votes[a.Name()]
		}
	}
	return best
}

// retarget makes a new target for members and the topics that they read, and returns the records of what changed.
func (g *Group) retarget(members []*Member, topics []*metadata.Topic, epoch int32, now time.Time) (records []coordinator.Record, target map[string]assign.Partitions) {
	image := g.env.Image()
	spec, byRegex := &assign.Spec{}, map[string][]kafka.TopicID{}
	located := slices.ContainsFunc(members, func(m *Member) bool { return m.Rack != nil })
	for _, t := range topics {
		topic := assign.Topic{ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions))}
		if located {
			for _, p := range t.Partitions {
				topic.Racks = append(topic.Racks, rebalance.AppendRacks(nil, image, p))
			}
		}
		spec.Topics = append(spec.Topics, topic)
	}
	for _, m := range members {
		one := assign.Member{ID: m.ID}
		if m.Instance != nil {
			one.Instance = *m.Instance
		}
		if m.Rack != nil {
			one.Rack = *m.Rack
		}
		one.Topics = g.topicIDs(image, m, byRegex)
		one.Target, _ = g.Target.Get(m.ID)
		spec.Members = append(spec.Members, one)
	}
	assignor := g.assignor(members)
	target = assignor.Assign(spec)
	g.env.Note(g.ID, history.Event{Kind: history.Assigned, At: now, Epoch: epoch, Members: int32(len(members)), By: assignor.Name()})
	for _, m := range members {
		if old, had := g.Target.Get(m.ID); !had || !old.Equal(target[m.ID]) {
			records = append(records, g.targetRecord(m.ID, target[m.ID]))
		}
	}
	return append(records, g.targetEpochRecord(epoch, now.UnixMilli())), target
}

// topicIDs lists the topics that a member reads, in the order of their ids. byRegex keeps what it found for regular
// expressions: many members read the same.
func (g *Group) topicIDs(image *metadata.Image, m *Member, byRegex map[string][]kafka.TopicID) []kafka.TopicID {
	find := func(names []string) (ids []kafka.TopicID) {
		for _, name := range names {
			if t := image.Topic(name); t != nil {
				ids = append(ids, t.ID)
			}
		}
		slices.SortFunc(ids, kafka.TopicID.Compare)
		return ids
	}
	named := find(m.Topics)
	if m.Regex == "" {
		return named
	}
	matched, found := byRegex[m.Regex]
	if !found {
		matched = find(g.matches(m.Regex))
		byRegex[m.Regex] = matched
	}
	if len(named) == 0 {
		return matched
	}
	both := slices.Concat(named, matched)
	slices.SortFunc(both, kafka.TopicID.Compare)
	return slices.Compact(both)
}

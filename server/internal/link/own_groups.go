package link

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

// A share group that has members in both clusters at once may be two applications, each of which must get all records. If it has also advanced
// here, the link records a mark for the group in the link's settings, and does not advance the group's start offsets even while its members here
// are stopped. A mark ends when the group is deleted here, or the topic is promoted: a queue that has failed over and back must follow its source
// again.

// ranInBoth is the note of a marked group. Package links recognizes its first clause and adds the remedy, which a promotion changes.
const ranInBoth = "it has run in both clusters at once, so it is not moved forward here"

// givenStarts has the start offsets that the link has set for one share group. They are not stored, so a new runner knows none.
type givenStarts map[copiedPartition]int64

// copiedPartition is a partition during one copyPeriod.
type copiedPartition struct {
	kafka.TopicPartition
	period string
}

// keepStartsOf prepares r.starts for the groups of a round, and forgets all others.
func (r *runner) keepStartsOf(groups []*sourceGroup) {
	kept := make(map[string]givenStarts, len(groups))
	for _, g := range groups {
		if kept[g.id] = r.starts[g.id]; kept[g.id] == nil {
			kept[g.id] = make(givenStarts)
		}
	}
	r.starts = kept
}

// remember notes the start offsets that were set for a group without members, and those that were the source's already.
func (given givenStarts) remember(s *step, theirs, ours, set []offset) {
	there := make(map[kafka.TopicPartition]int64, len(theirs))
	for _, o := range theirs {
		there[o.TopicPartition] = o.at
	}
	equal := slices.DeleteFunc(slices.Clone(ours), func(o offset) bool {
		at, has := there[o.TopicPartition]
		return !has || at != o.at
	})
	for _, o := range slices.Concat(equal, set) {
		given[copiedPartition{o.TopicPartition, s.copyPeriod(o.Topic)}] = o.at
	}
}

// advanced returns the topics in which a group starts later than the link has set, or at an offset that the link has not set. After
// `link back`, the first offset that it sees counts as given: the group has reached it while the topic was not a copy.
func (given givenStarts) advanced(s *step, ours []offset) map[string]bool {
	topics := make(map[string]bool)
	for _, o := range ours {
		p := copiedPartition{o.TopicPartition, s.copyPeriod(o.Topic)}
		switch at, known := given[p]; {
		case !known && p.period != firstPeriod:
			given[p] = o.at
		case !known, o.at > at:
			topics[o.Topic] = true
		}
	}
	return topics
}

// ownGroupMark returns the setting that marks a group in a copy.
func (s *step) ownGroupMark(group, topic string) (key, value string) {
	return linkproto.OwnGroupKey + s.image.Topic(topic).ID.String() + "." + group, s.copyPeriod(topic)
}

// firstPeriod is the copyPeriod of a topic that was created as a copy.
const firstPeriod = "0"

// copyPeriod changes with each `link back`.
func (s *step) copyPeriod(topic string) string {
	return cmp.Or(s.image.Config(kafka.ResourceTopic, topic)[kafka.TopicLinkSince], firstPeriod)
}

// ownPartitions returns the start offsets that a group has here in the partitions in which it is marked.
func (s *step) ownPartitions(group string, ours []offset) map[kafka.TopicPartition]int64 {
	own := make(map[kafka.TopicPartition]int64)
	for _, o := range ours {
		if s.image.LinkOf(o.Topic) != s.link {
			continue
		}
		if key, value := s.ownGroupMark(group, o.Topic); s.image.Link(s.link)[key] == value {
			own[o.TopicPartition] = o.at
		}
	}
	return own
}

// ownGroupMarks returns the marks of a group that must change. "" deletes one. members says that it has members here.
func (s *step) ownGroupMarks(g *sourceGroup, ours []offset, members bool, advanced map[string]bool) map[string]string {
	changes := make(map[string]string)
	for _, topic := range g.topics() {
		key, value := s.ownGroupMark(g.id, topic)
		stored := s.image.Link(s.link)[key]
		switch begun := slices.ContainsFunc(ours, func(o offset) bool { return o.Topic == topic }); {
		case !begun && stored != "":
			changes[key] = ""
		case advanced[topic] && members && g.state != "Empty" && g.state != "Dead" && stored != value:
			changes[key] = value
		}
	}
	return changes
}

// expiredMarks returns the deletions of the marks whose topics have been promoted or deleted.
func (s *step) expiredMarks() map[string]string {
	changes := make(map[string]string)
	for key := range s.image.Link(s.link) {
		rest, is := strings.CutPrefix(key, linkproto.OwnGroupKey)
		if !is {
			continue
		}
		text, _, _ := strings.Cut(rest, ".")
		id, _ := kafka.ParseUUID(text)
		if t := s.image.TopicByID(id); t == nil || s.image.LinkOf(t.Name) != s.link {
			changes[key] = ""
		}
	}
	return changes
}

package link

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

// A group of one name in both clusters may be one application that will move here, or two that each need all records. A link decides that for
// each copy by the descent of the group's offsets. Clients that continue from the link's offsets are the source's application. The group is a
// separate one if it has offsets here before the link has given it any, or if it advances here while it has members in both clusters.
//
// The link marks a separate group in its settings, and never moves that group forward. A standby still moves it back, which skips nothing. A mark
// ends when the group is deleted here, or the topic is promoted: an application that has failed over and back must follow its source again.

// notMoved is the note of a marked group. Package links recognizes its first clause and adds the remedy, which a promotion changes.
const notMoved = "it has run in both clusters at once, or has begun here on its own, so it is not moved forward here"

// descent is what a runner has seen of the groups in each copy. It is not stored. A new runner takes the groups without a mark for the source's.
type descent map[copyPeriod]*copyGroups

// copyPeriod is a topic during one period in which it is a copy. Each `link back` begins another.
type copyPeriod struct {
	id    kafka.TopicID
	since string
}

// firstPeriod is copyPeriod.since of a topic that was created as a copy.
const firstPeriod = "0"

func (s *step) periodOf(topic string) copyPeriod {
	return copyPeriod{s.image.Topic(topic).ID, cmp.Or(s.image.Config(kafka.ResourceTopic, topic)[kafka.TopicLinkSince], firstPeriod)}
}

// copyGroups has the groups that have had offsets in one topic at the source.
type copyGroups struct {
	listed bool // a round has seen all of them, so any other is new at the source
	groups map[string]*followed
}

// followed is a group in one copy.
type followed struct {
	seen time.Time // when the source has last had it
	// isNew says that the link has given it no offset, so any that it has here is its own.
	isNew bool
	// members says that it had members here when the link last tried to move it.
	members bool
	// given has, by partition, the offset that the link has set or first found here. A later one is the work of this cluster's clients.
	given map[int32]int64
}

// forgetAfter is how long a group is remembered after the source has dropped it. Its offsets here have expired by then, by default.
const forgetAfter = 8 * 24 * time.Hour

// observe notes the groups of a round. complete says that the source has listed all groups.
func (d descent) observe(s *step, groups []*sourceGroup, complete bool, now time.Time) {
	for period := range d {
		if t := s.image.TopicByID(period.id); t == nil || s.image.LinkOf(t.Name) != s.link || s.periodOf(t.Name) != period {
			delete(d, period)
		}
	}
	copies := make(map[string]*copyGroups)
	for topic := range s.source.topics {
		if !s.takesOffsets(topic) {
			continue
		}
		period := s.periodOf(topic)
		if d[period] == nil {
			d[period] = &copyGroups{groups: make(map[string]*followed)}
		}
		copies[topic] = d[period]
	}
	for _, g := range groups {
		complete = complete && g.code == kafka.None
		for _, topic := range g.topics() {
			c := copies[topic]
			if c == nil {
				continue
			}
			if c.groups[g.id] == nil {
				// After a failback or a drill, a group has offsets from the time when the topic was writable. Those give way.
				c.groups[g.id] = &followed{isNew: c.listed && s.periodOf(topic).since == firstPeriod, given: make(map[int32]int64)}
			}
			c.groups[g.id].seen = now
		}
	}
	for _, c := range copies {
		c.listed = c.listed || complete
		for id, f := range c.groups {
			if now.Sub(f.seen) > forgetAfter {
				delete(c.groups, id)
			}
		}
	}
}

// lineage is one group's state in each copy that it reads at the source. Only the goroutine that moves the group uses it.
type lineage struct {
	s      *step
	group  *sourceGroup
	topics map[string]*followed
}

// of returns the lineage of a group that observe has seen, and that has only offsets in copies.
func (d descent) of(s *step, g *sourceGroup) lineage {
	l := lineage{s, g, make(map[string]*followed)}
	for _, topic := range g.topics() {
		l.topics[topic] = d[s.periodOf(topic)].groups[g.id]
	}
	return l
}

// mark returns the setting that marks the group in a copy.
func (l lineage) mark(topic string) (key, value string) {
	period := l.s.periodOf(topic)
	return linkproto.OwnGroupKey + period.id.String() + "." + l.group.id, period.since
}

func (l lineage) runsInBoth(f *followed) bool {
	return f.members && l.group.state != "Empty" && l.group.state != "Dead"
}

// needsOurs reports whether decide needs the group's offsets in this cluster. Without them, the group is the source's application.
func (l lineage) needsOurs() bool {
	for topic, f := range l.topics {
		if key, _ := l.mark(topic); f.isNew || l.runsInBoth(f) || l.s.image.Link(l.s.link)[key] != "" {
			return true
		}
	}
	return false
}

// decide returns the topics in which the group is a separate application, and the marks that must change. "" deletes one.
func (l lineage) decide(ours []offset) (separate map[string]bool, marks map[string]string) {
	begun, advanced := make(map[string]bool), make(map[string]bool)
	for _, o := range ours {
		f := l.topics[o.Topic]
		if f == nil {
			continue
		}
		at, known := f.given[o.Partition]
		if !known {
			f.given[o.Partition] = o.at
		}
		begun[o.Topic], advanced[o.Topic] = true, advanced[o.Topic] || known && o.at > at
	}
	separate, marks = make(map[string]bool), make(map[string]string)
	for topic, f := range l.topics {
		key, value := l.mark(topic)
		stored := l.s.image.Link(l.s.link)[key]
		switch {
		case !begun[topic] && stored != "":
			marks[key] = ""
		case !begun[topic]:
		case stored == value:
			separate[topic] = true
		case f.isNew, advanced[topic] && l.runsInBoth(f):
			separate[topic], marks[key] = true, value
		}
	}
	return separate, marks
}

// separateTopics is decide, and stores the marks.
func (r *runner) separateTopics(ctx context.Context, l lineage, ours []offset) map[string]bool {
	separate, marks := l.decide(ours)
	_ = r.storeSettings(ctx, marks) // the next round comes to the same result
	return separate
}

// moved notes the outcome of an attempt to move the group: it has members here, or it has these offsets now, as far as they are known.
func (l lineage) moved(separate map[string]bool, members bool, set []offset) {
	for _, f := range l.topics {
		f.members = members
	}
	if members {
		return
	}
	for _, o := range l.group.offsets {
		f := l.topics[o.Topic]
		f.isNew = f.isNew && (o.at < 0 || separate[o.Topic])
		delete(f.given, o.Partition)
	}
	for _, o := range set {
		if f := l.topics[o.Topic]; f != nil {
			f.given[o.Partition] = o.at
		}
	}
}

// movesForward returns a function that reports whether an offset would move a separate group forward, or start it in a further partition.
func movesForward(separate map[string]bool, ours []offset) func(offset) bool {
	here := make(map[kafka.TopicPartition]int64, len(ours))
	for _, o := range ours {
		here[o.TopicPartition] = o.at
	}
	return func(o offset) bool {
		at, has := here[o.TopicPartition]
		return separate[o.Topic] && (!has || o.at > at)
	}
}

// keepSeparate returns the offsets of a consumer group that the link may commit, and how many it holds back. It puts the group's own offset in
// the place of each of those, because a standby deletes the offsets that a commit leaves out.
func (r *runner) keepSeparate(ctx context.Context, l lineage, due []offset) (allowed []offset, separate map[string]bool, held int32, _ error) {
	// Only a standby and a failback replace what a client has committed, and the group coordinator knows who has committed an offset.
	replaces := linkproto.IsStandby(l.s.image.Link(l.s.link)) ||
		slices.ContainsFunc(l.group.topics(), func(topic string) bool { return l.s.periodOf(topic).since != firstPeriod })
	if !replaces || !l.needsOurs() {
		return due, nil, 0, nil
	}
	fetched, err := r.m.o.Cluster.Offsets(ctx, l.group.id)
	if code := kafka.CodeOf(err); code == kafka.GroupIDNotFound || code == kafka.GroupAuthorizationFailed {
		return due, nil, 0, nil
	}
	if err != nil {
		return nil, nil, 0, err
	}
	var ours []offset
	for _, t := range fetched.Topics {
		topic := l.s.image.Topic(t.Name)
		if t.Name == "" {
			topic = l.s.image.TopicByID(t.TopicID)
		}
		for _, p := range t.Partitions {
			if topic != nil && p.ErrorCode == kafka.None && p.CommittedOffset >= 0 {
				ours = append(ours, offset{kafka.TopicPartition{Topic: topic.Name, Partition: p.PartitionIndex}, p.CommittedOffset,
					p.CommittedLeaderEpoch, deref(p.Metadata), kafka.None})
			}
		}
	}
	separate = r.separateTopics(ctx, l, ours)
	forward := movesForward(separate, ours)
	for _, o := range due {
		if !forward(o) {
			allowed = append(allowed, o)
			continue
		}
		held++
		if i := slices.IndexFunc(ours, func(own offset) bool { return own.TopicPartition == o.TopicPartition }); i >= 0 {
			allowed = append(allowed, ours[i])
		}
	}
	return allowed, separate, held, nil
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

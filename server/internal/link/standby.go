package link

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The two clusters of a standby pair each have a link to the other. Which of them is active follows from where the topics that they
// share accept writes, so it changes with a promotion and with `link back`. linkproto.ActiveKey decides only if they share none.

// role is the part that this cluster has in a link.
type role int

const (
	migrating role = iota // the link is not in standby mode
	passive               // no shared topic accepts writes here, so the source decides
	active                // the link has no copies, and must change nothing here
	divided               // some shared topics are copies and others are not, so neither side decides the ACLs and quotas
)

// role returns this cluster's role in the link. It needs a survey of all topics of the link.
func (s *step) role() role {
	if !linkproto.IsStandby(s.image.Link(s.link)) {
		return migrating
	}
	return s.standbyRole(s.wasActive())
}

func (s *step) standbyRole(wasActive bool) role {
	writable := s.anyTopic(s.writableHere)
	switch hasCopies := s.hasCopies(); {
	case hasCopies && writable:
		return divided
	case !hasCopies && (writable || wasActive):
		return active
	}
	return passive
}

// wasActive also counts promoted topics. Without that: 1. the source is lost, so no round stores linkproto.ActiveKey after the promotion,
// 2. the source returns empty, 3. the clusters share no topic, and this one follows the empty one.
func (s *step) wasActive() bool {
	for key := range s.image.Link(s.link) {
		if topic, left := strings.CutPrefix(key, kafka.LinkLeft); left && s.image.Topic(topic) != nil && s.image.Promoted(s.link, topic) {
			return true
		}
	}
	return s.markedActive()
}

func (s *step) markedActive() bool { return config.IsTrue(s.image.Link(s.link)[linkproto.ActiveKey]) }

func (s *step) hasCopies() bool {
	for range s.image.LinkedTopics(s.link) {
		return true
	}
	return false
}

// roleSettings returns the change of linkproto.ActiveKey, if one is due. "" deletes the setting.
func (s *step) roleSettings() map[string]string {
	switch isActive := s.role() == active; {
	case isActive == s.markedActive():
		return nil
	case isActive:
		return map[string]string{linkproto.ActiveKey: "true"}
	}
	return map[string]string{linkproto.ActiveKey: ""}
}

func (s *step) anyTopic(is func(*sourceTopic) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.source.topics)), is)
}

// writableHere reports whether a topic of the source is the same topic as one that is not a copy here.
func (s *step) writableHere(theirs *sourceTopic) bool {
	ours := s.image.Topic(theirs.name)
	if ours == nil || s.image.LinkOf(ours.Name) != "" {
		return false
	}
	return s.same(theirs, ours) && (!theirs.id.IsZero() || s.image.Promoted(s.link, ours.Name))
}

// skips reports whether the link does not try to copy a topic of the source. The note says what is wrong with that, if anything.
func (s *step) skips(theirs *sourceTopic, r role) (skipped bool, note string) {
	_, left := s.image.Link(s.link)[kafka.LinkLeft+theirs.name]
	copiedThere := theirs.settings[kafka.TopicLink] != ""
	switch {
	case s.image.LinkOf(theirs.name) == s.link:
		return false, ""
	case r == migrating:
		return left, ""
	case copyrules.OfCanary(theirs.name):
		return true, ""
	case s.writableHere(theirs) && !copiedThere && theirs.settingsCode == kafka.None:
		return true, linkproto.Writable + " and in the other cluster; run `millrace link back` in the one that is to be the standby"
	case r == active:
		return true, ""
	case s.writableHere(theirs):
		return true, linkproto.Writable + " while other topics are copies, so ACLs and quotas are not synchronized; fail over all topics together"
	case left && !s.image.Promoted(s.link, theirs.name): // a user has excluded it
		return true, ""
	case copiedThere && s.image.Topic(theirs.name) == nil && s.anyTopic(s.isAhead): // it must not stop the cancellation of a swap
		return true, ""
	case copiedThere && s.image.Topic(theirs.name) == nil: // it may be the copy of a topic that was deleted here
		return true, "not copied: it is itself a copy in the other cluster; promote or delete it there"
	}
	return false, ""
}

// unappliedRules returns an error that names the rules in which a standby still differs from its source after a round.
func unappliedRules(image *metadata.Image, rules *wire.CreateAclsRequestLink) error {
	var names []string
	for _, c := range image.RuleDifferences(rules) {
		if c.Apply {
			names = append(names, c.String())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("these ACLs or quotas differ from the source's, and the change is invalid here or would give access that neither "+
		"cluster gives; make it with `millrace acl` or `millrace quota`: %s", kafka.SomeOf(names))
}

// Obstacle returns the first thing in a report that a failover would lose, or "".
func (r *Report) Obstacle() string {
	for _, t := range r.Topics {
		if t.Note != "" {
			return fmt.Sprintf("topic %s: %s", t.Name, t.Note)
		}
	}
	if len(r.Unready) > 0 {
		return r.Unready[0]
	}
	for _, g := range r.Groups { // last, because a user can accept them
		if g.Pending > 0 && !linkproto.OffsetsAdvance(g.Note) || linkproto.LacksGroupConfigs(g.Note) {
			return fmt.Sprintf("group %s: %s", g.GroupID, g.Note)
		}
	}
	return ""
}

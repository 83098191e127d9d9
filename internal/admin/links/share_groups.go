package links

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// shareProtocol is the protocol type with which ListGroups reports a share group.
const shareProtocol = "share"

// localShares returns the topics in which the source's share groups, and those named in ours, have start offsets here. A group whose offsets
// cannot be read counts as one without.
func (l *Link) localShares(ctx context.Context, source *sourceView, ours []string) map[linkproto.ShareOffsets]bool {
	byName := map[string]*groups.Group{}
	for _, name := range ours {
		byName[name] = &groups.Group{Name: name, Type: groups.Share}
	}
	for _, note := range source.Notes {
		if s, ok := linkproto.ParseShareOffsets(note); ok {
			byName[s.Group] = &groups.Group{Name: s.Group, Type: groups.Share}
		}
	}
	if len(byName) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	groups.FetchOffsets(ctx, l.client, slices.Collect(maps.Values(byName))...)
	started := map[linkproto.ShareOffsets]bool{}
	for name, g := range byName {
		for tp, o := range g.Offsets {
			if o.At != nil {
				started[linkproto.ShareOffsets{Group: name, Topic: tp.Topic}] = true
			}
		}
	}
	return started
}

// checkShareGroup refuses a promotion if the link does not copy a share group's offsets. By default, the group would start at the end of the
// log here, and skip its unfinished records.
func checkShareGroup(all *findings, s linkproto.ShareOffsets, e *evidence) {
	text := fmt.Sprintf("the share group %q reads %q at the source, and the link does not copy its offsets and settings", s.Group, s.Topic)
	switch {
	case e.copiesOffsets(s.Group, s.Topic): // checkRound names what is pending
	case e.localShares[s]:
		all.note("", "%s; it continues at the offsets that it has here", text)
	case e.IgnoreGroups:
		all.note("", "%s", text)
	default:
		all.refuse("", "%s, so it can skip its unfinished records here; add it with `millrace link alter LINK --groups`, "+
			"or leave it behind with --ignore-groups", text)
	}
}

// copiesOffsets reports whether the round has dealt with the offsets of a group in a topic. Brokers of 0.9.0 copy no share group.
func (e *evidence) copiesOffsets(group, topic string) bool {
	return e.round != nil && slices.ContainsFunc(e.round.CopiedGroups, func(g wire.DescribeConfigsResponseCopiedGroups) bool {
		return g.GroupID == group && slices.Contains(g.Topics, topic)
	})
}

// checkGroupConfigs refuses a group that may lack its settings: it could get other records, or lose its dead-letter topic.
func checkGroupConfigs(all *findings, g wire.DescribeConfigsResponseCopiedGroups, c Choice) {
	text := fmt.Sprintf("the group %s: %s", g.GroupID, g.Note)
	switch {
	case strings.Contains(g.Note, linkproto.GroupConfigsUnknown):
		c.IgnoreUnchecked = c.IgnoreUnchecked || c.IgnoreGroups
		all.unchecked(copyrules.KindGroupConfigs, c, text)
	case c.IgnoreGroups:
		all.note("", "%s", text)
	default:
		all.refuse("", "%s; `millrace config set group` or `config unset group` changes them, and --ignore-groups accepts the difference", text)
	}
}

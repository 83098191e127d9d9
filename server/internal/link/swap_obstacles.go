package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// A planned swap makes topics read-only here before the source promotes its copies of them. If that promotion is refused, neither cluster accepts
// writes. This file finds the causes that only the source knows of, and the groups that would skip records after the swap.

// promotionObstacles returns a note for each cause. There are none unless the view has copies of topics that are written here.
func (s *source) promotionObstacles(ctx context.Context, c *comparison, view *wire.DescribeConfigsResponseSource) (notes []string) {
	ctx, cancel := context.WithTimeout(ctx, firstResponseTimeout)
	defer cancel()
	byLink := make(map[string][]string)
	var copies []wire.DescribeConfigsResponseSourceTopics
	for _, t := range view.SourceTopics {
		if t.Link != "" && c.writableHere(c.source.topics[t.Name]) {
			byLink[t.Link], copies = append(byLink[t.Link], t.Name), append(copies, t)
		}
	}
	for _, link := range slices.Sorted(maps.Keys(byLink)) {
		found, err := s.linkObstacles(ctx, c.source, link, byLink[link], view.SourceGroups)
		if err != nil {
			found = []string{fmt.Sprintf("the other cluster does not say what its link %s can check: %v", link, err)}
		}
		notes = append(notes, found...)
	}
	notes = append(notes, s.sharedProducerIDs(ctx, c.all, copies)...)
	for i, text := range notes {
		notes[i] = linkproto.PromotionObstacle + text
	}
	return notes
}

// linkObstacles names what a link of the source cannot check in this cluster, and the groups of some topics that it does not copy in full.
// theirs are the groups of the source.
func (s *source) linkObstacles(ctx context.Context, v *survey, link string, topics []string,
	theirs []wire.DescribeConfigsResponseSourceGroups) (found []string, _ error) {
	state, settings, err := s.queryLink(ctx, v.node, link, &wire.DescribeConfigsRequestLink{Source: true, Topics: topics})
	if err != nil {
		return nil, err
	}
	if state.Source == nil || slices.Contains(state.Source.Notes, linkproto.GroupsHidden) {
		return nil, errors.New("that needs DESCRIBE on its cluster")
	}
	linkedBack := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return v.topics[name].settings[kafka.TopicLinkSince] == "" })
	if names := leftoverGroups(theirs, state.Source, linkedBack, settings); len(names) > 0 {
		found = append(found, fmt.Sprintf("the groups %s have offsets only in the other cluster, as after a drill, and may skip records there. "+
			"Delete them there, or leave them out of that link's --groups if they are its own; with --ignore-groups they are %s",
			kafka.SomeOf(names), linkproto.LeftAlone))
	}
	notes := state.Source.Notes
	for _, node := range v.brokers {
		report, _, err := s.queryLink(ctx, node, link, &wire.DescribeConfigsRequestLink{})
		if err != nil { // only the coordinator has a report, and the promotion waits for a new one if that broker is lost
			continue
		}
		if report.Source != nil {
			notes = append(notes, report.Source.Notes...)
		}
		for _, g := range report.CopiedGroups {
			lacks := g.Pending > 0 && strings.HasPrefix(g.Note, linkproto.LeftAlone) || linkproto.LacksGroupConfigs(g.Note)
			if lacks && slices.ContainsFunc(g.Topics, func(topic string) bool { return slices.Contains(topics, topic) }) {
				found = append(found, fmt.Sprintf("the other cluster reports about the group %s: %s", g.GroupID, g.Note))
			}
		}
	}
	for _, note := range uncheckedNotes(notes, settings) {
		found = append(found, fmt.Sprintf("the other cluster's link %s cannot check this cluster, so `millrace link promote` needs "+
			"--ignore-unchecked; it reports: %s", link, note))
	}
	return found, nil
}

// leftoverGroups returns the stopped groups of a standby that its link matches, and that have offsets in one of some topics only there. ours
// is that link's view of this cluster, and settings are its settings.
func leftoverGroups(theirs []wire.DescribeConfigsResponseSourceGroups, ours *wire.DescribeConfigsResponseSource, topics []string,
	settings map[string]string) (names []string) {
	incomplete := slices.ContainsFunc(ours.Notes, func(note string) bool { return strings.HasPrefix(note, linkproto.GroupsUnknown) })
	if incomplete || !linkproto.IsStandby(settings) {
		return nil
	}
	here := make(map[string][]string, len(ours.SourceGroups))
	for _, g := range ours.SourceGroups {
		here[g.GroupID] = g.Topics
	}
	copied := linkproto.PatternsOf(settings, kafka.LinkGroups)
	for _, g := range theirs {
		onlyThere := func(topic string) bool {
			return slices.Contains(topics, topic) && !slices.Contains(here[g.GroupID], topic)
		}
		if g.State == "Empty" && copied.Match(g.GroupID) && slices.ContainsFunc(g.Topics, onlyThere) {
			names = append(names, g.GroupID)
		}
	}
	return names
}

// uncheckedNotes returns the notes of a link with these settings that would stop its promotion in a swap.
func uncheckedNotes(notes []string, settings map[string]string) []string {
	// Quotas are always needed: a link without that permission cannot tell a swap from a source that copies a third cluster.
	needed := []string{linkproto.UnreportedTopics, linkproto.UnreportedQuotas, linkproto.SettingsUnknown, linkproto.TopicsUnlisted}
	if linkproto.Syncs(settings, linkproto.SyncACLs) {
		needed = append(needed, linkproto.UnreportedUsers, linkproto.UnreportedACLs)
	}
	return slices.DeleteFunc(notes, func(note string) bool {
		return !slices.ContainsFunc(needed, func(text string) bool { return strings.Contains(note, text) })
	})
}

// sharedProducerIDs names the producer ids that the source knows both in some copies and in its own topics, as far as the link may read
// those. all has every topic of the source, and may be nil.
func (s *source) sharedProducerIDs(ctx context.Context, all *survey, copies []wire.DescribeConfigsResponseSourceTopics) (found []string) {
	ours := ambiguousProducers(copies)
	if len(ours) == 0 || all == nil {
		return nil
	}
	own := &survey{node: all.node, topics: maps.Clone(all.topics)}
	if s.describeSettings(ctx, viewLane, own, []string{kafka.TopicLink}) != nil {
		return nil
	}
	promoted := func(p wire.MetadataResponsePartitions) bool { return p.LeaderEpoch >= linkproto.PromotedEpoch }
	maps.DeleteFunc(own.topics, func(_ string, t *sourceTopic) bool { // these have the producers of this cluster themselves
		return t.settingsCode != kafka.None || t.settings[kafka.TopicLink] != "" || slices.ContainsFunc(t.partitions, promoted)
	})
	var view wire.DescribeConfigsResponseSource
	for leader, parts := range layOut(own, &view) {
		_, _ = s.viewProducers(ctx, leader, parts) // the promotion reads them again
	}
	theirs := ambiguousProducers(view.SourceTopics)
	for _, id := range slices.Sorted(maps.Keys(theirs)) {
		if ours[id] != "" {
			found = append(found, fmt.Sprintf("the producer id %d is in use here in %s, and in the other cluster in %s; "+
				"restart one of the two producers, and confirm that with `millrace link promote --ignore-producer-ids`", id, ours[id], theirs[id]))
		}
	}
	return found
}

// ambiguousProducers returns the producer ids in some topics that any cluster may have allocated, each with one such topic.
func ambiguousProducers(topics []wire.DescribeConfigsResponseSourceTopics) map[int64]string {
	ids := make(map[int64]string)
	for _, t := range topics {
		if copyrules.HasDedicatedProducers(t.Name) {
			continue
		}
		for _, p := range t.SourcePartitions {
			for _, producer := range p.Producers {
				if producer.ProducerID < linkproto.MinUniqueProducerID {
					ids[producer.ProducerID] = t.Name
				}
			}
		}
	}
	return ids
}

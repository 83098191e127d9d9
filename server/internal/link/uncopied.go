package link

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/copyrules"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const twoRegistries = "both clusters have their own " + copyrules.SchemasTopic + ". Copied records keep the source's schema ids, " +
	"so consumers that use this cluster's registry can decode them with the wrong schema"

// NoteUncopied adds notes to a view about state that the consumers of its topics depend on, and that stays at the source: the offsets
// of share groups, and the schemas.
func (m *Manager) NoteUncopied(ctx context.Context, link string, view *wire.DescribeConfigsResponseSource) error {
	s, err := m.source(link)
	if err != nil {
		return err
	}
	v, err := s.listTopics(ctx, viewLane, []string{copyrules.SchemasTopic}, nil)
	if err != nil {
		return err
	}
	if hasOwnSchemas(m.o.Image(), link, v.topics[copyrules.SchemasTopic]) {
		view.Notes = append(view.Notes, twoRegistries)
	}
	viewed := make(map[string]bool, len(view.SourceTopics))
	for _, t := range view.SourceTopics {
		viewed[t.Name] = true
	}
	notes, errs := make([][]string, len(v.brokers)), make([]error, len(v.brokers))
	each(len(v.brokers), func(i int) { notes[i], errs[i] = s.shareNotes(ctx, v.brokers[i], viewed) })
	all := slices.Concat(notes...)
	slices.Sort(all)
	view.Notes = append(view.Notes, slices.Compact(all)...)
	reported := slices.ContainsFunc(view.Notes, func(note string) bool { return strings.HasPrefix(note, linkproto.GroupsUnknown) })
	if err := cmp.Or(errs...); err != nil && !reported {
		view.Notes = append(view.Notes, fmt.Sprintf("%s: %v", linkproto.GroupsUnknown, err))
	}
	return nil
}

// hasOwnSchemas reports whether both clusters have a topic of schemas, and ours is not and never was a copy of theirs.
func hasOwnSchemas(image *metadata.Image, link string, theirs *sourceTopic) bool {
	ours := image.Topic(copyrules.SchemasTopic)
	switch {
	case ours == nil, theirs == nil, theirs.code != kafka.None, image.LinkOf(copyrules.SchemasTopic) == link:
		return false
	case theirs.id.IsZero(): // before Kafka 2.8
		return image.Link(link)[kafka.LinkLeft+copyrules.SchemasTopic] == ""
	}
	return localID(image.Link(link), ours, theirs.id) != ours.ID
}

// shareNotes names the share groups that a broker of the source coordinates, once for each of the topics that they read.
func (s *source) shareNotes(ctx context.Context, node int32, topics map[string]bool) (notes []string, _ error) {
	list, err := ask[*wire.ListGroupsResponse](ctx, s, node, viewLane, wire.NewListGroupsRequest())
	if err != nil {
		return nil, err
	}
	if list.ErrorCode != kafka.None {
		return nil, list.ErrorCode
	}
	var groups []wire.DescribeShareGroupOffsetsRequestGroups
	for _, g := range list.Groups {
		if strings.EqualFold(g.GroupType, "share") {
			groups = append(groups, wire.DescribeShareGroupOffsetsRequestGroups{GroupID: g.GroupID})
		}
	}
	for some := range slices.Chunk(groups, groupsAtOnce) {
		response, err := ask[*wire.DescribeShareGroupOffsetsResponse](ctx, s, node, viewLane, &wire.DescribeShareGroupOffsetsRequest{Groups: some})
		if err != nil {
			return notes, fmt.Errorf("the offsets of share groups: %w", err)
		}
		for _, g := range response.Groups {
			if g.ErrorCode != kafka.None && g.ErrorCode != kafka.GroupIDNotFound {
				return notes, fmt.Errorf("the offsets of %s: %w", g.GroupID, g.ErrorCode)
			}
			for _, t := range g.Topics {
				if topics[t.TopicName] {
					notes = append(notes, linkproto.ShareOffsets{Group: g.GroupID, Topic: t.TopicName}.String())
				}
			}
		}
	}
	return notes, nil
}

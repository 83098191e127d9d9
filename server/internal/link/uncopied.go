package link

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const twoRegistries = "both clusters have their own " + copyrules.SchemasTopic + ". Copied records keep the source's schema ids, " +
	"so consumers that use this cluster's registry can decode them with the wrong schema"

// NoteUncopied adds a note to a view if the schemas of its topics stay at the source.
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

package mirror

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// A streams application deletes the records of its repartition topics as soon as it has processed them, often before the mirror has copied
// them. That looks like data loss, but is harmless. This file recognizes the case by the committed offsets of the application's group.

// purgeDetector decides whether gaps (ranges of offsets that were deleted before they were copied) are such deletions. It fetches the
// committed offsets only once.
type purgeDetector struct {
	source    *clusterClients
	topics    []string
	committed kadm.FetchOffsetsResponses // nil until a gap needs them
}

// isPurge reports whether the application that owns a repartition topic has processed the records of a gap. Their results are in its
// changelogs and output topics, so the target does not need them.
func (p *purgeDetector) isPurge(ctx context.Context, gap Gap) (bool, error) {
	if gap.Copied || copyrules.RoleOf(gap.Topic) != copyrules.Repartition {
		return false, nil
	}
	if p.committed == nil {
		groups, err := p.source.admin.ListGroups(ctx)
		if err != nil {
			return false, err
		}
		names := slices.DeleteFunc(groups.Groups(), func(group string) bool {
			return !slices.ContainsFunc(p.topics, func(topic string) bool { return copyrules.PurgedBy(topic, group) })
		})
		p.committed = p.source.groupAdmin().FetchManyOffsets(ctx, names...)
	}
	for group, owner := range p.committed {
		if !copyrules.PurgedBy(gap.Topic, group) {
			continue
		}
		if owner.Err != nil && !isRefusal(owner.Err) {
			return false, owner.Err
		}
		if o, has := owner.Fetched.Lookup(gap.Topic, gap.Partition); has && copyrules.Purged(gap.Topic, group, o.At, gap.Last+1) {
			return true, nil
		}
	}
	return false, nil
}

func (c *clusterClients) purgeDetector(topics []string) *purgeDetector {
	return &purgeDetector{source: c, topics: topics}
}

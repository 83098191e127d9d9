package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// If the target's retention is shorter than the source's, a failover loses records although the flow has no lag. This file finds them. It
// translates each log start offset of the target into a source offset, and compares that with the source's log start offset.

// expiredInTarget finds records that the source still retains, and whose copies the target has deleted.
func (c *comparison) expiredInTarget(ctx context.Context) error {
	copiesKey, err := c.copiedKeys()
	if err != nil || len(c.targetConfigs) == 0 {
		return err
	}
	level := blocker
	ownRetention := !keySyncTopicConfigs.Get(c.config) || !copiesKey("retention.ms") || !copiesKey("retention.bytes")
	if ownRetention && !c.meantForFailover() {
		level = note
	}
	targetStarts, _, err := c.targetBounds(ctx, c.sourceMetadata)
	if err != nil {
		return err
	}
	starts, _, err := listBounds(ctx, c.source.admin, c.sourceMetadata.topics.Names()...)
	if err != nil {
		return err
	}
	index, err := c.readIndex(ctx)
	if err != nil {
		return err
	}
	unexpired, err := c.unexpired(ctx, func(tp connect.TopicPartition) bool {
		return starts[tp.Topic][tp.Partition].Offset < c.firstRetainedInTarget(index, tp, targetStarts[c.remote(tp.Topic)][tp.Partition].Offset)
	})
	if err != nil {
		return err
	}
	positions := sync.OnceValues(func() ([]*groupPosition, error) { return c.sourcePositions(ctx, nil) })
	for _, t := range c.sourceMetadata.topics.Sorted() {
		remote := c.remote(t.Topic)
		original, size := c.sourceConfigs[remote], c.sourceConfigs[remote].limit("retention.bytes")
		bySize := size != noLimit && size <= c.targetConfigs[remote].limit("retention.bytes") // each log's start then depends on its segments
		// The remote topic of a repartition topic, a compacted topic or a topic limited by size may well start later than its original.
		// That matters only to a group that has yet to read those records.
		byName := copyrules.RoleOf(t.Topic) == copyrules.Repartition
		expected := byName || (original.compacted() && c.targetConfigs[remote].compacted()) || bySize
		expires := strings.Contains(original.text("cleanup.policy"), "delete")
		if !expires && c.targetConfigs[remote].text("cleanup.policy") == "compact" { // compaction may have moved the start
			continue
		}
		for _, n := range slices.Sorted(maps.Keys(t.Partitions)) {
			tp := connect.TopicPartition{Topic: t.Topic, Partition: n}
			first, next := starts[t.Topic][n].Offset, c.firstRetainedInTarget(index, tp, targetStarts[remote][n].Offset)
			first = max(first, unexpired[t.Topic][n].Offset)
			if first >= next {
				continue
			}
			text := fmt.Sprintf("%s: %s retains the offsets %d to %d, and %s has deleted their copies",
				tp, c.Source, first, next-1, c.Target)
			if !expected {
				c.add(level, "%s", text)
				continue
			}
			if bySize {
				text += "; copies can be larger, so raise retention.bytes"
			}
			groups, err := positions()
			if i := slices.IndexFunc(groups, func(p *groupPosition) bool { return p.from.partition() == tp && p.from.At < next }); i >= 0 {
				c.add(level, "%s; let the group %q read them in %s first", text, groups[i].group, c.Source)
			} else if err != nil {
				return err
			} else if bySize || (byName && !slices.ContainsFunc(groups,
				func(p *groupPosition) bool { return copyrules.InternalTo(t.Topic, p.group) })) {
				c.add(note, "%s", text)
			}
		}
	}
	return nil
}

// unexpired returns the first offsets of the source whose records are still within retention.ms. It covers the topics that have that limit,
// and a partition for which chosen is true.
func (c *comparison) unexpired(ctx context.Context, chosen func(connect.TopicPartition) bool) (kadm.ListedOffsets, error) {
	now, byAge := time.Now().UnixMilli(), map[int64][]string{}
	for name, t := range c.sourceMetadata.topics {
		original := c.sourceConfigs[c.remote(name)]
		needed := slices.ContainsFunc(t.Partitions.Numbers(), func(n int32) bool { return chosen(connect.TopicPartition{Topic: name, Partition: n}) })
		if age := original.limit("retention.ms"); needed && age < now && original.expires() {
			byAge[age] = append(byAge[age], name)
		}
	}
	lists, err := parallel.Map(ctx, slices.Collect(maps.Keys(byAge)), parallel.Requests,
		func(ctx context.Context, age int64) (kadm.ListedOffsets, error) {
			return c.source.admin.ListOffsetsAfterMilli(ctx, now-age, byAge[age]...)
		})
	all := kadm.ListedOffsets{}
	for _, listed := range lists {
		maps.Copy(all, listed)
	}
	return all, err
}

// firstRetainedInTarget returns the source offset after the last record whose copy is before start, the target's log start offset. It
// returns 0 if there is no such record.
func (c *comparison) firstRetainedInTarget(index offsetmap.Index, tp connect.TopicPartition, start int64) int64 {
	key := offsetmap.Key{TopicPartition: tp}
	if c.provenance {
		key.Origin = offsetmap.OriginText(c.sourceMetadata.originOf(tp.Topic))
	} else {
		now := offsetmap.TopicIDHash(offsetmap.IDText(c.sourceMetadata.topics[tp.Topic].ID))
		index, _ = index.Since(key, func(block *offsetmap.Block) bool { return block.Epoch != now && block.Epoch != 0 })
	}
	return index.Before(key, start)
}

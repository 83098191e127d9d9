package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// A cluster link is a broker feature that replicates topics to a second cluster. After clients have failed over to that cluster, a failback
// copies their new records back to the original one, which is the flow's target. Nothing else may write to the target meanwhile, because
// translated group offsets would skip those records. This file finds such writes, by looking for target offsets that the offset index (the
// stored mapping from source to target offsets) does not cover.

// foreignWrites reports the records that other producers have written to the target during a failback.
func (c *comparison) foreignWrites(ctx context.Context) error {
	index, err := c.readIndex(ctx)
	if err != nil {
		return err
	}
	starts, ends, err := listBounds(ctx, c.target.admin, slices.Collect(maps.Keys(c.targetConfigs))...)
	if err != nil {
		return err
	}
	// The source is listed second, so that its end offsets cover the originals of all copies.
	_, sourceEnds, err := listBounds(ctx, c.source.admin, c.sourceMetadata.topics.Names()...)
	if err != nil {
		return err
	}
	var partitions []connect.TopicPartition
	for _, t := range c.sourceMetadata.topics.Sorted() {
		for _, n := range slices.Sorted(maps.Keys(t.Partitions)) {
			tp := connect.TopicPartition{Topic: t.Topic, Partition: n}
			if _, begun := index.FailbackStart(tp); !begun {
				c.add(transientBlocker, "the failback of %s has not begun yet", tp)
				break
			}
			partitions = append(partitions, tp)
		}
	}
	found, err := parallel.Map(ctx, partitions, parallel.Requests, func(ctx context.Context, tp connect.TopicPartition) (findings, error) {
		part := *c
		part.findings = findings{}
		end := offsetmap.Run{SourceOffset: sourceEnds[tp.Topic][tp.Partition].Offset, TargetOffset: ends[tp.Topic][tp.Partition].Offset}
		err := part.unindexedRecords(ctx, index, tp, starts[tp.Topic][tp.Partition].Offset, end)
		return part.findings, err
	})
	for _, ofPartition := range found {
		c.merge(ofPartition)
	}
	return err
}

// maxUnindexed limits how many records are counted in one hole of the offset index.
const maxUnindexed = 1 << 20

// unindexedRecords looks for other producers' records in the holes of a partition's offset index, which are the target offsets between two
// indexed runs. start is the target's log start offset, and end has the end offsets of both clusters.
//
// A record in a hole may still be a copy, because the index lags and a crash leaves holes in it. A hole therefore counts as a foreign write
// only if the target has more records in it than the source has between the same two runs.
//
// If the worker writes the copies in transactions, a hole of one offset is assumed to be a transaction marker, and is not read. Reading all
// such holes would take as long as Runner.Verify, which does check them.
func (c *comparison) unindexedRecords(ctx context.Context, index offsetmap.Index, tp connect.TopicPartition, start int64, end offsetmap.Run) error {
	var markers int64
	if strings.EqualFold(c.layout.worker(c.Source, c.Target)["exactly.once.source.support"], "enabled") {
		markers = 1
	}
	f, _ := index.FailbackStart(tp)
	var holes [][2]offsetmap.Run // the offsets at which each hole begins and ends
	last, expectedMarkers := offsetmap.Run{SourceOffset: f.SourceOffset, TargetOffset: f.TargetOffset}, int64(0)
	// advanceTo moves past the next run, and records the hole before it unless that is only a marker or retention has deleted it.
	advanceTo := func(next offsetmap.Run) {
		if next.TargetOffset-last.TargetOffset > expectedMarkers && next.TargetOffset > start {
			holes = append(holes, [2]offsetmap.Run{last, next})
		}
		last, expectedMarkers = offsetmap.Run{SourceOffset: next.SourceOffset + next.Len, TargetOffset: next.TargetOffset + next.Len}, markers
	}
	for _, r := range index.Runs(offsetmap.Key{TopicPartition: tp}, f.TargetOffset) {
		advanceTo(r)
	}
	advanceTo(end)
	target := clusterMetadata{clusterClients: c.target}
	for _, hole := range holes {
		from, to := hole[0], hole[1]
		surplus := 0
		err := target.readRange(ctx, tp, max(from.TargetOffset, start), min(to.TargetOffset, end.TargetOffset), func(*kgo.Record) bool {
			surplus++
			return surplus < maxUnindexed
		})
		if err == nil && surplus > 0 {
			err = c.sourceMetadata.readRange(ctx, tp, from.SourceOffset, min(to.SourceOffset, end.SourceOffset), func(*kgo.Record) bool {
				surplus--
				return surplus > 0
			})
		}
		if err != nil {
			return err
		}
		if surplus > 0 {
			c.add(blocker, "%s was written to in %s after the promotion, within the offsets %d to %d; groups may skip those records",
				tp, c.Target, from.TargetOffset, to.TargetOffset-1)
			break
		}
	}
	return nil
}

// skipReason returns why a group would skip records after a failback, or "". The group's offset in the target may date from before the
// link's promotion.
func (p *groupPosition) skipReason() string {
	switch {
	case p.to.err != nil:
	case p.checkpoint == nil && p.to.At == reconcile.NoOffset:
		return "the failback of that partition has not begun"
	case p.checkpoint == nil:
	case p.to.members && p.to.At == reconcile.NoOffset:
		return "stop its members there, so that it can get an offset"
	case p.to.members || p.move() >= reconcile.Forward:
	case p.to.At == reconcile.NoOffset || p.to.At > p.offer.Resume:
		return "it would skip records; reset it to that offset"
	}
	return ""
}

package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// A group of one name can be one application that fails over, or a separate application in each region. This file decides that for each group
// and topic by the descent of the offsets (reconcile.Lineage). The offsets of a separate application never move forward.

// groupTopic is a group with a topic of the target.
type groupTopic struct{ group, topic string }

// decideKinship sets the kinship of positions whose entries were just observed. stampOf returns the stamp of the source's offset.
func (g *groupSync) decideKinship(positions []*groupPosition, stampOf func(*groupPosition) reconcile.Stamp) {
	kinships := map[groupTopic]reconcile.Kinship{}
	for _, p := range positions {
		key := groupTopic{p.group, p.to.Topic}
		kinships[key] = max(kinships[key], p.to.entry.Kinship(stampOf(p)))
	}
	// A flow that commits offsets by itself has always taken a name for one application.
	assumed := keySyncGroupOffsets.Get(g.config)
	for _, p := range positions {
		p.kinship = kinships[groupTopic{p.group, p.to.Topic}]
		p.separate = p.kinship == reconcile.Unrelated || p.kinship == reconcile.SplitByRuns || p.kinship == reconcile.Unrecorded && !assumed
		p.offer.Separate = p.separate
	}
}

// joined returns the target's entry, with the source's lineage if the operator has said that the group is one application. So has one
// who sets up the failback of a link, which has moved the groups.
func (g *groupSync) joined(p *groupPosition, entry reconcile.Offset, source reconcile.Stamp) reconcile.Offset {
	switch {
	case entry.At == reconcile.NoOffset:
	case g.isLinkFailback() || slices.Contains(g.joins, p.group):
		return entry.Join(source)
	case p.adopted:
		return g.adopt(entry, source)
	}
	return entry
}

// adopt returns the entry of an offset that markAdopted has found. A flow that commits offsets by itself takes it and the other cluster's for
// one application. For any other flow that is unknown, so a planned promotion asks.
func (g *groupSync) adopt(entry reconcile.Offset, other reconcile.Stamp) reconcile.Offset {
	if keySyncGroupOffsets.Get(g.config) {
		return entry.Join(other)
	}
	return entry.WithoutDescent()
}

// markAdopted finds the groups that a mirror has replicated without an entry in the sync state topic: MirrorMaker 2 has done so, or that topic was
// lost. Their first observation would take them for those of a region's own group, and the flow would stop replicating them. Only a checkpoint
// in either region then shows the earlier work, because this mirror stores the entry before the checkpoint.
func (g *groupSync) markAdopted(ctx context.Context, positions []*groupPosition) error {
	for _, side := range []struct {
		stateLog *syncStateTopic
		origin   string // the alias of the other cluster
	}{{g.store.target, g.Source}, {g.store.source, g.Target}} {
		unobserved := map[offsetmap.CheckpointKey]*groupPosition{}
		for _, p := range positions {
			lacksEntry := p.to.entry.Cluster == "" || p.from.Topic != "" && p.from.entry.Cluster == ""
			if o, _ := g.sideIn(side.stateLog, p); lacksEntry && o.Topic != "" && p.to.err == nil && p.to.At != reconcile.NoOffset {
				unobserved[offsetmap.CheckpointKey{Group: p.group, TopicPartition: o.partition()}] = p
			}
		}
		if len(unobserved) == 0 {
			continue
		}
		err := side.stateLog.optionalTail(g.policy.checkpoints(side.origin)).read(ctx, func(r *kgo.Record) {
			c, err := offsetmap.CheckpointOf(r)
			if p := unobserved[offsetmap.CheckpointKey{Group: c.Group, TopicPartition: c.TopicPartition}]; err == nil && p != nil {
				p.adopted = true
			}
		})
		if err != nil && !isRefusal(err) {
			return fmt.Errorf("reading the checkpoints in %s: %w", side.stateLog.alias, err)
		}
	}
	return nil
}

// separateGroups returns those of some groups that are a separate application in the target.
func (s *session) separateGroups(ctx context.Context, names []string) (separate []string, _ error) {
	if len(names) == 0 {
		return nil, nil
	}
	g := s.groupSync(checkpointsOnly{s}, readOnly)
	g.groups = names
	positions, err := g.observe(ctx)
	for _, p := range positions {
		if p.separate {
			separate = append(separate, p.group)
		}
	}
	if isRefusal(err) { // the synchronization of offsets reports that
		err = nil
	}
	return separate, err
}

// checkpointsOnly is an offsetTranslator for callers that need no translated offsets.
type checkpointsOnly struct{ *session }

func (checkpointsOnly) resume(context.Context, []*groupPosition) error { return nil }

func (c checkpointsOnly) saved(ctx context.Context) (map[offsetmap.CheckpointKey]offsetmap.Checkpoint, error) {
	return c.readCheckpoints(ctx, nil)
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file replicates the committed offsets of groups from a flow's source to its target. Each sync pass reads and translates them
// (sync_groups_read.go), records what it is about to commit in a sync state topic, and then commits (sync_groups_commit.go). That record
// lets a later pass tell the mirror's commits from a client's, which it must not overwrite.

// groupSync replicates the offsets of groups along one flow. Running flows, failovers and comparisons all use it.
type groupSync struct {
	*session
	offsets offsetTranslator
	store   *syncStateStore // reads and writes the sync state topics
	groups  []string        // nil: all that the flow's settings choose
	pruned  time.Time       // when the entries of deleted groups were last removed
	task    int32           // the number of the checkpoint connector's task
	// resumeAt is the first group that the last sync pass had no time for. The next pass starts there, so that the groups at the end of the
	// alphabet are not starved.
	resumeAt string
	synced   syncTimes // when each group was last synchronized
	// translated is called with the translated positions before they are committed. It may be nil.
	translated func(context.Context, []*groupPosition) error
}

// offsetTranslator translates the offsets of groups from the source to the target. Each mode has an implementation.
type offsetTranslator interface {
	// resume fills in the translated offset, checkpoint and metadata of each position that it can translate.
	resume(ctx context.Context, positions []*groupPosition) error
	// saved returns the last checkpoints in the target. It does not ask the source.
	saved(ctx context.Context) (map[offsetmap.CheckpointKey]offsetmap.Checkpoint, error)
}

func (s *session) groupSync(offsets offsetTranslator, writer string) *groupSync {
	return &groupSync{session: s, offsets: offsets, store: s.openSyncState(groupsSyncTopic, writer, keyCheckpointReplicas)}
}

// commit commits the translated offsets of the groups that have no members in the target, and returns their names.
func (g *groupSync) commit(ctx context.Context, positions []*groupPosition) (moved []string, err error) {
	target, claim := g.store.target, g.store.claim()
	var due []*groupPosition
	byGroup := map[string][]offsetMove{}
	for _, p := range positions {
		switch move := p.move(); {
		case move < reconcile.Forward, p.share && p.kinship == reconcile.Unrecorded && p.to.entry.Local() && claim.By != promoter: // it may be a separate queue
		case claim.By != promoter && p.to.entry.Intent.Excludes(claim.By, time.Now().UnixMilli()): // a promotion does not wait for a lost flow
		default:
			due = append(due, p)
			byGroup[p.group] = append(byGroup[p.group], offsetMove{p, move})
		}
	}
	if err := g.record(ctx, target, due, func(p *groupPosition) reconcile.Offset { return p.to.entry.Plan(p.offer, claim) }); err != nil {
		return nil, err
	}
	moved = g.moveGroups(ctx, byGroup)
	err = g.record(ctx, target, due, func(p *groupPosition) reconcile.Offset { return p.to.observed(target, reconcile.Epoch{}) })
	failed := map[string]bool{}
	for _, p := range positions {
		// A promotion reports the error of a share group as a difference, which can be accepted and does not block a forced failover.
		// Every comparison reports a group of the other type in that way.
		reported := p.share && claim.By == promoter && !errors.Is(p.to.err, errEntryContended) || errors.Is(p.to.err, errOtherGroupType)
		if p.to.err != nil && !errors.Is(p.to.err, errTargetLacksTopic) && !failed[p.group] && !reported {
			failed[p.group] = true
			err = errors.Join(err, fmt.Errorf("group %s: %w", p.group, p.to.err))
		}
	}
	return moved, err
}

// syncOnce runs one sync pass. It reads and translates the offsets of the groups, and commits them in the target if commit is true.
func (g *groupSync) syncOnce(ctx context.Context, commit bool) (positions []*groupPosition, err error) {
	counts := commit || !keySyncGroupOffsets.Get(g.config)
	err = retryOnContention(ctx, func() error {
		began := time.Now()
		found, err := g.observe(ctx)
		complete := err == nil
		if complete || len(found) > 0 {
			positions = found
		}
		if g.synced.stored.IsZero() && len(found) > 0 {
			g.storePassResult(ctx, nil)
		}
		var unwritten, uncommitted error
		if g.translated != nil {
			unwritten = g.translated(ctx, found)
		}
		if keyCheckpoints.Get(g.config) {
			unwritten = errors.Join(unwritten, g.storeShareCheckpoints(ctx, found))
		}
		if commit {
			_, uncommitted = g.commit(ctx, found)
		}
		if commit || (counts && unwritten == nil) {
			g.synced.note(found, began, complete)
		}
		return errors.Join(err, unwritten, uncommitted)
	})
	if counts && (len(positions) > 0 || !g.synced.stored.IsZero()) && !errors.Is(ctx.Err(), context.Canceled) {
		g.storePassResult(ctx, err)
	}
	if err == nil && time.Since(g.pruned) > pruneSeconds*time.Second {
		g.pruned = time.Now()
		err = g.prune(ctx)
	}
	return positions, err
}

// entryRetention is how long an unchanged entry is kept at least. It exceeds the default offsets.retention.minutes, because the entry of
// a deleted group keeps a third region from restoring that group.
const entryRetention = 8 * 24 * time.Hour

// prune removes the entries of groups that neither cluster has.
func (g *groupSync) prune(ctx context.Context) error {
	there, err1 := g.source.admin.ListGroups(ctx)
	here, err2 := g.target.admin.ListGroups(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return g.store.prune(ctx, time.Now().Add(-entryRetention), func(key stateKey) bool {
		_, inSource := there[key.Group]
		_, inTarget := here[key.Group]
		return !inSource && !inTarget
	})
}

// readCheckpoints returns the flow's last checkpoints of some groups, or of all for nil.
func (s *session) readCheckpoints(ctx context.Context, groups []string) (map[offsetmap.CheckpointKey]offsetmap.Checkpoint, error) {
	last := map[offsetmap.CheckpointKey]offsetmap.Checkpoint{}
	err := s.target.optionalTail(s.policy.checkpoints(s.Source)).read(ctx, func(r *kgo.Record) {
		if p, err := offsetmap.CheckpointOf(r); err == nil && (groups == nil || slices.Contains(groups, p.Group)) {
			last[offsetmap.CheckpointKey{Group: p.Group, TopicPartition: p.TopicPartition}] = p
		}
	})
	if err != nil {
		return nil, fmt.Errorf("reading the checkpoints: %w", err)
	}
	return last, nil
}

// forgetLostOffsets handles a source offset that has gone back because the source has lost records: its recorded value is beyond the
// partition's current end. The lower offset is then not a reset that the target should follow, so its entry is dropped. Comparisons report
// the difference through aheadInTarget.
func (g *groupSync) forgetLostOffsets(ctx context.Context, positions []*groupPosition) {
	lowered := map[string][]*groupOffset{}
	for _, p := range positions {
		if p.from.At < p.from.entry.At && p.from.entry.Local() {
			lowered[p.from.Topic] = append(lowered[p.from.Topic], &p.from)
		}
	}
	if len(lowered) == 0 {
		return
	}
	ends, _ := g.source.admin.ListEndOffsets(ctx, slices.Collect(maps.Keys(lowered))...) // without a response, it counts as a reset
	for topic, all := range lowered {
		for _, o := range all {
			if end, listed := ends.Lookup(topic, o.Partition); listed && end.Err == nil && end.Offset < o.entry.At {
				o.entry = o.entry.Rewound()
			}
		}
	}
}

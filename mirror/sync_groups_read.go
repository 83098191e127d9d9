package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file is the first half of replicating group offsets. It fetches the offsets of each selected group in both clusters, and has the
// source's translated. It also records them in the sync state topics, the internal topics by which the mirror tells a client's commits from
// its own.

// sourcePositions returns the source's group offsets in the topics that the flow translates. If groups is nil, it reads all groups that the
// flow's settings select. With an error, it still returns the offsets of the groups that it could read.
func (s *session) sourcePositions(ctx context.Context, groups []string) (all []*groupPosition, _ error) {
	chosen, err := s.groupFilter()
	if err != nil {
		return nil, err
	}
	listed, err := s.source.admin.ListGroups(ctx)
	if err != nil {
		err = fmt.Errorf("listing the groups of %s: %w", s.Source, err)
	}
	named := groups != nil
	if !named {
		for _, g := range listed.Sorted() {
			wanted, err := chosen.decide(g.Group)
			if err != nil {
				return nil, err
			}
			if wanted && hasOffsets(g) {
				groups = append(groups, g.Group)
			}
		}
	}
	fetched := fetchOffsets(ctx, s.source.groupClient.Client(), groups, func(group string) bool { return isShareGroup(listed[group]) })
	for _, group := range groups {
		failed := fetched[group].Err
		foreign := !named && errors.Is(failed, kerr.GroupAuthorizationFailed) // Describe on the cluster lists all groups
		if failed != nil && !foreign && !errors.Is(failed, kerr.GroupIDNotFound) {
			err = cmp.Or(err, fmt.Errorf("reading the offsets of the group %s in %s: %w", group, s.Source, failed))
		}
		for _, o := range fetched[group].Fetched.Sorted() {
			switch to := s.topicInTarget(o.Topic); {
			case to == "":
			case o.Err != nil && isShareGroup(listed[group]): // without a start offset, the group would skip the partition's records
				err = cmp.Or(err, fmt.Errorf("reading the start offset of the group %s in %s-%d: %w", group, o.Topic, o.Partition, o.Err))
			case o.At >= 0:
				all = append(all, &groupPosition{group: group, share: isShareGroup(listed[group]),
					from: groupOffset{Offset: o.Offset, members: hasMembers(listed[group]) && listed[group].State != ""},
					to:   groupOffset{Offset: kadm.Offset{Topic: to, Partition: o.Partition}}})
			}
		}
	}
	return all, err
}

// errTargetLacksTopic marks a position whose topic is missing in the target, or is just being recreated.
var errTargetLacksTopic = errors.New("the target does not have the topic")

// errOtherGroupType marks a position of a share group whose name a consumer group has in the target, or the reverse.
var errOtherGroupType = errors.New("only one region has it as a share group")

// fetchTarget fills in the target's side of positions. The topic ids are read before and after the offsets, so that offsets which were
// deleted with their topic are not mistaken for the deletion of a group.
func (g *groupSync) fetchTarget(ctx context.Context, positions []*groupPosition) error {
	var topics []string
	for _, p := range positions {
		topics = append(topics, p.to.Topic)
	}
	groups, share := groupsOf(positions)
	before, err := g.target.describe(ctx, topics)
	if err != nil {
		return err
	}
	var listed kadm.ListedGroups
	var listErr error
	var fetched kadm.FetchOffsetsResponses
	concurrently(
		func() { listed, listErr = g.target.admin.ListGroups(ctx) },
		func() { fetched = fetchOffsets(ctx, g.target.groupClient.Client(), groups, share) },
	)
	after, err := g.target.describe(ctx, topics)
	for _, p := range positions {
		topic := after[p.to.Topic]
		p.to.Offset, p.to.err = offsetIn(fetched[p.group].Fetched, fetched[p.group].Err, p.to.partition())
		p.to.TopicID, p.to.members, p.to.err = topic.ID, hasMembers(listed[p.group]), cmp.Or(p.to.err, listErr)
		if group, exists := listed[p.group]; exists && isShareGroup(group) != p.share {
			p.to.err = errOtherGroupType
		}
		if kerr.IsRetriable(topic.Err) || topic.ID != before[p.to.Topic].ID {
			p.to.err = errTargetLacksTopic
		} else if topic.Err != nil {
			p.to.err = topic.Err
		}
	}
	return err
}

// offsetIn returns a partition's offset from a group's fetched offsets, or NoOffset. err is the error of that fetch.
func offsetIn(fetched kadm.OffsetResponses, err error, tp connect.TopicPartition) (kadm.Offset, error) {
	if o, has := fetched.Lookup(tp.Topic, tp.Partition); has {
		return o.Offset, cmp.Or(err, o.Err)
	}
	if errors.Is(err, kerr.GroupIDNotFound) {
		err = nil
	}
	return kadm.Offset{Topic: tp.Topic, Partition: tp.Partition, At: reconcile.NoOffset}, err
}

// sideIn returns a position's offset in the cluster that stateLog belongs to, and the key of that offset's entry.
func (g *groupSync) sideIn(stateLog *syncStateTopic, p *groupPosition) (*groupOffset, stateKey) {
	o := &p.to
	if stateLog == g.store.source {
		o = &p.from
	}
	return o, stateKey{"offset", stateLog.id, o.Topic, o.Partition, p.group}
}

func (g *groupSync) loadEntries(stateLog *syncStateTopic, positions []*groupPosition) {
	for _, p := range positions {
		o, key := g.sideIn(stateLog, p)
		o.entry = entryOf[reconcile.Offset](g.store, key)
		o.recreated = o.err == nil && o.entry.TopicID != "" && o.entry.TopicID != offsetmap.IDText(o.TopicID)
	}
}

// lowered returns the entry keys of the positions whose offset in stateLog's cluster is below the recorded one.
func (g *groupSync) lowered(stateLog *syncStateTopic, positions []*groupPosition) (keys []stateKey) {
	for _, p := range positions {
		if o, key := g.sideIn(stateLog, p); o.err == nil && o.At < o.entry.At {
			keys = append(keys, key)
		}
	}
	return keys
}

// record stores the entry that next returns for each position's offset in stateLog's cluster. If another flow has changed an entry first,
// both sides of that position get errEntryContended.
func (g *groupSync) record(ctx context.Context, stateLog *syncStateTopic, positions []*groupPosition,
	next func(*groupPosition) reconcile.Offset) error {
	entries := map[stateKey]reconcile.Offset{}
	for _, p := range positions {
		if o, key := g.sideIn(stateLog, p); o.err == nil {
			o.entry = next(p)
			entries[key] = o.entry
		}
	}
	lost, err := compareAndSet(ctx, g.store, stateLog, entries)
	for _, p := range positions {
		if _, key := g.sideIn(stateLog, p); lost[key] {
			p.from.err, p.to.err = errEntryContended, errEntryContended
		}
	}
	return err
}

// observed returns the offset's entry, updated with the offset that the cluster has now.
func (o *groupOffset) observed(stateLog *syncStateTopic, peer reconcile.Epoch) reconcile.Offset {
	return o.entry.Observe(reconcile.Committed{Cluster: stateLog.id, TopicID: offsetmap.IDText(o.TopicID), At: o.At, Members: o.members}, peer)
}

// observe records the offsets of both clusters, and translates those of the source. With an error, it may return some positions.
func (g *groupSync) observe(ctx context.Context) ([]*groupPosition, error) {
	source, target := g.store.source, g.store.target
	if err := g.store.load(ctx, source, target); err != nil {
		return nil, err
	}
	positions, incomplete := g.sourcePositions(ctx, g.groups)
	if len(positions) == 0 {
		return nil, incomplete
	}
	var topics []string
	for _, p := range positions {
		topics = append(topics, p.from.Topic)
	}
	found, err := g.source.describe(ctx, topics)
	if err != nil {
		return nil, err
	}
	for _, p := range positions {
		p.from.TopicID, p.from.err = found[p.from.Topic].ID, found[p.from.Topic].Err
	}
	if err := g.fetchTarget(ctx, positions); err != nil {
		return nil, err
	}
	g.loadEntries(source, positions)
	g.loadEntries(target, positions)
	for _, stateLog := range []*syncStateTopic{source, target} {
		if err := g.store.confirmStored(ctx, stateLog, g.lowered(stateLog, positions)); err != nil {
			return nil, err
		}
	}
	if !g.provenance {
		g.forgetLostOffsets(ctx, positions)
	}
	if err := g.markAdopted(ctx, positions); err != nil {
		return nil, err
	}
	for _, step := range []struct {
		topic *syncStateTopic
		next  func(*groupPosition) reconcile.Offset
	}{ // each side learns only the epochs that the other has stored
		{source, func(p *groupPosition) reconcile.Offset {
			entry := p.from.observed(source, p.to.entry.Seen)
			if p.adopted && p.from.entry.Cluster == "" { // with its first record, because the flow back may store the other entry meanwhile
				return g.adopt(entry, p.to.entry.Stamp)
			}
			return entry
		}},
		{target, func(p *groupPosition) reconcile.Offset {
			entry := g.joined(p, p.to.observed(target, p.from.entry.Seen), p.from.entry.Stamp)
			if p.from.err == nil {
				p.from.entry, entry = reconcile.Meet(p.from.entry, entry, p.from.members && p.to.members)
			}
			return entry
		}},
		{source, func(p *groupPosition) reconcile.Offset { return p.from.entry.Learn(p.to.entry.Seen) }},
	} {
		if err := g.record(ctx, step.topic, positions, step.next); err != nil {
			return nil, err
		}
	}
	g.decideKinship(positions, func(p *groupPosition) reconcile.Stamp { return p.from.entry.Stamp })
	if slices.ContainsFunc(positions, func(p *groupPosition) bool { return errors.Is(p.from.err, errEntryContended) }) {
		incomplete = errors.Join(incomplete, errEntryContended)
	}
	positions = slices.DeleteFunc(positions, func(p *groupPosition) bool { return p.from.err != nil })
	g.markClamped(ctx, source, positions)
	g.markClamped(ctx, target, positions)
	if err := g.offsets.resume(ctx, positions); err != nil {
		return nil, err
	}
	return positions, incomplete
}

// markClamped marks the offsets in stateLog's cluster that the mirror has committed, and that are at or before the log start offset. See
// groupOffset.clamped.
func (g *groupSync) markClamped(ctx context.Context, stateLog *syncStateTopic, positions []*groupPosition) {
	mirrored := map[string][]*groupOffset{}
	for _, p := range positions {
		if o, _ := g.sideIn(stateLog, p); o.At > 0 && !o.entry.Local() {
			mirrored[o.Topic] = append(mirrored[o.Topic], o)
		}
	}
	if len(mirrored) == 0 {
		return
	}
	starts, _ := stateLog.admin.ListStartOffsets(ctx, slices.Collect(maps.Keys(mirrored))...) // without a response, it counts as clamped
	for topic, offsets := range mirrored {
		for _, o := range offsets {
			start, listed := starts.Lookup(topic, o.Partition)
			o.clamped = !listed || start.Err != nil || o.At <= start.Offset
		}
	}
}

// observeCheckpoints replaces observe when the source is unavailable. It takes the positions from the flow's last checkpoints. Those
// outlive a change of the settings, so it leaves out the groups that the flow no longer selects. In a topic that it no longer selects, it
// advances no offset. A group that has none there still gets its checkpoint, because it would otherwise start at the end by default.
func (g *groupSync) observeCheckpoints(ctx context.Context) (positions []*groupPosition, _ error) {
	chosen, err := g.groupFilter()
	if err != nil {
		return nil, fmt.Errorf("selecting the groups: %w; correct groups, groups.exclude or sinks.same.store, and promote again", err)
	}
	target := g.store.target
	if err := g.store.load(ctx, target); err != nil {
		return nil, err
	}
	saved, err := g.offsets.saved(ctx)
	if err != nil {
		return nil, err
	}
	share := map[string]bool{}
	for key, c := range g.shareCheckpoints() {
		if !share[key.Group] { // a consumer group may have had the name before
			share[key.Group] = true
			maps.DeleteFunc(saved, func(other offsetmap.CheckpointKey, _ offsetmap.Checkpoint) bool { return other.Group == key.Group })
		}
		saved[key] = c
	}
	for _, key := range slices.SortedFunc(maps.Keys(saved), offsetmap.CheckpointKey.Compare) {
		wanted, err := chosen.decide(key.Group)
		if err != nil {
			return nil, err
		}
		if !wanted {
			continue
		}
		p := &groupPosition{group: key.Group, share: share[key.Group]}
		p.to.Topic, p.to.Partition = key.Topic, key.Partition
		p.setCheckpoint(saved[key])
		positions = append(positions, p)
	}
	if len(positions) == 0 {
		return nil, nil
	}
	if err := g.fetchTarget(ctx, positions); err != nil {
		return nil, err
	}
	positions = slices.DeleteFunc(positions, func(p *groupPosition) bool {
		return p.to.At != reconcile.NoOffset && p.to.At < p.offer.Resume && g.excludes(p.to.Topic)
	})
	g.loadEntries(target, positions)
	if err := g.markAdopted(ctx, positions); err != nil {
		return nil, err
	}
	err = g.record(ctx, target, positions, func(p *groupPosition) reconcile.Offset {
		return g.joined(p, p.to.observed(target, p.offer.Epoch), p.offer.Stamp)
	})
	if err != nil {
		return nil, err
	}
	g.decideKinship(positions, func(p *groupPosition) reconcile.Stamp { return p.offer.Stamp })
	return positions, nil
}

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file is the second step of a promotion, which prepares a region for a failover. Once the records have arrived, it replicates
// configurations, ACLs and group offsets one last time, so that clients resume where they stopped. It then compares the regions, and
// reports what still differs.

// finalSync synchronizes each flow, starting with the farthest from the region, so that in a chain A->B->C the state of A reaches C. It
// returns the errors of the flows into the region. An error of another flow leaves its state unchecked, which the operator can accept.
func (p *promotion) finalSync(ctx context.Context, t *Takeover) (err error) {
	farthestFirst := func(a, b *promotedFlow) int { return cmp.Compare(len(b.onward), len(a.onward)) }
	for _, f := range slices.SortedStableFunc(slices.Values(p.flows), farthestFirst) {
		if f.skipped() && !f.status.Away {
			continue
		}
		groupChecks, settingChecks := f.newComparison(copyrules.KindConsumerGroups), f.newComparison(copyrules.KindTopics)
		groupChecks.promoting = true
		var moved, busy []string
		var groupsErr, settingsErr error
		concurrently(
			func() { moved, groupsErr = f.finalGroupSync(ctx, groupChecks) },
			func() {
				if f.status.Err == nil {
					busy, settingsErr = f.finalSettingsSync(ctx, settingChecks)
				}
			},
		)
		groupsErr, settingsErr = f.withQuotaCause(groupsErr), f.withQuotaCause(settingsErr)
		if errors.Is(groupsErr, context.DeadlineExceeded) {
			groupsErr = fmt.Errorf("%w\nthe groups need more than admin.timeout.ms: promote again, raise it, or run the command in %s",
				groupsErr, f.Target)
		}
		t.Busy = append(t.Busy, busy...)
		if f.direct() {
			t.Moved = append(t.Moved, moved...)
			err = errors.Join(err, groupsErr, settingsErr)
		}
		for c, failed := range map[*comparison]error{groupChecks: groupsErr, settingChecks: settingsErr} {
			if failed != nil && !f.direct() {
				c.add(unchecked, "not handed over: %v", failed)
			}
		}
		f.findings.merge(groupChecks.findings)
		f.findings.merge(settingChecks.findings)
	}
	slices.Sort(t.Moved)
	t.Moved = slices.Compact(t.Moved)
	return err
}

// separateGroups returns the groups that are a separate application in the promoted region.
func (p *promotion) separateGroups() (names []string) {
	for _, f := range p.flows {
		if f.direct() {
			names = append(names, f.findings.separate...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// reportGroupsOnTheWay reports each group of which a region on the way has its own, and has read further than the region before it. The promoted
// region gets the offsets of the nearer one, at which the farther one would skip records. That does not concern a group in separate, which
// stays where it is.
func (p *promotion) reportGroupsOnTheWay(separate []string) {
	for _, f := range p.flows {
		c := f.newComparison(copyrules.KindConsumerGroups)
		for _, group := range slices.Compact(slices.Sorted(slices.Values(f.findings.separateAhead))) {
			if !f.direct() && !slices.Contains(separate, group) && allTranslate(f.onward, group) {
				c.add(unchecked, "%q is a separate application in %s, which is not promoted, so the promoted region gets its later offsets "+
					"from there, and not those of %s; add it to groups.exclude, or accept the difference and reset it if it comes from %[3]s",
					group, f.Target, f.Source)
			}
		}
		f.findings.merge(c.findings)
	}
}

// allTranslate reports whether each of the flows selects a group.
func allTranslate(flows []Flow, group string) bool {
	return !slices.ContainsFunc(flows, func(f Flow) bool {
		chosen, err := f.groupFilter()
		return err == nil && !chosen.has(group)
	})
}

// compareOnly replaces finalSync in a dry run. It only compares.
func (p *promotion) compareOnly(ctx context.Context) (err error) {
	for _, f := range p.flows {
		if f.status.Err != nil {
			continue
		}
		f.findings, f.status.Err = f.compareAll(ctx, scope{ignores: f.missesPromotedRegion, verdict: true})
		if f.status.Err != nil && f.direct() {
			err = errors.Join(err, fmt.Errorf("%s: %w", f.Flow, f.status.Err))
		}
	}
	return err
}

// finalSettingsSync brings topics, ACLs and the configurations of topics and groups up to date, and adds what still differs to c. It returns
// the groups that have members in the source.
func (f *promotedFlow) finalSettingsSync(ctx context.Context, c *comparison) (busy []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 3*keyAdminTimeout.Get(f.config))
	defer cancel()
	concurrently( // the comparison below reports whatever these fail to replicate
		func() {
			if metadata, err := f.selectedTopics(ctx); err == nil && !f.rerouted {
				_, _ = f.prepareTarget(ctx, metadata, promoter)
			}
		},
		func() {
			if keyGroupConfigs.Get(f.config) {
				store := f.openSyncState(settingsSyncTopic, promoter, keyCheckpointReplicas)
				defer store.Close()
				_, _ = f.syncGroupConfigs(ctx, store)
			}
		},
	)
	found, err := f.compare(ctx, scope{ignores: f.missesPromotedRegion, promoting: true}, applicationChecks...)
	if err != nil {
		return nil, err
	}
	c.merge(found)
	if f.direct() {
		if err := f.recordFailback(ctx); err != nil {
			return nil, err
		}
	}
	groups, err := f.source.admin.ListGroups(ctx)
	for _, g := range groups.Sorted() {
		if g.ProtocolType != "" && hasOffsets(g) && hasMembers(g) && g.Group != electionGroup {
			busy = append(busy, g.Group+" in "+f.Source)
		}
	}
	return busy, err
}

// finalGroupSync commits the offsets of the source's groups in the target, and adds the remaining differences to c. In the promoted region,
// it records the offsets as belonging to that region's clients, so that a later reset in the source does not rewind them. It returns the
// groups that it has moved.
func (f *promotedFlow) finalGroupSync(ctx context.Context, c *comparison) (moved []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(f.config))
	defer cancel()
	offsets, err := f.translator(ctx, true)
	if err != nil {
		return nil, err
	}
	g := f.groupSync(offsets, promoter)
	defer g.store.Close()
	reachable := f.status.Err == nil
	observe := g.observeCheckpoints
	if reachable {
		observe = g.observe
	}
	if reachable && !f.provenance {
		_ = retry.Sleep(ctx, 2*indexWriteInterval) // the offset index may lag by one interval
	}
	var positions []*groupPosition
	err = retryOnContention(ctx, func() (err error) {
		positions, err = observe(ctx)
		committed, failed := g.commit(ctx, positions)
		moved = append(moved, committed...)
		return errors.Join(err, failed)
	})
	if last, _ := f.passResultsIn(g.store.target.entries).oldest(positions); !reachable && last.SyncedMs > 0 {
		c.add(note, "groups read again what they have read since %s", time.UnixMilli(last.SyncedMs).UTC().Format(time.RFC3339))
	}
	c.reportPositions(positions)
	if reachable && err == nil {
		c.examined(copyrules.KindConsumerGroups, copyrules.KindShareGroups)
	}
	if err != nil || !f.direct() {
		return moved, err
	}
	return moved, g.record(ctx, g.store.target, positions, func(p *groupPosition) reconcile.Offset {
		p.to.members = p.to.members || !p.atStart && !p.separate
		return p.to.observed(g.store.target, reconcile.Epoch{})
	})
}

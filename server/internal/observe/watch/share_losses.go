package watch

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// shareLossesEvery is longer than groupsEvery, because share groups never expire, and asking for a log start offset opens a cold log.
const shareLossesEvery = time.Minute

// checkShareLosses reports the share groups without members whose backlog retention has deleted. That usually takes longer than
// watchedFor, so it covers all of them. Those that are no longer watched may be abandoned, and get a note.
func (f *Watcher) checkShareLosses(ctx context.Context, r *finding.Round) error {
	n := f.node.Parts()
	groups := n.Groups.EmptyShareGroups(ctx, time.Now(), maxWatched).Groups
	behind := partitionSet{}
	for _, g := range groups {
		for tp, l := range g.Partitions {
			if l.Unfinished != nil && *l.Unfinished > 0 {
				behind[tp] = true
			}
		}
	}
	starts := new(LagMeter).listOffsets(ctx, n, behind, kafka.TimestampEarliest, kafka.ReadUncommitted)
	watched := f.Progress()
	for _, g := range groups {
		var lost int64
		for tp, l := range g.Partitions {
			if start, known := starts[tp]; known && l.Unfinished != nil && start.Offset-*l.At > 1 { // one offset may be a marker
				lost += min(start.Offset-*l.At, *l.Unfinished)
			}
		}
		if lost == 0 {
			continue
		}
		report := r.Note
		if _, recent := watched[g.Name]; recent {
			report = r.See
		}
		report(finding.GroupLosingRecords, finding.Subject("group", g.Name),
			fmt.Sprintf("the share group %s has no members, and the log has deleted up to %s of its backlog", g.Name, amount.Of(lost, "record")))
	}
	return nil
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/parallel"
	"github.com/millrace-io/millrace/internal/retry"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// Takeover is what a region has when clients go there.
type Takeover struct {
	Flows []Status // into the region; of those with Away or a Doubt, it may lack more than Missing says
	Moved []string // groups whose offsets were committed
	Busy  []string // groups that still have members elsewhere, as GROUP in REGION
	// Mismatches are what still differs. Of a region that is away, only the groups are compared.
	Mismatches []Mismatch
}

// Missing returns how many records the region does not have, of the regions that could be asked.
func (t *Takeover) Missing() (n int64) {
	for _, f := range t.Flows {
		n += f.Records
	}
	return n
}

// Lost returns how many offsets are in the gaps of the flows. Waiting does not bring them.
func (t *Takeover) Lost() (n int64) {
	for _, f := range t.Flows {
		n += f.Lost()
	}
	return n
}

// Promote prepares a region for clients that worked elsewhere: it waits until the region has the records of the others, at most so long, and
// replicates topic configurations, ACLs and the offsets of groups once more.
// A region that is away is left out, with what was known of its groups.
func (r *Runner) Promote(ctx context.Context, region string, wait time.Duration) (*Takeover, error) {
	if !slices.Contains(r.Layout.Clusters, region) {
		return nil, fmt.Errorf("there is no cluster %s; the file has %s", region, strings.Join(r.Layout.Clusters, ", "))
	}
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	flows = slices.DeleteFunc(flows, func(f Flow) bool { return f.Target != region })
	if len(flows) == 0 {
		return nil, fmt.Errorf("no flow leads to %s, so that it has nothing of the others; SOURCE->%s.enabled = true is one", region, region)
	}
	var sessions []*session
	for _, f := range flows {
		s, err := r.open(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f, err)
		}
		defer s.Close()
		sessions = append(sessions, s)
	}
	t := &Takeover{Flows: make([]Status, len(flows))}
	reportAt := time.Now().Add(2 * time.Second)
	for deadline := time.Now().Add(wait); ; {
		parallel.Do(len(flows), parallel.Requests, func(i int) {
			t.Flows[i] = Status{Flow: flows[i]}
			asking, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			t.Flows[i].Err = sessions[i].status(asking, &t.Flows[i])
		})
		unstarted := slices.IndexFunc(t.Flows, func(s Status) bool { return errors.Is(s.Err, errUnstarted) })
		if unstarted >= 0 && time.Now().After(deadline) {
			return nil, fmt.Errorf("%s: %w", t.Flows[unstarted].Flow, t.Flows[unstarted].Err)
		}
		unknown := slices.ContainsFunc(t.Flows, func(s Status) bool { return s.Err != nil && !s.Away && !refusal(s.Err) && !refusedHandshake(s.Err) })
		if !unknown && t.Missing() == 0 || time.Now().After(deadline) || ctx.Err() != nil {
			break
		}
		if r.Waiting != nil && time.Now().After(reportAt) {
			reportAt = time.Now().Add(10 * time.Second)
			for i, s := range sessions {
				if reason := s.awaited(ctx, t.Flows[i]); reason != "" {
					r.Waiting(reason)
				}
			}
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	for i, s := range sessions {
		reachable := t.Flows[i].Err == nil
		var ofSettings Takeover
		var groupsErr, settingsErr error
		concurrently(
			func() { groupsErr = s.takeGroups(ctx, t, reachable) },
			func() {
				if reachable {
					settingsErr = s.takeSettings(ctx, &ofSettings)
				}
			},
		)
		t.Mismatches, t.Busy = append(t.Mismatches, ofSettings.Mismatches...), append(t.Busy, ofSettings.Busy...)
		if errors.Is(groupsErr, context.DeadlineExceeded) {
			groupsErr = fmt.Errorf("%w\nthe groups need more than admin.timeout.ms: promote again, raise it, or run the command in %s",
				groupsErr, region)
		}
		err = errors.Join(err, groupsErr, settingsErr)
	}
	slices.Sort(t.Moved)
	t.Moved = slices.Compact(t.Moved)
	return t, err
}

// awaited returns what a promotion waits for in a flow, or "".
func (s *session) awaited(ctx context.Context, status Status) string {
	if status.Err != nil && !status.Away {
		return fmt.Sprintf("%s cannot be measured: %v", s.Flow, status.Err)
	}
	if status.Records == 0 {
		return ""
	}
	reason := fmt.Sprintf("%s has yet to copy %s", s.Flow, amount.Of(status.Records, "record"))
	if err := s.checkMembers(ctx); errors.Is(err, ErrNotRunning) {
		reason += fmt.Sprintf(", and is %v", err)
	}
	return reason
}

// promoter is the name under which Promote writes to the ledgers.
const promoter = "promote"

// takeSettings brings topics, their configurations and their ACLs up to date, and notes what still differs.
func (s *session) takeSettings(ctx context.Context, t *Takeover) error {
	ctx, cancel := context.WithTimeout(ctx, 3*keyAdminTimeout.Get(s.config))
	defer cancel()
	if u, err := s.selected(ctx); err == nil && !s.rerouted {
		_, _ = s.prepareTarget(ctx, u, promoter) // the comparison names what is missing
	}
	c, err := s.compare(ctx, nil)
	if err != nil {
		return err
	}
	t.Mismatches = append(t.Mismatches, c.found...)
	if err := s.recordFailback(ctx); err != nil {
		return err
	}
	groups, err := s.source.admin.ListGroups(ctx)
	for _, g := range groups.Sorted() {
		if g.ProtocolType != "" && commitsOffsets(g) && hasMembers(g) && g.Group != meshGroup {
			t.Busy = append(t.Busy, g.Group+" in "+s.Source)
		}
	}
	return err
}

// takeGroups commits the offsets of the source's groups in the target, and hands them to the target's clients: a later reset in the
// source does not rewind them.
func (s *session) takeGroups(ctx context.Context, t *Takeover, reachable bool) error {
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(s.config))
	defer cancel()
	offsets, err := s.translator(ctx, true)
	if err != nil {
		return err
	}
	g := s.groupSync(offsets, promoter)
	defer g.ledger.Close()
	look := g.recall
	if reachable {
		look = g.look
	}
	if reachable && !s.provenance {
		_ = retry.Sleep(ctx, 2*indexPause) // the index may be as much behind
	}
	var positions []*position
	err = uncontended(ctx, func() (err error) {
		positions, err = look(ctx)
		moved, failed := g.commit(ctx, positions)
		t.Moved = append(t.Moved, moved...)
		return errors.Join(err, failed)
	})
	c := comparison{session: s, aspect: AspectGroups}
	if last, _ := s.roundsIn(g.ledger.target.entries).oldest(positions); !reachable && last.SyncedMs > 0 {
		c.add(remark, "groups read again what they have read since %s", time.UnixMilli(last.SyncedMs).UTC().Format(time.RFC3339))
	}
	c.positions(positions)
	t.Mismatches = append(t.Mismatches, c.found...)
	if err != nil {
		return err
	}
	return g.record(ctx, g.ledger.target, positions, func(p *position) reconcile.Offset {
		p.to.members = p.to.members || !p.atStart
		return p.to.observed(g.ledger.target, reconcile.Epoch{})
	})
}

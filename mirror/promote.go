package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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
	for deadline := time.Now().Add(wait); ; {
		for i, f := range flows {
			t.Flows[i] = Status{Flow: f}
			asking, cancel := context.WithTimeout(ctx, 30*time.Second)
			t.Flows[i].Err = sessions[i].status(asking, &t.Flows[i])
			cancel()
		}
		unstarted := slices.IndexFunc(t.Flows, func(s Status) bool { return errors.Is(s.Err, errUnstarted) })
		if unstarted >= 0 && time.Now().After(deadline) {
			return nil, fmt.Errorf("%s: %w", t.Flows[unstarted].Flow, t.Flows[unstarted].Err)
		}
		unknown := slices.ContainsFunc(t.Flows, func(s Status) bool { return s.Err != nil && !s.Away && !refusal(s.Err) && !refusedHandshake(s.Err) })
		if !unknown && t.Missing() == 0 || time.Now().After(deadline) || ctx.Err() != nil {
			break
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	for i, s := range sessions {
		reachable := t.Flows[i].Err == nil
		err = errors.Join(err, s.takeGroups(ctx, t, reachable))
		if reachable {
			err = errors.Join(err, s.takeSettings(ctx, t))
		}
	}
	slices.Sort(t.Moved)
	t.Moved = slices.Compact(t.Moved)
	return t, err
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
		if g.ProtocolType != "" && commitsOffsets(g) && hasMembers(g) && !strings.HasPrefix(g.Group, "mm2-") {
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

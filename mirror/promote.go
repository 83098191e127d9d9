package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/readiness"
)

// This file implements `millrace mirror promote`, which prepares a region (a cluster) to take over the clients of the others. It records
// the end offsets of the sources as a cutoff, and waits until the region has all records below it. It then replicates group offsets and
// settings one last time (promote_final_sync.go), and checks that no producer still writes to a source (promote_late_records.go).

// Takeover is the result of a promotion: what the region has, and what it still lacks.
type Takeover struct {
	// Flows lead into the region, and have their lag up to the cutoff. If a source is unreachable (Status.Away) or a
	// measurement is incomplete (Status.Doubt), the region may lack more than Missing says.
	Flows []Status
	// Upstream are the flows whose records reach the region through other regions, as in a ring. They count only the topics that travel
	// the whole way. One that could not be measured is among the Mismatches instead, as are their gaps and unauthorized topics.
	Upstream []Status
	Moved    []string // groups whose offsets were committed
	Separate []string // groups that were not moved, because the region has a separate application of that name
	Busy     []string // groups that still have members elsewhere, as GROUP in REGION
	// Mismatches are the differences that remain. For an unavailable region, only the groups are compared.
	Mismatches []Mismatch
	// Late are the partitions to which the clients of other regions have written since the promotion began.
	Late []LateRecords

	acceptsTransactions bool                   // the operator accepts losing the records behind open transactions
	region              string                 // the alias of the promoted cluster
	routes              [][]readiness.Evidence // for each source, what is known about each flow on its way to the region
}

// Missing returns how many records of the reachable regions the promoted region may lack. That includes the records behind open
// transactions, unless those were accepted, and the late records that prevent the failover.
func (t *Takeover) Missing() (n int64) {
	for _, f := range slices.Concat(t.Flows, t.Upstream) {
		n += f.Records
		if !t.acceptsTransactions {
			n += f.Transactions.Records()
		}
	}
	for _, l := range t.Late {
		if l.Blocks {
			n += l.Offsets
		}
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

// PromoteOptions are the options of [Runner.PromoteWith].
type PromoteOptions struct {
	// Wait is the maximum time to wait for records.
	Wait time.Duration
	// AcceptOpenTransactions ends the wait although the records behind an open transaction are missing.
	AcceptOpenTransactions bool
	// StillWriting names the regions whose own clients keep writing. Their late records do not block. If it is empty, late records block
	// unless a source is unreachable.
	StillWriting []string
	// MoveGroups names the groups that are one application in all regions, although their offsets do not descend from each other. They are
	// moved, and count as one application from then on.
	MoveGroups []string
	// DryRun waits, measures and compares, and changes nothing.
	DryRun bool
}

// Promote is [Runner.PromoteWith] with no option but the time to wait.
func (r *Runner) Promote(ctx context.Context, region string, wait time.Duration) (*Takeover, error) {
	return r.PromoteWith(ctx, region, PromoteOptions{Wait: wait})
}

// PromoteWith prepares a region for clients that worked elsewhere. It lists the high watermarks of the other regions once, and waits
// until the region has all records below them. Then it replicates configurations, ACLs and the offsets of groups once more along each
// route, and checks whether clients have written to the other regions meanwhile. [Takeover.Verdict] says whether clients can go there.
// A region that is unavailable is left out, with what was known of its groups. If it stops answering while the promotion waits for its records,
// its flow has a Doubt instead.
func (r *Runner) PromoteWith(ctx context.Context, region string, options PromoteOptions) (*Takeover, error) {
	p, err := r.newPromotion(ctx, region, options)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if err := p.await(ctx); err != nil {
		return nil, err
	}
	t := &Takeover{acceptsTransactions: p.AcceptOpenTransactions, region: region}
	if p.DryRun {
		err = p.compareOnly(ctx)
	} else {
		err = p.finalSync(ctx, t)
	}
	if p.caughtUp() { // as late as possible, so that a slow producer has had the time to show itself
		_ = retry.Sleep(ctx, time.Until(p.listed.Add(minObservation))) // readBeyondCutoff reports a cancellation
		p.readBeyondCutoffs(ctx)
	}
	t.Late, t.Separate = p.lateRecords(), p.separateGroups()
	p.reportGroupsOnTheWay(t.Separate)
	evidence := map[string]readiness.Evidence{}
	for _, f := range p.flows {
		f.source.nameTransactions(ctx, f.status.Transactions)
		e := t.add(f)
		e.StillWritten = slices.ContainsFunc(t.Late, func(l LateRecords) bool { return l.Blocks && l.Source == f.Source })
		evidence[f.String()] = e
	}
	for _, s := range p.unopened {
		t.Mismatches = append(t.Mismatches, unmeasured(s))
	}
	t.routes = alongRoutes(p.routes, evidence)
	return t, err
}

// add adds a flow's last measurement and the findings of its final sync to the result, and returns both as evidence.
func (t *Takeover) add(f *promotedFlow) readiness.Evidence {
	t.Mismatches = append(t.Mismatches, f.findings.found...)
	status, results := f.status, f.findings.results
	switch {
	case f.direct():
		t.Flows = append(t.Flows, status)
	case f.skipped():
		t.Mismatches = append(t.Mismatches, unmeasured(status))
		results[copyrules.KindRecords].Incomplete = true
		status = Status{Flow: f.Flow, Away: status.Away}
	default:
		status = Status{Flow: f.Flow, Topics: status.Topics, Records: status.Records, Behind: status.Behind,
			Transactions: status.Transactions, Err: status.Err}
		t.Upstream = append(t.Upstream, status)
		// This user may lack permissions in the source that the flow's own user has, so hidden topics are unchecked, and not a gap.
		if hidden := slices.DeleteFunc(slices.Clone(f.status.Hidden), f.missesPromotedRegion); len(hidden) > 0 {
			err := fmt.Errorf("this user may not describe %s in %s", strings.Join(hidden, ", "), f.Source)
			t.Mismatches = append(t.Mismatches, unmeasured(Status{Flow: f.Flow, Err: err}))
			results[copyrules.KindRecords].Incomplete = true
		}
		for _, gap := range f.status.Gaps {
			if !f.missesPromotedRegion(gap.Topic) {
				t.Mismatches = append(t.Mismatches, Mismatch{Source: f.Source, Target: f.Target, Aspect: AspectRecords, Text: gap.String()})
			}
		}
	}
	return status.evidence(results)
}

// unmeasured returns the mismatch about an upstream flow that the promotion has skipped.
func unmeasured(s Status) Mismatch {
	return Mismatch{Source: s.Source, Target: s.Target, Aspect: AspectRecords, Unknown: true, Unchecked: true,
		Text: fmt.Sprintf("the flow cannot be measured, and what it has not copied is missing: %v", s.Err)}
}

// minObservation is the minimum time for which the sources are watched for the records of a producer that was not stopped.
const minObservation = time.Second

// promotion is one call of PromoteWith.
type promotion struct {
	PromoteOptions
	waiting func(reason string) // Runner.Waiting; may be nil
	routes  [][]Flow
	flows   []*promotedFlow // those into the region, and then those upstream of them
	listed  time.Time       // when the first measurement ended
	// unopened are the upstream flows for which no clients could be made.
	unopened []Status
	// indirect has one flow out of each region that has no flow directly into the promoted region.
	indirect []Flow
	// indirectRegions returns the aliases of those regions by cluster id. Its first call fetches the ids.
	indirectRegions func() map[string]string
}

// promotedFlow is a flow on a route into the promoted region, with what the promotion has found out about it.
type promotedFlow struct {
	*session
	onward []Flow // the rest of the route, from this flow's target to the promoted region
	cutoff cutoffOffsets
	status Status
	behind bool // the last successful measurement has found something to wait for
	late   map[connect.TopicPartition]LateRecords

	findings findings // of the final sync
}

func (f *promotedFlow) direct() bool { return len(f.onward) == 0 }

// skipped reports whether this is an upstream flow that could not be measured, and that the promotion therefore does not wait for. The
// command may have no access to that flow's source by design.
func (f *promotedFlow) skipped() bool { return !f.direct() && f.status.Err != nil && !f.behind }

// missesPromotedRegion reports whether the copies of a topic do not travel on to the promoted region.
func (f *promotedFlow) missesPromotedRegion(topic string) bool { return !allSelect(f.onward, topic) }

// allSelect reports whether each of the flows copies a topic.
func allSelect(flows []Flow, topic string) bool {
	return !slices.ContainsFunc(flows, func(f Flow) bool { return !f.selectsTopic(topic, false) })
}

// routesTo returns the flows by which the records of each region reach a region, the shortest routes first. Routes of several flows
// exist only in provenance mode, where a topic keeps its name.
func routesTo(region string, flows []Flow) (routes [][]Flow) {
	reached := map[string]bool{region: true}
	for _, f := range flows {
		if f.Target == region {
			routes = append(routes, []Flow{f})
			reached[f.Source] = true
		}
	}
	for i := 0; i < len(routes); i++ {
		for _, f := range flows {
			if next := routes[i][0]; f.provenance && next.provenance && f.Target == next.Source && !reached[f.Source] {
				routes = append(routes, slices.Concat([]Flow{f}, routes[i]))
				reached[f.Source] = true
			}
		}
	}
	return routes
}

// newPromotion opens a session for each flow on the routes into a region. The caller closes the result.
func (r *Runner) newPromotion(ctx context.Context, region string, options PromoteOptions) (*promotion, error) {
	for _, name := range append([]string{region}, options.StillWriting...) {
		if !slices.Contains(r.Layout.Clusters, name) {
			return nil, fmt.Errorf("there is no cluster %s; the file has %s", name, strings.Join(r.Layout.Clusters, ", "))
		}
	}
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	p := &promotion{PromoteOptions: options, waiting: r.Waiting, routes: routesTo(region, flows)}
	covered := map[string]bool{region: true}
	for _, route := range p.routes {
		f := &promotedFlow{onward: route[1:], late: map[connect.TopicPartition]LateRecords{}}
		if f.session, err = r.open(route[0]); err != nil {
			if !f.direct() { // the credentials of its source may exist only in other regions
				p.unopened = append(p.unopened, Status{Flow: route[0], Err: err})
				continue
			}
			p.Close()
			return nil, fmt.Errorf("%s: %w", route[0], err)
		}
		f.cutoff.ignores = f.missesPromotedRegion
		p.flows = append(p.flows, f)
		f.onTheWay, f.joins = !f.direct(), options.MoveGroups
		covered[f.Source] = f.direct()
	}
	if len(p.flows) == 0 {
		return nil, fmt.Errorf("no flow leads to %s, so that it has nothing of the others; SOURCE->%s.enabled = true is one", region, region)
	}
	for _, f := range flows {
		if f.provenance && !covered[f.Source] {
			p.indirect = append(p.indirect, f)
			covered[f.Source] = true
		}
	}
	p.indirectRegions = sync.OnceValue(func() map[string]string { return r.aliasesByClusterID(ctx, p.indirect) })
	return p, nil
}

func (p *promotion) Close() {
	for _, f := range p.flows {
		f.Close()
	}
}

// eachFlow runs one step for all flows concurrently.
func (p *promotion) eachFlow(ctx context.Context, step func(context.Context, *promotedFlow)) {
	parallel.Do(len(p.flows), parallel.Requests, func(i int) {
		ctx, cancel := context.WithTimeout(ctx, measureTimeout)
		defer cancel()
		step(ctx, p.flows[i])
	})
}

// await measures the flows until they have reached the cutoffs of their sources, or until the time is over.
func (p *promotion) await(ctx context.Context) error {
	deadline, reportAt := time.Now().Add(p.Wait), time.Now().Add(2*time.Second)
	for {
		p.eachFlow(ctx, p.measure)
		if p.listed.IsZero() {
			p.listed = time.Now()
			p.lowerUpstreamCutoffs(ctx)
		}
		if len(p.indirect) > 0 && p.caughtUp() {
			p.readBeyondCutoffs(ctx)
		}
		overdue := time.Now().After(deadline)
		for _, f := range p.flows {
			if f.direct() && errors.Is(f.status.Err, errNotStarted) && (overdue || p.DryRun) {
				return fmt.Errorf("%s: %w", f.Flow, f.status.Err)
			}
		}
		if p.caughtUp() && !slices.ContainsFunc(p.flows, (*promotedFlow).worthRetrying) || overdue || ctx.Err() != nil {
			return nil
		}
		if p.waiting != nil && time.Now().After(reportAt) {
			reportAt = time.Now().Add(10 * time.Second)
			for _, f := range p.flows {
				if reason := p.waitReason(ctx, f); reason != "" {
					p.waiting(reason)
				}
			}
		}
		_ = retry.Sleep(ctx, 250*time.Millisecond) // the next iteration notices a cancellation
	}
}

// measure updates the status of a flow. A source that stops responding while it still has uncopied records does not count as lost. It may
// only be restarting, and the promotion would then succeed without records that it has just counted.
func (p *promotion) measure(ctx context.Context, f *promotedFlow) {
	if f.skipped() {
		return
	}
	f.status = Status{Flow: f.Flow}
	f.status.Err = f.measureTo(ctx, &f.status, &f.cutoff)
	switch {
	case f.status.Err == nil:
		f.behind = p.awaits(f)
	case f.status.Away && f.behind:
		f.status.Away = false
		f.status.Err = fmt.Errorf("%s stopped answering before all its records were copied; if it is lost, promote again: %w", f.Source, f.status.Err)
	}
}

// caughtUp reports whether the last measurements have found nothing to wait for.
func (p *promotion) caughtUp() bool {
	return !slices.ContainsFunc(p.flows, p.awaits)
}

func (p *promotion) awaits(f *promotedFlow) bool {
	return !f.skipped() && (f.status.Records > 0 || p.awaitsTransaction(f))
}

func (p *promotion) awaitsTransaction(f *promotedFlow) bool {
	return len(f.status.Transactions) > 0 && !p.AcceptOpenTransactions
}

func (p *promotion) lacksSource() bool {
	return slices.ContainsFunc(p.flows, func(f *promotedFlow) bool { return f.direct() && f.status.Away })
}

// worthRetrying reports whether the last measurement has failed, and another may succeed.
func (f *promotedFlow) worthRetrying() bool {
	err := f.status.Err
	return err != nil && !f.status.Away && !f.skipped() && !isRefusal(err) && !refusedHandshake(err)
}

// waitReason describes what the promotion waits for in a flow, or returns "".
func (p *promotion) waitReason(ctx context.Context, f *promotedFlow) string {
	if f.skipped() {
		return ""
	}
	if f.status.Err != nil && !f.status.Away {
		return fmt.Sprintf("%s cannot be measured: %v", f.Flow, f.status.Err)
	}
	if f.status.Records > 0 {
		reason := fmt.Sprintf("%s has yet to copy %s", f.Flow, amount.Of(f.status.Records, "record"))
		if err := f.checkMembers(ctx); errors.Is(err, ErrNotRunning) {
			reason += fmt.Sprintf(", and is %v", err)
		} else if err := f.throttled(); err != nil {
			reason += fmt.Sprintf(", and %v", err)
		}
		return reason
	}
	if p.awaitsTransaction(f) {
		f.source.nameTransactions(ctx, f.status.Transactions[:1])
		return fmt.Sprintf("%s: %s", f.Flow, f.status.Transactions[0])
	}
	return ""
}

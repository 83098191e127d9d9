package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/readiness"
)

// This file answers whether clients can fail over to a region (a cluster). It collects the lag, health and differences of every flow that
// leads there, and has package readiness decide. The status command and the failover itself (a promotion) both use it, so they cannot
// disagree.

// Verdict says whether clients can fail over to a region. [Runner.Assess] and [Takeover.Verdict] reach it by the same rules.
type Verdict struct {
	Region string
	// Ready says that a failover only has to wait for records that are still being copied.
	Ready bool
	// Summary is the verdict as a sentence. Refusal is the first reason why clients must not move yet, with its remedy, or "".
	Summary, Refusal string
	// Reasons say briefly why the region is not ready. Halted has the flows that are not known to copy, each with the cause. Unknown has
	// the aspects whose comparison has no certain result. Unchecked has the kinds of state that were not examined, by flow. Excluded has
	// what the settings leave out, which does not prevent a failover.
	Reasons, Halted, Unknown, Unchecked, Excluded []string
}

// Accept is what the operator accepts in a failover.
type Accept struct {
	Gaps        bool // records that are, or may be, missing
	Differences bool // differences, and what was not checked
	LostSource  bool // a source that does not answer; what was not checked is then only listed
}

// Verdict says whether clients can go to the promoted region.
func (t *Takeover) Verdict(accept Accept) Verdict {
	return Verdict(readiness.Decide(t.region, t.routes, readiness.Accept(accept)))
}

// Assessment is the result of [Runner.Assess].
type Assessment struct {
	Flows      []Status // the statuses that were passed in; Err is set if the flow could not be compared
	Mismatches []Mismatch
	Verdicts   []Verdict // one for each region that is the target of a flow
}

// Assess compares and probes the flows in a recent result of [Runner.Status], and says for each region whether it is ready for a failover.
// It changes nothing.
func (r *Runner) Assess(ctx context.Context, measured []Status) Assessment {
	a := Assessment{Flows: slices.Clone(measured)}
	found, halts := make([]findings, len(measured)), make([]error, len(measured))
	var assessing sync.WaitGroup
	for i := range a.Flows {
		assessing.Go(func() {
			s := &a.Flows[i]
			if s.Err == nil {
				found[i], s.Err = r.compare(ctx, s.Flow, scope{verdict: true})
			}
			if s.Err == nil {
				halts[i] = r.Probe(ctx, *s)
			}
		})
	}
	assessing.Wait()
	var flows []Flow
	evidence := map[string]readiness.Evidence{}
	for i, s := range a.Flows {
		e := s.evidence(found[i].results)
		if halts[i] != nil {
			e.Halt, e.HaltTimedOut = haltText(s.Flow, halts[i]), timedOut(halts[i])
		}
		flows, evidence[s.String()] = append(flows, s.Flow), e
		a.Mismatches = append(a.Mismatches, found[i].found...)
	}
	for _, region := range r.Layout.Clusters {
		if routes := routesTo(region, flows); len(routes) > 0 {
			a.Verdicts = append(a.Verdicts, Verdict(readiness.Decide(region, alongRoutes(routes, evidence), readiness.Accept{})))
		}
	}
	return a
}

// alongRoutes arranges the evidence, which is keyed by flow name, in the shape of the routes. A flow without evidence counts as unchecked.
func alongRoutes(routes [][]Flow, evidence map[string]readiness.Evidence) [][]readiness.Evidence {
	all := make([][]readiness.Evidence, len(routes))
	for i, route := range routes {
		for _, f := range route {
			e := evidence[f.String()]
			e.Source, e.Target = f.Source, f.Target
			all[i] = append(all[i], e)
		}
	}
	return all
}

// inapplicableKinds has the kinds of state that no mirror replicates or compares, with the reasons.
var inapplicableKinds = map[copyrules.Kind]string{
	copyrules.KindProducerIDs:    "the mirror writes the copies with its own producer ids",
	copyrules.KindQuotas:         "quotas divide the capacity of one cluster, and decide about no record",
	copyrules.KindClusterConfigs: "they describe one cluster; their effect on topics is compared with the topics' configurations",
}

// evidence returns the measurement of a flow with the results of its comparison.
func (s Status) evidence(results readiness.Results) readiness.Evidence {
	for kind, reason := range inapplicableKinds {
		results[kind] = readiness.Result{State: readiness.NotApplicable, Reason: reason}
	}
	return readiness.Evidence{Source: s.Source, Target: s.Target, Results: results,
		Unreachable: s.Away, Unmeasured: s.Doubt() != nil, TimedOut: timedOut(s.Err),
		Behind: s.Records, InTransactions: s.Transactions.Records(), Lost: s.Lost()}
}

// timedOut reports whether a check has ended without a result, which is no evidence against a region.
func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrThrottled)
}

func haltText(f Flow, err error) string {
	if errors.Is(err, ErrNotRunning) || errors.Is(err, ErrStalled) {
		return fmt.Sprintf("%s is %v", f, err)
	}
	return fmt.Sprintf("%s may not be running: %v", f, err)
}

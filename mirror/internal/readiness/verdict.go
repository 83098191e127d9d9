package readiness

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// This file turns the measured lag and differences of the flows into one answer: whether clients can fail over to a region, and if not,
// why. It collects every obstacle, drops those that the operator has accepted, and reports the most important of the rest.

// Verdict says whether clients can fail over to a region. Ready is true if at most records in transit are missing. Summary is the verdict
// as a sentence, and Refusal the first obstacle with its remedy. The lists have all obstacles, the flows that are not copying, the
// inconclusive checks, the checks that were not made, and what the settings leave out.
type Verdict struct {
	Region                                        string
	Ready                                         bool
	Summary, Refusal                              string
	Reasons, Halted, Unknown, Unchecked, Excluded []string
}

// Decide returns the verdict for a region. Each route has the flows by which the records of one source reach it, the farthest first.
//
// A failover is forced if a source is unreachable and the operator accepts that. It cannot wait for that source, so what is unchecked is
// only listed. Differences then count only on the flows into the region, and not for the state of share groups.
func Decide(region string, routes [][]Evidence, accept Accept) Verdict {
	var flows []Evidence
	for _, e := range slices.Concat(routes...) {
		if !slices.ContainsFunc(flows, func(seen Evidence) bool { return seen.String() == e.String() }) {
			flows = append(flows, e)
		}
	}
	d := decision{Verdict: Verdict{Region: region}, accept: accept}
	d.forced = accept.LostSource && slices.ContainsFunc(flows, func(e Evidence) bool { return e.Unreachable })
	for _, e := range flows {
		d.addRecords(e)
		d.addResults(e)
	}
	d.addTotals()
	d.Ready = true
	for rank, refusal := range slices.Backward(d.refusals[:]) {
		if refusal != "" {
			d.Refusal = refusal
			d.Ready = d.Ready && obstacle(rank).passes()
		}
	}
	d.Summary = d.summary()
	return d.Verdict
}

// obstacle is a reason to refuse a failover. The refusal names the first obstacle in this order.
type obstacle int

const (
	stillWritten obstacle = iota // clients still write to a source
	unreachable
	behind         // a flow into the region has lag
	behindUpstream // an earlier flow of a chain has lag
	openTransactions
	unmeasured // the lag could not be measured
	halted     // a flow is not copying
	different  // the clusters differ, as in ACLs or group offsets
	failed     // a comparison has failed
	unchecked
	lost // records were deleted before they were copied
	numObstacles
)

// passes reports whether waiting removes the obstacle.
func (o obstacle) passes() bool { return o == behind || o == behindUpstream || o == openTransactions }

// decision is a verdict while its evidence is added.
type decision struct {
	Verdict
	accept   Accept
	forced   bool
	refusals [numObstacles]string // the first message about each obstacle

	awaited      int64 // records of all flows that a promotion would wait for
	behind, lost int64 // of the flows into the region
	differences  int64
	noted        bool // clients may notice something that does not block
	refuted      bool // a check has shown that the region is not ready, and has not merely ended without a result
}

func (d *decision) refuse(o obstacle, format string, args ...any) {
	if d.refusals[o] == "" {
		d.refusals[o] = fmt.Sprintf(format, args...)
	}
}

// addRecords adds the measurement of a flow's records.
func (d *decision) addRecords(e Evidence) {
	direct := e.Target == d.Region
	d.awaited += e.Behind + e.InTransactions
	if direct {
		d.behind += e.Behind
	}
	if e.StillWritten {
		d.refuted = true
		d.refuse(stillWritten, "producers are still at work in %[1]s, so %[2]s does not have all of their records: stop them and try again, "+
			"or pass --still-writing %[1]s if they stay there", e.Source, d.Region)
	}
	if e.Halt != "" {
		d.Halted = append(d.Halted, e.Halt)
		d.refuted = d.refuted || !e.HaltTimedOut
		d.refuse(halted, "the flow %s", e.Halt)
	}
	if e.Unreachable && !d.forced {
		d.Reasons = append(d.Reasons, e.String()+" cannot be checked")
		d.refuted = true
		if direct || !d.accept.Differences {
			d.refuse(unreachable, "%s may not have all records yet, because %s does not answer", d.Region, e.Source)
		}
	}
	if d.accept.Gaps {
		return
	}
	if !direct && e.Behind > 0 { // the mirror of that flow runs in another region, where it may be impossible to start
		d.refuse(behindUpstream, "%s may lack up to %s that %s has yet to copy: check that its mirror runs, and try again; "+
			"--accept-gaps goes on without the records", d.Region, amount.Of(e.Behind, "record"), e)
	}
	if e.InTransactions > 0 {
		d.refuse(openTransactions, "%s may lack up to %s behind open transactions in %s: try again when those have ended or timed out; "+
			"--accept-gaps goes on without the records", d.Region, amount.Of(e.InTransactions, "record"), e.Source)
	}
	switch {
	case e.Unmeasured:
		d.Reasons = append(d.Reasons, e.String()+" cannot be checked")
		d.refuted = d.refuted || !e.TimedOut
		d.refuse(unmeasured, "it is not known whether %s has all records of %s; --accept-gaps accepts that", d.Region, e.Source)
	case direct && e.Lost > 0: // the region may have got the records of an upstream gap before they were deleted
		d.Reasons = append(d.Reasons, "records of "+e.Source+" are lost")
		d.refuted = true
		d.lost += e.Lost
	}
}

// addResults adds the result of each kind of state on a flow.
func (d *decision) addResults(e Evidence) {
	var missing []string
	for kind := range copyrules.Kinds() {
		r := e.Results[kind]
		for _, text := range r.Excluded {
			d.Excluded = append(d.Excluded, fmt.Sprintf("%s: %s: %s", e, kind, text))
		}
		if r.State == NotChecked || r.Incomplete {
			missing = append(missing, kind.String())
		}
		if r.Failed || r.Incomplete || r.Inconclusive {
			d.Unknown = appendNew(d.Unknown, kind.String())
		}
		d.noted = d.noted || r.Noted && !ofGroups(kind)
		if d.accept.Differences || d.forced && (e.Target != d.Region || kind == copyrules.KindShareGroups || kind == copyrules.KindGroupConfigs) {
			continue
		}
		if r.Differences > 0 {
			d.Reasons = appendNew(d.Reasons, kind.String()+" differ")
			d.refuted = true
			d.differences += int64(r.Differences)
		}
		if r.Failed {
			d.refuse(failed, "it is unknown whether %s is ready, because a comparison has failed: try again; --accept-differences accepts that",
				d.Region)
		}
	}
	if len(missing) == 0 {
		return
	}
	kinds := strings.Join(missing, ", ")
	d.Unchecked = append(d.Unchecked, fmt.Sprintf("%s: %s", e, kinds))
	// A flow that could not be measured at all has its own refusal, and accepting that one covers the comparisons that depend on it.
	uncompared := (e.Unmeasured || e.Unreachable) && e.Results[copyrules.KindTopics].State == NotChecked
	if !d.forced && !d.accept.Differences && !uncompared {
		d.refuse(unchecked, "it is unknown whether %s is ready, because %s was not checked for %s: remove the cause that is named above, "+
			"and try again; --accept-differences accepts that", d.Region, e, kinds)
	}
}

// ofGroups reports whether a kind is the state of groups. Notes about such state are normal, because groups advance between two sync
// passes.
func ofGroups(kind copyrules.Kind) bool {
	return kind == copyrules.KindConsumerGroups || kind == copyrules.KindShareGroups || kind == copyrules.KindGroupConfigs
}

// addTotals refuses for the counts of all flows together.
func (d *decision) addTotals() {
	if d.behind > 0 {
		d.refuse(behind, "%s does not have %d records yet: are producers still at work, and does `millrace mirror run` run?", d.Region, d.behind)
	}
	if d.differences > 0 {
		d.refuse(different, "%s is not ready because of %s; --accept-differences accepts that", d.Region, amount.Of(d.differences, "difference"))
	}
	if d.lost > 0 {
		d.refuse(lost, "%s will never have the records of %d offsets; all else is ready, and --accept-gaps accepts the loss", d.Region, d.lost)
	}
}

func (d *decision) summary() string {
	text := fmt.Sprintf("Failover to %s: ", d.Region)
	switch {
	case d.refuted:
		text += "not ready"
	case !d.Ready || len(d.Unknown) > 0:
		text += "unknown"
	case d.awaited > 0:
		return text + fmt.Sprintf("ready once it has %s more.", amount.Of(d.awaited, "record"))
	case d.noted:
		return text + "ready, if the differences in the notes are intended."
	default:
		return text + "ready."
	}
	if len(d.Reasons) > 0 {
		text += " (" + strings.Join(d.Reasons, ", ") + ")"
	}
	if len(d.Unknown) > 0 && !d.refuted {
		text += "; see the notes on " + strings.Join(d.Unknown, ", ")
	}
	return strings.Join(append([]string{text}, d.Halted...), ". The flow ") + "."
}

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// Package readiness decides whether clients can fail over to a region.
//
// The callers measure and compare the flows, and pass their results to [Decide]. It needs a [Result] for every kind of state in package
// copyrules (topics, ACLs, group offsets and so on), on every flow that leads to the region, directly or through other regions. The zero
// Result means "not checked" and prevents a failover, so unexamined state never counts as ready. The package does no I/O.
package readiness

import "github.com/millrace-io/millrace/internal/rules/copyrules"

// State says whether a kind of state was examined.
type State uint8

// The states. A later one replaces an earlier one when results are merged.
const (
	NotChecked    State = iota
	NotApplicable       // the flow has nothing of this kind to compare; see Result.Reason
	Checked
)

// Result is what is known about one kind of state on one flow. A Checked result without other fields means that the regions are equal.
type Result struct {
	State  State
	Reason string // why the kind is NotApplicable

	Differences  int      // how many differences prevent a failover
	Failed       bool     // a comparison has failed, and another attempt may succeed
	Incomplete   bool     // a part could not be checked, usually for lack of a permission
	Inconclusive bool     // the comparison has found something that may or may not harm clients
	Noted        bool     // the regions differ in a way that may be intended
	Excluded     []string // what the flow's settings leave out, as sentences
}

// Results has the result of each kind.
type Results [copyrules.NumKinds]Result

// Merge adds the results of other checks of the same flow.
func (all *Results) Merge(other Results) {
	for kind, o := range other {
		r := &all[kind]
		if o.State > r.State {
			r.State, r.Reason = o.State, o.Reason
		}
		r.Differences += o.Differences
		r.Failed = r.Failed || o.Failed
		r.Incomplete = r.Incomplete || o.Incomplete
		r.Inconclusive = r.Inconclusive || o.Inconclusive
		r.Noted = r.Noted || o.Noted
		r.Excluded = append(r.Excluded, o.Excluded...)
	}
}

// Evidence is what is known about one flow.
type Evidence struct {
	Source, Target string
	Results        Results

	Unreachable bool // the source does not answer
	Unmeasured  bool // the source answers, but the counts below may be too low
	TimedOut    bool // the cause of Unmeasured is a timeout, which is no evidence against the region

	Behind         int64 // records that the flow has yet to copy
	InTransactions int64 // records behind open transactions
	Lost           int64 // offsets that were deleted before they were copied
	StillWritten   bool  // clients that should have stopped write to the source

	Halt         string // why the flow may not be copying, as a sentence that begins with its name; "" if it runs or was not probed
	HaltTimedOut bool   // the probe has ended without a result
}

func (e Evidence) String() string { return e.Source + "->" + e.Target }

// Accept is what the operator accepts.
type Accept struct {
	Gaps        bool // records that are, or may be, missing
	Differences bool // differences, and what was not checked
	LostSource  bool // a source that does not answer
}

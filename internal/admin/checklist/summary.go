package checklist

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Outcome is a Status that tells a check which could not run from an item which needs a person.
type Outcome string

const (
	OutcomeFailed     Outcome = "failed"
	OutcomeNotChecked Outcome = "not checked"
	OutcomeManual     Outcome = "manual"
	OutcomePassed     Outcome = "passed"
)

// Outcomes are in the order in which they are shown.
var Outcomes = []Outcome{OutcomeFailed, OutcomeNotChecked, OutcomeManual, OutcomePassed}

// Summary returns the overall result for a cluster, and the number of items with each outcome.
func Summary(results []Result) string {
	n := make(map[Outcome]int64)
	for _, r := range results {
		n[r.Outcome]++
	}
	head := "All automatic checks pass"
	switch {
	case n[OutcomeFailed] > 0:
		head = "Not ready for production"
	case n[OutcomeNotChecked] > 0:
		head = "The result is incomplete, because some automatic checks could not run"
	}
	return fmt.Sprintf("%s: %d passed, %d failed, %d not checked, and %s for you to review.",
		head, n[OutcomePassed], n[OutcomeFailed], n[OutcomeNotChecked], amount.Of(n[OutcomeManual], "manual item"))
}

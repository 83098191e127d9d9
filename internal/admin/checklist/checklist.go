// Package checklist evaluates the production checklist for a cluster.
//
// The table in items.go feeds `millrace doctor --production`, the console, and the page of the manual. Nodes and services evaluate
// their own settings (finding.Checks); this package adds what a client can read. An item passes only if all its evidence was available.
package checklist

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// Status is the machine-readable result of an item. People are shown its Outcome.
type Status string

const (
	Passed       Status = "passed"
	Failed       Status = "failed"
	NotCheckable Status = "not checkable"
)

// Result is an evaluated item.
type Result struct {
	ID      string  `json:"id"`
	Section string  `json:"section"`
	Text    string  `json:"text"`
	Status  Status  `json:"status"`
	Outcome Outcome `json:"outcome"`
	// Incomplete says that evidence was missing, as for lack of a permission. Other items are NotCheckable because they need a person.
	Incomplete bool     `json:"incomplete,omitempty"`
	Details    []string `json:"details,omitempty"`
	Fix        string   `json:"fix,omitempty"` // empty if the item has passed
}

// item is a row of the checklist.
type item struct {
	id    string // never renamed, because scripts name it
	text  string // Markdown, with links relative to docs/operate
	fix   string
	check func(*evidence, *evaluation) // nil if only a person can check it
	// conditional says that the item applies only to some deployments, so a violation makes it NotCheckable.
	conditional bool
}

// evaluation collects what the check of an item sees, as sentences.
type evaluation struct {
	violations []string
	missing    []string // evidence that should have been available
	undecided  []string // why a person must decide
	exceptions []string // what the operator has exempted on purpose; shown if the item passes
	scope      string   // what was checked, if that may be less than the operator expects
}

func (v *evaluation) fail(format string, args ...any) {
	v.violations = append(v.violations, fmt.Sprintf(format, args...))
}

func (v *evaluation) miss(format string, args ...any) {
	v.missing = append(v.missing, fmt.Sprintf(format, args...))
}

func (v *evaluation) needsReview(format string, args ...any) {
	v.undecided = append(v.undecided, fmt.Sprintf(format, args...))
}

// IDs returns the ids of all items.
func IDs() (ids []string) {
	for _, s := range sections {
		for _, it := range s.items {
			ids = append(ids, it.id)
		}
	}
	return ids
}

// Evaluate returns the result of each item. report is a recent one of the client's cluster. settings are the client's own properties,
// whose certificates count too; they may be nil.
func Evaluate(ctx context.Context, client *kgo.Client, report *health.Report, settings map[string]string) []Result {
	return gather(ctx, client, report, settings).results()
}

func (e *evidence) results() (all []Result) {
	for _, s := range sections {
		for _, it := range s.items {
			all = append(all, it.evaluate(s.title, e))
		}
	}
	return all
}

const maxDetails = 10

var markdownLink = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`)

func (it item) evaluate(section string, e *evidence) Result {
	r := Result{ID: it.id, Section: section, Text: markdownLink.ReplaceAllString(it.text, "$1"), Fix: it.fix}
	r.Status, r.Outcome = NotCheckable, OutcomeManual
	if it.check == nil {
		return r
	}
	var v evaluation
	it.check(e, &v)
	for _, sentences := range [][]string{v.violations, v.missing, v.undecided} {
		slices.Sort(sentences)
		r.Details = append(r.Details, finding.Abridge(slices.Compact(sentences), maxDetails)...)
	}
	r.Incomplete = len(v.missing) > 0
	switch {
	case len(v.violations) > 0 && !it.conditional:
		r.Status, r.Outcome = Failed, OutcomeFailed
	case r.Incomplete:
		r.Outcome = OutcomeNotChecked
	case len(r.Details) == 0:
		r.Status, r.Outcome, r.Fix = Passed, OutcomePassed, ""
		if v.scope != "" {
			r.Details = []string{v.scope}
		}
		r.Details = append(r.Details, v.exceptions...)
	}
	return r
}

package production

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

// harmCodes are the findings that report corruption, a loss or an internal error. They count even if they would clear.
var harmCodes = []string{
	"disk.damage_found", "disk.failed", "replica.damaged", "replica.differs", "replica.records_cut", "tier.hole",
	"partition.unclean_election", "backup.damaged", "backup.missed_records", "connector.missed_records", "link.missed_records",
	"node.error_logged", "node.warning_logged",
}

// expectation is a finding that the current step causes.
type expectation struct {
	code    string
	subject string // consecutive elements of the subject, such as topic/orders
}

const everySubject = "*"

// expectFinding excuses a finding until the end of the step.
func (r *rehearsal) expectFinding(code, subject string) {
	r.expected = append(r.expected, expectation{code, subject})
}

func (r *rehearsal) expects(c node.Check) bool {
	leftBehind := expectation{"group.behind", "group/" + billingGroup} // by checkRecords
	return slices.ContainsFunc(append([]expectation{leftBehind}, r.expected...), func(e expectation) bool {
		return c.Code == e.code && (e.subject == everySubject || strings.Contains("/"+c.Subject+"/", "/"+e.subject+"/"))
	})
}

// expireFindings lets the hour pass for which the events of a step are reported. The same finding in a later step then fails the test.
func (r *rehearsal) expireFindings() {
	if len(r.expected) == 0 {
		return
	}
	r.allowOutage(fullOutage)
	r.clock.suspend(61 * time.Minute)
	r.awaitExpectedFindingsClear()
	r.expected = nil
	r.awaitRecovery()
}

func (r *rehearsal) awaitExpectedFindingsClear() {
	r.awaitDoctor(func(c node.Check) bool { return c.Code == "group.behind" && r.expects(c) })
}

func (r *rehearsal) checkDoctor() { r.awaitDoctor(r.expects) }

// awaitDoctor waits until doctor has no other warning or error than those that may stay, and fails at once at unexpected harm. Notes
// recall the failures that the calendar has caused, so they do not count.
func (r *rehearsal) awaitDoctor(mayStay func(node.Check) bool) {
	r.await("doctor is clean", func() error {
		for _, d := range r.services {
			d.requireRunning()
		}
		out, err := r.try("admin", "doctor --output json")
		if out == "" {
			return fmt.Errorf("doctor prints nothing: %v", err)
		}
		var problems []error
		for line := range strings.Lines(out) {
			var c node.Check
			require(r.t, json.Unmarshal([]byte(line), &c))
			switch {
			case c.Level == "ok" || c.Level == "note" || c.DependsOnMachine() || mayStay(c):
			case slices.Contains(harmCodes, c.Code) && !r.expects(c):
				r.t.Fatalf("doctor reports harm: %s\n%s", c.Code, out)
			default:
				problems = append(problems, errors.New(line))
			}
		}
		return errors.Join(problems...)
	})
}

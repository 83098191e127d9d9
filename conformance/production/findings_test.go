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
		problems, out := r.askDoctor(r.expects)
		if slices.ContainsFunc(problems, func(c node.Check) bool { return !mayStay(c) }) {
			return errors.New(out)
		}
		return nil
	})
}

// checkHarm must precede a planned restart of a node or service, which forgets the events that it has reported.
func (r *rehearsal) checkHarm() { r.askDoctor(r.expects) }

// askDoctor returns doctor's warnings and errors, and its output. It fails at unexpected harm.
func (s *site) askDoctor(expected func(node.Check) bool) (problems []node.Check, out string) {
	s.await("doctor answers", func() (err error) {
		if out, err = s.try("admin", "doctor --output json"); out == "" {
			return fmt.Errorf("it prints nothing: %v", err)
		}
		return nil
	})
	for line := range strings.Lines(out) {
		var c node.Check
		require(s.t, json.Unmarshal([]byte(line), &c))
		if c.Level == "ok" || c.Level == "note" || c.DependsOnMachine() {
			continue
		}
		if slices.Contains(harmCodes, c.Code) && !expected(c) {
			s.t.Fatalf("doctor reports harm: %s\n%s", c.Code, out)
		}
		problems = append(problems, c)
	}
	return problems, out
}

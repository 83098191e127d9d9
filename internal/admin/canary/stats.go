package canary

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Operation is something that the test asks of the cluster.
type Operation string

const (
	Produce       Operation = "produce"
	Consume       Operation = "consume"
	Transact      Operation = "transaction"
	CommitOffsets Operation = "offset_commit"
)

var operations = []Operation{Produce, Consume, Transact, CommitOffsets}

const (
	maxExamples = 5 // of each kind of violation
	maxOutages  = 100
)

// Outage is a time in which an operation made no progress on at least one partition.
type Outage struct {
	Operation Operation `json:"operation"`
	Start     time.Time `json:"start"`
	Seconds   float64   `json:"seconds"`
	Ongoing   bool      `json:"ongoing"`
}

// stats has the measurements of a test, in bounded memory.
type stats struct {
	threshold  time.Duration
	notify     func(string)
	start, end mark // of the load; zero until they have come
	operations map[Operation]*operationStats
	outages    []Outage // the latest that have ended
	violations map[check.Kind]int64
	examples   []check.Violation
}

// mark has the counts of a moment.
type mark struct {
	at time.Time
	check.Counts
}

type operationStats struct {
	latency      histogram
	errors       int64
	lastError    string    // since the last success
	waitingSince time.Time // zero if nothing is due

	outage                        Outage // the latest
	outages                       int64
	outageSeconds, longestSeconds float64
}

func newStats(threshold time.Duration, notify func(string)) stats {
	s := stats{threshold: threshold, notify: notify, operations: map[Operation]*operationStats{}, violations: map[check.Kind]int64{}}
	for _, operation := range operations {
		s.operations[operation] = new(operationStats)
	}
	return s
}

func (s *stats) begin(start mark) {
	s.start = start
	s.notify("The load is running. You can now restart or break nodes.")
}

// underLoad excludes the start and the final check from the measurements. They create coordinators, and write to all partitions at once.
func (s *stats) underLoad(at time.Time) bool {
	return !s.start.at.IsZero() && (s.end.at.IsZero() || at.Before(s.end.at))
}

func (s *stats) succeed(operation Operation, now time.Time, latency time.Duration) {
	o := s.operations[operation]
	o.lastError = ""
	if s.underLoad(now.Add(-latency)) {
		o.latency.add(latency)
	}
}

// fail ignores the errors that the end of the test causes.
func (s *stats) fail(operation Operation, err error) {
	if kafkaerr.Abandoned(err) {
		return
	}
	o := s.operations[operation]
	o.lastError = kafkaerr.Explain(err).Error()
	if !s.start.at.IsZero() {
		o.errors++
	}
}

func (s *stats) violate(v check.Violation) {
	s.violations[v.Kind]++
	if s.violations[v.Kind] <= maxExamples {
		s.examples = append(s.examples, v)
		s.notify(fmt.Sprintf("Wrong data (%s): %s.", v.Kind, v.Text))
	}
}

func (s *stats) detectOutages(now time.Time) {
	for _, operation := range operations {
		o := s.operations[operation]
		stalled := !s.start.at.IsZero() && !o.waitingSince.IsZero() && now.Sub(o.waitingSince) >= s.threshold
		if stalled && !o.outage.Ongoing {
			s.beginOutage(operation)
		}
		if !o.outage.Ongoing {
			continue
		}
		seconds := now.Sub(o.outage.Start).Seconds()
		o.outageSeconds += seconds - o.outage.Seconds
		o.longestSeconds = max(o.longestSeconds, seconds)
		o.outage.Seconds, o.outage.Ongoing = seconds, stalled
		if !stalled {
			s.outages = append(s.outages[max(0, len(s.outages)+1-maxOutages):], o.outage)
			s.notify(fmt.Sprintf("The outage of %s has ended after %.1f s.", operation, seconds))
		}
	}
}

func (s *stats) beginOutage(operation Operation) {
	o := s.operations[operation]
	start := o.waitingSince
	// Another partition may have begun to wait during the last outage, whose time is counted already.
	if end := o.outage.Start.Add(time.Duration(o.outage.Seconds * float64(time.Second))); end.After(start) {
		start = end
	}
	o.outage = Outage{Operation: operation, Start: start, Ongoing: true}
	o.outages++
	text := fmt.Sprintf("An outage of %s began at %s.", operation, start.Format(amount.TimeOnly))
	if o.lastError != "" {
		text += " The last error was: " + o.lastError
	}
	s.notify(text)
}

// ongoing returns the outages that have not ended, the oldest first.
func (s *stats) ongoing() (outages []Outage) {
	for _, operation := range operations {
		if outage := s.operations[operation].outage; outage.Ongoing {
			outages = append(outages, outage)
		}
	}
	slices.SortStableFunc(outages, func(a, b Outage) int { return a.Start.Compare(b.Start) })
	return outages
}

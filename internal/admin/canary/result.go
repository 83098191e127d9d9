package canary

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Outcome says whether a test has passed.
type Outcome string

const (
	Passed     Outcome = "passed"
	WrongData  Outcome = "wrong_data"
	Incomplete Outcome = "incomplete" // no wrong data was seen, but not everything was checked
)

// Result is what `millrace cluster test --output json` prints.
type Result struct {
	Outcome Outcome `json:"verdict"`
	Reason  string  `json:"reason,omitempty"` // why not everything was checked
	Name    string  `json:"name"`
	Progress
	Kept []string `json:"keptTopics"`
}

// Progress is what a test has measured so far.
type Progress struct {
	Seconds          float64              `json:"seconds"` // of load
	Records          check.Counts         `json:"records"`
	RecordsPerSecond float64              `json:"recordsPerSecond"` // verified under load
	BytesPerSecond   float64              `json:"bytesPerSecond"`
	Operations       []Summary            `json:"operations"` // Produce is the first
	Outages          []Outage             `json:"outages"`    // the latest
	Violations       map[check.Kind]int64 `json:"violations"`
	Examples         []check.Violation    `json:"examples"` // the first violations of each kind
}

// Summary has the latencies and outages of an operation.
type Summary struct {
	Operation            Operation `json:"operation"`
	Count                int64     `json:"count"`
	Errors               int64     `json:"errors"`
	P50Ms                float64   `json:"p50Ms"`
	P99Ms                float64   `json:"p99Ms"`
	P999Ms               float64   `json:"p999Ms"`
	MaxMs                float64   `json:"maxMs"`
	Outages              int64     `json:"outages"`
	LongestOutageSeconds float64   `json:"longestOutageSeconds"`
}

// Progress may be called at any time, by any goroutine.
func (t *Test) Progress() Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := Progress{
		Outages:    append(append([]Outage{}, t.stats.outages...), t.stats.ongoing()...),
		Violations: maps.Clone(t.stats.violations),
		Examples:   append([]check.Violation{}, t.stats.examples...),
	}
	if t.ledger != nil {
		p.Records = t.ledger.Counts
	}
	start, end := t.stats.start, cmp.Or(t.stats.end, mark{time.Now(), p.Records})
	if !start.at.IsZero() && end.at.After(start.at) {
		p.Seconds = end.at.Sub(start.at).Seconds()
		p.RecordsPerSecond = float64(end.Verified-start.Verified) / p.Seconds
		p.BytesPerSecond = float64(end.Bytes-start.Bytes) / p.Seconds
	}
	for _, operation := range operations {
		if operation == Transact && !t.config.Transactions {
			continue
		}
		o := t.stats.operations[operation]
		ms := func(q float64) float64 { return float64(o.latency.quantile(q).Microseconds()) / 1000 }
		p.Operations = append(p.Operations, Summary{
			Operation: operation, Count: o.latency.count, Errors: o.errors, Outages: o.outages, LongestOutageSeconds: o.longestSeconds,
			P50Ms: ms(0.5), P99Ms: ms(0.99), P999Ms: ms(0.999), MaxMs: ms(1),
		})
	}
	return p
}

// Result evaluates a test that has ended. err is what kept it from starting or finishing, if anything.
func (t *Test) Result(err error) Result {
	r := Result{Outcome: Passed, Name: t.name, Progress: t.Progress(), Kept: []string{}}
	if err == nil && r.Records.Unchecked > 0 {
		err = fmt.Errorf("%s could not be read twice within %v, which is three quarters of the retention",
			amount.Of(r.Records.Unchecked, "record"), t.config.maxAge())
	}
	if err != nil {
		r.Outcome, r.Reason = Incomplete, err.Error()
	}
	if len(r.Violations) > 0 {
		r.Outcome = WrongData
	}
	return r
}

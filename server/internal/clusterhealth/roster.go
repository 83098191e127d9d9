package clusterhealth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

const (
	// maxKindBytes bounds the memory of the reports of each kind of service.
	maxKindBytes = 4 << 20
	// overhead is what a report or a finding takes besides its texts.
	overhead = 512
	// expectedWithin is how soon a new active controller can expect a report from a running service.
	expectedWithin = 2 * finding.ReportEvery
	// pause is the gap between two calls of Lead from which this process counts as having been paused.
	pause = 4 * finding.Interval
)

// Roster has the latest reports of the services. It is safe for concurrent use, and its zero value is ready.
type Roster struct {
	mu      sync.Mutex
	reports map[process]report
	heard   map[string]time.Time // the last report of each service that said that it runs
	// listening is since when this node has been able to hear services; zero unless it is the active controller.
	listening time.Time
	led       time.Time // the last call of Lead
}

type process struct{ service, id string }

type report struct {
	at       time.Time
	phase    finding.Phase
	findings []finding.Finding
	checks   finding.Checks
	bytes    int
}

func (r report) current(now time.Time) bool { return now.Sub(r.at) < finding.ReportSilence }

// Lead records since when this node has been the active controller, or with zero that it is not. It is called in each round. After a pause
// of this process, the wait for reports starts again, so that services are not wrongly reported as silent.
func (r *Roster) Lead(since time.Time, entries map[string]Entry, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case since.IsZero() || since.After(r.listening):
		r.listening = since
	case now.Sub(r.led) > pause:
		r.listening = now
	}
	r.led = now
	maps.DeleteFunc(r.reports, func(_ process, old report) bool { return !old.current(now) })
	maps.DeleteFunc(r.heard, func(name string, at time.Time) bool {
		_, enrolled := entries[name]
		return !enrolled && now.Sub(at) >= finding.ReportSilence
	})
}

// Take keeps a report in place of the last one of its process, and returns whether some process of the service runs.
func (r *Roster) Take(sent *finding.ServiceReport, now time.Time) (runs bool, err error) {
	from := process{sent.Service, sent.Process}
	latest := report{at: now, phase: sent.Phase, findings: sent.Findings, bytes: overhead + len(sent.Service) + len(sent.Process)}
	for _, f := range sent.Findings {
		latest.bytes += overhead + len(f.Subject) + len(f.Text) + len(f.Remedy)
	}
	latest.checks = sent.Checks
	for check, violations := range sent.Checks {
		latest.bytes += overhead + len(check) + len(strings.Join(violations, ""))
	}
	kind, bytes := finding.ServiceKind(sent.Service), latest.bytes

	r.mu.Lock()
	defer r.mu.Unlock()
	for p, other := range r.reports {
		if p != from && finding.ServiceKind(p.service) == kind {
			bytes += other.bytes
			runs = runs || p.service == sent.Service && other.phase == finding.Running && other.current(now)
		}
	}
	if sent.Phase == finding.Stopping {
		delete(r.reports, from)
		return runs, nil
	}
	if bytes > maxKindBytes {
		return false, kafka.PolicyViolation.Errorf("the reports of the services of the kind %s take more than %d MiB", kind, maxKindBytes>>20)
	}
	if r.reports == nil {
		r.reports = make(map[process]report)
		r.heard = make(map[string]time.Time)
	}
	r.reports[from] = latest
	if sent.Phase == finding.Running {
		r.heard[sent.Service] = now
	}
	return runs || sent.Phase == finding.Running, nil
}

// Forget drops the reports of a service.
func (r *Roster) Forget(service string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.reports, func(p process, _ report) bool { return p.service == service })
}

// Evaluate returns the findings of the services and about them, and the state of each entry. A node that is not the active controller
// returns neither.
func (r *Roster) Evaluate(entries map[string]Entry, now time.Time) (found []finding.Finding, services []finding.Service, active bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listening.IsZero() {
		return nil, nil, false
	}
	found, running := r.merge(now)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		s := finding.Service{Name: name, State: finding.Reporting, LastHeard: r.heard[name], Processes: running[name]}
		if s.Processes == 0 {
			var f finding.Finding
			s.State, f = r.absence(name, entries[name], now)
			found = append(found, f)
		}
		services = append(services, s)
	}
	return found, services, true
}

// Checks returns the checks of each process that reports, in no order.
func (r *Roster) Checks(now time.Time) (all []finding.ServiceChecks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, latest := range r.reports {
		if latest.current(now) {
			all = append(all, finding.ServiceChecks{Service: p.service, Checks: latest.checks})
		}
	}
	return all
}

// merge returns the findings of the current reports, each code and subject once, and how many processes of each service run.
func (r *Roster) merge(now time.Time) (found []finding.Finding, running map[string]int) {
	running = make(map[string]int)
	for p, latest := range r.reports {
		if !latest.current(now) {
			continue
		}
		found = append(found, latest.findings...)
		if latest.phase == finding.Running {
			running[p.service]++
		}
	}
	slices.SortFunc(found, func(a, b finding.Finding) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subject, b.Subject),
			cmp.Compare(b.Severity, a.Severity), a.Since.Compare(b.Since), cmp.Compare(a.Text, b.Text))
	})
	return slices.CompactFunc(found, func(a, b finding.Finding) bool { return a.Code == b.Code && a.Subject == b.Subject }), running
}

// absence evaluates a service of which no process reports.
func (r *Roster) absence(name string, entry Entry, now time.Time) (finding.ServiceState, finding.Finding) {
	state, listened := finding.Silent, now.Sub(r.listening)
	f := finding.New(finding.ServiceSilent, finding.Subject("service", name), "")
	switch heard := r.heard[name]; {
	case !entry.Stopped.IsZero() && (now.Sub(entry.Stopped) < finding.Grace || listened >= finding.ReportSilence):
		f.Since = entry.Stopped
		f.Text = fmt.Sprintf("%s stopped cleanly, and has not started again", name)
		if now.Sub(entry.Stopped) < finding.Grace {
			state = finding.Stopped
			f.Severity = finding.Note
		}
	case listened < finding.ReportSilence:
		state = finding.Awaited
		f.Since = r.listening
		f.Text = fmt.Sprintf("the active controller is new, and has no report of %s yet", name)
		f.Severity = finding.Unknown
		if listened < expectedWithin {
			f.Severity = finding.Note
		}
	case heard.After(r.listening):
		f.Since = heard
		f.Text = fmt.Sprintf("%s has stopped reporting, without a clean stop", name)
	default:
		f.Since = r.listening
		f.Text = fmt.Sprintf("%s has stopped reporting, without a clean stop, before this controller became active", name)
	}
	return state, f
}

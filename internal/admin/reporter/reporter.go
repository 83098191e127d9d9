// Package reporter runs the health checks of a service (a finding.Board), and sends their findings to the cluster.
//
// A report goes out every finding.ReportEvery, and within a second of a change. The cluster shows the findings together with its own, and
// notices when an enrolled service falls silent. Where no cluster takes the reports, the service exports the gauge itself (own.go).
// No failure of a reporter reaches its service.
package reporter

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// changeInterval is how often the list is compared with the last report.
	changeInterval = time.Second
	// stopTimeout is how long Stop waits for the cluster and for the checks.
	stopTimeout = 2 * time.Second
)

// Config describes a service.
type Config struct {
	Service string // KIND/NAME; all processes of a service have the same
	Topic   string // the service's state topic, whose Write permission also authorizes reports; "" for none
	// Otherwise tells an operator where else to see the findings if the cluster does not accept the reports; "" if there is no such place.
	Otherwise string
	Log       *slog.Logger // nil: none
}

// Reporter has the board of one process of a service. Its methods may run concurrently.
type Reporter struct {
	Board *finding.Board

	config   Config
	process  string
	enrolled atomic.Bool
	taken    atomic.Bool // the cluster has taken the last report

	mu     sync.Mutex
	stop   func(cause error) // nil while it does not run
	checks finding.Checks
}

// New returns a reporter that does nothing before Start.
func New(c Config) *Reporter {
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	c.Topic = cmp.Or(c.Topic, finding.ServicesTopic)
	return &Reporter{Board: finding.NewBoard(), config: c, process: rand.Text(), checks: finding.Checks{}}
}

// Subject is the subject of findings about the service as a whole.
func (r *Reporter) Subject() string { return finding.Subject("service", r.config.Service) }

// Enrol asks the cluster to raise a finding if the service stops reporting. A service calls it after a successful startup, so a mistyped
// command enrols nothing, and a process that fails at every startup counts as not reporting.
func (r *Reporter) Enrol() { r.enrolled.Store(true) }

// errClean is the cause of a stop that the operator has asked for.
var errClean = errors.New("the service has stopped")

// Start runs the board until Stop, and reports to the cluster that the options reach. Without options it only runs the board.
func (r *Reporter) Start(cluster []kgo.Opt) {
	running, end := context.WithCancelCause(context.Background())
	sending, abandon := context.WithCancel(context.Background())
	checked := make(chan struct{})
	go func() {
		defer close(checked)
		r.Board.Run(running)
	}()
	var reporting sync.WaitGroup
	if len(cluster) > 0 {
		reporting.Go(func() { r.report(running, sending, cluster) })
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stop = func(cause error) {
		stopCtx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		context.AfterFunc(stopCtx, abandon)
		if !r.taken.Load() && !r.enrolled.Load() { // the cluster will not miss the service
			abandon()
		}
		end(cause)
		reporting.Wait()
		select {
		case <-checked:
		case <-stopCtx.Done(): // a check hangs, as on a disk that does not answer
		}
	}
}

// Stop ends the reports. failure is the error that has ended the service, or nil after a clean stop, which the cluster is told of.
func (r *Reporter) Stop(failure error) {
	r.mu.Lock()
	stop := r.stop
	r.stop = nil
	r.mu.Unlock()
	if stop != nil {
		stop(cmp.Or(failure, errClean))
	}
}

// report sends reports until running ends. Its requests outlast that, so that none overtakes the last.
func (r *Reporter) report(running, sending context.Context, options []kgo.Opt) {
	to, err := newCluster(options)
	if err != nil {
		r.warn(err)
		return
	}
	defer to.client.Close()
	var last finding.ServiceReport
	var sent time.Time
	var logged complaint
	for running.Err() == nil {
		next := r.current()
		same := next.Phase == last.Phase && slices.Equal(next.Findings, last.Findings) && maps.EqualFunc(next.Checks, last.Checks, slices.Equal)
		if !same || time.Since(sent) >= finding.ReportEvery {
			last = next
			sent = time.Now()
			err := to.submit(sending, next)
			r.taken.Store(err == nil)
			if running.Err() == nil && logged.isDue(err, sent) {
				r.warn(err)
			}
		}
		_ = retry.Sleep(running, changeInterval) // the loop looks at the context
	}
	last = r.current()
	switch {
	case last.Phase == finding.OneOff:
		last.Findings = nil
	case context.Cause(running) == errClean:
		last.Phase = finding.Stopping
		last.Findings = nil
	}
	_ = to.submit(sending, last) // without it, the cluster takes the stop for a death
}

func (r *Reporter) current() finding.ServiceReport {
	phase := finding.OneOff
	if r.enrolled.Load() {
		phase = finding.Running
	}
	return finding.ServiceReport{
		Service: r.config.Service, Process: r.process, Topic: r.config.Topic, Phase: phase, Findings: r.Board.List(), Checks: r.currentChecks(),
	}
}

func (r *Reporter) warn(reason error) {
	message := "the cluster does not accept the health reports of this service, so `millrace doctor` cannot monitor it"
	if r.config.Otherwise != "" {
		message += "; " + r.config.Otherwise
	}
	// Verdict: harmless.
	r.config.Log.Warn(message, "name", r.config.Service, "reason", reason)
}

// complaint decides when the log says that reports are not taken: at once for a refusal, and for other failures when the cluster
// begins to miss the service. It says each once, until a report is taken again.
type complaint struct {
	failing         time.Time // since when; zero: the last report was taken
	refusal, outage bool      // have been logged since then
}

func (c *complaint) isDue(err error, now time.Time) bool {
	if err == nil {
		*c = complaint{}
		return false
	}
	if c.failing.IsZero() {
		c.failing = now
	}
	switch {
	case c.refusal:
		return false
	case isRefusal(err):
		c.refusal = true
		return true
	case !c.outage && now.Sub(c.failing) >= finding.ReportSilence:
		c.outage = true
		return true
	}
	return false
}

package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// DefaultTimeout is how long Check waits for a broker at its advertised address.
const DefaultTimeout = 5 * time.Second

// Check returns the findings of a cluster. It fails only if no broker gives metadata.
func Check(ctx context.Context, client *kgo.Client) (*Report, error) {
	e := NewExaminer(client, DefaultTimeout)
	defer e.Close()
	return e.Check(ctx)
}

// Examiner checks a cluster repeatedly. It keeps a connection to each broker, and remembers since when it has seen each fault. Its
// methods may be called concurrently, but run one at a time.
type Examiner struct {
	CheckOnly bool // Mute, Unmute and Forget change nothing

	client  *kgo.Client
	timeout time.Duration
	busy    chan struct{} // holds a value while a method runs, and guards the fields below

	probes map[string]*probe // by address
	last   *snapshot         // nil before the first
	turn   int               // chooses the broker that gives the next metadata
	seen   history
}

// NewExaminer returns an examiner that connects as a client does. A broker must respond within timeout.
func NewExaminer(client *kgo.Client, timeout time.Duration) *Examiner {
	return &Examiner{client: client, timeout: timeout, busy: make(chan struct{}, 1), probes: make(map[string]*probe)}
}

// Close waits for a running call, and closes the examiner's own connections.
func (e *Examiner) Close() {
	e.busy <- struct{}{}
	defer e.leave()
	e.closeProbesBut(new(snapshot))
	e.last = nil
}

func (e *Examiner) enter(ctx context.Context) error {
	select {
	case e.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (e *Examiner) leave() { <-e.busy }

// probe returns the probe of an address.
func (e *Examiner) probe(address string) (*probe, error) {
	if e.probes[address] == nil {
		p, err := newProbe(e.client, address)
		if err != nil {
			return nil, fmt.Errorf("which a client cannot use: %w", err)
		}
		e.probes[address] = p
	}
	return e.probes[address], nil
}

// closeProbesBut closes the probes that a snapshot does not refer to.
func (e *Examiner) closeProbesBut(l *snapshot) {
	source, _ := l.source.(*visit)
	for address, p := range e.probes {
		if source != nil && source.probe == p || slices.ContainsFunc(l.brokers, func(v *visit) bool { return v.probe == p }) {
			continue
		}
		p.client.Close()
		delete(e.probes, address)
	}
}

// A healthy cluster shows faults for a moment: during an election, after a topic was created, and on a broker whose metadata is behind.
// So a check looks again, at another broker each time, until each fault that only the client sees has gone or has lasted.
const (
	warningLasts  = time.Second
	errorLasts    = 3 * time.Second
	electionLasts = 4 * time.Second
	pollInterval  = 200 * time.Millisecond
	// checkLasts ends the check of a cluster in which new faults keep coming.
	checkLasts = 2 * errorLasts
	// memoryLasts is the longest time between two snapshots over which a fault counts as having lasted.
	memoryLasts = time.Minute
)

// Check returns the findings of the cluster. It fails only if no broker gives metadata.
func (e *Examiner) Check(ctx context.Context) (*Report, error) {
	if err := e.enter(ctx); err != nil {
		return nil, err
	}
	defer e.leave()
	began := time.Now()
	var earlier *snapshot
	for {
		l, err := e.takeSnapshot(ctx)
		if err != nil {
			return nil, kafkaerr.Explain(err)
		}
		if earlier != nil {
			l.keepNewer(earlier)
		}
		report, settled := l.report(&e.seen)
		if settled || l.at.Sub(began) >= checkLasts {
			return report, nil
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
		earlier = l
	}
}

// history has the faults of the last snapshot. The zero value has seen no snapshot.
type history struct {
	at     time.Time
	faults map[key]sighting
}

// sighting is the first of the successive looks that have seen a fault.
type sighting struct {
	at    time.Time
	onset bool // the previous snapshot did not have the fault, so it began then
}

// see replaces the faults by those of a snapshot, and sets Since in those whose beginning it has seen.
func (h *history) see(list []finding.Finding, at time.Time) {
	recent := at.Sub(h.at) < memoryLasts
	now := make(map[key]sighting, len(list))
	for i, f := range list {
		first, known := h.faults[keyOf(f)]
		if !known || !recent {
			first = sighting{at, recent}
		}
		now[keyOf(f)] = first
		if first.onset && f.Since.IsZero() {
			list[i].Since = first.at
		}
	}
	h.at, h.faults = at, now
}

// lasted reports whether a fault of the last snapshot is older than a healthy cluster would show it. The times are those at the start of the
// snapshots, because one slow snapshot proves nothing.
func (h *history) lasted(f finding.Finding) bool {
	age := h.at.Sub(h.faults[keyOf(f)].at)
	if !f.Since.IsZero() {
		age = max(age, h.at.Sub(f.Since))
	}
	switch {
	case f.Severity == finding.Note:
		return true
	case f.Code == finding.QuorumNoLeader:
		return age >= electionLasts
	case f.Severity == finding.Error:
		return age >= errorLasts
	}
	return age >= warningLasts
}
